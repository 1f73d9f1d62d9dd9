"""Tracks the target of each of an agent's outputs, and what became of its last command.

This state survives a binding's restart after a lost connection or a changed attribute. The time of the last
command from each ``src`` is stored below ``@.commands.KIND.NAME``, so that after a restart none is carried out
twice, and none that was given meanwhile is overlooked. The same record holds the last outcome, and says who
decides.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import datetime
from typing import Any, Final, Protocol

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.driving.arbiter import Arbiter
from kvagents.framework.driving.device_turns import DeviceTurns
from kvagents.framework.driving.followed_holds import FollowedHolds
from kvagents.framework.driving.output_control import Control
from kvagents.framework.driving.output_policy import NOTHING
from kvagents.framework.driving.trail import Trail
from kvagents.framework.planning.attributes import Output
from kvagents.framework.supervision.retry import RetryPolicy
from kvagents.framework.tree.declarations import is_below_any
from kvagents.framework.tree.kv import Kv
from kvagents.framework.tree.volatile import Volatile
from kvagents.framework.tree.writer import Writer, write_all
from kvnode.client import ABSENT, KvError, NotFound, Refused
from kvnode.core.path import Path
from kvnode.data.holds import MANUAL, Decision, Mark
from kvnode.data.outcomes import COMMANDS as COMMANDS
from kvnode.data.outcomes import Last

AGAIN_S: Final = 1.0


class DeviceListener(Protocol):
    """A running output, as far as it takes an interest in its device."""

    def reported(self, value: Any, delta: float) -> bool:
        """Handle a reading of the output's own value. Return True if that has changed the record."""

    def overtaken(self) -> None:
        """Handle a change at the device, which is newer than the present command."""

    def operated(self) -> None:
        """Handle the news that someone has operated the device."""


class Outputs:
    """The state of the outputs of agent `kind`/`name`, which started at `since`.

    `recorded` has the command paths for which an earlier run is known to have kept records.
    """

    def __init__(
        self,
        tasks: TaskGroup,
        kv: Kv,
        agent: tuple[str, str],
        writer: Writer,
        volatile: Volatile,
        *,
        since: datetime,
        random: Callable[[], float],
        policy: RetryPolicy,
        recorded: Container[Path] = (),
    ) -> None:
        self._tasks = tasks
        self._kv = kv
        self._place = COMMANDS / agent
        self._writer = writer
        self._volatile = volatile
        self._since = since
        self._random = random
        self._policy = policy
        self._recorded = recorded
        self._executed: dict[Path, datetime] = {}
        self._dots: dict[Path, str] = {}
        self._last: dict[Path, Last] = {}
        self._decisions: dict[Path, Decision] = {}
        self._arbiters: dict[Path, Arbiter] = {}
        self._trails: dict[Path, Trail] = {}
        self._manual: set[Path] = set()
        self.holds: Final = FollowedHolds()
        self._readings: dict[Path, Any] = {}
        self._listeners: dict[Path, DeviceListener] = {}
        self._controls: dict[Path, tuple[Output, Control]] = {}
        self._turns: dict[Path, DeviceTurns] = {}

    async def load(self) -> None:
        """Load the state of an earlier run. Raises KvError."""
        async with self._kv.tree(self._place) as rows:
            async for row in rows:
                time = row.value.get("time") if isinstance(row.value, dict) else None
                src = Path(row.path[len(self._place) :])
                if isinstance(time, datetime):
                    self._executed[src], self._dots[src] = time, str(row.value.get("dot", ""))
                if (decision := Decision.from_record(row.value)) is not None:
                    self._decisions[src] = decision
                if (last := Last.from_record(row.value)) is not None:
                    self._last[src] = last

    def is_new(self, output: Output) -> bool:
        """Return True if this run of the agent has not driven the output yet."""
        return output.path not in self._controls

    async def control(self, output: Output) -> Control:
        """Return the output's controller, reusing it if the configuration is unchanged."""
        known = self._controls.get(output.path)
        if known is not None and known[0].src == output.src and known[0].rules == output.rules:
            self._controls[output.path] = output, known[1]
            return known[1]
        may_lack_record = self.is_new(output) and output.src not in self._executed and output.src not in self._recorded
        if may_lack_record and (read_back := await self._read_back(output.state)) is not None:
            self.carried_out(output.src, read_back)
        executed = self._executed.get(output.src)
        control = Control(
            output.rules, executed, random=self._random, policy=self._policy, dot=self._dots.get(output.src, "")
        )
        self._controls[output.path] = output, control
        if known is not None and known[0].src != output.src:
            self._trails.pop(output.path, None)
        return control

    def memory(self, output: Output, now: float) -> tuple[Arbiter, Trail]:
        """Return who decides the output, and what its device was last sent. An arbiter is per ``src``."""
        saved = self._decisions.get(output.src, Decision())
        if output.src not in self._arbiters:
            self._arbiters[output.src] = Arbiter(saved, now)
        arbiter = self._arbiters[output.src]
        arbiter.decision = replace(arbiter.decision, safety=saved.safety)
        return arbiter, self._trails.setdefault(output.path, Trail(saved.sent, saved.found))

    async def _read_back(self, state: Path | None) -> datetime | None:
        """Return the time of the read-back, waiting for a node if necessary.

        It dates the last command executed by an agent version that kept no record of commands.
        """
        while state is not None:
            try:
                time = (await self._kv.get(state)).time
                return time if time <= self._since else None  # a later one was not caused by an old command
            except (NotFound, Refused):  # the right to write it is enough
                break
            except KvError:
                await anyio.sleep(AGAIN_S)
        return None

    def turns(self, path: Path) -> DeviceTurns:
        """Return the device turns published at this path."""
        if path not in self._turns:
            self._turns[path] = found = DeviceTurns(path, self._writer)
            self._volatile.add(str(path))
            self._tasks.start_soon(found.run)
        return self._turns[path]

    def carried_out(self, src: Path, written: datetime, dot: str = "") -> None:
        """Record that the command written to `src` at the given time, as `dot`, was executed."""
        if (self._executed.get(src), self._dots.get(src)) != (written, dot):
            self._executed[src], self._dots[src] = written, dot
            self._record(src)

    def last(self, src: Path) -> Last | None:
        """Return the last outcome of a command at `src`."""
        return self._last.get(src)

    def answer(self, src: Path, last: Last) -> None:
        """Record the outcome of a command. For a control loop's leases, only a change of outcome is worth a write."""
        before = self._last.get(src)
        is_renewal = before is not None and last.holder is not None and before.holder == last.holder
        if before is not None and is_renewal and before.result.outcome is last.result.outcome:
            return
        if before != last:
            self._last[src] = last
            self._record(src)

    def decide(self, src: Path, decision: Decision | None) -> bool:
        """Record who decides the output at `src`. Returns True if that is news."""
        if decision == self._decisions.get(src):
            return False
        if decision is None:
            del self._decisions[src]
        else:
            self._decisions[src] = decision
        self._record(src)
        return True

    def hold_against(self, src: Path, author: str) -> str | None:
        """Return the reason why a hold would overrule a command of this author at `src`, or None."""
        if (hold := self.holds.in_force(src)) is not None:
            return hold.refusal
        return self._arbiters[src].objection(author, Mark()) if src in self._arbiters else None

    def declare_manual(self, path: Path, output: Path | None = None) -> None:
        """Announce that a value at `path` puts a controller under manual control, for ``kv holds`` and ``kv release``.

        `output` is the point that the controller then sets.
        """
        if path not in self._manual:
            self._manual.add(path)
            self._writer.tell(self._place / path, {MANUAL: output or path})

    def record(self, src: Path) -> tuple[Path, Any]:
        """Return the path and the value of the record for `src`."""
        record: dict[str, Any] = {"time": self._executed[src]} if src in self._executed else {}
        if self._dots.get(src):
            record["dot"] = self._dots[src]
        if src in self._last:
            record["last"] = self._last[src].value()
        if src in self._decisions:
            record |= self._decisions[src].value()
        return self._place / src, record or ABSENT

    def _record(self, src: Path) -> None:
        self._writer.tell(*self.record(src))

    async def store(self, src: Path) -> bool:
        """Write the record for `src` at once. Returns False if no node is reachable."""
        try:
            await write_all(self._kv, dict([self.record(src)]))
        except KvError:
            return False
        return True

    @contextmanager
    def listening(self, entry: Path, listener: DeviceListener) -> Iterator[None]:
        """Pass on what happens at the device of the output configured at `entry`, until the block ends."""
        self._listeners[entry] = listener
        try:
            yield
        finally:
            if self._listeners.get(entry) is listener:
                del self._listeners[entry]

    def is_read(self, entry: Path) -> bool:
        """Return True if an input reads the value of the output configured at `entry`."""
        return entry in self._readings

    def reading(self, entry: Path) -> Any:
        """Return the last reading of the output configured at `entry`, or NOTHING."""
        return self._readings.get(entry, NOTHING)

    def reported(self, entry: Path, value: Any, delta: float = 0.0) -> bool:
        """Note a reading of the output configured at `entry`. NOTHING announces that readings will follow.

        Returns True if a record has been queued that must not be written later than the reading.
        """
        before, self._readings[entry] = self.reading(entry), value
        if value is NOTHING or (listener := self._listeners.get(entry)) is None:
            return False
        is_news = listener.reported(value, delta)
        if before is not NOTHING and before != value:
            listener.overtaken()
        return is_news

    def overtake(self, entry: Path) -> None:
        """End the retries of the output configured at `entry`, because someone has operated its device."""
        if (listener := self._listeners.get(entry)) is not None:
            listener.overtaken()
            listener.operated()

    def keep_below(self, bindings: Iterable[Path]) -> None:
        """Forget outputs that are not configured below any of these paths."""
        tops = set(bindings)
        self._readings = {path: value for path, value in self._readings.items() if is_below_any(path, tops)}
        removed = [self._controls.pop(path) for path in list(self._controls) if not is_below_any(path, tops)]
        in_use = {output.src for output, _ in self._controls.values()}
        for src in {output.src for output, _ in removed} - in_use:
            had_record = self.record(src)[1] is not ABSENT
            for kept in (self._executed, self._dots, self._last, self._decisions, self._arbiters):
                kept.pop(src, None)
            if had_record:
                self._record(src)
        self._trails = {path: trail for path, trail in self._trails.items() if path in self._controls}
