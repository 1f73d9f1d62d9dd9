"""One master for all entries that name the same line.

An RTU line cannot have two, and many TCP devices take only one. To the framework each entry keeps a connection of its
own, so that an outage is recorded at each of them, and the values of all count as lost.
"""

from __future__ import annotations

import random
from collections.abc import AsyncGenerator, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from typing import Final

import anyio

from kvagents.modbus.bus import Master
from kvagents.modbus.config import Line
from kvagents.modbus.poll import Poller

Open = Callable[[Line], AbstractAsyncContextManager[Master]]


class _Shared:
    def __init__(self) -> None:
        self.users = 0
        self.closing: Final = AsyncExitStack()
        self._poller: Poller | None = None
        self._opening: Final = anyio.Lock()
        self._polling: Final = anyio.Lock()

    async def open(self, line: Line, open: Open) -> Poller:
        """Connect, unless another user has."""
        async with self._opening:
            if self._poller is None:
                self._poller = Poller(await self.closing.enter_async_context(open(line)), random=random.random)
            else:
                await self._poller.master.open()
            return self._poller

    async def poll(self, poller: Poller) -> None:
        """One user polls for all. When it leaves or fails, the next takes over."""
        async with self._polling:
            await poller.run()


class SharedLines:
    """The lines that an agent has open."""

    def __init__(self) -> None:
        self._lines: Final[dict[Line, _Shared]] = {}

    @asynccontextmanager
    async def use(self, line: Line, open: Open) -> AsyncGenerator[Poller]:
        """Keep a line open and polled for the duration of the block. Raises :class:`Lost`."""
        if line not in self._lines:
            self._lines[line] = _Shared()
        shared = self._lines[line]
        shared.users += 1
        try:
            poller = await shared.open(line, open)
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(shared.poll, poller)
                yield poller
                tasks.cancel_scope.cancel()
        finally:
            shared.users -= 1
            if not shared.users:
                await self._lines.pop(line).closing.aclose()
