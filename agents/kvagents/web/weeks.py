"""The part of the API that saves a week."""

from __future__ import annotations

from datetime import time
from typing import Annotated

import msgspec
from aiohttp import web

from kvagents.framework.toolbox.undoing import write_undoably
from kvagents.web.arguments import ack_of, expect_of, object_in, place_of
from kvagents.web.problem import Problem, answer
from kvagents.web.repeats import only_once
from kvagents.web.visitors import Visitor
from kvnode.client import Put
from kvnode.client.rows import written_row
from kvnode.data.text.value_text import to_data
from kvnode.model.literals import Domain
from kvnode.model.weeks import WEEK, Slot, read_away, week_text

_Value = bool | int | float | str


class _Slot(msgspec.Struct):
    day: Annotated[int, msgspec.Meta(ge=0, le=6)]
    time: str
    value: _Value


class _Away(msgspec.Struct):
    begin: str
    end: str
    value: _Value


class _Grid(msgspec.Struct):
    slots: Annotated[list[_Slot], msgspec.Meta(min_length=1)]
    away: _Away | None = None


@only_once
async def put(request: web.Request, visitor: Visitor) -> web.Response:
    """``PUT weeks/PATH``: write a week that is given as its slots."""
    path, expect = place_of(request), expect_of(request)
    try:
        grid = msgspec.convert(await object_in(request), _Grid)
    except msgspec.ValidationError as error:
        raise Problem("bad_request", f"expected the slots of a week: {error}") from None
    point = (await visitor.kv.point(path)).point
    if point.kind_name != WEEK:
        raise Problem("bad_request", f"{path} is not a week")
    try:
        slots = [Slot(slot.day, time.fromisoformat(slot.time), slot.value) for slot in grid.slots]
        away = None if grid.away is None else read_away(grid.away.begin, grid.away.end, grid.away.value)
        text = Domain.for_writing(point).fit(week_text(slots, away))
    except ValueError as error:
        raise Problem("bad_value", str(error)) from None
    visitor.count_write()
    (written,), undo = await write_undoably(visitor.kv, [Put(path, text, expect)], ack_of(request))
    return answer(written_row(path, written) | {"undo": to_data(undo)})
