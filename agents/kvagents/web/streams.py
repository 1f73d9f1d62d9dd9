"""A viewer's stream: a WebSocket for pages, server-sent events for scripts. Both are fed by :mod:`.feeds`."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import closing
from typing import Any, Final

import anyio
import msgspec
from aiohttp import WSMsgType, web

from kvagents.web.arguments import flag_of, number_of, path_errors
from kvagents.web.feed_pool import Feeds
from kvagents.web.feeds import Scope, Watching
from kvagents.web.problem import Problem
from kvagents.web.visitors import Visitor
from kvnode.core.path import ROOT, Path, Pattern, typed
from kvnode.data.clock import SYSTEM
from kvnode.data.text.times import rfc3339
from kvnode.data.text.wildcards import star_advice

MAX_WATCHES: Final = 16
"""Maximum number of watches per stream."""
MAX_PATTERNS: Final = 1_000
HEARTBEAT_S: Final = 20.0
MAX_MESSAGE_BYTES: Final = 256 * 1024
_EVENT: Final = b"event: %s\ndata: %s\n\n"
MAX_NOTICES: Final = 64


class Outbox:
    """The watches of one viewer, by the numbers that the viewer assigned."""

    def __init__(self, feeds: Feeds) -> None:
        self._feeds: Final = feeds
        self._watches: Final[dict[int, tuple[Watching, Callable[[], None]]]] = {}
        self._news = anyio.Event()
        self._warnings: Final[dict[int, str]] = {}
        self._notices: Final[deque[bytes]] = deque(maxlen=MAX_NOTICES)

    def watch(self, number: int, scope: Scope) -> None:
        """Begin a watch. Raises Problem."""
        self.stop(number)
        if len(self._watches) >= MAX_WATCHES:
            raise Problem("limit", f"a stream may have at most {MAX_WATCHES} watches")
        watching = Watching(self.wake)
        self._watches[number] = watching, self._feeds.join(scope, watching)
        for text in (scope.pattern or "", *(scope.patterns or ())):
            if advice := star_advice(text):
                self._warnings[number] = advice

    def stop(self, number: int) -> None:
        """Stop a watch, if it exists."""
        self._warnings.pop(number, None)
        if found := self._watches.pop(number, None):
            found[1]()

    def close(self) -> None:
        """Stop all watches."""
        for number in list(self._watches):
            self.stop(number)

    def notify(self, data: Any) -> None:
        """Queue a notice: a complete message that does not come from a feed."""
        self._notices.append(msgspec.json.encode(data))
        self.wake()

    def wake(self) -> None:
        """Signal that there is something to send."""
        self._news.set()

    async def messages(self) -> AsyncIterator[tuple[int | None, list[bytes], dict[str, Any]]]:
        """Yield (watch number, rows, marks) as they become available. A slow reader gets only the newest rows.

        For a notice, the number is None and the only row is the message.
        """
        while True:
            await self._news.wait()
            self._news = anyio.Event()
            while self._notices:
                yield None, [self._notices.popleft()], {}
            for number, (watching, _) in list(self._watches.items()):
                while not watching.is_empty and number in self._watches:
                    rows, marks = watching.take()
                    if number in self._warnings:
                        marks = marks | {"warning": self._warnings.pop(number)}
                    yield number, rows, marks


def scope_of(given: Any) -> Scope:
    """Parse a watch request. Raises Problem."""
    path, pattern, depth = given.get("path", ":"), given.get("pattern"), given.get("depth")
    points = given.get("points") is True
    if given.get("devices") is True:
        return _device_scope(path, given.get("others", []))
    if "patterns" in given:  # the depth keeps an empty list from watching everything
        return Scope(ROOT, depth=0, patterns=_patterns(given["patterns"]), points=points)
    if not isinstance(path, str) or not isinstance(pattern, str | None):
        raise Problem("bad_path", "path and pattern must be strings")
    with path_errors():
        found = Path.parse(typed(path))
        text = None if pattern is None else Pattern(typed(pattern)).text
    if depth is not None and (type(depth) is not int or not 0 <= depth < 2**16):
        raise Problem("bad_request", "depth must be a number of levels")
    return Scope(found, text, depth, given.get("system") is True, points=points)


def _device_scope(path: Any, others: Any) -> Scope:
    if not isinstance(others, list) or not all(isinstance(text, str) for text in (path, *others)):
        raise Problem("bad_request", "path must be a string, and others a list of strings")
    if len(others) > MAX_PATTERNS:
        raise Problem("too_many", f"a watch may have at most {MAX_PATTERNS} others")
    with path_errors():
        return Scope(Path.parse(typed(path)), devices=True, others=tuple(Path.parse(typed(text)) for text in others))


def _patterns(given: Any) -> tuple[str, ...]:
    if not isinstance(given, list) or not all(isinstance(text, str) for text in given):
        raise Problem("bad_request", "patterns must be a list of strings")
    if len(given) > MAX_PATTERNS:
        raise Problem("too_many", f"a watch may have at most {MAX_PATTERNS} patterns")
    with path_errors():
        return tuple(sorted({Pattern(typed(text)).text for text in given}))


async def socket(request: web.Request, visitor: Visitor) -> web.WebSocketResponse:
    """``GET socket``: all watches of a page over one connection."""
    stream = web.WebSocketResponse(heartbeat=HEARTBEAT_S, max_msg_size=MAX_MESSAGE_BYTES, compress=False)
    await stream.prepare(request)
    with visitor.streaming(), closing(Outbox(visitor.feeds)) as outbox:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_report_node, visitor, outbox)
            tasks.start_soon(_send, stream, outbox)
            async for message in stream:
                if message.type is WSMsgType.TEXT:
                    _handle(message.data, outbox, visitor)
            tasks.cancel_scope.cancel()
    return stream


async def _report_node(visitor: Visitor, outbox: Outbox) -> None:
    """Send the node's name on each change and as a heartbeat, because pages cannot see WebSocket pings."""
    changes = visitor.kv.link_changes()
    while True:
        with anyio.move_on_after(HEARTBEAT_S):
            if await anext(changes, None) is None:
                return
        outbox.notify(_heartbeat(visitor))


def _heartbeat(visitor: Visitor) -> dict[str, Any]:
    return {"node": visitor.kv.node or None, "time": rfc3339(SYSTEM.now())}


async def _send(stream: web.WebSocketResponse, outbox: Outbox) -> None:
    async for number, rows, marks in outbox.messages():
        try:
            await stream.send_frame(message_of(number, rows, marks), WSMsgType.TEXT)
        except ConnectionError:
            return


def message_of(number: int | None, rows: list[bytes], marks: dict[str, Any]) -> bytes:
    """Build a WebSocket message from encoded rows."""
    if number is None:
        return rows[0]
    more = b"," + msgspec.json.encode(marks)[1:-1] if marks else b""
    return b'{"watch":%d,"rows":[%s]%s}' % (number, b",".join(rows), more)


def _handle(text: str, outbox: Outbox, visitor: Visitor) -> None:
    """Handle a message from a page."""
    number: Any = 0
    try:
        asked = msgspec.json.decode(text)
        if not isinstance(asked, dict):
            raise Problem("bad_request", "a message must be an object")
        if "ping" in asked:
            outbox.notify(_heartbeat(visitor) | {"pong": True})
            return
        number = asked.get("watch", asked.get("stop"))
        if type(number) is not int:
            number = 0
            raise Problem("bad_request", "a message needs watch or stop, with a number")
        if "stop" in asked:
            outbox.stop(number)
        else:
            outbox.watch(number, scope_of(asked))
    except (msgspec.DecodeError, RecursionError):
        outbox.notify({"watch": 0, "rows": [], "problem": Problem("bad_request", "the message is not JSON").body()})
    except Problem as problem:
        outbox.notify({"watch": number, "rows": [], "problem": problem.body()})


async def events(request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """``GET watch``: one watch as server-sent events. Sends the current rows, ``uptodate``, then changes."""
    flags = {name: flag_of(request, name) for name in ("system", "points", "devices")}
    scope = scope_of({**request.query, **flags, "depth": number_of(request, "depth", None)})
    headers = {"Content-Type": "text/event-stream; charset=utf-8", "X-Accel-Buffering": "no"}  # the latter for nginx
    stream = web.StreamResponse(headers=headers)
    await stream.prepare(request)
    with visitor.streaming(), closing(Outbox(visitor.feeds)) as outbox:
        try:
            outbox.watch(1, scope)
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(_report_node, visitor, outbox)
                async for number, rows, marks in outbox.messages():
                    name = b"node" if number is None else b"row"
                    await stream.write(b"".join(_EVENT % (name, row) for row in rows) + _marked(marks))
                    if "problem" in marks:
                        break
                tasks.cancel_scope.cancel()
        except* ConnectionError:
            pass
    return stream


def _marked(marks: dict[str, Any]) -> bytes:
    return b"".join(_EVENT % (name.encode(), msgspec.json.encode(v)) for name, v in marks.items())
