"""``GET uses/PATH``: the bindings, rules and dashboards that read or write a path. Also what an edit does to them.

These answers, and those of ``GET warnings/PATH``, take a plan of every agent. That imports all their code and may run
for seconds, so a child process does it, once for each version of the configuration.
"""

from __future__ import annotations

import pickle
import sys
from collections.abc import Mapping
from hashlib import blake2b
from typing import TYPE_CHECKING, Any, Final

import anyio
from aiohttp import web

from kvagents.framework.running.edits import Consequences, Edit, read_surroundings
from kvagents.web.arguments import place_of
from kvagents.web.house import AGENTS, check_may_write, entries_below
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor
from kvnode.client import Client
from kvnode.codec.value_bytes import pack
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvagents.framework.running.survey import Survey

PLANNING_S: Final = 60.0
MAX_KEPT: Final = 4
"""Users with different rights see different configurations."""


class Surveys:
    """The surveys of the latest configurations."""

    def __init__(self) -> None:
        self._kept: Final[dict[bytes, Any]] = {}
        self._planning: Final = anyio.Lock()

    async def of(self, entries: dict[Path, Any]) -> Survey:
        """Return the uses in these entries. Raises Problem."""
        survey: Survey = await self._answer(_packed(entries), "survey")
        return survey

    async def consequences(self, entries: dict[Path, Any], edit: Edit) -> Consequences:
        """Return what an edit does to these entries. Raises Problem."""
        deleted = sorted(map(str, edit.deleted))
        result: Consequences = await self._answer(_packed(entries), "consequences", _packed(edit.written), deleted)
        return result

    async def warnings(self, kv: Client, top: Path) -> list[str]:
        """Return the warnings of ``kv edit`` for the entries at, below and above `top`. Raises Problem."""
        from kvagents.framework.running.lint_tree import house_record, look_up

        entries = _packed(await read_surroundings(kv))
        record = await house_record(kv)
        names = await self._answer(entries, "names", top, bool(record))
        values, hosts = await look_up(kv, names, record)
        lines: list[str] = await self._answer(entries, "warnings", top, bool(record), values, hosts)
        return lines

    async def _answer(self, *question: object) -> Any:
        given = pickle.dumps(question)
        key = blake2b(given).digest()
        async with self._planning:
            if key not in self._kept:
                with anyio.CancelScope(shield=True):  # the next page needs it too
                    self._kept[key] = await _survey_in_child(given)
            found = self._kept[key]
            if len(self._kept) > MAX_KEPT:
                del self._kept[next(iter(self._kept))]
            return found


SURVEYS: Final = web.AppKey("surveys", Surveys)


async def uses(request: web.Request, visitor: Visitor) -> web.Response:
    """The data behind ``kv uses``, from the configuration that the visitor may read."""
    path = place_of(request)
    entries = await read_surroundings(visitor.kv)
    if not entries:
        return answer({"rows": []})
    survey = await request.app[SURVEYS].of(entries)
    touching = survey.touching(path, await entries_below(visitor, path))
    found = sorted({use.row(path) for use in touching})
    return answer({"rows": [{"entry": entry, "mode": mode, "pattern": pattern} for entry, mode, pattern in found]})


async def warnings(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET warnings/PATH``: the likely mistakes in an agent's stored entry, for a visitor who may correct them."""
    path = place_of(request)
    await check_may_write(visitor, [path])
    if not path.is_below(AGENTS):
        return answer({"warnings": []})
    return answer({"warnings": await request.app[SURVEYS].warnings(visitor.kv, path)})


def _packed(entries: Mapping[Path, Any]) -> dict[str, bytes]:
    return {str(path): pack(value) for path, value in entries.items()}


async def _survey_in_child(entries: bytes) -> Any:
    command = [sys.executable, "-P", "-m", "kvagents.web.surveyor"]
    with anyio.move_on_after(PLANNING_S):
        done = await anyio.run_process(command, input=entries, stderr=None)
        return pickle.loads(done.stdout)  # noqa: S301  # written by our own child
    raise Problem("timeout", f"planning the agents took more than {PLANNING_S:g} s: use kv uses")
