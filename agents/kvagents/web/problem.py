"""Errors as ``application/problem+json`` (RFC 9457). Pure except for the response."""

from __future__ import annotations

from collections.abc import Mapping
from http import HTTPStatus
from typing import Any, Final

import msgspec
from aiohttp import web

from kvnode.client import KvError

STATUS: Final[Mapping[str, int]] = {
    "ack_timeout": 202,
    "store_unavailable": 202,
    "bad_path": 400,
    "bad_value": 400,
    "bad_request": 400,
    "login_required": 401,
    "reserved": 403,
    "denied": 403,
    "foreign": 403,
    "not_found": 404,
    "no_history": 404,
    "bad_method": 405,
    "ambiguous": 409,
    "occupied": 409,
    "expired": 409,
    "too_late": 409,
    "read_only": 409,
    "undeclared": 409,
    "not_carried_out": 409,
    "snapshot_gone": 410,
    "cas_failed": 412,
    "too_large": 413,
    "wrong_type": 422,
    "too_many": 413,
    "bad_host": 421,
    "limit": 429,
    "internal": 500,
    "too_old": 501,
    "protocol_error": 502,
    "unavailable": 503,
    "stopping": 503,
    "overloaded": 503,
    "closed": 503,
    "timeout": 504,
    "memory_full": 507,
}
"""The HTTP status for each error code. Other codes map to 400."""
UNCONFIRMED: Final = frozenset({"ack_timeout", "store_unavailable"})
"""Codes for a write that was applied but not confirmed."""
_OF_HTTP: Final = {404: "not_found", 405: "bad_method", 413: "too_large"}
_HEADERS: Final = {401: {"WWW-Authenticate": 'Bearer realm="kvnode"'}, 429: {"Retry-After": "1"}}
_TITLES: Final = {421: "Misdirected Request"}


class Problem(Exception):
    """An error response. `detail` is one human-readable line."""

    def __init__(self, code: str, detail: str, **more: Any) -> None:
        super().__init__(detail)
        self.code: Final = code
        self.detail: Final = detail.encode(errors="replace").decode()
        self.more: Final = more

    @property
    def status(self) -> int:
        """The HTTP status."""
        return STATUS.get(self.code, 400)

    def body(self) -> dict[str, Any]:
        """Return the response body."""
        return {
            "type": f"urn:kvnode:error:{self.code}",
            "title": _TITLES.get(self.status) or HTTPStatus(self.status).phrase,
            "status": self.status,
            "detail": self.detail,
            "code": self.code,
            **self.more,
        }


def problem_of(error: KvError) -> Problem:
    """Convert an error from the node's client."""
    more: dict[str, Any] = {key: error.fields[key] for key in ("outcome", "missing") if key in error.fields}
    if error.dots:
        more["dots"] = [str(dot) for dot in error.dots]
    if "login_required" in error.fields.get("codes", ()):
        return Problem("login_required", "this cluster is secured: log in")
    return Problem(error.code, " ".join(error.message.split()), **more)


def problem_of_http(error: web.HTTPException) -> Problem:
    """Convert an error raised by aiohttp."""
    code = _OF_HTTP.get(error.status, "bad_request" if error.status < HTTPStatus.INTERNAL_SERVER_ERROR else "internal")
    return Problem(code, {"not_found": "no such route; see openapi.json"}.get(code, error.reason))


def answer(data: Any, status: int = 200, headers: Mapping[str, str] | None = None) -> web.Response:
    """Return a JSON response."""
    return web.Response(
        body=msgspec.json.encode(data), status=status, content_type="application/json", charset="utf-8", headers=headers
    )


def response_of(problem: Problem) -> web.Response:
    """Return the response for a problem. A write that was applied but not yet confirmed gets 202."""
    if problem.code in UNCONFIRMED:
        return answer({"code": problem.code, "detail": problem.detail, "dots": [], "missing": []} | problem.more, 202)
    return web.Response(
        body=msgspec.json.encode(problem.body()),
        status=problem.status,
        content_type="application/problem+json",
        headers=_HEADERS.get(problem.status),
    )
