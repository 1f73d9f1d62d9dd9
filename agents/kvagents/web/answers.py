"""The part of the API that takes the answers to messages with buttons."""

from __future__ import annotations

from typing import Final

from aiohttp import web

from kvagents.framework import Failed
from kvagents.framework.toolbox.inbox import Answer
from kvagents.framework.toolbox.inbox_writes import answer_question
from kvagents.web.arguments import object_in, place_of
from kvagents.web.problem import Problem, answer
from kvagents.web.visitors import Visitor
from kvnode.data.clock import SYSTEM
from kvnode.model.effects import INBOX

VIA: Final = "the page"


async def press(request: web.Request, visitor: Visitor) -> web.Response:
    """``POST answers/PATH``: press a button of the question at PATH."""
    entry, action = place_of(request), (await object_in(request)).get("action")
    if not (entry.is_below(INBOX) and isinstance(action, str)):
        raise Problem("bad_request", f"an answer needs the path of an entry below {INBOX}, and one of its actions")
    given = Answer(action, visitor.user or "someone", VIA, SYSTEM.now())
    visitor.count_write()
    try:
        await answer_question(visitor.kv, entry, given)
    except Failed as error:
        raise Problem(error.code, error.message) from None
    return answer({"action": given.action, "by": given.by})
