"""Refuses a write that the network has held up.

TCP delivers a request even after the page has given up, so a door could open minutes after the tap. A page therefore
dates each write by this server's clock. A request without a date is taken as it comes. A command that is in time
carries its delay on to the device's agent, which counts from the tap.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

from aiohttp import web

from kvagents.web.problem import Problem
from kvnode.data.clock import SYSTEM
from kvnode.data.lateness import PROMPT_S, delayed
from kvnode.data.text.times import rfc3339
from kvnode.model.device_model.entrances import OPENING_S

SENT: Final = "Kvnode-Sent"
MAX_AGE_S: Final = OPENING_S
_AGE_S: Final = "kvnode.age_s"


async def refuse_if_late(request: web.Request) -> None:
    """Raise Problem if the request's date is old, or lies ahead and so says nothing about its age."""
    if SENT not in request.headers:
        return
    await request.read()  # the body can arrive long after the headers
    now = SYSTEM.now()
    try:
        age_s = (now - datetime.fromisoformat(request.headers[SENT])).total_seconds()
    except (ValueError, TypeError):
        raise Problem("bad_request", f"{SENT} must be a time with its zone, such as {rfc3339(now)}") from None
    if abs(age_s) > MAX_AGE_S:
        detail = "this did not arrive in time, and was not carried out"
        raise Problem("too_late", detail, outcome="not_done", time=rfc3339(now))
    request[_AGE_S] = age_s


def author_of(request: web.Request, user: str | None) -> str | None:
    """Return the author for a request's command, with its delay. None stands for that of the connection."""
    author = request.query.get("author")
    age_s = request.get(_AGE_S, 0.0)
    return author if age_s < PROMPT_S else delayed(author or user or "web", age_s)
