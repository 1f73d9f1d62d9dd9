"""Holds back the clients of a node while a fault is prepared."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import anyio


class Turnstile:
    """Any number of operations may be under way, or none while it is closed."""

    def __init__(self) -> None:
        self._is_closed = False
        self._inside = 0
        self._changed = anyio.Event()

    @asynccontextmanager
    async def passing(self) -> AsyncIterator[None]:
        """Wait until it is open, and run one operation."""
        while self._is_closed:
            await self._changed.wait()
        self._inside += 1
        try:
            yield
        finally:
            self._inside -= 1
            self._signal()

    @asynccontextmanager
    async def closed(self) -> AsyncIterator[None]:
        """Wait for the operations under way, and admit none during the block."""
        self._is_closed = True
        try:
            while self._inside:
                await self._changed.wait()
            yield
        finally:
            self._is_closed = False
            self._signal()

    def _signal(self) -> None:
        self._changed.set()
        self._changed = anyio.Event()
