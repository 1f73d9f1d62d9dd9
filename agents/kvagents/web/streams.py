"""A viewer's stream: a WebSocket or server-sent events. Both are fed by :mod:`.feeds`.

A page that gets no WebSocket steers one event stream with POST requests. It cannot open a stream for each watch,
because a browser keeps only six connections to a server.
"""

from __future__ import annotations

import secrets
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import closing, suppress
from typing import Any, Final

import anyio
import msgspec
from aiohttp import WSCloseCode, WSMsgType, web

from kvagents.web.arguments import flag_of, number_of, object_in, path_errors
from kvagents.web.feed_pool import Feeds
from kvagents.web.feeds import Scope, Watching
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor
from kvnode.client import KvError
from kvnode.core.path import ROOT, Path, Pattern, typed
from kvnode.data.clock import SYSTEM
from kvnode.data.system.wakeup import Wakeup
from kvnode.data.text.times import rfc3339
from kvnode.data.text.wildcards import star_advice
from kvnode.model.locale import LOCALE

MAX_WATCHES: Final = 16
"""Maximum number of watches per stream."""
MAX_PATTERNS: Final = 1_000
HEARTBEAT_S: Final = 20.0
MAX_MESSAGE_BYTES: Final = 256 * 1024
_EVENT: Final = b"event: %s\ndata: %s\n\n"
MAX_NOTICES: Final = 64
MAX_STEERING_MESSAGES: Final = 16
NODE_ANSWER_S: Final = 4.0
"""A node that takes longer over a read is reported as away. Its connection would last for half a minute more."""


class Outbox:
    """The watches of one viewer, by the numbers that the viewer assigned."""

    def __init__(self, feeds: Feeds) -> None:
        self._feeds: Final = feeds
        self._watches: Final[dict[int, tuple[Watching, Callable[[], None]]]] = {}
        self.pinged: Final = Wakeup()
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


STEERED: Final = web.AppKey("steered", dict[tuple[Visitor, str], Outbox])
"""The event streams that take messages, by their visitor and ID."""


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
    with visitor.streaming() as session, closing(Outbox(visitor.feeds)) as outbox:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_report_node, visitor, outbox)
            tasks.start_soon(_answer_pings, visitor, outbox)
            tasks.start_soon(_send, stream, outbox)
            async for message in stream:
                if message.type is WSMsgType.TEXT:
                    _handle(message.data, outbox)
            tasks.cancel_scope.cancel()
    if session.cancel_called and visitor.refusal is not None:
        with suppress(ConnectionError):
            await stream.send_frame(_last_message(visitor.refusal), WSMsgType.TEXT)
            await stream.close(code=WSCloseCode.POLICY_VIOLATION, message=visitor.refusal.detail.encode())
    return stream


def _last_message(refusal: Problem) -> bytes:
    """Build the message that ends all watches. Like other problems of a whole stream, it has the number 0."""
    return message_of(0, [], {"problem": refusal.body()})


async def _report_node(visitor: Visitor, outbox: Outbox) -> None:
    """Send the node's name on each change and as a heartbeat, because pages cannot see WebSocket pings."""
    changes = visitor.kv.link_changes()
    while True:
        with anyio.move_on_after(HEARTBEAT_S) as quiet:
            if await anext(changes, None) is None:
                return
        node = await _answering_node(visitor) if quiet.cancelled_caught else visitor.kv.node
        outbox.notify(_heartbeat(node))


async def _answer_pings(visitor: Visitor, outbox: Outbox) -> None:
    while True:
        await outbox.pinged.wait()
        outbox.pinged.clear()
        outbox.notify(_heartbeat(await _answering_node(visitor)) | {"pong": True})


async def _answering_node(visitor: Visitor) -> str | None:
    """Return the node's name if it answers a small read in time. A refusal is an answer too."""
    if not visitor.kv.is_connected:
        return None
    with anyio.move_on_after(NODE_ANSWER_S) as limit, suppress(KvError):
        await visitor.kv.get(LOCALE)
    return None if limit.cancelled_caught else visitor.kv.node


def _heartbeat(node: str | None) -> dict[str, Any]:
    return {"node": node or None, "time": rfc3339(SYSTEM.now())}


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


def _handle(text: str, outbox: Outbox) -> None:
    """Handle a message from a page."""
    number: Any = 0
    try:
        asked = msgspec.json.decode(text)
        if not isinstance(asked, dict):
            raise Problem("bad_request", "a message must be an object")
        if "ping" in asked:
            outbox.pinged.set()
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
    if flag_of(request, "steered"):
        return await _steered_events(request, visitor)
    flags = {name: flag_of(request, name) for name in ("system", "points", "devices")}
    scope = scope_of({**request.query, **flags, "depth": number_of(request, "depth", None)})
    stream = await _event_stream(request)
    with visitor.streaming() as session, closing(Outbox(visitor.feeds)) as outbox:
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
    if session.cancel_called and visitor.refusal is not None:
        with suppress(ConnectionError):
            await stream.write(_marked({"problem": visitor.refusal.body()}))
    return stream


async def _event_stream(request: web.Request) -> web.StreamResponse:
    headers = {"Content-Type": "text/event-stream; charset=utf-8", "X-Accel-Buffering": "no"}  # the latter for nginx
    stream = web.StreamResponse(headers=headers)
    await stream.prepare(request)
    return stream


async def _steered_events(request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Send the stream's ID, and then the messages that a WebSocket would get."""
    stream = await _event_stream(request)
    stream_id = secrets.token_urlsafe()
    with visitor.streaming() as session, closing(Outbox(visitor.feeds)) as outbox:
        request.app[STEERED][visitor, stream_id] = outbox
        try:
            await stream.write(_marked({"stream": stream_id}))
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(_report_node, visitor, outbox)
                tasks.start_soon(_answer_pings, visitor, outbox)
                async for number, rows, marks in outbox.messages():
                    await stream.write(_EVENT % (b"message", message_of(number, rows, marks)))
        except* ConnectionError:
            pass
        finally:
            del request.app[STEERED][visitor, stream_id]
    if session.cancel_called and visitor.refusal is not None:
        with suppress(ConnectionError):
            await stream.write(_EVENT % (b"message", _last_message(visitor.refusal)))
    return stream


async def steer(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST watch``: pass a WebSocket's messages to one of the visitor's event streams."""
    given = await object_in(request)
    messages = given.get("messages")
    if not isinstance(messages, list) or not all(isinstance(text, str) for text in messages):
        raise Problem("bad_request", "messages must be a list of JSON texts")
    if len(messages) > MAX_STEERING_MESSAGES or any(len(text) > MAX_MESSAGE_BYTES for text in messages):
        raise Problem("too_large", f"send at most {MAX_STEERING_MESSAGES} messages of {MAX_MESSAGE_BYTES} bytes")
    outbox = request.app[STEERED].get((visitor, str(given.get("stream"))))
    if outbox is None:
        raise Problem("not_found", "no such stream; open another")
    for text in messages:
        _handle(text, outbox)
    return answer({"taken": len(messages)})


def _marked(marks: dict[str, Any]) -> bytes:
    return b"".join(_EVENT % (name.encode(), msgspec.json.encode(v)) for name, v in marks.items())
