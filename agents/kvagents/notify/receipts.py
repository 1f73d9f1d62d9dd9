"""Checks that a service's answer confirms a message. Pure.

Status 200 is not enough. A proxy's login page has it too, and so has Pushover's answer for a user without a phone.
"""

from __future__ import annotations

from typing import Any, Final

from kvagents.framework import Failed
from kvagents.framework.toolbox.http_client import HttpError, Reply
from kvagents.framework.toolbox.origins import Origin
from kvagents.notify.message import Paused

UNDELIVERED: Final = "undelivered"
NO_DEVICE_PAUSE_S: Final = 300.0


def check_receipt(service: str, reply: Reply) -> None:
    """Raise :class:`Failed` unless `reply` is the answer of a push service that has taken a message."""
    match service, _content(reply):
        case "pushover", {"info": str(info)} if "no active devices" in info:
            message = "Pushover has no active device for this user; log in to its app on the phone"
            raise Paused(UNDELIVERED, message, NO_DEVICE_PAUSE_S)
        case ("pushover", {"status": 1}) | ("telegram", {"ok": True}):
            return
        case "ntfy" | "gotify", dict(stored) if "error" not in stored:  # these keep it for phones that ask later
            return
    advice = "check the address, and any proxy or login page in front of it"
    raise Failed(UNDELIVERED, f"{Origin.of(reply.url)} has not confirmed the message as {service} does; {advice}")


def check_webhook(reply: Reply) -> None:
    """Raise :class:`Failed` if a webhook's answer denies its status, as those of chat services can."""
    match _content(reply):
        case {"ok": False} | {"success": False}:
            message = f"{Origin.of(reply.url)} answers that it has not taken the message; check field and the login"
            raise Failed(UNDELIVERED, message)


def _content(reply: Reply) -> Any:
    try:
        return reply.json()
    except HttpError:
        return None
