"""Takes what the agents know about a value along in ``kv rename``: its declaration, who decides, and rules' states.

All of it is at the new path before any agent starts there. The old holds, records and commands stay until the old
bindings have ended, because a binding that saw them vanish would move its device.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvagents.framework.running.survey import Survey
from kvagents.rules.model.renames import notes_of
from kvhouse.editing.renaming import Rename
from kvhouse.planning.tree import rows_below
from kvnode.cli.connecting.session import CommandSession
from kvnode.client import Del, Put, Reading
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.subtrees import SOURCES
from kvnode.model.holds import HOLDS
from kvnode.model.outcomes import COMMANDS

_OF_THE_OLD_COMMAND: Final = ("time", "dot", "last", "busy", "outdated")
_AGENT_END: Final = len(COMMANDS) + 2
"""The length of ``@.commands.KIND.NAME``."""


async def moved_records(link: CommandSession, rename: Rename, after: Survey) -> list[Put | Del]:
    """Return the writes that belong into the batch of a rename. `after` is the survey of its result."""
    sources = await rows_below(link, SOURCES / rename.old)
    writes = [*_declarations(rename, sources, after), *_notes(rename, after, concerns_all=bool(sources))]
    for path, hold in (await rows_below(link, HOLDS / rename.old)).items():
        writes.append(Put(_moved(rename, path, len(HOLDS)), hold.value))
    for path, record in (await old_records(link, rename)).items():
        if decision := {key: item for key, item in record.items() if key not in _OF_THE_OLD_COMMAND}:
            writes.append(Put(_moved(rename, path, _AGENT_END), _with_paths(rename, decision)))
    return writes


async def old_records(link: CommandSession, rename: Rename) -> dict[Path, dict[str, Any]]:
    """Read the records of the outputs at their old paths."""
    rows = await rows_below(link, COMMANDS)
    records = {path: row.value for path, row in rows.items() if isinstance(row.value, dict)}
    return {path: record for path, record in records.items() if Path(path[_AGENT_END:]).is_below(rename.old)}


async def is_held_at_old_path(link: CommandSession, rename: Rename) -> bool:
    """Return True while a driver that enforces a safety hold has not followed."""
    return any(record.get("safety") for record in (await old_records(link, rename)).values())


def _declarations(rename: Rename, sources: Mapping[Path, Reading], after: Survey) -> Iterator[Put | Del]:
    for path, row in sources.items():
        point = rename.path(Path(path[len(SOURCES) :]))
        declaration = _with_paths(rename, row.value)
        if point in after.points and isinstance(declaration, dict) and "config" in declaration:
            declaration["config"] = after.points[point].config
        yield Del(path)
        yield Put(SOURCES / point, declaration)


def _notes(rename: Rename, after: Survey, *, concerns_all: bool) -> Iterator[Put]:
    """Yield a note for each agent of rules that may use the values. Any of them may find a device by its room."""
    users = {use.entry[:3] for use in after.uses if use.names(rename.new)}
    number = int(SYSTEM.now().timestamp() * 1000)
    for agent, kind in after.kinds.items():
        if kind.kind == "rules" and (concerns_all or agent in users):
            yield Put(notes_of(agent) / (number,), [rename.old, rename.new])


def _moved(rename: Rename, path: Path, start: int) -> Path:
    return Path(path[:start]) / rename.path(Path(path[start:]))


def _with_paths(rename: Rename, value: Any) -> Any:
    """Rewrite the paths in a record. Agents store them as such, so texts stay as they are."""
    if isinstance(value, Path):
        return rename.path(value)
    if isinstance(value, list):
        return [_with_paths(rename, item) for item in value]
    if isinstance(value, dict):
        return {key: _with_paths(rename, item) for key, item in value.items()}
    return value
