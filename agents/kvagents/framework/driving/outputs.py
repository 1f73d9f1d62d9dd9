"""The outputs of one agent: their devices' state machines, and their records below ``@.commands.KIND.NAME``.

This state survives a binding's restart after a lost connection or a changed attribute. The records survive the agent,
so that no command is carried out twice, and none that was given meanwhile is overlooked. So the record of a disabled
output stays whole, and that of a removed one names its last command if that is still in the tree.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from datetime import datetime
from typing import Any, Final, Protocol

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.driving.addresses import Addresses
from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.device_turns import DeviceTurns
from kvagents.framework.driving.followed_devices import FollowedDevices
from kvagents.framework.driving.followed_holds import FollowedHolds
from kvagents.framework.driving.followed_trial import FollowedTrial
from kvagents.framework.driving.last_commands import LastCommands
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.errors import Failed
from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S
from kvagents.framework.planning.profiles import MAIN, place_of
from kvagents.framework.supervision.retry import RetryPolicy
from kvagents.framework.tree.declarations import is_below_any
from kvagents.framework.tree.volatile import Volatile
from kvagents.framework.tree.writer import Writer, write_all
from kvnode.client import ABSENT, Client, KvError, NotFound, Refused, Sibling
from kvnode.core.path import Path
from kvnode.model.device_model.doors import POSITION
from kvnode.model.device_model.model import DoorWiring
from kvnode.model.holds import MANUAL, Decision, Intent, Mark
from kvnode.model.outcomes import COMMANDS, Last, Outcome, Result

AGAIN_S: Final = 1.0


class DeviceListener(Protocol):
    """The running side of an output, to which the agent's other parts pass events."""

    def reported(self, value: Any, delta: float = 0.0, *, is_cached: bool = False, delay_s: float = 0.0) -> bool:
        """Handle a reading. Returns True if that has changed the record."""

    def restate(self) -> None:
        """Write the last read-back again."""

    def dispatch(self, event: Callable[..., Any], *args: Any, **more: Any) -> Any:
        """Pass an event to the device's machine."""


class Outputs:
    """The outputs of agent `kind`/`name`, which started at `since`. Each is named by the entry that configures it.

    `recorded` has the command paths for which an earlier run is known to have kept records. `was_down` means that
    the house may have lost its power since that run. `may_lack_records` means that a later run's records may be lost
    with its host.
    """

    def __init__(
        self,
        tasks: TaskGroup,
        kv: Client,
        agent: tuple[str, str],
        writer: Writer,
        volatile: Volatile,
        *,
        since: datetime,
        random: Callable[[], float],
        policy: RetryPolicy,
        recorded: Container[Path] = (),
        was_down: bool = False,
        may_lack_records: bool = False,
    ) -> None:
        self._tasks: Final = tasks
        self._kv: Final = kv
        self._place: Final = COMMANDS / agent
        self._writer: Final = writer
        self._volatile: Final = volatile
        self._since: Final = since
        self._random: Final = random
        self._policy: Final = policy
        self._recorded: Final = recorded
        self._records: Final[dict[Path, Record]] = {}
        """By command path."""
        self._unmerged: Final[dict[Path, list[Record]]] = {}
        """The versions of records that other hosts have written, until their outputs have seen them."""
        self.was_down: Final = was_down
        self.may_lack_records: Final = may_lack_records
        self._forgotten: Final[set[Path]] = set()
        """The command paths whose records this run has deleted."""
        self._removed: Final[set[Path]] = set()
        """The command paths of removed outputs whose records only name the last command."""
        self._machines: Final[dict[tuple[str, Path], DeviceMachine]] = {}
        """By the path of the device, and by command path."""
        self._driven: Final[dict[Path, tuple[Path, Path, DeviceMachine]]] = {}
        """The command path, device and machine of each output that this run has driven."""
        self._turns: Final[dict[Path, DeviceTurns]] = {}
        self._manual: Final[set[Path]] = set()
        self.drivers: Final[dict[Path, DeviceListener]] = {}
        self.inputs: Final[dict[Path, Input]] = {}
        """The input that reads each output."""
        self.readings: Final[dict[Path, Any]] = {}
        """The last reading of each output."""
        self.absent: Final[dict[Path, str]] = {}
        """The reasons why devices are known to be away."""
        self.cached: Final[set[Path]] = set()
        """The outputs whose last reading did not come from the device itself."""
        self.moving_doors: Final[set[Path]] = set()
        """The outputs whose present write moves or unlocks a door. No queue on its way may keep it."""
        self.derived: Final[dict[Path, Any]] = {}
        """The readings of groups that follow from their members. They are shown in place of those from the bus."""
        self.doors: Final[dict[Path, DoorWiring | None]] = {}
        """The doors of the relays that a trial has held back."""
        self.addresses: Final = Addresses()
        self.trial: Final = FollowedTrial()
        self.holds: Final = FollowedHolds()
        self.devices: Final = FollowedDevices()
        self.last_commands: Final = LastCommands()
        self._is_gathering = False
        self._operated_at: Final[dict[Path, float]] = {}
        """When wall switches have spoken to the devices of outputs that had yet to start."""

    @contextmanager
    def gathering(self) -> Iterator[None]:
        """While bindings start in slices, keep the news of wall switches for them. Afterwards, none is held."""
        self._is_gathering = True
        try:
            yield
        finally:
            self._is_gathering = False
        self.holds.withhold(None)

    # -- records ---------------------------------------------------------------------------------------------------

    async def load(self) -> None:
        """Load the records of an earlier run. Raises KvError."""
        async with self._kv.tree(self._place) as rows:
            async for row in rows:
                src = Path(row.path[len(self._place) :])
                self._take(src, row.value)
                self._note_unmerged(src, row.others)

    def _take(self, src: Path, value: Any) -> None:
        if isinstance(value, dict):
            self._records.setdefault(src, _record(value))
            self.addresses.recall(src, value)

    async def merge(self) -> None:
        """Take the manual changes and holds from other hosts' records, and write ours over those. Raises KvError."""
        async with self._kv.tree(self._place) as rows:
            conflicts = [row async for row in rows if any(version.node != self._kv.node for version in row.siblings)]
        driven = {src for src, _, _ in self._driven.values()}
        sources = [Path(row.path[len(self._place) :]) for row in conflicts]
        for src, row in zip(sources, conflicts, strict=True):
            self._note_unmerged(src, [version for version in row.siblings if version.node != self._kv.node])
        for entry, (src, _, _) in self._driven.items():
            if entry in self.drivers:
                self.pass_on_records(entry, src)
                self.drivers[entry].dispatch(DeviceMachine.await_hosts, False)
        for src, row in zip(sources, conflicts, strict=True):
            if src in driven and (row.conflict or row.value != self.entry(src)[1]):
                self._writer.tell(*self.entry(src))

    def _note_unmerged(self, src: Path, versions: Iterable[Sibling]) -> None:
        if records := [_record(version.value) for version in versions if isinstance(version.value, dict)]:
            self._unmerged[src] = records

    def pass_on_records(self, entry: Path, src: Path) -> None:
        """Show an output the records that other hosts have written for it."""
        for record in self._unmerged.pop(src, ()):
            self.drivers[entry].dispatch(DeviceMachine.merge, record)

    async def recall(self, output: Output) -> Record:
        """Return the record of an output.

        An agent version that kept none has left a read-back, whose time dates the last command that it executed.
        """
        has_new_path = self.is_new(output) or self._driven[output.path][0] != output.src
        if has_new_path and output.src not in self._records and output.src not in self._forgotten:
            with suppress(KvError):  # on a new card or after a rename, it arrives with the entry
                self._take(output.src, (await self._kv.get(self._place / output.src)).value)
        record = self._records.get(output.src, Record())
        may_lack_record = self.is_new(output) and record.time is None and output.src not in self._recorded
        if may_lack_record and (time := await self._time_of(output.state)) is not None:
            self.save(output.src, replace(self._records.get(output.src, record), time=time))
        return self._records.get(output.src, record)

    async def _time_of(self, state: Path | None) -> datetime | None:
        while state is not None:
            try:
                time = (await self._kv.get(state)).time
                return time if time <= self._since else None  # a later one was not caused by an old command
            except (NotFound, Refused):  # the right to write it is enough
                break
            except KvError:
                await anyio.sleep(AGAIN_S)
        return None

    def has_handled(self, src: Path, dot: str) -> bool:
        """Return True if the record for `src` names this write."""
        record = self._records.get(src, Record())
        return dot == record.dot or (record.last is not None and dot == record.last.dot)

    async def refuse_present(self, src: Path, why: str) -> None:
        """Refuse the command that is now at `src`, unless it is over. Wishes and leases still stand."""
        with suppress(KvError):  # its age then decides
            command = await self._kv.get(src)
            is_standing = command.lease is not None or Mark.of(command.author).intent is Intent.WISH
            record = self._records.get(src, Record())
            is_retried = record.last is not None and record.last.result.is_retried
            if not is_standing and (is_retried or not self.has_handled(src, str(command.dot))):
                self.save(src, replace(record, last=Last(str(command.dot), Result(Outcome.OVERRULED, why))))

    def note_address(self, output: Output) -> bool:
        """Record the address at which an output starts. Return True if it had another one."""
        before = self.addresses.value(output.src)
        is_replaced = self.addresses.start(output)
        if self.addresses.value(output.src) != before:
            self.restate_record(output.src)
        return is_replaced

    def restate_record(self, src: Path) -> None:
        """Queue the record for a command path again, if it has one."""
        if src in self._records:
            self._writer.tell(*self.entry(src))

    def save(self, src: Path, record: Record) -> None:
        """Queue the record for a command path."""
        if record != self._records.get(src):
            self._records[src] = record
            self._writer.tell(*self.entry(src))

    def entry(self, src: Path) -> tuple[Path, Any]:
        """Return the path and the value of the record for `src`."""
        record = self._records.get(src, Record())
        known = {"time": record.time, "dot": record.dot, "last": record.last and record.last.value()}
        value = {key: field for key, field in known.items() if field}
        if record.decision:
            value |= record.decision.value() | self.addresses.value(src)
        return self._place / src, value or ABSENT

    async def record_first(self, src: Path, written: datetime | None) -> None:
        """Write the record for `src` before a command that must not be sent twice. Raises Failed to prevent that.

        If the node refuses the record, a command goes out only if it was `written` during this run. An earlier run may
        have been refused too, and have sent an older one.
        """
        try:
            refusals = await write_all(self._kv, dict([self.entry(src)]))
        except KvError:
            raise Failed("unavailable", "the command was not sent, because no node could record it") from None
        for refusal in refusals.values():
            if written is not None and written < self._since:
                raise Failed("unavailable", f"the command may have been sent before, and cannot be recorded: {refusal}")

    def declare_manual(self, path: Path, output: Path | None = None) -> None:
        """Announce that a value at `path` puts a controller under manual control, for ``kv holds`` and ``kv release``.

        `output` is the point that the controller then sets.
        """
        if path not in self._manual:
            self._manual.add(path)
            self._writer.tell(self._place / path, {MANUAL: output or path})

    # -- machines --------------------------------------------------------------------------------------------------

    def is_new(self, output: Output) -> bool:
        """Return True if this run of the agent has not driven the output yet."""
        return output.path not in self._driven

    def place(self, output: Output) -> tuple[Path, str]:
        """Return the device of an output, and its name there. One that takes turns stands alone."""
        input = self.inputs.get(output.path)
        flow, point = (output, output.state) if input is None else (input, input.dest)
        if point is None or output.turn is not None:
            return output.src, MAIN
        if flow.details.relay is not None:
            return flow.details.relay, MAIN
        return place_of(point, flow.kind, flow.details.device)

    def machine(self, output: Output) -> DeviceMachine:
        """Return the machine of an output. It is shared with the other parts of its device, and with its twins."""
        device, _ = self.place(output)
        known = self._driven.get(output.path)
        if known is not None and known[:2] != (output.src, device):
            self._forget([output.path])
        existing = self._machines.get(("src", output.src)) or self._machines.get(("device", device))
        machine = existing or DeviceMachine(self._random, self._policy)
        self._machines["src", output.src] = machine
        self._machines.setdefault(("device", device), machine)
        self._driven[output.path] = output.src, device, machine
        self._removed.discard(output.src)
        return machine

    def names(self, output: Output) -> tuple[Path | None, ...]:
        """Return the paths by which an output can be handed over in a trial."""
        input = self.inputs.get(output.path)
        door = self.doors.get(output.path)
        partner = (input or output).details.relay if door is None else door.door / (POSITION,)
        return output.path, output.src, output.state if input is None else input.dest, partner

    def let_go(self, output: Output) -> None:
        """Forget who decides about an output."""
        if output.path in self._driven:
            self._forget([output.path])
        self._removed.discard(output.src)

    def keep_below(self, bindings: Iterable[Path], disabled: Container[Path | None] = ()) -> None:
        """Forget outputs that are not configured below any of these paths. `disabled` has command paths."""
        tops = set(bindings)
        for kept in (self.inputs, self.readings, self.absent):
            for entry in [entry for entry in kept if not is_below_any(entry, tops)]:
                del kept[entry]
        self._forget([entry for entry in self._driven if not is_below_any(entry, tops)], disabled)
        if self._removed:
            self._tasks.start_soon(self._delete_needless_records)

    def remove(self, entry: Path) -> None:
        """Forget an output that has ended while its binding goes on."""
        for kept in (self.inputs, self.readings, self.absent):
            kept.pop(entry, None)
        self._forget(self._driven.keys() & {entry})

    def _forget(self, entries: Iterable[Path], disabled: Container[Path | None] = ()) -> None:
        removed = {entry: self._driven.pop(entry) for entry in entries}
        in_use = {key for src, device, _ in self._driven.values() for key in (("src", src), ("device", device))}
        for entry, (src, device, machine) in removed.items():
            machine.remove(entry)
            self.last_commands.forget(entry)
            for key in {("src", src), ("device", device)} - in_use:
                self._machines.pop(key, None)
            if ("src", src) not in in_use and src not in disabled:
                self.note_removed(src)

    def note_removed(self, src: Path) -> None:
        """Keep only as much of a record as stops a later output from taking the old command."""
        if src in self._records:
            self._removed.add(src)
            self.addresses.forget(src)
            self.save(src, self._records[src].spent())

    async def _delete_needless_records(self) -> None:
        for src in list(self._removed):
            try:
                await self._kv.get(src)
            except NotFound:
                if src in self._removed:
                    self._removed.remove(src)
                    del self._records[src]
                    self._forgotten.add(src)
                    self._writer.tell(*self.entry(src))
            except KvError:
                pass  # the next plan tries again

    def turns(self, path: Path) -> DeviceTurns:
        """Return the device turns published at this path."""
        if path not in self._turns:
            turns = DeviceTurns(path, self._writer)
            self._turns[path] = turns
            self._volatile.add(str(path))
            self._tasks.start_soon(turns.run)
        return self._turns[path]

    # -- news from the devices -------------------------------------------------------------------------------------

    def expect(self, input: Input) -> None:
        """Note that an input is going to read the value of the output that the same entry configures."""
        self.inputs[input.path] = input
        self.readings.pop(input.path, None)

    def reported(
        self, entry: Path, value: Any, delta: float = 0.0, *, is_cached: bool = False, delay_s: float = 0.0
    ) -> bool:
        """Note a reading. Returns True if a record has been queued that must not be written later than the reading."""
        self.readings[entry] = value
        if is_cached:
            self.cached.add(entry)
        elif self.cached:
            self.cached.discard(entry)
        driver = self.drivers.get(entry)
        return driver is not None and driver.reported(value, delta, is_cached=is_cached, delay_s=delay_s)

    def reported_elsewhere(self, entry: Path, value: Any) -> None:
        """Note a reading that another instance has taken during a split."""
        self.readings[entry] = value
        if entry in self.drivers:
            self.drivers[entry].dispatch(DeviceMachine.reported_elsewhere, value)

    def operated(self, entry: Path, asked: Any = None) -> None:
        """Note that a wall switch has spoken to the device of an output, and which value it `asked` for, if known."""
        if entry in self.drivers:
            self.drivers[entry].dispatch(DeviceMachine.operated, asked)
        elif self._is_gathering:
            self._operated_at[entry] = anyio.current_time()

    def pass_on_operation(self, entry: Path) -> None:
        """Show a starting output that a wall switch has just spoken to its device."""
        operated_at = self._operated_at.pop(entry, None)
        if operated_at is not None and anyio.current_time() - operated_at <= DEFAULT_COMMAND_AGE_S:
            self.operated(entry)

    def away(self, entry: Path, reason: str | None) -> None:
        """Note why the device of an output is known to be out of reach; or, with None, that it is back."""
        before = self.absent.pop(entry, None)
        if reason is not None:
            self.absent[entry] = reason
        if entry in self.drivers:
            if reason != before:
                self.drivers[entry].dispatch(DeviceMachine.away, reason)
        elif reason is not None and entry in self._driven:  # the device may be back before the binding has started
            _, _, machine = self._driven[entry]
            if entry in machine.parts:
                machine.parts[entry].presence.on_away(reason)


def _record(value: dict[str, Any]) -> Record:
    time = value["time"] if isinstance(value.get("time"), datetime) else None
    return Record(time, str(value.get("dot", "")), Last.from_record(value), Decision.from_record(value))
