"""Parses requests: paths, queries, bodies, and the HTTP preconditions that map to compare-and-set."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

import anyio.lowlevel
import anyio.to_thread
from aiohttp import web

from kvagents.web.problem import Problem
from kvnode.client import ABSENT, KvError, Reading
from kvnode.client.rows import dot_of
from kvnode.core.path import Path, PathError, typed
from kvnode.data.text.times import DurationError, parse_duration
from kvnode.data.text.typed_times import typed_time
from kvnode.data.text.value_text import ValueTextError, parse_json

if TYPE_CHECKING:
    from kvnode.client.items import Absent
    from kvnode.core.ticks import Dot

MAX_BODY_BYTES: Final = 4 << 20
MAX_ITEMS: Final = 250_000
"""The number of items in all lists and maps of a body. Items, not bytes, take the time."""
SMALL_BYTES: Final = 16 << 10
MAX_PAGE: Final = 1_000
ACKS: Final = re.compile(r"memory|disk|all|peer:[1-9][0-9]{0,3}")


@contextmanager
def path_errors() -> Iterator[None]:
    """Turn a PathError into a Problem."""
    try:
        yield
    except PathError as error:
        raise Problem("bad_path", str(error)) from None


def path_of(text: Any) -> Path:
    """Parse a path. Raises Problem."""
    if not isinstance(text, str):
        raise Problem("bad_path", "a path must be a string, such as home.attic.temp")
    with path_errors():
        return Path.parse(typed(text or ":"))


def place_of(request: web.Request) -> Path:
    """Return the path at the end of the URL."""
    return path_of(request.match_info["path"])


def number_of(request: web.Request, name: str, default: int | None, most: int | None = None) -> int | None:
    """Parse an integer query parameter, capped at `most`. Raises Problem."""
    text = request.query.get(name)
    if text is None:
        return default
    if not (text.isascii() and text.isdecimal() and len(text) < 19):
        raise Problem("bad_request", f"{name} must be a whole number, not {text!r}")
    return int(text) if most is None else min(int(text), most)


def flag_of(request: web.Request, name: str) -> bool:
    """Parse a boolean query parameter. Raises Problem."""
    text = request.query.get(name, "false").lower()
    if text not in ("", "true", "false", "1", "0"):
        raise Problem("bad_request", f"{name} must be true or false, not {text!r}")
    return text in ("", "true", "1")


def duration_of(request: web.Request, name: str) -> float | None:
    """Parse a duration such as 30s from the query. Raises Problem."""
    text = request.query.get(name)
    try:
        return None if text is None else parse_duration(text)
    except DurationError as error:
        raise Problem("bad_request", f"{name}: {error}") from None


def time_of(request: web.Request, name: str, now: datetime) -> datetime | None:
    """Parse a time from the query: RFC 3339, or an age such as 7d. Raises Problem."""
    text = request.query.get(name)
    if text is None:
        return None
    try:
        return typed_time(re.sub(r"(?<=\d) (?=\d)", "+", text), now, UTC)  # a query turns a plus into a space
    except ValueError:
        raise Problem(
            "bad_request", f"{name} must be a time such as 2026-01-31T12:00:00Z, or an age such as 7d"
        ) from None


def ack_of(request: web.Request) -> str:
    """Return the requested ack level. Raises Problem."""
    text = request.query.get("ack", "disk")
    if not ACKS.fullmatch(text):
        raise Problem("bad_request", f"ack must be memory, disk, peer:N or all, not {text!r}")
    return text


# -- bodies --------------------------------------------------------------------------------------------------


async def _body(request: web.Request, most: int) -> bytes:
    """Read the body, and refuse one that is too large before any time is spent on parsing it. Raises Problem."""
    if (request.content_length or 0) > most or len(body := await request.read()) > most:
        raise Problem("too_large", f"the body has more than {most} bytes")
    if len(body) > MAX_ITEMS and _has_too_many_items(body):
        raise Problem("too_large", f"the body has more than {MAX_ITEMS} items; split it over several requests")
    return body


def _has_too_many_items(body: bytes) -> bool:
    unescaped = body.replace(b"\\\\", b"").replace(b'\\"', b"")
    if unescaped.count(b'"') > 4 * MAX_ITEMS:  # each item has two strings at most: its key and its value
        return True
    structure = b"".join(unescaped.split(b'"')[::2])
    return sum(map(structure.count, (b",", b"[", b"{"))) > MAX_ITEMS


async def _parsed(text: str) -> Any:
    """Parse a value. A long text is parsed in a thread, so that other requests go on. Raises Problem."""
    try:
        return parse_json(text) if len(text) <= SMALL_BYTES else await anyio.to_thread.run_sync(parse_json, text)
    except ValueTextError as error:
        raise Problem("bad_value", str(error)) from None


async def value_in(request: web.Request) -> Any:
    """Parse the body as a tree value. Raises Problem."""
    try:
        return await _parsed((await _body(request, MAX_BODY_BYTES)).decode("utf-8-sig"))
    except UnicodeDecodeError:
        raise Problem("bad_value", "the body is not UTF-8") from None


async def object_in(request: web.Request, most: int = MAX_BODY_BYTES) -> dict[str, Any]:
    """Parse the body as a plain JSON object, leaving tagged values undecoded. Raises Problem."""
    try:
        found = json.loads(await _body(request, most) or b"{}")
    except (ValueError, RecursionError) as error:
        raise Problem("bad_request", f"the body is not JSON: {error}") from None
    if not isinstance(found, dict):
        raise Problem("bad_request", "the body must be a JSON object")
    return found


async def value_from(data: Any) -> Any:
    """Convert part of a JSON body to a tree value. Raises Problem."""
    await anyio.lowlevel.checkpoint()  # a batch has up to a thousand parts
    return await _parsed(json.dumps(data))


# -- compare-and-set -----------------------------------------------------------------------------------------


def etag_of(reading: Reading) -> str:
    """Build an ETag from an entry's live dots. Every write changes them; a change of policy does not."""
    return f'"{",".join(sorted(map(str, reading.dots)))}"'


def expect_of(request: web.Request) -> frozenset[Dot] | Absent | None:
    """Convert ``If-Match`` or ``If-None-Match`` to a compare-and-set condition. Raises Problem."""
    match, none = request.headers.get("If-Match"), request.headers.get("If-None-Match")
    if none is not None:
        if none.strip() != "*" or match is not None:
            raise Problem("bad_request", "If-None-Match can only be *: write if there is no value")
        return ABSENT
    if match is None:
        return None
    text = match.strip()
    if len(text) < 3 or text[0] != '"' or text[-1] != '"' or '"' in text[1:-1]:
        raise Problem("bad_request", "If-Match must be a single ETag, in quotes")
    return dots_of(text[1:-1].split(","))


def dots_of(texts: Iterable[Any]) -> frozenset[Dot] | Absent:
    """Parse the dots that a write expects. An empty list expects no value. Raises Problem."""
    try:
        return frozenset(dot_of(str(text)) for text in texts) or ABSENT
    except KvError as error:
        raise Problem("bad_request", error.message) from None
