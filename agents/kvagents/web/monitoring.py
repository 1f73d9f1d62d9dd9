"""The routes for monitors: a health check without a login, and the node's metrics with one."""

from __future__ import annotations

from typing import Final

import anyio
from aiohttp import web

from kvagents.web.visitors import Visitors
from kvnode.client import Client, KvError

ANSWER_S: Final = 5.0
METRICS_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"


def add_routes(app: web.Application, kv: Client, visitors: Visitors) -> None:
    """Add ``/healthz`` and ``/metrics``. `kv` is the server's own connection."""

    async def health(request: web.Request) -> web.Response:
        """Anyone may ask, so the answer names no cause."""
        if await _is_well(kv):
            return web.Response(text="ok\n")
        return web.Response(status=503, text="not ok; run kv doctor on this host\n")

    async def metrics(request: web.Request) -> web.Response:
        text = await (await visitors.of(request)).kv.inspection.metrics()
        return web.Response(body=text.encode(), headers={"Content-Type": METRICS_TYPE})

    app.router.add_get("/healthz", health)
    app.router.add_get("/metrics", metrics)


async def _is_well(kv: Client) -> bool:
    with anyio.move_on_after(ANSWER_S):
        try:
            return bool((await kv.status())["ready"])
        except KvError as error:
            return "login_required" in error.fields.get("codes", ())  # a server without a key cannot ask
    return False
