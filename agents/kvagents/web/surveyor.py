"""Plans all agents for the questions of pages: in a worker thread, one at a time, and each from the last survey.

All visitors share that survey. It only saves work: an answer follows from the entries that are passed in, which the
visitor has read with their own rights. Planning imports the agents, so that waits for the first question.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, TypeVar

import anyio
import anyio.to_thread

from kvagents.framework.running.edits import Consequences, Edit, read_surroundings
from kvagents.web.problem import Problem
from kvnode.client import Client
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvagents.framework.running.survey import Survey

T = TypeVar("T")
Entries = Mapping[Path, Any]

PLANNING_S: Final = 60.0


class Surveys:
    """Answers the questions that take a plan of every agent. Each method raises Problem if that takes too long."""

    def __init__(self) -> None:
        self._last: Survey | None = None
        self._planning: Final = anyio.Lock()

    async def of(self, entries: Entries) -> Survey:
        """Return the plans, points and uses of these entries."""
        return await self._in_thread(partial(self._survey, entries))

    async def consequences(self, entries: Entries, edit: Edit) -> Consequences:
        """Return what an edit does to these entries."""
        return await self._in_thread(partial(self._consequences, entries, edit))

    async def warnings(self, kv: Client, top: Path) -> list[str]:
        """Return the warnings of ``kv edit`` for the entries at, below and above `top`."""
        await self._in_thread(partial(import_module, "kvagents.framework.running.lint_tree"))
        from kvagents.framework.running.lint_tree import Linter, house_record, look_up

        entries = await read_surroundings(kv)
        record = await house_record(kv)
        linter = await self._in_thread(partial(Linter, entries, top, is_house=bool(record), earlier=self._last))
        values, hosts = await look_up(kv, await self._in_thread(linter.names), record)
        return [str(warning) for warning in await self._in_thread(partial(linter.warnings, values, hosts))]

    def _survey(self, entries: Entries) -> Survey:
        from kvagents.framework.running.survey import survey

        self._last = surveyed = survey(entries, earlier=self._last)
        return surveyed

    def _consequences(self, entries: Entries, edit: Edit) -> Consequences:
        from kvagents.framework.running.consequences import consequences

        return consequences(entries, edit, may_follow=True, earlier=self._survey(entries))

    async def _in_thread(self, work: Callable[[], T]) -> T:
        async with self._planning:
            # A thread cannot be stopped, so a visitor who leaves must not let the next one start another.
            with anyio.move_on_after(PLANNING_S, shield=True):
                return await anyio.to_thread.run_sync(work, abandon_on_cancel=True)
        raise Problem("timeout", f"planning the agents took more than {PLANNING_S:g} s: use kv uses")
