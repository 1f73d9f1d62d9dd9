"""Publishes to ntfy, and listens for the presses of buttons.

A button makes the phone post its token to a second topic on the same server, to which the agent subscribes. The app
for iOS shows no reaction to a press, so the agent confirms it with a message.
"""

from __future__ import annotations

import json
import logging
import math
import re
from collections.abc import Awaitable, Callable
from typing import Final
from urllib.parse import quote

import anyio

from kvagents.framework import Failed
from kvagents.framework.toolbox.http_client import HttpClient
from kvagents.framework.toolbox.origins import Origin
from kvagents.notify.config import Ntfy
from kvagents.notify.message import Notification
from kvagents.notify.phone_address import server_for_phones
from kvagents.notify.receipts import check_receipt

log: Final = logging.getLogger(__name__)

SUFFIX: Final = "-answers"
MAX_TOPIC: Final = 64
SILENCE_S: Final = 120.0
"""The server sends a line every 45 seconds."""
_PLACEHOLDER: Final = re.compile(r"\{secret:(\w+)\}")

Press = Callable[[str, bool], Awaitable[Notification | None]]
"""Takes a token and whether it was posted just now. Returns the confirmation to send, if any."""


async def publish(target: Ntfy, message: Notification, http: HttpClient) -> None:
    """Try once. Raises :class:`Failed`."""
    params = {"title": _without_placeholders(message.title), "priority": message.priority}
    if message.buttons:
        server, _, topic = _answers_url(target, http).rpartition("/")
        url = f"{server_for_phones(target, server) or server}/{topic}"
        actions = [
            {"action": "http", "label": button.title, "url": url, "body": button.token, "clear": True}
            for button in message.buttons
        ]
        params["actions"] = json.dumps(actions).replace("{secret:", "\\u007bsecret:")
    check_receipt("ntfy", await http.request("POST", target.url, params=params, content=message.text))


def _without_placeholders(text: str) -> str:
    return text.replace("{secret:", "{secret: ")  # in a URL it would be replaced by the secret


def _answers_url(target: Ntfy, http: HttpClient) -> str:
    secret = http.secret(Origin.of(target.url))
    url = _PLACEHOLDER.sub(lambda found: quote(str(secret.get(found[1], found[0])), safe=":{}"), target.url)
    server, _, topic = url.partition("?")[0].rpartition("/")  # a query may hold a login, which is not for the phones
    return f"{server}/{topic[: MAX_TOPIC - len(SUFFIX)]}{SUFFIX}"


async def listen(target: Ntfy, http: HttpClient, press: Press, works: Callable[[], None]) -> None:
    """Pass on each token, beginning with those that the server has kept, until that fails. Raises :class:`Failed`."""
    opened = math.inf
    with anyio.move_on_after(SILENCE_S) as silence:

        async def take(line: bytes) -> None:
            nonlocal opened
            silence.deadline = anyio.current_time() + SILENCE_S
            works()
            try:
                item = json.loads(line)
            except ValueError:
                return
            match item:
                case {"event": "open", "time": int(time)}:
                    opened = time
                case {"event": "message", "message": str(token)}:
                    is_live = isinstance(item.get("time"), int) and item["time"] >= opened
                    if confirmation := await press(token.strip(), is_live):
                        await _confirm(target, confirmation, http)

        _, mark, query = target.url.partition("?")
        url = f"{_answers_url(target, http)}/json{mark}{query}"
        await http.request("GET", url, params={"since": "all"}, timeout_s=math.inf, each_line=take)
    raise Failed("unreachable", f"{Origin.of(target.url)} has stopped passing on answers")


async def _confirm(target: Ntfy, confirmation: Notification, http: HttpClient) -> None:
    """Try once. The answer counts anyway, and a late confirmation would only confuse."""
    try:
        await publish(target, confirmation, http)
    except Failed as error:
        log.warning("a press was not confirmed: %s", error.message)
