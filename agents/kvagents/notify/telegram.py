"""Receives the presses of a Telegram bot's buttons, by long polling.

Telegram gives a bot's updates to one poller, so the channels of a bot share one. An update is confirmed only after its
answer has been stored.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from typing import Any, Final

import anyio

from kvagents.framework import Failed
from kvagents.framework.toolbox.http_client import TIMEOUT_S, HttpClient, HttpError
from kvagents.framework.toolbox.inbox_writes import EXPIRED
from kvagents.framework.toolbox.origins import Origin
from kvagents.framework.toolbox.text import one_line
from kvagents.notify.config import PushService

log = logging.getLogger(__name__)

POLL_S: Final = 25
IDLE_S: Final = 0.5
"""The pause after an empty reply, in case a proxy does not wait."""
MAX_NAME: Final = 60
MAX_NOTICE: Final = 200

Press = Callable[[str, str], Awaitable[str | None]]
"""Takes a token and a person's name. Returns the notice for that person, or None if the token is not its own."""


class Bot:
    """The `channels` that one bot serves, each with its chat."""

    def __init__(self) -> None:
        self.channels: Final[dict[Press, str]] = {}
        self._turn: Final = anyio.Lock()

    async def listen(self, service: PushService, http: HttpClient, works: Callable[[], None]) -> None:
        """Poll for all channels when it is this one's turn, until that fails. Raises :class:`Failed`."""
        async with self._turn:
            # Telegram keeps allowed_updates from one call to the next. An empty list restores the default.
            arguments: dict[str, Any] = {"timeout": 0, "allowed_updates": []}
            while True:
                updates = await _call(service, http, "getUpdates", arguments)
                if not isinstance(updates, list) or not all(map(_is_update, updates)):
                    raise Failed("bad_reply", f"the reply from {Origin.of(service.url)} is not a list of updates")
                works()
                arguments["timeout"] = POLL_S
                for update in updates:
                    if isinstance(query := update.get("callback_query"), dict):
                        notice = await self._dispatch(query)
                        reply = {"callback_query_id": query.get("id"), "text": notice[:MAX_NOTICE]}
                        await _try(service, http, "answerCallbackQuery", reply)
                    arguments["offset"] = update["update_id"] + 1
                if not updates:
                    await anyio.sleep(IDLE_S)

    async def _dispatch(self, query: dict[str, Any]) -> str:
        sender = query.get("from") or {}
        name = one_line(f"{sender.get('first_name', '')} {sender.get('last_name', '')}")[:MAX_NAME]
        chat = (query.get("message") or {}).get("chat", {}).get("id")
        for press, receiver in list(self.channels.items()):
            if chat is None or receiver.startswith("@") or int(receiver) == chat:
                notice = await press(str(query.get("data", "")), name or str(sender.get("id", "someone")))
                if notice is not None:
                    return notice
        return EXPIRED


def chat_of(service: PushService) -> int | str:
    """Return a channel's ``chat_id``."""
    return service.receiver if service.receiver.startswith("@") else int(service.receiver)


async def remove_buttons(service: PushService, http: HttpClient, message_id: int) -> None:
    """Take the buttons off a message, if that is possible."""
    arguments: dict[str, Any] = {
        "chat_id": chat_of(service),
        "message_id": message_id,
        "reply_markup": {"inline_keyboard": []},
    }
    await _try(service, http, "editMessageReplyMarkup", arguments)


def _is_update(update: Any) -> bool:
    return isinstance(update, dict) and isinstance(update.get("update_id"), int)


async def _call(service: PushService, http: HttpClient, method: str, arguments: dict[str, Any]) -> Any:
    url = f"{service.url}/bot{{secret:token}}/{method}"
    reply = (await http.request("POST", url, json=arguments, timeout_s=POLL_S + TIMEOUT_S)).json()
    return reply.get("result") if isinstance(reply, dict) else None


async def _try(service: PushService, http: HttpClient, method: str, arguments: dict[str, Any]) -> None:
    """Make a call that only changes what people see. Telegram refuses it for an old press or a deleted message."""
    try:
        await _call(service, http, method, arguments)
    except HttpError as error:
        log.info("%s failed: %s", method, error.message)
