"""Connects the channels of a running board to the tree."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any, Final

import anyio

from kvagents.framework import Failed, Feed, Link, Output
from kvagents.framework.driving.drive import ANSWER_S, drive
from kvagents.framework.toolbox.counter import stored_count
from kvagents.satellite.config import Board, Channel, output_value
from kvagents.satellite.layout import Wiring
from kvagents.satellite.session import BoardSession
from kvsat.board.protocol import MSG_SET


class ChannelMirror:
    """Matches entries to `running` channels by their wiring, so unchanged ones keep working after a rollback."""

    def __init__(self, link: Link, board: Board, session: BoardSession, running: Sequence[Wiring]) -> None:
        self._link: Final = link
        self._session: Final = session
        self._channels: Final[dict[int, Channel]] = {}
        self._feeds: Final[dict[int, Feed]] = {}
        self._unmatched: Final = dict(enumerate(running))
        self._driving = anyio.CancelScope()
        for channel in board.channels:
            index = next((index for index, wiring in self._unmatched.items() if wiring == channel.wiring), None)
            if index is None:
                link.failed(channel.path, "not_running", "the board is not running this channel's configuration")
                continue
            del self._unmatched[index]
            self._channels[index] = channel
            if channel.input:
                self._feeds[index] = Feed(link, channel.input)
        session.on_value = self._publish

    def refresh(self) -> None:
        """Offer all values again. A board sends only changes, so this is what produces heartbeats."""
        for index in self._session.values:
            self._publish(index)

    async def run(self) -> None:
        """Pass commands to the board. Outputs that no entry commands any more are released."""
        while True:
            with anyio.CancelScope() as self._driving:
                await self._drive()
                await anyio.sleep_forever()

    def resume(self) -> None:
        """Send the commands in force again, after a silence in which the board may have dropped them."""
        self._driving.cancel()

    async def _drive(self) -> None:
        async with anyio.create_task_group() as tasks:
            for index, wiring in self._unmatched.items():
                if not wiring.is_input:
                    await self._session.call(MSG_SET, index, None)
            for index, channel in self._channels.items():
                if channel.output:
                    tasks.start_soon(self._drive_one, index, channel.output)
                elif not channel.wiring.is_input:
                    await self._session.call(MSG_SET, index, None)
                elif channel.wiring.driver == "counter":
                    tasks.start_soon(self._continue_count, index, channel)

    async def _drive_one(self, index: int, output: Output) -> None:
        async def read() -> Any:
            value = self._session.values.get(index)
            return None if isinstance(value, str) else value

        answer_s = ANSWER_S if index in self._feeds else 0.0
        await drive(self._link, output, partial(self._set, index), read=read, answer_s=answer_s, resume=True)

    async def _set(self, index: int, value: Any) -> None:
        await self._session.call(MSG_SET, index, output_value(self._channels[index].wiring.driver, value))

    async def _continue_count(self, index: int, channel: Channel) -> None:
        try:
            await self._session.call(
                MSG_SET, index, await stored_count(self._link, channel.input) if channel.input else 0
            )
        except Failed as error:
            self._link.failed(channel.path, error.code, error.message)

    def _publish(self, index: int) -> None:
        channel, value = self._channels.get(index), self._session.values[index]
        if channel is None:
            return
        if isinstance(value, str):
            code = "crashed" if value.startswith("crashed: ") else "sensor"
            if code == "sensor" and "ENODEV" in value:  # MicroPython's word for an I2C address that gets no answer
                value = "no sensor answers; check its wiring and address"
            self._link.failed(channel.path, code, f"{channel.wiring.driver} on pin {channel.wiring.pin}: {value}")
        elif index in self._feeds:
            self._feeds[index].tell(value)
        else:
            self._link.works(channel.path)
