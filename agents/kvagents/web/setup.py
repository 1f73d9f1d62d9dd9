"""The part of the API that finishes setting up: logins for gateways, keys of boards, messages, and phones."""

from __future__ import annotations

from typing import Any, Final

import anyio
from aiohttp import web

from kvagents.framework import Failed, ask
from kvagents.web.arguments import object_in, path_of
from kvagents.web.house import AGENTS, ANSWER_S
from kvagents.web.people import PHONES, administering, check_operator
from kvagents.web.phones import Phones
from kvagents.web.problem import Problem, answer
from kvagents.web.repeats import only_once
from kvagents.web.visitors import Visitor
from kvnode.core.path import Path
from kvnode.model.channels import CHANNELS

STARTING_S: Final = 45.0
RETRY_S: Final = 0.25
DELIVERY_S: Final = 40.0
"""A little longer than the agent waits for a server."""


@only_once
async def gateway_login(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST gateway-logins``: the same as ``kv mqtt login``."""
    from kvagents.framework.cli.broker_logins import PROGRAMS, make_login

    program = (await object_in(request)).get("program")
    if not isinstance(program, str) or program not in PROGRAMS:
        raise Problem("bad_request", f"program must be one of {', '.join(PROGRAMS)}")
    async with administering(request, visitor, f"kv mqtt login {program}") as admin:
        made = await make_login(admin, visitor.kv, program)
    return answer(
        {"user": made.fields["user"], "login": made.label, "settings": made.settings, "is_local": made.is_local}
    )


async def board_key(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST board-keys``: hand a key to the agent of a board. The agent checks the visitor's rights."""
    given = await object_in(request)
    entry, key = path_of(given.get("entry")), given.get("key")
    if not (entry.is_below(AGENTS) and len(entry) > 2 and isinstance(key, str)):
        raise Problem("bad_request", "entry must be the path of a board's entry, and key a text")
    if visitor.user is not None and not (await visitor.kv.trust.rights(visitor.user)).may(entry, "write"):
        raise Problem("denied", f"you may not write {entry}")
    visitor.count_write()
    try:
        async with ask(visitor.kv, f"{entry[1]}/{entry[2]}", f"key {entry}", {"key": key}) as parts:
            await anext(parts)
    except Failed as error:
        raise _problem_of(error) from None
    return answer({"entry": str(entry)})


async def test_message(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST test-messages``: hand a channel its `secret`, if one is given, and do as ``kv notify test`` does."""
    given = await object_in(request)
    entry = path_of(given.get("entry"))
    secret = given.get("secret", {})
    if not (entry.is_below(CHANNELS) and len(entry) > 2 and isinstance(secret, dict)):
        raise Problem("bad_request", "entry must be the path of a channel, and secret a map")
    await visitor.kv.get(entry)
    visitor.count_write()
    try:
        await _hand_over(visitor, entry, secret)
        await _ask_channel(visitor, entry, "test", {}, DELIVERY_S)
    except Failed as error:
        raise _problem_of(error) from None
    return answer({"entry": str(entry)})


async def _hand_over(visitor: Visitor, channel: Path, secret: dict[str, Any]) -> None:
    """Ask until the channel answers. The house starts the agent of its first channel only now. Raises Failed."""
    with anyio.move_on_after(STARTING_S):
        while True:
            try:
                return await _ask_channel(visitor, channel, "secret", secret, ANSWER_S)
            except Failed as error:
                if error.code not in ("no_answer", "unknown_call"):
                    raise
            await anyio.sleep(RETRY_S)
    raise Failed("no_answer", "the channel has not started; the inbox may say why")


async def _ask_channel(visitor: Visitor, channel: Path, call: str, arguments: dict[str, Any], timeout_s: float) -> None:
    name = Path(channel[len(CHANNELS) :])
    async with ask(visitor.kv, f"notify/{name[0]}", f"{call} {name}", arguments, timeout_s=timeout_s) as parts:
        await anext(parts)


def _problem_of(error: Failed) -> Problem:
    code = {"denied": "denied", "no_answer": "timeout"}.get(error.code, "bad_request")
    return Problem(code, error.message)


async def serve_phones(request: web.Request, visitor: Visitor) -> web.Response:
    """``PUT phones``: also listen on the network."""
    phones = await _phones(request, visitor)
    await phones.open()
    return answer({"phones": phones.url})


async def stop_serving_phones(request: web.Request, visitor: Visitor) -> web.Response:
    """``DELETE phones``: listen only on this machine again."""
    await (await _phones(request, visitor)).close()
    return answer({"phones": None})


async def _phones(request: web.Request, visitor: Visitor) -> Phones:
    await check_operator(visitor)
    if visitor.user is None:
        raise Problem("denied", "the cluster has no users yet: run kv cluster secure")
    if PHONES not in request.app:
        raise Problem("bad_request", "the options of this server say where it listens")
    return request.app[PHONES]
