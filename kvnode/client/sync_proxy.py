"""Gives the blocking client the objects that have no blocking class of their own, such as `inspection`."""

from __future__ import annotations

import inspect
from collections.abc import AsyncIterable, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from typing import Any, Final

from .api import Client
from .host import ThreadBridge


class BlockingProxy:
    """Runs each access to an object in the client's thread. Calls block, and a stream comes as a list."""

    def __init__(self, host: ThreadBridge, select: Callable[[Client], object]) -> None:
        self._host: Final = host
        self._select: Final = select

    def __getattr__(self, name: str) -> Any:
        async def look_up(client: Client) -> Any:
            return getattr(self._select(client), name)

        attribute = self._host.call(look_up)
        if not callable(attribute):
            return attribute
        return lambda *args, **options: self._host.call(lambda _: _completed(attribute(*args, **options)))


async def _completed(result: Any) -> Any:
    if not isinstance(result, AsyncIterable):
        return await result if inspect.isawaitable(result) else result
    async with AsyncExitStack() as stack:
        if isinstance(result, AbstractAsyncContextManager):
            await stack.enter_async_context(result)
        return [item async for item in result]
