"""Checks that every request passes first, and the security headers of every response.

Any website open in a browser can send requests to this machine. It cannot forge ``Origin`` or ``Sec-Fetch-Site``, and
DNS rebinding is visible in ``Host``.
"""

from __future__ import annotations

import logging
import socket
import struct
import sys
from base64 import b64encode
from dataclasses import dataclass
from hashlib import sha256
from ipaddress import ip_address
from typing import Final

from aiohttp import web
from aiohttp.typedefs import Handler, Middleware

from kvagents.web.assets import START, STATIC
from kvagents.web.problem import Problem, problem_of, problem_of_http, response_of
from kvnode.client import KvError

log: Final = logging.getLogger(__name__)

API: Final = "/api/"
MAX_WAITED_S: Final = 5.0
"""A write that has waited longer in its socket is refused. The person may have repeated it on another host."""
_LAST_DATA_RECEIVED: Final = struct.Struct("=52xI")
"""The field ``tcpi_last_data_recv`` of Linux's ``tcp_info``: the milliseconds since data last arrived."""
_START_HASH: Final = b64encode(sha256((STATIC / START).read_text(encoding="utf-8").encode()).digest()).decode()
CSP: Final = "; ".join(
    (
        "default-src 'none'",
        f"script-src 'self' 'sha256-{_START_HASH}'",
        "style-src 'self'",
        "img-src 'self' data:",
        "connect-src 'self'",
        "manifest-src 'self'",
        "base-uri 'none'",
        "form-action 'none'",
        "frame-ancestors 'none'",
        "require-trusted-types-for 'script'",
        "trusted-types lit-html",
    )
)
HEADERS: Final = {
    "Content-Security-Policy": CSP,
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


@dataclass(frozen=True, slots=True)
class Guard:
    """The accepted values of ``Host``: loopback, the names in `hosts`, and with `any_address` any IP address."""

    hosts: frozenset[str] = frozenset()
    any_address: bool = False
    names: frozenset[str] = frozenset()
    """This machine's own names. Unlike with `hosts`, pages at their other ports count as foreign."""

    def check(self, request: web.Request) -> None:
        """Raise Problem for a cross-site request, an unknown host name, or an API body that is not JSON."""
        host = request.headers.get("Host", "")
        if not self._knows(host):
            name = name_of(host) or "NAME"
            in_house = f"write web: {{host: {name}}} under this host in the house's file, and run kv apply"
            how = f"to allow it, {in_house}; without a house, start kv web with --host {name}"
            raise Problem("bad_host", f"unknown host name {host or '(none)'}; {how}")
        origin = request.headers.get("Origin")
        if origin is not None and not self._is_own(origin, host):
            raise Problem("foreign", f"requests from {origin} are not allowed")
        if request.path.startswith(API):
            if request.headers.get("Sec-Fetch-Site", "none") not in ("same-origin", "none"):
                raise Problem("foreign", "requests from other sites are not allowed")
            if request.body_exists and request.content_type != "application/json":
                raise Problem("bad_request", "the body must be JSON, with Content-Type: application/json")

    def _knows(self, host: str) -> bool:
        name = name_of(host)
        if name == "localhost" or name in self.hosts or name in self.names:
            return True
        try:
            return ip_address(name).is_loopback or self.any_address
        except ValueError:
            return False

    def _is_own(self, origin: str, host: str) -> bool:
        scheme, _, place = origin.partition("://")
        return scheme in ("http", "https") and (place == host or name_of(place) in self.hosts)


def name_of(host: str) -> str:
    """Return the host name in lower case, without the port."""
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.rpartition(":")[0].lower() if ":" in host else host.lower()


def _waited_s(request: web.Request) -> float:
    """Return how long ago a request reached this machine, or 0 if that is unknown."""
    sock = request.get_extra_info("socket")
    if sock is None or sys.platform != "linux":
        return 0.0
    try:
        info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _LAST_DATA_RECEIVED.size)
    except OSError:
        return 0.0
    return float(_LAST_DATA_RECEIVED.unpack(info)[0]) / 1000


def guarding(guard: Guard) -> Middleware:
    """Return a middleware that checks each request and turns errors into problem responses."""

    @web.middleware
    async def guarded(request: web.Request, handler: Handler) -> web.StreamResponse:
        try:
            guard.check(request)
            if request.method not in ("GET", "HEAD") and _waited_s(request) > MAX_WAITED_S:
                raise Problem("overloaded", "the server was not responding, so this was not carried out; try again")
            return await handler(request)
        except Problem as problem:
            if problem.code == "bad_host" and not request.path.startswith(API):  # a person reads this
                return web.Response(status=problem.status, text=f"{problem.detail}\n")
            return response_of(problem)
        except KvError as error:
            return response_of(problem_of(error))
        except web.HTTPException as error:
            if error.status < 400:  # a redirection
                raise
            return response_of(problem_of_http(error))
        except UnicodeError:
            return response_of(Problem("bad_request", "the request contains invalid Unicode"))
        except ConnectionResetError:
            raise
        except Exception:
            log.exception("a request failed", extra={"path": request.path})
            return response_of(Problem("internal", "internal error; see the log of kv web"))

    return guarded


async def add_headers(request: web.Request, response: web.StreamResponse) -> None:
    """Add the security headers. Use it with ``on_response_prepare``, which also covers errors and streams."""
    response.headers.update(HEADERS)
    response.headers.setdefault("Cache-Control", "no-store")
