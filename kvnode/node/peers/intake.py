"""Reads a link's messages at the pace at which the replica and its store can take them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

import anyio

from kvnode.node.driver import READ_BYTES, Driver
from kvnode.transport.frame_reader import Frames

KEEP_ALIVE_S: Final = 0.5


class Intake:
    """Passes the payloads of `frames` to `take`.

    While it pauses, the peer's pings stay unread behind its data. So it calls `keep_alive`, which has to assure both
    ends that the link works.
    """

    def __init__(
        self, driver: Driver, frames: Frames, take: Callable[[bytes], None], keep_alive: Callable[[], None]
    ) -> None:
        self._driver: Final = driver
        self._frames: Final = frames
        self._take: Final = take
        self._keep_alive: Final = keep_alive
        self._unread: Final[deque[bytes]] = deque()
        self._room = READ_BYTES

    async def run(self) -> None:
        """Read until the link ends. Raises ConnectionClosed, FrameError, and the errors of `take`."""
        while True:
            self._room = READ_BYTES
            if self._take_some([]):
                await self._frames.deliver(self._take_some)
            await self._pause()

    def _take_some(self, payloads: list[bytes]) -> bool:
        """Take payloads while there is room, and return whether any is left."""
        self._unread.extend(payloads)
        self._driver.expect()
        try:
            while self._unread and self._room > 0:
                payload = self._unread.popleft()
                self._room -= len(payload)
                self._take(payload)
        finally:
            self._driver.proceed()
        return self._room > 0 and not self._driver.is_crowded

    async def _pause(self) -> None:
        while True:
            with anyio.move_on_after(KEEP_ALIVE_S):
                await self._driver.admit()
                return
            self._keep_alive()
