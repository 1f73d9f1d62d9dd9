"""Calls from a plug-in page to its own Python code: the table ``CALLS`` in the module ``calls`` of its folder."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from importlib import import_module
from importlib.util import find_spec
from typing import Any

import anyio.to_thread
from aiohttp import web

from kvagents.framework import Failed
from kvagents.web.arguments import object_in, value_from
from kvagents.web.problem import Problem, answer
from kvagents.web.repeats import only_once
from kvagents.web.visitors import Visitor
from kvnode.client import Client
from kvnode.data.system.entry_points import PAGES, installed
from kvnode.data.text.value_text import to_data

PageCall = Callable[[Client, dict[str, Any]], Awaitable[dict[str, Any]]]


@only_once
async def call(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST calls/PAGE.NAME``. The function gets the visitor's connection, and so has only their rights."""
    page, _, name = request.match_info["path"].partition(".")
    function = (await anyio.to_thread.run_sync(_calls_of, page)).get(name)
    if function is None:
        raise Problem("not_found", f"the page {page} has no call {name}")
    arguments = await value_from(await object_in(request))
    visitor.count_write()
    try:
        return answer(to_data(await function(visitor.kv, arguments)))
    except Failed as error:
        raise Problem("bad_request", error.message) from None


def _calls_of(page: str) -> Mapping[str, PageCall]:
    for entry in installed(PAGES):
        if entry.name == page and hasattr(import_module(entry.module), "__path__"):
            module = f"{entry.module}.calls"
            return import_module(module).CALLS if find_spec(module) else {}
    return {}
