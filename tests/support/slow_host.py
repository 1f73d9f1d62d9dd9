"""A host on which each binding takes a while to start, in virtual time."""

from __future__ import annotations

import asyncio
from collections import Counter

import anyio
import pytest

from kvagents.framework import Link


class SlowHost:
    """Counts the bindings that have `started`, by kind. Each blocks the event loop for `cost_s`."""

    def __init__(self) -> None:
        self.cost_s = 0.1
        self.started = Counter[str]()
        self._progress = anyio.Event()

    def start(self, kind: str) -> None:
        asyncio.get_running_loop().now += self.cost_s
        self.started[kind] += 1
        self._progress.set()

    async def until_started(self, kind: str, count: int) -> None:
        with anyio.fail_after(600):
            while self.started[kind] < count:
                self._progress = anyio.Event()
                await self._progress.wait()


@pytest.fixture
def slow_host(monkeypatch: pytest.MonkeyPatch) -> SlowHost:
    host = SlowHost()
    make_link = Link.__init__

    def make_slowly(link, services, path, *arguments, **options):
        if len(path) > 3:  # not the link of the agent's own entry
            host.start(path[1])
        make_link(link, services, path, *arguments, **options)

    monkeypatch.setattr(Link, "__init__", make_slowly)
    return host
