"""Hands a message to a push service, a webhook or a mail server."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import urlsplit

import anyio.to_thread

from kvagents.framework import Failed, Machine
from kvagents.framework.toolbox.http_client import HttpClient, HttpError
from kvagents.framework.toolbox.origins import ALLOW, Origin, is_allowed
from kvagents.framework.toolbox.tcp import connect_host
from kvagents.notify import ntfy, services
from kvagents.notify.config import Mail, Ntfy, PushService, Target, Webhook
from kvagents.notify.mail import send_mail
from kvagents.notify.message import Notification, Rejected
from kvagents.notify.receipts import check_webhook
from kvnode.data.text.times import rfc3339

CONNECT_S: Final = 10.0
_BAD_MESSAGE: Final = (400, 413, 422)


def server_of(target: Target) -> Origin:
    """Return the server that takes a target's messages."""
    return target.server if isinstance(target, Mail) else Origin.of(target.url)


def secret_names(target: Target) -> list[str]:
    """Return the topic or key that is all it takes to use a channel."""
    if isinstance(target, (Ntfy, Webhook)):
        return urlsplit(target.url).path.rstrip("/").split("/")[-1:]
    return [target.receiver] if isinstance(target, PushService) and target.name == "pushover" else []


def check_allowed(target: Target, machine: Machine) -> None:
    """Raises :class:`Failed` unless ``--allow`` names the target's server."""
    server = server_of(target)
    if not is_allowed(server, machine.options.get(ALLOW.key, ())):
        how = f"start the agent with --allow {server}, or let an admin allow it on the page, under Set up"
        raise Failed("not_allowed", f"{server} is not allowed: {how}")


async def check_reachable(target: Target, machine: Machine) -> None:
    """Raise :class:`Failed` unless the target's server takes a connection."""
    check_allowed(target, machine)
    server = server_of(target)
    try:
        stream = await connect_host(server.host, server.port, CONNECT_S)
    except OSError:
        raise Failed("unreachable", f"cannot reach {server}") from None
    await stream.aclose()


async def deliver(target: Target, message: Notification, machine: Machine, http: HttpClient) -> int | None:
    """Try once to deliver a message, and return its ID if it has buttons that can be removed.

    Raises :class:`Failed`, or :class:`Rejected` if it must not be retried.
    """
    check_allowed(target, machine)
    try:
        if isinstance(target, Mail):
            secret = machine.secret(str(target.server)) or machine.secret(target.server.host)
            await anyio.to_thread.run_sync(send_mail, target, message, secret, abandon_on_cancel=True)
        elif isinstance(target, PushService):
            return await services.send(target, message, http)
        elif isinstance(target, Ntfy):
            await ntfy.publish(target, message, http)
        else:
            check_webhook(await http.request("POST", target.url, json=_body(target, message)))
    except HttpError as error:
        if error.reply is not None and error.reply.status in _BAD_MESSAGE:
            raise Rejected(error.code, error.message) from None
        raise
    return None


def _body(target: Webhook, message: Notification) -> dict[str, Any]:
    if target.field is not None:
        return {target.field: f"{message.title}\n{message.text}".strip()}
    return {
        "title": message.title,
        "message": message.text,
        "priority": message.priority,
        "time": rfc3339(message.time),
    }
