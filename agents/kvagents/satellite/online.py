"""Manages a connected board: its configuration, its trial, and the commands of ``kv satellite``."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Any, Final

import anyio
import anyio.to_thread

from kvagents.framework import Failed, Link, Question
from kvagents.satellite.config import BUSES, Board
from kvagents.satellite.image import firmware, version
from kvagents.satellite.layout import Wiring, decode, pwm_conflict
from kvagents.satellite.mirror import ChannelMirror
from kvagents.satellite.session import BoardSession
from kvagents.satellite.transfer import CHUNK_BYTES, read_config, stage
from kvnode.data.errors import Severity
from kvsat.board.protocol import MSG_CONTROL, MSG_PING, PROTOCOL

UPDATE: Final = "@update"
"""Errors about updates are recorded below the board, where they do not mark its values as lost."""
HEAP_EVERY_S: Final = 600.0
CONFIG_DELAY_S: Final = 0.2
"""The delay before a configuration is sent, so that entries written together cause one restart."""
_NOT_CRASHES: Final = ("power", "wifi", "no host", "interrupt")
"""Reasons for a start that say nothing about why a board is in safe mode."""


class Online:
    """One session with `board`. `report` takes fields for its status entry."""

    def __init__(self, link: Link, board: Board, session: BoardSession, report: Callable[..., None]) -> None:
        self._link: Final = link
        self._board: Final = board
        self._session: Final = session
        self._hello: Final = session.hello
        self._report: Final = report
        self._updating: Final = anyio.Lock()
        self._state = "restarting" if session.hello.restarting else session.hello.state
        self._running: list[Wiring] = []
        self._compiled = False

    async def run(self) -> None:
        """Run until the session ends."""
        hello, board, link = self._hello, self._board, self._link
        if hello.name != board.name:
            raise Failed("wrong_board", f"the board on {board.port} is {hello.name}, not {board.name}")
        if hello.protocol != PROTOCOL:
            raise Failed("protocol", f"the board uses protocol {hello.protocol}; run kv satellite install again")
        heap = await self._session.call(MSG_PING)
        self._compiled = heap is not None  # only MicroPython reports its heap
        await self._configure()
        mirror = None
        async with anyio.create_task_group() as tasks:
            if self._state in ("run", "trial"):
                link.works(board.path)
                mirror = ChannelMirror(link, board, self._session, self._running)
                tasks.start_soon(mirror.run)
            elif self._state != "restarting":
                cause = "" if hello.reason in _NOT_CRASHES else f": {hello.reason}"
                link.failed(board.path, "crashed", f"in {hello.state} mode after repeated crashes{cause}")
            if self._state == "trial":
                tasks.start_soon(self._commit)
            facts = {key: getattr(hello, key) for key in ("platform", "app", "config", "reason")}
            rejected = dict(zip(("version", "reason"), hello.rejected, strict=True)) if hello.rejected else None
            self._report(state=self._state, heap=heap, rejected=rejected, **facts)
            await self._ping(mirror)

    async def restart(self, question: Question) -> AsyncIterator[Any]:
        """Restart the board, which also leaves safe mode and lets a rejected configuration be tried again."""
        async with self._updating:
            await self._restart("restart")
        yield {}

    async def scan(self, question: Question) -> AsyncIterator[Any]:
        """List the devices on the given buses, or on those that channels use. A bus is one pin, or SDA and SCL."""
        known = {wiring.pins for wiring in self._running if BUSES.get(wiring.driver) in ("1-Wire", "I2C")}
        faults = []
        for pins in sorted({tuple(pins) for pins in question.get("buses", ())} or known):
            if pins not in known and (used := {pin for wiring in self._running for pin in wiring.pins} & set(pins)):
                raise Failed("in_use", f"pin {min(used)} is used by a channel, and a scan would toggle it")
            bus = "1-Wire" if len(pins) == 1 else "I2C"
            try:
                addresses = await self._session.call(MSG_CONTROL, "scan", *pins)
            except Failed as error:  # the other buses are still scanned
                faults.append(f"{bus} on pin {pins[0]}: {error}")
                continue
            for address in addresses:
                text = address.hex() if isinstance(address, bytes) else f"{address:#04x}"
                yield {"bus": bus, "pins": list(pins), "address": text}
        if faults:
            raise Failed("sensor", "; ".join(faults))

    async def push(self, question: Question) -> AsyncIterator[Any]:
        """Send this host's firmware and the given custom drivers, and start their trial. Yields progress."""
        if self._state in ("trial", "restarting") or self._updating.locked():
            raise Failed("busy", "the board is still trying out an earlier change; wait until its state is run")
        files = await anyio.to_thread.run_sync(partial(firmware, question.get("drivers", {}), compiled=self._compiled))
        app, sent = version(files["manifest"]), 0
        if app != self._hello.app:
            async with self._updating:
                await self._session.call(MSG_CONTROL, "clear")
                for done, (name, data) in enumerate(files.items()):
                    yield {"file": name, "percent": 100 * done // len(files)}
                    sent += await stage(self._session, name, data)
                await self._restart("try", "app", f"{app}/{self._hello.config}")
        yield {"app": app, "sent": sent, "trial": self._board.trial_s}

    async def _configure(self) -> None:
        """Send the configuration if the board needs it, or else find out which one it runs."""
        hello, file, place = self._hello, self._board.file, self._board.path / UPDATE
        label = f"{hello.app}/{version(file or b'')}"
        rejected, why = hello.rejected or (hello.app, "")
        conflict = pwm_conflict(decode(file or b""), hello.platform)
        if conflict:
            self._link.failed(place, "config", conflict)
        elif rejected == label:
            self._link.failed(place, "rolled_back", f"the board went back to its previous configuration: {why}")
        elif not rejected.startswith(hello.app):
            message = f"the board went back to its previous firmware: {why}"
            self._link.failed(place, "rolled_back", message, Severity.WARNING)
        else:
            self._link.works(place)
        if file and version(file) == hello.config:
            self._running = decode(file)
            return
        self._running = decode(await read_config(self._session))
        is_acceptable = rejected != label and not conflict
        if file and is_acceptable and not hello.restarting:
            async with self._updating:
                await anyio.sleep(CONFIG_DELAY_S)
                try:
                    await stage(self._session, "config", file)
                    await self._restart("try", "config", label)
                except Failed as error:
                    self._link.failed(place, error.code, f"cannot store the configuration: {error}")

    async def _restart(self, *request: str) -> None:
        await self._session.call(MSG_CONTROL, *request)
        self._state = "restarting"
        self._report(state=self._state, rejected=None)

    async def _commit(self) -> None:
        await anyio.sleep(self._board.trial_s)
        async with self._updating:
            if self._state == "trial":
                # Keep only a version that can still receive the next one.
                await stage(self._session, "config", self._hello.app.encode().ljust(CHUNK_BYTES))
                await self._session.call(MSG_CONTROL, "commit")
                self._state = "run"
                self._report(state=self._state)

    async def _ping(self, mirror: ChannelMirror | None) -> None:
        sent = anyio.current_time()
        while True:
            for _ in range(round(HEAP_EVERY_S / self._board.ping_s)):
                if mirror:
                    mirror.refresh()
                await anyio.sleep(self._board.ping_s)
                previous, sent = sent, anyio.current_time()
                heap = await self._session.call(MSG_PING)
                if mirror and anyio.current_time() - previous >= 3 * self._board.ping_s:
                    mirror.resume()
                if self._state == "restarting":
                    message = "the board will restart when its relays' minimum times have passed"
                    self._link.failed(self._board.path, "restarting", message, Severity.WARNING)
            self._report(heap=heap)
