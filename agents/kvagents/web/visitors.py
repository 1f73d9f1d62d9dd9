"""Logins, and the connection to the node that each request uses.

In a cluster without users, all requests share the server's connection. In a secured cluster each login has its own, so
the node enforces that user's rights.
"""

from __future__ import annotations

import base64
import re
import secrets
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from hashlib import sha256
from typing import Final

import anyio
from aiohttp import web
from anyio.abc import TaskGroup

from kvagents.web.feed_pool import Feeds
from kvagents.web.problem import Problem, problem_of
from kvagents.web.remembered import Remembered
from kvnode.client import Client, KvError, Options, connect
from kvnode.client.identity import Identity

AUTHOR: Final = "web"
COOKIE: Final = "kvnode"
CHECK_S: Final = 1.0
"""How often open streams are checked against a cluster that may have been secured."""
IDLE_S: Final = 600.0
"""A session that is unused for this long gives up its connection. The next request opens another."""
RECONNECT_S: Final = 2.0
"""How long a request waits for an unreachable node."""
POLL_S: Final = 0.05
MAX_SESSIONS: Final = 64
MAX_STREAMS: Final = 64
WRITES_PER_S: Final = 100
LOGIN_TIMEOUT_S: Final = 40.0
"""Longer than the pause that a node imposes after failed logins."""
LOGINS_AT_ONCE: Final = 4
"""Maximum number of concurrent logins per address."""
MAX_LOGIN_CHARACTERS: Final = 1_280
_SURROGATE: Final = re.compile(r"[\ud800-\udfff]")


@dataclass(eq=False)
class Visitor:
    """A session and its connection to the node. The one without a `user` is shared."""

    kv: Client
    feeds: Feeds
    user: str | None = None
    streams: set[anyio.CancelScope] = field(default_factory=set)
    scope: anyio.CancelScope = field(default_factory=anyio.CancelScope)
    """Cancelling it ends the session."""
    used: float = field(default_factory=anyio.current_time)
    refusal: Problem | None = None
    """The reason why the session has ended, unless its viewers only need to connect again."""
    _writes: float = WRITES_PER_S
    _counted: float = 0.0

    def count_write(self, now: float | None = None) -> None:
        """Count a write. Raises Problem if it exceeds the rate limit."""
        now = anyio.current_time() if now is None else now
        self._writes = min(WRITES_PER_S, self._writes + (now - self._counted) * WRITES_PER_S)
        self._counted = now
        if self._writes < 1:
            raise Problem("limit", f"more than {WRITES_PER_S} writes a second; a batch counts as one")
        self._writes -= 1

    @contextmanager
    def streaming(self) -> Iterator[anyio.CancelScope]:
        """A block that is cancelled when the session ends."""
        with anyio.CancelScope() as scope:
            self.streams.add(scope)
            try:
                yield scope
            finally:
                self.streams.discard(scope)

    def refuse(self, why: str) -> None:
        """End the session, and tell the viewers of its streams that they have to log in."""
        self.refusal = Problem("login_required", why)
        self.end()

    def end(self) -> None:
        """Close its streams and its connection."""
        for scope in (*self.streams, self.scope):
            scope.cancel()


@dataclass
class _Login:
    """A login that the node is checking."""

    done: anyio.Event = field(default_factory=anyio.Event)
    result: Visitor | Problem | None = None


class Visitors:
    """All sessions. `kv` is the server's own connection; with an `identity`, passwords go to verified nodes only."""

    def __init__(
        self,
        kv: Client,
        nodes: Sequence[str],
        tasks: TaskGroup,
        *,
        wants_login: bool = False,
        identity: Identity | None = None,
        remembered: Remembered | None = None,
    ) -> None:
        self._remembered: Final = remembered or Remembered()
        self._kv: Final = kv
        self._nodes: Final = nodes
        self._tasks: Final = tasks
        self._wants_login = wants_login
        self._identity: Final = identity
        self._is_secured = False
        """Never goes back to False, whichever node answers later."""
        self._shared: Final = Visitor(kv, Feeds(kv, tasks))
        self._sessions: Final[dict[bytes, Visitor]] = {}
        self._pending: Final[dict[tuple[str, str], _Login]] = {}
        """Logins in progress, by address and user."""
        self._supervised = 0
        self._needed = anyio.Event()

    @property
    def own_client(self) -> Client:
        """The server's own connection. Nothing that it reads may reach a visitor."""
        return self._kv

    @property
    def needs_login(self) -> bool:
        """True if anonymous requests are refused."""
        return self._wants_login or self._is_secured

    def require_login(self) -> None:
        """Refuse anonymous requests from now on, whatever the node says."""
        self._wants_login = True

    @property
    def streams(self) -> int:
        """The number of open streams."""
        return sum(len(visitor.streams) for visitor in (self._shared, *self._sessions.values()))

    def check_room(self) -> None:
        """Raise Problem if the limit on streams has been reached."""
        if self.streams >= MAX_STREAMS:
            raise Problem("limit", f"the limit of {MAX_STREAMS} streams has been reached")

    @contextmanager
    def supervising(self) -> Iterator[None]:
        """Keep :meth:`run` awake while a stream is being opened or is open."""
        self._supervised += 1
        self._needed.set()
        try:
            yield
        finally:
            self._supervised -= 1

    async def run(self) -> None:
        """Close unused sessions, and anonymous streams once the cluster is secured. Sleeps while there are none."""
        while True:
            if self._shared.streams or (self._supervised and not self.needs_login):
                await anyio.sleep(CHECK_S)
            else:
                with anyio.move_on_after(IDLE_S if self._sessions else None):
                    await self._needed.wait()
                self._needed = anyio.Event()
            if self._shared.streams:
                with suppress(Problem, KvError):
                    await self._check_secured()
            for visitor in self._sessions.values():
                if not visitor.streams and anyio.current_time() - visitor.used > IDLE_S:
                    visitor.end()

    async def close(self) -> None:
        """End all streams, which the server would otherwise wait for."""
        for visitor in (self._shared, *self._sessions.values()):
            visitor.end()

    async def of(self, request: web.Request) -> Visitor:
        """Return the session of a request. Raises Problem if a login is required."""
        if not self.needs_login:
            await self._check_secured()  # every time: on a Unix socket the shared connection keeps all rights
        if not self.needs_login:
            return self._shared
        visitor = await self._of_cookie(request.cookies.get(COOKIE, ""), request.remote or "")
        if visitor is None and "Authorization" in request.headers:
            user, secret = _credentials(request.headers["Authorization"])
            visitor = await self._open(_key("header", user, secret), user, secret, request.remote or "")
        if visitor is None or not await _is_admitted(visitor.kv):
            raise Problem("login_required", "log in as a user of the cluster")
        visitor.used = anyio.current_time()
        return visitor

    async def _of_cookie(self, token: str, address: str) -> Visitor | None:
        """Return the session of a cookie, and open it again if the server has restarted."""
        visitor = self._sessions.get(_key("cookie", token))
        if visitor is None:
            await self._remembered.refresh(token)
        if visitor is None and (login := self._remembered.find(token)) is not None:
            try:
                visitor = await self._open(_key("cookie", token), *login, address)
            except Problem as problem:
                if problem.code != "login_required":
                    raise
                await self._remembered.forget(token)
        if visitor is not None:
            await self._remembered.touch(token)
        return visitor

    async def log_in(self, user: str, secret: str, address: str) -> str:
        """Open a session and return its cookie. Raises Problem."""
        token = secrets.token_urlsafe(32)
        await self._open(_key("cookie", token), user, secret, address)
        await self._remembered.add(token, user, secret)
        return token

    async def log_out(self, request: web.Request) -> None:
        """End the session of this request."""
        await self._remembered.forget(request.cookies.get(COOKIE, ""))
        if visitor := self._sessions.pop(_key("cookie", request.cookies.get(COOKIE, "")), None):
            visitor.refuse("this session has logged out")

    async def _check_secured(self) -> None:
        if self._is_secured or not await _is_admitted(self._kv) or await self._kv.trust.get() is not None:
            self._is_secured = True
            self._shared.refuse("this cluster is secured: log in")

    async def _open(self, key: bytes, user: str, secret: str, address: str) -> Visitor:
        """Return the session with this key, opening it if necessary.

        Attempts from one address for one user take turns, even if the sender hangs up and even if the session exists.
        Otherwise a quick answer would confirm a guess without the node's pause.
        """
        if len(user + secret) > MAX_LOGIN_CHARACTERS or _SURROGATE.search(user + secret):
            raise Problem("login_required", "wrong name or password")
        await self._check_secured()
        if not self._is_secured:
            raise Problem("login_required", "the cluster has no users yet: run kv cluster secure, then kv user add")
        while earlier := self._pending.get((address, user)):
            await earlier.done.wait()
        if sum(other == address for other, _ in self._pending) >= LOGINS_AT_ONCE:
            raise Problem("limit", "too many logins from this address; try again in a moment")
        if key in self._sessions:
            return self._sessions[key]
        login = self._pending[address, user] = _Login()

        def finish(result: Visitor | Problem) -> None:
            login.result = result
            self._pending.pop((address, user)).done.set()

        self._tasks.start_soon(self._hold, key, user, secret, finish)
        await login.done.wait()
        if isinstance(login.result, Problem):
            raise login.result
        assert login.result is not None
        return login.result

    async def _hold(self, key: bytes, user: str, secret: str, finish: Callable[[Visitor | Problem], None]) -> None:
        """Log in, and keep the connection until the session ends or the node rejects the login."""
        connecting = connect(
            self._nodes,
            author=user,
            login=(user, secret),
            identity=self._identity,
            options=Options(hello_timeout=LOGIN_TIMEOUT_S, on_shut_out=lambda _: None),  # the whole session ends then
            timeout=LOGIN_TIMEOUT_S,
        )
        try:
            async with connecting as kv, anyio.create_task_group() as tasks:
                visitor = Visitor(kv, Feeds(kv, tasks), user, scope=tasks.cancel_scope)
                if key not in self._sessions:  # else the same token has just logged in from another address
                    self._make_room()
                finish(self._sessions.setdefault(key, visitor))
                self._needed.set()
                try:
                    if self._sessions[key] is visitor:
                        await kv.trust.until_shut_out()
                        visitor.refuse("this login is no longer valid")
                finally:
                    visitor.end()
                    if self._sessions.get(key) is visitor:
                        del self._sessions[key]
        except KvError as error:
            problem = problem_of(error)
            finish(Problem(problem.code, "wrong name or password") if problem.code == "login_required" else problem)

    def _make_room(self) -> None:
        """At the limit, the user with the most sessions loses the one that was used least recently."""
        if len(self._sessions) >= MAX_SESSIONS:
            counts = Counter(visitor.user for visitor in self._sessions.values())
            key, _ = min(self._sessions.items(), key=lambda item: (-counts[item[1].user], item[1].used))
            self._sessions.pop(key).end()


async def _settled(kv: Client) -> None:
    while not kv.is_connected and not kv.trust.is_refused:  # noqa: ASYNC110  # failed attempts raise no event
        await anyio.sleep(POLL_S)


async def _is_admitted(kv: Client) -> bool:
    """Return True if the node accepts this client. Raises Problem if no node answers."""
    with anyio.move_on_after(RECONNECT_S):
        await _settled(kv)
        return kv.is_connected
    raise Problem("unavailable", "kv web cannot reach its node", outcome="not_done")


def _credentials(header: str) -> tuple[str, str]:
    """Parse ``Basic`` as sent by curl -u NAME:TOKEN, or ``Bearer NAME:TOKEN``."""
    scheme, _, text = header.partition(" ")
    if scheme.lower() == "basic":
        try:
            text = base64.b64decode(text, validate=True).decode()
        except ValueError:
            text = ""
    user, colon, secret = text.partition(":")
    if scheme.lower() not in ("basic", "bearer") or not colon:
        raise Problem("login_required", "Authorization must be Basic, or Bearer NAME:TOKEN")
    return user.strip(), secret


def _key(*parts: str) -> bytes:
    """Sessions are looked up by a hash, so that the time of a lookup reveals nothing."""
    return sha256(ascii(parts).encode()).digest()
