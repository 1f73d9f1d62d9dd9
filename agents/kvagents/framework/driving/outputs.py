"""Tracks the target of each of an agent's outputs, and the last command that it executed.

This state survives a binding's restart after a lost connection or a changed attribute. The time of the last
command from each ``src`` is stored below ``@.commands.KIND.NAME``, so that after a restart none is carried out
twice, and none that was given meanwhile is overlooked.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import datetime
from typing import Final

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.driving.device_turns import DeviceTurns
from kvagents.framework.driving.output_control import Control
from kvagents.framework.planning.attributes import Output
from kvagents.framework.running.retry import RetryPolicy
from kvagents.framework.tree.kv import Kv
from kvagents.framework.tree.reporter import is_below_any
from kvagents.framework.tree.volatile import Volatile
from kvagents.framework.tree.writer import Writer
from kvnode.client import ABSENT, KvError, NotFound, Refused
from kvnode.core.path import Path

COMMANDS: Final = Path(("@", "commands"))
AGAIN_S: Final = 1.0


class Outputs:
    """The state of the outputs of agent `kind`/`name`, which started at `since`."""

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
    ) -> None:
        self._tasks = tasks
        self._kv = kv
        self._place = COMMANDS / agent
        self._writer = writer
        self._volatile = volatile
        self._since = since
        self._random = random
        self._policy = policy
        self._executed: dict[Path, datetime] = {}
        self._controls: dict[Path, tuple[Output, Control]] = {}
        self._turns: dict[Path, DeviceTurns] = {}

    async def load(self) -> None:
        """Load the state of an earlier run. Raises KvError."""
        async with self._kv.tree(self._place) as rows:
            async for row in rows:
                time = row.value.get("time") if isinstance(row.value, dict) else None
                if isinstance(time, datetime):
                    self._executed[Path(row.path[len(self._place) :])] = time

    async def control(self, output: Output) -> Control:
        """Return the output's controller, reusing it if the configuration is unchanged."""
        known = self._controls.get(output.path)
        if known is not None and known[0].src == output.src and known[0].rules == output.rules:
            self._controls[output.path] = output, known[1]
            return known[1]
        executed = self._executed.get(output.src) or await self._read_back(output.state)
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
            self._writer.tell(self._place / src, {"time": written})

    def keep_below(self, bindings: Iterable[Path]) -> None:
        """Forget outputs that are not configured below any of these paths."""
        tops = set(bindings)
        removed = [self._controls.pop(path) for path in list(self._controls) if not is_below_any(path, tops)]
        in_use = {output.src for output, _ in self._controls.values()}
        for output, _ in removed:
            if output.src not in in_use and self._executed.pop(output.src, None) is not None:
                self._writer.tell(self._place / output.src, ABSENT)
