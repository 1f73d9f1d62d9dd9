"""The server's routes. `API` is the table of docs/reference/http.md; schema/http.yaml describes it for machines."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from typing import Any, Final

import anyio.to_thread
import msgspec
from aiohttp import web

from kvagents.web import (
    answers,
    calls,
    downloads,
    edits,
    energy,
    entries,
    house,
    owntracks,
    past,
    people,
    points,
    setup,
    streams,
    typed,
    uses,
    weeks,
)
from kvagents.web.arguments import MAX_BODY_BYTES, object_in
from kvagents.web.assets import FOR_EVER, MANIFEST, Assets
from kvagents.web.first_view import first_view
from kvagents.web.guard import Guard, add_headers, guarding
from kvagents.web.icons import picture
from kvagents.web.late_writes import refuse_if_late
from kvagents.web.phones import Phones
from kvagents.web.problem import Problem, answer
from kvagents.web.remembered import KEPT_S
from kvagents.web.visitors import COOKIE, Visitor, Visitors
from kvagents.web.zone import zone_for
from kvnode.client import KvError
from kvnode.client.house import house_locale
from kvnode.data.schemas import schema_file

Call = Callable[[web.Request, Visitor], Awaitable[web.StreamResponse]]

PREFIX: Final = "/api/v1"
MAX_LOGIN_BYTES: Final = 128 << 10
API: Final[dict[tuple[str, str], Call]] = {
    ("GET", "/entries/{path:.*}"): entries.get,
    ("PUT", "/entries/{path:.*}"): entries.put,
    ("DELETE", "/entries/{path:.*}"): entries.delete,
    ("GET", "/entries"): entries.select,
    ("GET", "/children/{path:.*}"): entries.children,
    ("POST", "/batch"): entries.batch,
    ("POST", "/edits"): edits.edit,
    ("POST", "/typed"): typed.meaning,
    ("GET", "/points/{path:.*}"): points.get,
    ("POST", "/commands/{path:.*}"): points.command,
    ("PUT", "/weeks/{path:.*}"): weeks.put,
    ("GET", "/holds"): points.holds,
    ("PUT", "/holds/{path:.*}"): points.hold,
    ("DELETE", "/holds/{path:.*}"): points.release,
    ("GET", "/why/{path:.*}"): points.why,
    ("GET", "/uses/{path:.*}"): uses.uses,
    ("GET", "/warnings/{path:.*}"): uses.warnings,
    ("GET", "/history/{path:.*}"): past.history,
    ("POST", "/undo/{path:.*}"): past.undo,
    ("GET", "/series/{path:.*}"): past.series,
    ("GET", "/totals/{path:.*}"): past.totals,
    ("GET", "/logbook"): past.logbook,
    ("GET", "/energy"): energy.bill,
    ("POST", "/csv"): downloads.table,
    ("GET", "/conflicts"): house.conflicts,
    ("GET", "/status"): house.status,
    ("GET", "/doctor"): house.doctor,
    ("GET", "/log/{path:.*}"): house.agent_log,
    ("POST", "/restart/{path:.*}"): house.restart_agent,
    ("GET", "/drift"): house.drift,
    ("GET", "/schemas"): house.schemas,
    ("POST", "/check"): house.check,
    ("GET", "/kinds"): house.kinds,
    ("GET", "/device-types"): house.device_types,
    ("GET", "/users"): people.users,
    ("PUT", "/users/{path:.*}"): people.change_role,
    ("DELETE", "/users/{path:.*}"): people.remove,
    ("POST", "/invitations"): people.invitation,
    ("POST", "/gateway-logins"): setup.gateway_login,
    ("POST", "/board-keys"): setup.board_key,
    ("POST", "/test-messages"): setup.test_message,
    ("PUT", "/phones"): setup.serve_phones,
    ("DELETE", "/phones"): setup.stop_serving_phones,
    ("POST", "/qr-code"): people.qr_code,
    ("POST", "/answers/{path:.*}"): answers.press,
    ("POST", "/owntracks"): owntracks.report,
    ("POST", "/calls/{path:.*}"): calls.call,
    ("GET", "/watch"): streams.events,
    ("POST", "/watch"): streams.steer,
    ("GET", "/socket"): streams.socket,
}
"""The routes that act on behalf of a visitor. The node enforces the visitor's rights."""
_STREAMS: Final = (streams.events, streams.socket)


def make_app(
    visitors: Visitors,
    guard: Guard,
    load: Callable[[], Assets],
    *,
    is_https: bool = False,
    admin_key: Path | None = None,
    phones: Phones | None = None,
) -> web.Application:
    """Build the application. `load` returns the static files, and is called whenever the index page is requested."""
    app = web.Application(middlewares=[guarding(guard)], client_max_size=MAX_BODY_BYTES)
    app.on_response_prepare.append(add_headers)
    app[uses.SURVEYS] = uses.Surveys()
    app[streams.STEERED] = {}
    app[owntracks.VISITORS] = visitors
    if admin_key is not None:
        app[people.ADMIN_KEY] = admin_key
    if phones is not None:
        app[people.PHONES] = phones
    for (method, path), call in API.items():
        app.router.add_route(method, PREFIX + path, _for_visitor(visitors, call))
    _add_session(app, visitors, is_https=is_https)
    app.router.add_get(f"{PREFIX}/first-view", partial(_first_view, visitors))
    app.router.add_get(f"{PREFIX}/openapi.json", _openapi)
    _add_pages(app, load)
    return app


def _for_visitor(visitors: Visitors, call: Call) -> Callable[[web.Request], Awaitable[web.StreamResponse]]:
    async def handle(request: web.Request) -> web.StreamResponse:
        visitor = await visitors.of(request)
        if call not in _STREAMS:
            await refuse_if_late(request)
            return await call(request, visitor)
        visitors.check_room()
        with visitors.supervising():
            return await call(request, visitor)

    return handle


def _add_session(app: web.Application, visitors: Visitors, *, is_https: bool) -> None:
    def set_cookie(request: web.Request, response: web.Response, token: str) -> None:
        secure = is_https or request.secure or request.headers.get("X-Forwarded-Proto") == "https"
        response.set_cookie(COOKIE, token, max_age=int(KEPT_S), httponly=True, samesite="Strict", secure=secure)

    async def show(request: web.Request) -> web.Response:
        try:
            visitor = await visitors.of(request)
        except Problem as problem:
            if problem.code not in ("login_required", "unavailable"):
                raise
            return answer({"login": problem.code == "login_required", "user": None, "node": None, "may": []})
        session: dict[str, Any] = {"login": False, "user": visitor.user, "node": visitor.kv.node or None}
        with suppress(KvError):  # the page also opens while the node is away
            if visitor.kv.is_connected and (zone := await zone_for(visitor)):
                session["zone"] = zone
            if visitor.kv.is_connected:
                locale = await house_locale(visitor.kv)
                session["locale"] = None if locale is None else locale.row()
        response = answer(session | await _rights(visitor))
        if visitor.user is not None and COOKIE in request.cookies:
            set_cookie(request, response, request.cookies[COOKIE])  # it lasts from its last use
        return response

    async def log_in(request: web.Request) -> web.Response:
        given = await object_in(request, MAX_LOGIN_BYTES)
        user, secret = given.get("user"), given.get("password")
        if not (isinstance(user, str) and user and isinstance(secret, str)):
            raise Problem("bad_request", "a login needs user and password")
        token = await visitors.log_in(user, secret, request.remote or "")
        response = answer({"login": False, "user": user})
        set_cookie(request, response, token)
        return response

    async def log_out(request: web.Request) -> web.Response:
        await visitors.log_out(request)
        response = answer({"login": visitors.needs_login, "user": None})
        response.del_cookie(COOKIE)
        return response

    app.router.add_get(f"{PREFIX}/session", show)
    app.router.add_post(f"{PREFIX}/session", log_in)
    app.router.add_delete(f"{PREFIX}/session", log_out)


async def _rights(visitor: Visitor) -> dict[str, Any]:
    """Return the rights that pages need to hide unusable controls. Only the node enforces them."""
    if visitor.user is None or (rights := await visitor.kv.trust.rights(visitor.user)).operator:
        return {"may": ["read", "write"]}
    rules = [
        {"mode": rule.mode, "pattern": rule.pattern.text, "except": [pattern.text for pattern in rule.except_]}
        | ({"everyday": True} if rule.mode == "write" and rule in rights.of_family else {})
        | ({"devices": True} if rule.on_devices else {})
        for rule in rights.rules
    ]
    if rights.visit is not None:
        return {"may": ["read", "write"], "rules": rules, "role": "guest"}
    role = {} if rights.is_adult else {"role": "child"}
    return {"may": sorted({rule.mode for rule in rights.rules}), "rules": rules, **role}


async def _first_view(visitors: Visitors, request: web.Request) -> web.Response:
    """``GET first-view``. The index page requests it before anyone has logged in, so a refusal is an empty answer."""
    try:
        view = await first_view((await visitors.of(request)).kv)
    except (Problem, KvError):
        return answer({"rows": []})
    body = b'{"rows":[%s],"devices":%s}' % (b",".join(view.rows), msgspec.json.encode(view.devices))
    return web.Response(body=body, content_type="application/json")


async def _openapi(request: web.Request) -> web.Response:
    return answer(await anyio.to_thread.run_sync(description))


@cache
def description() -> Any:
    """Return the OpenAPI 3.1 description of the API."""
    from kvnode.data.text import yaml_text

    return yaml_text.load(schema_file("http.yaml").read_text(encoding="utf-8"))


async def _icon(request: web.Request) -> web.Response:
    svg = picture(request.match_info["name"])
    if svg is None:
        raise Problem("not_found", "no such icon")
    return web.Response(body=svg, content_type="image/svg+xml", headers={"Cache-Control": FOR_EVER})


def _add_pages(app: web.Application, load: Callable[[], Assets]) -> None:
    assets: Assets | None = None  # a server whose pages nobody opens never loads them

    async def index(request: web.Request) -> web.Response:
        nonlocal assets
        assets = load()
        return assets.index.response(request, "no-cache")

    async def manifest(request: web.Request) -> web.Response:
        return (assets or load()).manifest.response(request, "no-cache")

    async def file(request: web.Request) -> web.Response:
        current = assets or load()
        found = current.files.get(request.match_info["name"])
        if found is None or request.match_info["version"] != current.version:
            raise Problem("not_found", "no such file; reload the page")
        return found.response(request)

    app.router.add_get("/", index)
    app.router.add_get(f"/{MANIFEST}", manifest)
    app.router.add_get("/{version:[0-9a-f]{16}}/icons/{name}.svg", _icon)
    app.router.add_get("/{version:[0-9a-f]{16}}/{name:.+}", file)
