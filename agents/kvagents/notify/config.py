"""A channel: where messages go, and which ones. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import time
from typing import Any, Final
from urllib.parse import urlsplit

from kvagents.framework import AttributeProblem, Config, attribute_errors, attribute_pattern, shown
from kvagents.framework.planning.moments import Place, Span
from kvagents.framework.planning.time_attributes import read_place, read_seconds, read_span
from kvagents.framework.toolbox.origins import Origin
from kvagents.notify.message import MAX_TEXT_BYTES
from kvnode.core.path import ROOT, Path
from kvnode.data.errors import Severity
from kvnode.model.channels import DEFAULT_EVENTS, METHODS
from kvnode.model.literals import time_of_day

SUBMISSION_PORT: Final = 587
TLS_PORT: Final = 465
PUSHOVER_BYTES: Final = 1024
"""Pushover takes this many characters."""
_SERVERS: Final = {"telegram": "https://api.telegram.org", "pushover": "https://api.pushover.net"}
_RECEIVERS: Final = {
    "telegram": (r"-?\d+|@\w+", "the number of a chat, or @channel"),
    "pushover": (r"[A-Za-z0-9]{30}", "a user or group key of 30 letters and digits"),
}
_ADDRESS: Final = re.compile(r"[\w.!#$%&'*+/=^`{|}~-]+@[\w.-]+", re.ASCII)
_TOPIC: Final = re.compile(r"[\w-]{1,64}|[\w-]*\{secret:\w+\}[\w-]*", re.ASCII)


@dataclass(frozen=True, slots=True)
class Ntfy:
    """The URL of a topic, and that of its server for phones if they need another."""

    url: str
    public_url: str = ""


@dataclass(frozen=True, slots=True)
class Webhook:
    """A URL that takes JSON. With `field`, the body has only this key, as chat services expect."""

    url: str
    field: str | None = None


@dataclass(frozen=True, slots=True)
class Mail:
    """A mail server and the recipients. `security` is ``starttls``, ``tls`` or ``none``."""

    server: Origin
    security: str
    sender: str
    recipients: tuple[str, ...]
    greeting: str | None = None


@dataclass(frozen=True, slots=True)
class PushService:
    """Telegram, Pushover or Gotify: its name, its server, and the chat or user if it has any."""

    name: str
    url: str
    receiver: str = ""


Target = Ntfy | Webhook | Mail | PushService


@dataclass(frozen=True, slots=True)
class Channel:
    """A target and its filters. `severity` is the lowest one that is reported; None turns errors off."""

    target: Target
    events: tuple[str, ...]
    severity: Severity | None
    after_s: float
    reports_resolved: bool
    quiet: Span | None
    max_age_s: float
    place: Place
    alive: time | None = None
    """The time of day of the sign of life."""
    agent: Path = ROOT

    @property
    def is_telegram(self) -> bool:
        """True for a chat of a Telegram bot."""
        return isinstance(self.target, PushService) and self.target.name == "telegram"

    @property
    def has_buttons(self) -> bool:
        """True if the target shows the ``actions`` of a message."""
        return self.is_telegram or isinstance(self.target, Ntfy)

    @property
    def max_text_bytes(self) -> int:
        """The longest text that the target takes."""
        is_pushover = isinstance(self.target, PushService) and self.target.name == "pushover"
        return PUSHOVER_BYTES if is_pushover else MAX_TEXT_BYTES


def read_channel(config: Config, path: Path) -> Channel | None:
    """The channel at `path`; None for an entry that only holds shared attributes. Raises AttributeProblem."""
    methods = [key for key in METHODS if key in config.own(path)]
    attributes = config.inherited(path)
    if not methods:
        if path != config.root and not config.has_below(path):
            raise AttributeProblem(
                "ntfy", "a channel needs one of ntfy, mail and webhook, or telegram, pushover or gotify"
            )
        return None
    if len(methods) > 1:
        raise AttributeProblem(methods[1], f"{' and '.join(methods)} each need an entry of their own")
    quiet = read_span(attributes, "quiet")
    if quiet is not None and quiet.needs_sun:
        raise AttributeProblem("quiet", "expected fixed times, such as 22:00..07:00")
    patterns = _texts(attributes.get("events", str(DEFAULT_EVENTS)))
    events = tuple(attribute_pattern("events", text).text for text in patterns)
    alive = read_alive(attributes.get("alive", False))
    target = _mail(attributes) if methods == ["mail"] else _web(methods[0], attributes)
    if isinstance(target, Ntfy) and "server" in config.own(path):  # an inherited one is meant for another service
        target = Ntfy(target.url, _public_url(attributes["server"]))
    return Channel(
        target=target,
        events=events,
        severity=Severity.parse(attributes.get("errors", "error")),
        after_s=read_seconds(attributes, "after", 300),
        reports_resolved=attributes.get("resolved", True),
        quiet=quiet,
        max_age_s=max(read_seconds(attributes, "max_age", 86_400), 1),
        place=read_place(attributes, needs_zone=quiet is not None or alive is not None),
        alive=alive,
        agent=config.root,
    )


def read_alive(given: Any) -> time | None:
    """Parse the attribute ``alive``. Raises AttributeProblem."""
    if given is False:
        return None
    clock = time_of_day(given)
    if clock is None:
        raise AttributeProblem("alive", "expected a time of day, such as 09:00")
    return clock


def _public_url(given: str) -> str:
    url = given.strip().rstrip("/")
    with attribute_errors("server"):
        Origin.of(url)
    if urlsplit(url).path or "?" in url or "#" in url:
        raise AttributeProblem("server", "give the server as the phones know it, without a topic: https://ntfy.lan")
    return url


def _texts(given: Any) -> list[str]:
    return [str(one) for one in (given if isinstance(given, list) else [given])]


def _web(key: str, attributes: Mapping[str, Any]) -> Ntfy | Webhook | PushService:
    url = (attributes.get("server", _SERVERS[key]) if key in _SERVERS else attributes[key]).strip()
    with attribute_errors("server" if key in _SERVERS else key):
        Origin.of(url)
    if key == "webhook":
        return Webhook(url, attributes.get("field"))
    url = url.rstrip("/")
    if key == "gotify":
        if "?" in url:
            raise AttributeProblem(key, "give only the server's URL; the token belongs in the secrets file")
        return PushService(key, url.removesuffix("/message"))
    if key in _RECEIVERS:
        (form, expected) = _RECEIVERS[key]
        receiver = str(attributes[key]).strip()
        if not re.fullmatch(form, receiver, re.ASCII):
            raise AttributeProblem(key, f"expected {expected}")
        return PushService(key, url, receiver)
    if not _TOPIC.fullmatch(urlsplit(url).path.rpartition("/")[2]):
        raise AttributeProblem(key, "the URL must end with a topic: up to 64 letters, digits, - and _")
    return Ntfy(url)


def _mail(attributes: Mapping[str, Any]) -> Mail:
    host, security = attributes.get("smtp", ""), attributes.get("security")
    if not re.search(r":\d+$", host):
        host += f":{TLS_PORT if security == 'tls' else SUBMISSION_PORT}"
    try:
        server = Origin.of("" if "/" in host else f"https://{host}")  # the form that --allow is compared with
    except ValueError:
        raise AttributeProblem("smtp", "mail needs a server, such as mail.example.org:587") from None
    recipients = tuple(_address("mail", part) for text in _texts(attributes["mail"]) for part in re.split("[,;]", text))
    sender = _address("from", attributes.get("from", recipients[0]))
    greeting = attributes.get("helo")
    if greeting is not None and not re.fullmatch(r"[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+", greeting):
        raise AttributeProblem("helo", "expected a full host name, such as house.example.org")
    return Mail(server, security or ("tls" if server.port == TLS_PORT else "starttls"), sender, recipients, greeting)


def _address(key: str, text: str) -> str:
    if not _ADDRESS.fullmatch(text.strip()):
        raise AttributeProblem(key, f"expected a plain address such as me@example.org, not {shown(text)}")
    return text.strip()
