"""Resolves host names without letting an unresponsive name server block other work.

The system's getaddrinfo() can block for half a minute or more if the name server does not respond, and cannot be
cancelled. Event loops run it in a small shared thread pool, and wait for that pool when they end. Here each name gets a
thread, which does not delay process exit. Attempts to reach the same host share it; an answer that comes when no
attempt is waiting is cached briefly for the next one.
"""

from __future__ import annotations

import math
import socket
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, Final

import anyio
from anyio import from_thread
from anyio.lowlevel import EventLoopToken, RunVar, current_token

LOOKUP_TIMEOUT_S: Final = 10.0
"""The lookup timeout. It leaves time for a second name server, which is asked after 5 s."""
NAME_CHECK_S: Final = 2.0
"""After a timeout, the name server gets this long to show that it was not the cause."""
KEPT_S: Final = 30.0
"""How long an answer is cached if it arrives while no task is waiting."""
MAX_LOOKUPS: Final = 512
"""The maximum number of concurrent lookups."""

LookUp = Callable[..., Iterable[tuple[Any, ...]]]
"""A function with the signature of :func:`socket.getaddrinfo`."""


class Unresolved(socket.gaierror):
    """A host name does not resolve. Its text is meant for users."""

    def __str__(self) -> str:
        return str(self.strerror)


class _Lookup:
    """The lookup of one name. It holds the addresses or the error once `done` is set."""

    def __init__(self) -> None:
        self.done: Final = anyio.Event()
        self.done_at = math.inf
        self.waiting = 0
        self.addresses: tuple[str, ...] = ()
        self.error: OSError | None = None


_lookups: Final[RunVar[dict[str, _Lookup]]] = RunVar("kvnode_lookups")


async def resolve(host: str, *, look_up: LookUp | None = None) -> tuple[str, ...]:
    """Resolve a host name to IP addresses, best first. An IP address resolves to itself.

    Raises :class:`Unresolved`, after :data:`LOOKUP_TIMEOUT_S` at the latest.
    """
    if is_ip_address(host):
        return (host,)
    lookup = _lookup_of(host, look_up or socket.getaddrinfo)
    lookup.waiting += 1
    try:
        with anyio.move_on_after(LOOKUP_TIMEOUT_S):
            await lookup.done.wait()
    finally:
        lookup.waiting -= 1
    if not lookup.done.is_set():
        raise Unresolved(socket.EAI_AGAIN, silence(host, LOOKUP_TIMEOUT_S))
    if lookup.error is not None:
        raise Unresolved(lookup.error.errno, unresolved(host, _reason(lookup.error)))
    return lookup.addresses


def is_ip_address(host: str) -> bool:
    """Return True for an IP address, and False for a name."""
    try:
        ip_address(host.partition("%")[0])
    except ValueError:
        return False
    return True


def is_being_looked_up(host: str) -> bool:
    """Return True while the name server owes the answer for a name."""
    lookup = _lookups.get({}).get(host)
    return lookup is not None and not lookup.done.is_set()


def silence(host: str, within_s: float) -> str:
    """Describe a connection attempt that got no answer, naming the party that did not respond."""
    if not is_being_looked_up(host):
        return f"no answer within {within_s:.2g} s"
    return unresolved(host, f"no answer from the name server within {within_s:.2g} s")


def unresolved(host: str, reason: str) -> str:
    """Say that a name does not resolve. :mod:`kvnode.model.wording` recognises these words."""
    return f"the name {host} does not resolve: {reason}"


def failed_lookup(host: str, error: BaseException) -> str | None:
    """Describe an error of a library that looks up `host` by itself. Returns None unless that lookup has caused it."""
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, socket.gaierror):
            return unresolved(host, _reason(cause))
        cause = cause.__cause__ or cause.__context__
    return None


async def why_unresolved(host: str, within_s: float = math.inf) -> str | None:
    """Look up a name, and describe the failure. Returns None if it resolves."""
    with anyio.move_on_after(within_s):
        try:
            await resolve(host)
        except Unresolved as error:
            return str(error)
        return None
    return silence(host, within_s)


def _reason(error: OSError) -> str:
    if error.errno == socket.EAI_NONAME:
        return "no such host"
    if error.errno == socket.EAI_AGAIN:
        return "no answer from the name server"
    return str(error.strerror or error).lower()


def _lookup_of(host: str, look_up: LookUp) -> _Lookup:
    """Return the running or recently finished lookup of this name, or start a new one."""
    lookups = _lookups.get(None)
    if lookups is None:
        lookups = {}
        _lookups.set(lookups)
    now = anyio.current_time()
    for name in [name for name, lookup in lookups.items() if lookup.done_at + KEPT_S < now]:
        del lookups[name]
    if host in lookups:
        return lookups[host]
    if len(lookups) >= MAX_LOOKUPS:
        reason = f"{MAX_LOOKUPS} names are already waiting for the name server"
        raise Unresolved(socket.EAI_AGAIN, unresolved(host, reason))
    lookup = lookups[host] = _Lookup()
    arguments = (host, look_up, lookup, lookups, current_token())
    threading.Thread(target=_run, args=arguments, name=f"look up {host}", daemon=True).start()
    return lookup


def _run(host: str, look_up: LookUp, lookup: _Lookup, lookups: dict[str, _Lookup], token: EventLoopToken) -> None:
    """Perform a lookup, in its own thread."""
    try:
        rows = look_up(host, None, type=socket.SOCK_STREAM)
        lookup.addresses = tuple(dict.fromkeys(_with_scope(row[4]) for row in rows))
    except OSError as err:
        lookup.error = err
    except UnicodeError:  # not a valid host name
        lookup.error = socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    def tell() -> None:
        lookup.done_at = anyio.current_time()
        lookup.done.set()
        if lookup.waiting or lookup.error:
            del lookups[host]

    with suppress(RuntimeError):  # the event loop has ended
        from_thread.run_sync(tell, token=token)


def _with_scope(address: tuple[Any, ...]) -> str:
    """Return the IP address of a socket address, including the scope if it is link-local."""
    host = str(address[0])
    scope = address[3] if len(address) > 3 else 0
    return f"{host}%{scope}" if scope and "%" not in host else host
