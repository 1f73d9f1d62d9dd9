"""Tracks the target of each of an agent's outputs, and what became of its last command.

This state survives a binding's restart after a lost connection or a changed attribute. The time of the last
command from each ``src`` is stored below ``@.commands.KIND.NAME``, so that after a restart none is carried out
twice, and none that was given meanwhile is overlooked. The same record holds the last outcome.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import contextmanager
from datetime import datetime
from typing import Any, Final, Protocol

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.driving.device_turns import DeviceTurns
from kvagents.framework.driving.output_control import Control
from kvagents.framework.driving.output_policy import NOTHING
from kvagents.framework.planning.attributes import Output
from kvagents.framework.running.retry import RetryPolicy
from kvagents.framework.tree.declarations import is_below_any
from kvagents.framework.tree.kv import Kv
from kvagents.framework.tree.volatile import Volatile
from kvagents.framework.tree.writer import Writer
from kvnode.client import ABSENT, KvError, NotFound, Refused
from kvnode.core.path import Path
from kvnode.data.outcomes import COMMANDS as COMMANDS
from kvnode.data.outcomes import Last

AGAIN_S: Final = 1.0


class Listener(Protocol):
    """A running output, as far as it takes an interest in its device."""

    def reported(self, value: Any) -> None:
        """Handle a reading of the output's own value."""

    def overtaken(self) -> None:
        """Handle a change at the device, which is newer than the present command."""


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
        self._last: dict[Path, Last] = {}
        self._readings: dict[Path, Any] = {}
        self._listeners: dict[Path, Listener] = {}
        self._controls: dict[Path, tuple[Output, Control]] = {}
        self._turns: dict[Path, DeviceTurns] = {}

    async def load(self) -> None:
        """Load the state of an earlier run. Raises KvError."""
        async with self._kv.tree(self._place) as rows:
            async for row in rows:
                time = row.value.get("time") if isinstance(row.value, dict) else None
                src = Path(row.path[len(self._place) :])
                if isinstance(time, datetime):
                    self._executed[src] = time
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
        control = Control(output.rules, executed, random=self._random, policy=self._policy)
        self._controls[output.path] = output, control
        return control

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

    def carried_out(self, src: Path, written: datetime) -> None:
        """Record that the command written to `src` at the given time was executed."""
        if self._executed.get(src) != written:
            self._executed[src] = written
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

    def _record(self, src: Path) -> None:
        record: dict[str, Any] = {"time": self._executed[src]} if src in self._executed else {}
        if src in self._last:
            record["last"] = self._last[src].value()
        self._writer.tell(self._place / src, record or ABSENT)

    @contextmanager
    def listening(self, entry: Path, listener: Listener) -> Iterator[None]:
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

    def reported(self, entry: Path, value: Any) -> None:
        """Note a reading of the output configured at `entry`. NOTHING announces that readings will follow."""
        before, self._readings[entry] = self.reading(entry), value
        if value is not NOTHING and (listener := self._listeners.get(entry)) is not None:
            listener.reported(value)
            if before is not NOTHING and before != value:
                listener.overtaken()

    def overtake(self, entry: Path) -> None:
        """End the retries of the output configured at `entry`, because someone has operated its device."""
        if (listener := self._listeners.get(entry)) is not None:
            listener.overtaken()

    def keep_below(self, bindings: Iterable[Path]) -> None:
        """Forget outputs that are not configured below any of these paths."""
        tops = set(bindings)
        self._readings = {path: value for path, value in self._readings.items() if is_below_any(path, tops)}
        removed = [self._controls.pop(path) for path in list(self._controls) if not is_below_any(path, tops)]
        in_use = {output.src for output, _ in self._controls.values()}
        for src in {output.src for output, _ in removed} - in_use:
            if src in self._executed or src in self._last:
                self._executed.pop(src, None)
                self._last.pop(src, None)
                self._record(src)
