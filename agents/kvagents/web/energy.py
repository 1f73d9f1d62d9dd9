"""The part of the API for the energy bill."""

from __future__ import annotations

from typing import Final, cast

import msgspec
from aiohttp import web

from kvagents.web.arguments import path_of
from kvagents.web.past import period_in
from kvagents.web.problem import Problem
from kvagents.web.visitors import Visitor
from kvnode.data.clock import SYSTEM

UNITS: Final = ("hour", "day", "week", "month", "year")


async def bill(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET energy``: the energy and money of a period, as far as the user may read the meters."""
    from kvagents.framework.past import By
    from kvagents.framework.past.energy.reader import read_bill, read_house

    period = await period_in(request, visitor, default="month")
    by = request.query.get("by")
    if by is not None and by not in UNITS:
        raise Problem("bad_request", f"by must be one of {', '.join(UNITS)}")
    site = path_of(request.query["site"]) if "site" in request.query else None
    index = visitor.feeds.index()
    with index.used():
        await index.loaded()
        try:
            house = await read_house(visitor.kv, site, (index.points, index.devices))
            result = await read_bill(visitor.kv, house, period, SYSTEM.now(), cast("By | None", by))
        except ValueError as error:
            raise Problem("bad_request", str(error)) from None
    return web.Response(body=msgspec.json.encode(result), content_type="application/json")
