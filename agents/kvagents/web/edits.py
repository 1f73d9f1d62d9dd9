"""``POST edits``: a batch that first names the rules which it would affect, and that can be undone."""

from __future__ import annotations

from typing import Annotated, Any

import msgspec
from aiohttp import web

from kvagents.framework.running.edits import Consequences, Edit, read_surroundings, still_affected
from kvagents.framework.toolbox.undoing import Step, restoring, write_undoably
from kvagents.framework.tree.reads import reading_at
from kvagents.web.arguments import ack_of, object_in, path_errors, value_from
from kvagents.web.entries import MAX_BATCH, writes_from
from kvagents.web.problem import Problem, answer
from kvagents.web.repeats import only_once
from kvagents.web.uses import SURVEYS
from kvagents.web.visitors import Visitor
from kvnode.client import ABSENT, Client, Del, KvError, Put
from kvnode.core.path import Path
from kvnode.data.text.value_text import to_data

_Steps = Annotated[list[Step], msgspec.Meta(min_length=1, max_length=MAX_BATCH)]


@only_once
async def edit(request: web.Request, visitor: Visitor) -> web.Response:
    """Make the `writes`, or `undo` earlier ones. Nothing is written unless all affected entries are `accepted`."""
    given = await object_in(request)
    accepted = given.get("accepted", [])
    if not isinstance(accepted, list):
        raise Problem("bad_request", "accepted must be a list of paths")
    visitor.count_write()
    writes = await _undoing(visitor, given["undo"]) if "undo" in given else await writes_from(given.get("writes"))
    change = Edit.of(writes)
    entries = await read_surroundings(visitor.kv, change)
    result = await request.app[SURVEYS].consequences(entries, change) if entries else Consequences([], {})
    affected = [user.row() for user in await still_affected(visitor.kv, result.affected)]
    if given.get("dry_run") or any(row["entry"] not in accepted for row in affected):
        return answer({"done": False, "affected": affected})
    for path, rule in result.following.items():
        reading = await visitor.kv.get(path)
        if reading.value != entries[path]:
            raise Problem("cas_failed", f"{path} has changed meanwhile")
        writes.append(Put(path, rule, reading))
    try:
        _, undo = await write_undoably(visitor.kv, writes, ack_of(request))
    except KvError as error:
        if error.code != "cas_failed" or not await _is_created_already(visitor.kv, writes):
            raise
        undo = []
    return answer({"done": True, "affected": affected, "undo": to_data(undo)})


async def _is_created_already(kv: Client, writes: list[Put | Del]) -> bool:
    """Return True if the writes create something, and the tree holds just what they ask for."""
    for write in writes:
        reading = await reading_at(kv, Path(write.path))
        if isinstance(write, Del) or reading is None or _as_json(reading.value) != _as_json(write.value):
            return False
    return any(write.expect is ABSENT for write in writes)


def _as_json(value: Any) -> bytes:
    """Encode a value for a comparison in which 1, 1.0 and True differ."""
    return msgspec.json.encode(to_data(value), order="sorted")


async def _undoing(visitor: Visitor, given: Any) -> list[Put | Del]:
    try:
        steps = msgspec.convert(await value_from(given), _Steps)
    except msgspec.ValidationError as error:
        raise Problem("bad_request", f"undo must be what an earlier edit has returned: {error}") from None
    with path_errors():
        return [await restoring(visitor.kv, step) for step in steps]
