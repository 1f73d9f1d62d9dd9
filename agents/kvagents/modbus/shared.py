"""One master for all entries that name the same RTU line, which cannot have two.

To the framework each entry keeps a connection of its own, so that an outage is recorded at each of them, and the values
of all count as lost.
"""

from __future__ import annotations

import random
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

import anyio

from kvagents.modbus.bus import Master
from kvagents.modbus.clients import make_client
from kvagents.modbus.config import Line
from kvagents.modbus.poll import Poller


class _Shared:
    def __init__(self, line: Line) -> None:
        self.poller: Final = Poller(Master(line, partial(make_client, line, None)), random=random.random)
        self.users = 0
        self._polling: Final = anyio.Lock()

    async def poll(self) -> None:
        """One user polls for all. When it leaves or fails, the next takes over."""
        async with self._polling:
            await self.poller.run()


class SharedLines:
    """The RTU lines that an agent has open."""

    def __init__(self) -> None:
        self._lines: Final[dict[Line, _Shared]] = {}

    @asynccontextmanager
    async def use(self, line: Line) -> AsyncGenerator[Poller]:
        """Keep a line open and polled for the duration of the block. Raises :class:`Lost`."""
        if line not in self._lines:
            self._lines[line] = _Shared(line)
        shared = self._lines[line]
        shared.users += 1
        try:
            await shared.poller.master.open()
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(shared.poll)
                yield shared.poller
                tasks.cancel_scope.cancel()
        finally:
            shared.users -= 1
            if not shared.users:
                self._lines.pop(line).poller.master.close()
