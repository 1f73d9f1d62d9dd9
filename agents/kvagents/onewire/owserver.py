"""Drives one owserver: polls it and sets switches for all bindings that use it."""

from __future__ import annotations

import logging
import random
from collections.abc import AsyncIterator, Iterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, replace
from typing import Any, Final, Self

import anyio

from kvagents.framework import Failed, Feed, Link, shown
from kvagents.framework.toolbox.read_backs import show_read_back
from kvagents.onewire.bindings import Polled, Reads
from kvagents.onewire.bus import ONLY_READ, READ_ONLY, DeviceError, OwserverSession, fake_warning, open_session
from kvagents.onewire.config import DevicePlan, Key
from kvagents.onewire.model import ReadingError, Rom, family_of, parse_value
from kvagents.onewire.poll import MAX_DEVICES, Failure, PolledDevice, Poller, PollResult
from kvnode.data.errors import Severity

log = logging.getLogger(__name__)

FAKE: Final = "fake"
"""The code of the warning about made-up readings, and its name below the entry of a binding."""


@dataclass(frozen=True, slots=True, eq=False)
class _Reader:
    """A consumer of one quantity of a device."""

    reads: Reads
    link: Link
    plan: DevicePlan
    feed: Feed | None


class Owserver:
    """One owserver; see :meth:`polling`."""

    def __init__(self, polled: Polled) -> None:
        self._polled: Final = polled
        self._poller: Final = Poller(polled, anyio.current_time(), random.random)
        self._readers: Final[dict[Key, _Reader]] = {}
        self._finders: Final[dict[Reads, Link]] = {}
        self._fakes: set[Rom] = set()
        self._switch_lock: Final = anyio.Lock()
        """Held while a switch is set or polled."""
        self._wake = anyio.Event()

    @classmethod
    @asynccontextmanager
    async def polling(cls, polled: Polled) -> AsyncIterator[Self]:
        """Poll the server for the duration of the block. Raises :class:`~.bus.ServerError` if it is lost."""
        server = cls(polled)
        async with server._session() as session:
            await server._search(session)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(server._poll)
            yield server
            tasks.cancel_scope.cancel()

    # -- for bindings ------------------------------------------------------------------------------------------

    @contextmanager
    def reading(self, reads: Reads, link: Link) -> Iterator[None]:
        """Poll a binding's devices for the duration of the block."""
        for plan in reads.devices:
            self._add(plan, reads, link)
        if reads.found is not None:
            self._finders[reads] = link
            self._add_found()
        plans = [reader.plan for reader in self._readers.values() if reader.reads is reads]
        link.begin([link.path / FAKE, *(plan.path for plan in plans)])
        self._report_fakes(link, [plan.rom for plan in plans])
        self._wake.set()
        try:
            yield
        finally:
            self._finders.pop(reads, None)
            for key in [key for key, reader in self._readers.items() if reader.reads is reads]:
                del self._readers[key]
                self._poller.drop(key)
            self._add_found()  # a device whose entry was removed now counts as discovered

    async def set(self, plan: DevicePlan, raw: Any) -> Any:
        """Set a switch and return the value read back. Raises :class:`Failed`."""
        name, bus = plan.quantity.name, self._poller.where.get(plan.rom)
        if not isinstance(raw, (bool, int, float)) or raw not in (0, 1):
            raise Failed("bad_value", f"{plan.rom} {name}: expected true or false, not {shown(raw)}")
        if bus is None:
            raise Failed("not_found", f"{plan.rom}: the device is not on the bus")
        try:
            async with self._switch_lock, self._session() as session:
                await session.write(bus, plan.rom, name, b"1" if raw else b"0")
                is_on = parse_value(plan.quantity.what, await session.read(bus, plan.rom, name)) == 1
        except (DeviceError, ReadingError) as error:
            raise Failed("no_answer", f"{plan.rom} {name}: {error}") from None
        self._poller.soon([plan.rom], anyio.current_time())
        self._wake.set()
        return is_on

    async def read_back(self, plan: DevicePlan, raw: Any) -> bool | None:
        """Read a switch that was set to `raw`. If it has followed by now, have it polled."""
        is_on = await self.get(plan)
        if is_on == raw:
            self._poller.soon([plan.rom], anyio.current_time())
            self._wake.set()
        return is_on

    async def get(self, plan: DevicePlan) -> bool | None:
        """Read a switch. Return None if it does not answer."""
        bus = self._poller.where.get(plan.rom)
        if bus is None:
            return None
        try:
            async with self._session() as session:
                return bool(parse_value(plan.quantity.what, await session.read(bus, plan.rom, plan.quantity.name)) == 1)
        except (DeviceError, ReadingError):
            return None

    def _add(self, plan: DevicePlan, reads: Reads, link: Link) -> None:
        if not reads.may_write:
            plan = replace(plan, settings=replace(plan.settings, precision=None, low=None, high=None, set_alarm=None))
        given = plan.input
        self._readers[plan.key] = _Reader(reads, link, plan, None if given is None else Feed(link, given))
        self._poller.add(plan)

    def _add_found(self) -> None:
        """Start reading unconfigured devices for the bindings that want them."""
        for reads, link in self._finders.items():
            assert reads.found is not None
            for rom in self._poller.where:
                for plan in reads.found.automatic(reads.server, rom):
                    if plan.key not in self._readers and len(self._readers) < MAX_DEVICES:
                        self._add(plan, reads, link)

    # -- polling -----------------------------------------------------------------------------------------------

    def _session(self) -> AbstractAsyncContextManager[OwserverSession]:
        return open_session(self._polled.host, self._polled.port)

    async def _poll(self) -> None:
        while True:
            self._wake = anyio.Event()
            # A session lasts for one cycle: an owserver that is asked to stop waits for open connections.
            async with self._session() as session:
                found = await self._cycle(session)
            async with anyio.create_task_group() as tasks:
                for feed, reading in found:
                    tasks.start_soon(feed.take, reading)
            with anyio.move_on_after(max(self._poller.next_due - anyio.current_time(), 0.0)):
                await self._wake.wait()

    async def _cycle(self, session: OwserverSession) -> list[tuple[Feed, Any]]:
        """Search, convert and read what is due."""
        if self._poller.search_is_due(anyio.current_time()):
            await self._search(session)
        alarmed = await self._search_alarms(session)
        for rom in self._poller.to_set_up(anyio.current_time()):
            await self._set_up(rom, session)
        now = anyio.current_time()
        cycle = self._poller.cycle(now)
        for failure in cycle.failures:
            self._report(failure)
        self._poller.refusing |= {bus for bus in cycle.buses if not await _convert(bus, session)}
        if self._poller.refusing:
            cycle = self._poller.cycle(now)  # replan: some now need individual conversions
        await anyio.sleep(cycle.conversion_s)
        found = []
        for device in cycle.devices:
            if device.plan.output is not None:
                await self._poll_switch(device, session)
                continue
            reading = await self._read(device, session)
            reader = self._readers.get(device.plan.key)
            if reading is not None and reader is not None and reader.feed is not None:
                found.append((reader.feed, reading))
            elif reading is not None and reader is not None:
                reader.link.works(reader.plan.path)
        for rom, bus in alarmed.items():
            readers = [reader for key, reader in self._readers.items() if key[0] == rom] or self._readers.values()
            if readers and all(reader.reads.may_write for reader in readers):
                await _end_alarm(rom, bus, session)
        return found

    async def _poll_switch(self, device: PolledDevice, session: OwserverSession) -> None:
        """Read an output, and pass that on before its next command. Afterwards, it would look like a manual change."""
        async with self._switch_lock:
            reading = await self._read(device, session)
            reader = self._readers.get(device.plan.key)
            if reading is None or reader is None:
                return
            if reader.feed is None:
                _show_switch(reader, reading)
            else:
                reader.feed.tell(reading)

    def _report(self, failure: Failure) -> None:
        reader = self._readers.get(failure.key)
        if reader is not None:
            reader.link.failed(failure.path, failure.code, failure.message)

    async def _search(self, session: OwserverSession) -> None:
        devices = await session.scan()
        if self._fakes or devices != self._poller.where:
            self._fakes = await session.fakes(devices)
        self._poller.searched(devices, anyio.current_time())
        self._add_found()
        roms_by_link: dict[Link, list[Rom]] = {}
        for reader in self._readers.values():
            roms_by_link.setdefault(reader.link, []).append(reader.plan.rom)
        for link, roms in roms_by_link.items():
            self._report_fakes(link, roms)

    def _report_fakes(self, link: Link, roms: list[Rom]) -> None:
        if fakes := self._fakes.intersection(roms):
            link.failed(link.path / FAKE, FAKE, fake_warning(fakes), Severity.WARNING)
        else:
            link.works(link.path / FAKE)

    async def _search_alarms(self, session: OwserverSession) -> dict[Rom, str]:
        """Run the alarm search if it is due, and return the devices found with their buses."""
        found: dict[Rom, str] = {}
        if self._poller.alarm_is_due(anyio.current_time()):
            for bus in self._poller.buses():
                try:
                    found.update((rom, bus) for rom in await session.alarms(bus))
                except DeviceError as error:
                    log.debug("no alarm search on %s: %s", bus, error)
            self._poller.alarmed(found, anyio.current_time())
        return found

    async def _set_up(self, rom: Rom, session: OwserverSession) -> None:
        """Query a new device's power mode, and set its precision and alarms where they differ."""
        devices = [device for key, device in self._poller.devices.items() if key[0] == rom]
        if not devices:  # removed while another device was being set up
            return
        reader, bus = self._readers[devices[0].plan.key], self._poller.where[rom]
        try:
            if any(device.converts for device in devices) and (await session.read(bus, rom, "power")).strip() == b"0":
                self._poller.unpowered.add(rom)
            wanted = {name: value for device in devices for name, value in device.wanted().items()}
            refused = [name for name, value in wanted.items() if not await _set(bus, rom, name, value, session)]
        except DeviceError as error:
            log.debug("setting up %s: %s", rom, error)  # the next read reports the error
            return
        self._poller.fresh.discard(rom)
        where = reader.plan.path / "settings"
        if refused and self._readers.get(reader.plan.key) is reader:
            message = f"{rom}: {', '.join(refused)} cannot be set: {ONLY_READ}"
            reader.link.failed(where, "read_only", message, Severity.WARNING)
        else:
            reader.link.works(where)

    async def _read(self, device: PolledDevice, session: OwserverSession) -> Any:
        """Read one quantity. Return None on failure, which does not affect the others."""
        rom, bus, began = device.plan.rom, self._poller.where[device.plan.rom], anyio.current_time()

        async def judge(raw: bytes, *, measured: bool = False) -> PollResult:
            scratchpad = b""
            if device.needs_scratchpad(raw):
                with suppress(DeviceError):  # the reading can be judged without it
                    scratchpad = await session.read(bus, rom, "scratchpad")
            return self._poller.took(device, raw, began, anyio.current_time(), measured=measured, scratchpad=scratchpad)

        outcome = PollResult(measure_again=self._poller.measures_alone(device))
        try:
            if not outcome.measure_again:
                outcome = await judge(await session.read(bus, rom, device.attribute))
            if outcome.measure_again:
                raw = await session.measure(bus, rom, device.precision)
                if device.plan.quantity.in_memory:
                    raw = await session.read(bus, rom, device.attribute)
                outcome = await judge(raw, measured=True)
        except DeviceError as error:
            outcome = PollResult(
                failure=self._poller.failed(device, "no_answer", str(error), began, anyio.current_time())
            )
        if outcome.failure is not None:
            self._report(outcome.failure)
        return outcome.reading


def _show_switch(reader: _Reader, reading: Any) -> None:
    """Keep the ``state`` of an output without a feed true."""
    plan = reader.plan
    try:
        if plan.output is not None and plan.output.state is not None:
            show_read_back(reader.link, plan.output, reading == 1)
    except Failed as error:
        reader.link.failed(plan.path, error.code, error.message)
    else:
        reader.link.works(plan.path)


async def _convert(bus: str, session: OwserverSession) -> bool:
    """Start a conversion in all thermometers of a bus. False if owserver refuses: then each measures by itself."""
    try:
        await session.convert(bus)
    except DeviceError as error:
        log.debug("no conversion on %s: %s", bus, error)
        return False
    return True


async def _set(bus: str, rom: Rom, name: str, value: str, session: OwserverSession) -> bool:
    """Set an attribute only if it differs, to limit EEPROM wear. Return False if owserver refuses."""
    try:
        if (await session.read(bus, rom, name)).strip() != value.encode():
            await session.write(bus, rom, name, value.encode())
    except DeviceError as error:
        if error.errno != READ_ONLY:
            raise
        return name == "tempres"  # an individual conversion takes its precision as a parameter
    return True


async def _end_alarm(rom: Rom, bus: str, session: OwserverSession) -> None:
    """Clear a switch's latches once its values have been read."""
    family = family_of(rom)
    if family is None or family.latch is None:
        return
    try:
        await session.write(bus, rom, family.latch, b"0")
    except DeviceError as error:
        log.debug("latches of %s: %s", rom, error)
