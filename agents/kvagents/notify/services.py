"""Sends a message by Telegram, Pushover or Gotify, as plain text. The token is ``token`` in the server's secrets."""

from __future__ import annotations

import re
from typing import Any, Final

from kvagents.framework import Failed
from kvagents.framework.toolbox.http_client import MAX_RETRY_AFTER_S, HttpClient, HttpError
from kvagents.framework.toolbox.origins import Origin
from kvagents.notify.config import PUSHOVER_BYTES, PushService
from kvagents.notify.message import Notification, Paused
from kvagents.notify.receipts import check_receipt
from kvagents.notify.telegram import chat_of

PUSHOVER_PAUSE_S: Final = 5.0
"""Pushover asks for this pause after a failure."""
SETUP_PAUSE_S: Final = 300.0
"""The pause after a wrong chat, user or token. Pushover blocks clients that keep getting any 4xx status."""
_PUSHOVER_PRIORITIES: Final = {"low": -1, "default": 0, "high": 1, "urgent": 2}
_EMERGENCY: Final = {"retry": 60, "expire": 3600}
"""Pushover repeats an urgent message every minute until it is acknowledged, for an hour."""
_GOTIFY_PRIORITIES: Final = {"low": 2, "default": 5, "high": 8, "urgent": 10}
_WRONG_SETUP: Final = re.compile(rb'chat not found|upgraded to a supergroup|"(user|token)": ?"invalid"')
_MESSAGE_ID: Final = re.compile(rb'"message_id": ?(\d{1,18})')
_RETRY_AFTER: Final = re.compile(rb'"retry_after": ?(\d{1,9})')


async def send(service: PushService, message: Notification, http: HttpClient) -> int | None:
    """Try once. Return the ID of a Telegram message with buttons. Raises :class:`Failed`."""
    origin = Origin.of(service.url)
    token = str(http.secret(origin).get("token", "")).strip()
    if not token:
        raise Failed("secrets", f"the secrets file has no token for {origin}")
    try:
        if service.name == "telegram":
            url = f"{service.url}/bot{{secret:token}}/sendMessage"
            reply = await http.request("POST", url, json=_telegram(service, message))
        elif service.name == "pushover":
            url = f"{service.url}/1/messages.json"
            reply = await http.request("POST", url, json=_pushover(service, message, token))
        else:
            url = f"{service.url}/message"
            reply = await http.request("POST", url, headers={"x-gotify-key": token}, json=_gotify(message))
    except HttpError as error:
        status, body = (error.reply.status, error.reply.body) if error.reply else (0, b"")
        if _WRONG_SETUP.search(body):  # the message is fine, so it waits
            raise Paused("unauthorized", error.message, SETUP_PAUSE_S) from None
        if found := _RETRY_AFTER.search(body):
            raise Paused(error.code, error.message, min(int(found[1]), MAX_RETRY_AFTER_S)) from None
        if service.name == "pushover" and status != 400:
            pause_s = SETUP_PAUSE_S if 400 < status < 500 else PUSHOVER_PAUSE_S
            raise Paused(error.code, error.message, pause_s) from None
        raise
    check_receipt(service.name, reply)
    sent = _MESSAGE_ID.search(reply.body) if message.buttons else None
    return None if sent is None else int(sent[1])


def _telegram(service: PushService, message: Notification) -> dict[str, Any]:
    body: dict[str, Any] = {
        "chat_id": chat_of(service),
        "text": f"{message.title}\n{message.text}".strip(),
        "disable_notification": message.priority == "low",
    }
    if message.buttons:
        row = [{"text": button.title, "callback_data": button.token} for button in message.buttons]
        body["reply_markup"] = {"inline_keyboard": [row]}
    return body


def _pushover(service: PushService, message: Notification, token: str) -> dict[str, Any]:
    body: dict[str, Any] = {"token": token, "user": service.receiver, "message": message.text[:PUSHOVER_BYTES]}
    body["priority"] = _PUSHOVER_PRIORITIES.get(message.priority, 0)
    if message.title:
        body["title"] = message.title
    return body | _EMERGENCY if message.is_urgent else body


def _gotify(message: Notification) -> dict[str, Any]:
    return {"title": message.title, "message": message.text, "priority": _GOTIFY_PRIORITIES.get(message.priority, 5)}
