"""A simulated installation on a thread of its own, stopped and started again at will."""

from __future__ import annotations

from concurrent.futures import Future
from contextlib import suppress

import anyio
import anyio.from_thread

from kvagents.knx.datapoints import Payload, address_number
from kvagents.knx.simulated import Gateway, Installation


class Simulated:
    def __init__(self, house: Installation | None = None, *, repeats_frames: bool = False) -> None:
        self._repeats_frames = repeats_frames
        self.port = 0
        self.house = house or Installation(reports={address_number("4/0/2"): address_number("4/0/3")})
        self._running: Future[None] | None = None

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.port}"

    def __enter__(self) -> Simulated:
        self._context = anyio.from_thread.start_blocking_portal()
        self._portal = self._context.__enter__()
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self._context.__exit__(None, None, None)

    def start(self) -> None:
        self._gateway = Gateway(self.house)
        self._gateway.repeats_frames = self._repeats_frames
        self._running, self.port = self._portal.start_task(self._gateway.run, "127.0.0.1", self.port)

    def stop(self) -> None:
        if self._running is not None:
            self._running.cancel()
            with suppress(BaseException):
                self._running.result()
            self._running = None

    def say(self, address: str, payload: Payload) -> None:
        """A device says something; it is kept if the gateway is away."""
        self.house.values[address_number(address)] = payload
        if self._running is not None:
            self._portal.call(self._gateway.say, address_number(address), payload)
