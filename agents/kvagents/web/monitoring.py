"""The routes for monitors: a health check without a login, and metrics and readings with one."""

from __future__ import annotations

from typing import Final

import anyio
from aiohttp import web

from kvagents.web.meter_totals import MeterTotals
from kvagents.web.reading_metrics import metrics_of_readings, readings_in
from kvagents.web.visitors import Visitor, Visitors
from kvnode.client import Client, KvError, Reading
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.text.prometheus import CONTENT_TYPE, render

ANSWER_S: Final = 5.0


def add_routes(app: web.Application, kv: Client, visitors: Visitors, totals: MeterTotals) -> None:
    """Add ``/healthz`` and ``/metrics``. `kv` is the server's own connection."""

    async def health(request: web.Request) -> web.Response:
        """Anyone may ask, so the answer names no cause."""
        if await _is_well(kv):
            return web.Response(text="ok\n")
        return web.Response(status=503, text="not ok; run kv doctor on this host\n")

    async def metrics(request: web.Request) -> web.Response:
        visitor = await visitors.of(request)
        text = await visitor.kv.inspection.metrics() + await _readings(visitor, totals)
        await totals.save_dips()
        return web.Response(body=text.encode(), headers={"Content-Type": CONTENT_TYPE})

    app.router.add_get("/healthz", health)
    app.router.add_get("/metrics", metrics)


async def _readings(visitor: Visitor, totals: MeterTotals) -> str:
    """Read on the visitor's own connection, so that the node leaves out all that they may not read."""
    index = visitor.feeds.index()
    with index.used():
        await index.loaded()
        values: dict[Path, Reading | None] = dict.fromkeys(readings_in(index.points))
        for top in {Path(path[:1]) for path in values}:
            async with visitor.kv.tree(top) as rows:
                values |= {row.path: row async for row in rows if row.path in values}
        return render(metrics_of_readings(index.points, index.devices, values, SYSTEM.now(), totals))


async def _is_well(kv: Client) -> bool:
    with anyio.move_on_after(ANSWER_S):
        try:
            return bool((await kv.status())["ready"])
        except KvError as error:
            return "login_required" in error.fields.get("codes", ())  # a server without a key cannot ask
    return False
