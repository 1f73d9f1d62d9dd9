"""Answers a repeated request without carrying it out again.

A page that has had no answer cannot know whether it has created something. It sends the request again with the same
``Idempotency-Key``, and gets the first answer. A refusal is not kept, so the request can be tried again.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from functools import wraps
from hashlib import sha256
from typing import Final
from weakref import WeakKeyDictionary

import anyio
from aiohttp import web

from kvagents.web.visitors import Visitor

KEY: Final = "Idempotency-Key"
KEPT_S: Final = 300.0
MAX_KEPT: Final = 16
"""The number of answers that are kept for one session."""

_Call = Callable[[web.Request, Visitor], Awaitable[web.Response]]


@dataclass
class _Request:
    arrived: float = field(default_factory=anyio.current_time)
    turn: anyio.Lock = field(default_factory=anyio.Lock)
    answer: web.Response | None = None


_requests: Final[WeakKeyDictionary[Visitor, dict[tuple[str, str, bytes], _Request]]] = WeakKeyDictionary()


def only_once(call: _Call) -> _Call:
    """Wrap the handler of a request that creates something."""

    @wraps(call)
    async def handle(request: web.Request, visitor: Visitor) -> web.Response:
        if KEY not in request.headers:
            return await call(request, visitor)
        identity = (request.headers[KEY], request.path_qs, sha256(await request.read()).digest())
        since = anyio.current_time() - KEPT_S
        recent = [item for item in _requests.get(visitor, {}).items() if item[1].arrived > since]
        _requests[visitor] = dict(recent[1 - MAX_KEPT :])
        first = _requests[visitor].setdefault(identity, _Request())
        async with first.turn:
            if first.answer is None:
                first.answer = await call(request, visitor)
        return web.Response(body=first.answer.body, status=first.answer.status, headers=first.answer.headers)

    return handle
