"""The part of the API that reads and writes entries."""

from __future__ import annotations

from typing import Any, Final

from aiohttp import web

from kvagents.web.arguments import (
    MAX_PAGE,
    ack_of,
    dots_of,
    duration_of,
    etag_of,
    expect_of,
    flag_of,
    number_of,
    object_in,
    path_errors,
    path_of,
    place_of,
    value_from,
    value_in,
)
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor
from kvnode.client import Del, Put
from kvnode.client.rows import details_row, reading_row, written_row
from kvnode.client.streams import split_after
from kvnode.core.path import Path, Pattern, typed
from kvnode.data.text.wildcards import star_advice

MAX_BATCH: Final = 1_000


async def get(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET entries/PATH``."""
    reading = await visitor.kv.get(place_of(request))
    return answer(details_row(reading), headers={"ETag": etag_of(reading)})


async def put(request: web.Request, visitor: Visitor) -> web.Response:
    """``PUT entries/PATH``."""
    path, expect, ack = place_of(request), expect_of(request), ack_of(request)
    value = await value_in(request)
    visitor.count_write()
    written = await visitor.kv.set(
        path,
        value,
        ack=ack,
        expect=expect,
        ttl=duration_of(request, "ttl"),
        if_changed=flag_of(request, "if_changed"),
        author=request.query.get("author"),
        raw=flag_of(request, "raw"),
    )
    return answer(written_row(path, written), headers={"ETag": f'"{written.dot}"'})


async def delete(request: web.Request, visitor: Visitor) -> web.Response:
    """``DELETE entries/PATH``."""
    path, expect, ack = place_of(request), expect_of(request), ack_of(request)
    visitor.count_write()
    written = await visitor.kv.delete(path, ack=ack, expect=expect, author=request.query.get("author"))
    return answer(written_row(path, written))


async def select(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET entries``: a page of rows, and the cursor for the next page."""
    path, text = path_of(request.query.get("path", ":")), request.query.get("pattern")
    with path_errors():
        pattern = None if text is None else Pattern(typed(text))
    limit, keys = number_of(request, "limit", MAX_PAGE, MAX_PAGE) or 1, flag_of(request, "keys")
    depth = number_of(request, "depth", None)
    async with visitor.kv.tree(path, pattern, depth, keys=keys, after=_after_of(request), limit=limit) as listing:
        rows = [reading_row(reading) if keys else details_row(reading) async for reading in listing]
    page: dict[str, Any] = {"rows": rows, "next": listing.next}
    if advice := star_advice(text or ""):
        page["warning"] = advice
    return answer(page)


def _after_of(request: web.Request) -> Path | str | None:
    """Return the `next` of an earlier page, or a path of the caller's choice."""
    after = request.query.get("after")
    if after is None:
        return None
    snapshot, path = split_after(after)
    return path_of(path) if snapshot is None else after


async def children(request: web.Request, visitor: Visitor) -> web.Response:
    """``GET children/PATH``: the next level."""
    found = await visitor.kv.children(place_of(request), limit=MAX_PAGE + 1)
    rows = [{"path": str(c.path), "is_entry": c.is_entry, "has_more": c.has_more} for c in found[:MAX_PAGE]]
    return answer({"rows": rows, "more": len(found) > MAX_PAGE})


async def batch(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST batch``: apply several writes atomically."""
    ops = await writes_from((await object_in(request)).get("writes"))
    visitor.count_write()
    done = await visitor.kv.batch(ops, ack=ack_of(request), author=request.query.get("author"))
    return answer({"written": [written_row(Path(op.path), written) for op, written in zip(ops, done, strict=True)]})


async def writes_from(writes: Any) -> list[Put | Del]:
    """Parse the writes of a batch. Raises Problem."""
    if not isinstance(writes, list) or not writes:
        raise Problem("bad_request", "writes must be a non-empty list")
    if len(writes) > MAX_BATCH:
        raise Problem("too_large", f"a batch may have at most {MAX_BATCH} writes")
    return [await _op(write) for write in writes]


async def _op(write: Any) -> Put | Del:
    if not isinstance(write, dict) or ("value" in write) is (write.get("delete") is True):
        raise Problem("bad_request", 'a write needs a path, and either a value or "delete": true')
    path, dots = path_of(write.get("path")), write.get("expect")
    if dots is not None and not isinstance(dots, list):
        raise Problem("bad_request", "expect must be a list of dots; an empty one means no value")
    expect: Any = None if dots is None else dots_of(dots)
    if "value" not in write:
        return Del(path, expect)
    return Put(path, await value_from(write["value"]), expect, raw=write.get("raw") is True)
