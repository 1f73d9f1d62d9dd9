"""Tables as files for a spreadsheet. A page has the names and words, and sends its table here to have it written."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import date, datetime
from typing import Literal

import anyio.to_thread
import msgspec
from aiohttp import web

from kvagents.web.arguments import object_in
from kvagents.web.problem import Problem
from kvagents.web.visitors import Visitor
from kvnode.data.text.spreadsheet import Cell, spreadsheet


class _Moment(msgspec.Struct, forbid_unknown_fields=True):
    """A day, or a time on the reader's clock."""

    day: date | None = None
    time: datetime | None = None


class _Table(msgspec.Struct):
    rows: list[list[str | int | float | _Moment | None]]
    decimal_mark: Literal[".", ","] = "."


def csv_answer(rows: Iterable[Sequence[Cell]], decimal_mark: str) -> web.Response:
    """Return rows as a file for a spreadsheet."""
    headers = {"Content-Disposition": "attachment"}
    return web.Response(body=spreadsheet(rows, decimal_mark), content_type="text/csv", charset="utf-8", headers=headers)


async def table(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST csv``: write the rows in the body. It reads and changes nothing."""
    try:
        given = msgspec.convert(await object_in(request), _Table)
        rows = ([cell.time or cell.day if isinstance(cell, _Moment) else cell for cell in row] for row in given.rows)
        return await anyio.to_thread.run_sync(csv_answer, rows, given.decimal_mark)
    except (msgspec.ValidationError, OverflowError) as error:
        raise Problem("bad_request", str(error)) from None
