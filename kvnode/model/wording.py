"""Puts devices, rules and errors into the words of the people who live in a house. Pure.

An error record names paths and topics, because its agent knows no more. The phone, the inbox and ``kv errors`` all
show what :meth:`Wording.explain` makes of it::

    Freezer (Cellar) has not answered since 18:40. Check its power or battery, and its connection.

The record's own message can follow as a detail. Sentences are templates, so that pages can translate them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, tzinfo
from enum import StrEnum
from functools import cached_property
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path, PathError
from kvnode.data.errors import LEFT, UNSEEN, ErrorRecord

from .channels import CHANNELS
from .device_model import Device, Devices, find_devices
from .device_model.naming import readable
from .hosts import HOST_DOWN
from .locale import Locale
from .points import Points

MOST_NAMED: Final = 3
IS_OVER: Final = "The problem with {name} is over."
_ENGLISH: Final = Locale()
_RULES: Final = ("agent", "rules")
_OF_HOSTS: Final = ("node", "host", "house", "address")
_SILENCE: Final = ("offline", "silent", "no_answer", "timeout", "unreachable", "gateway", "broker")
_OF_GATEWAYS: Final = ("gateway", "broker")
_LACKING: Final = ("unprovided", "input", "week", "no_time")
_UNDONE: Final = ("missed", "not_moved")
_STILL: Final = re.compile(r", and is still (\w+):")
_PATH: Final = re.compile(r"(?<![\w./])\w+(?:\.[\w-]+)+")
_GATEWAY: Final = re.compile(r"(Zigbee2MQTT|Z-Wave JS UI) is offline")
_UNRESOLVED: Final = re.compile(r"\bthe name (\S+) does not resolve")
_PYTHON: Final = (
    (re.compile(r"^[A-Z]\w+(?:Error|Exception)\b"), "internal error"),
    (re.compile(r"\[Errno -?\d+\] "), ""),
    (re.compile(r"\('([\w.:-]+)', (\d+)(?:, \d+, \d+)?\)"), r"\1:\2"),
    (re.compile(r"\bPath(?:\.parse)?\('([^']*)'\)"), r"\1"),
    (re.compile(r"(?<![\w'])b('[^']*')"), r"\1"),
)
"""The notation that the messages of libraries bring along, with its replacement."""


class Headline(StrEnum):
    """The sentences that say what is wrong."""

    SILENT = "{name} has not answered since {time}."
    ALL_SILENT = "{name} have not answered since {time}."
    GATEWAY = "The gateway {name} has not answered since {time}."
    ITS_GATEWAY = "The gateway of {name} has not answered since {time}."
    WITHDRAWN = "{name} is no longer known to its gateway."
    COMMAND = "{name} has not carried out a command."
    DEVICE = "There is a problem with {name}."
    PERSON = "It is not known whether {name} is at home."
    RULE_LACKS = "The rule “{name}” cannot act without {other}."
    RULE = "The rule “{name}” does not work as it should."
    RULE_UNSEEN = "The rule “{name}” has not acted on a change."
    STILL_OPEN = "{name} is still open."
    STILL_CLOSED = "{name} is still closed."
    STILL_ON = "{name} is still on."
    STILL_OFF = "{name} is still off."
    STILL_LOCKED = "{name} is still locked."
    STILL_UNLOCKED = "{name} is still unlocked."
    NOT_SET = "{name} has not been set."
    LEFT = "{name} stays as it is."
    CHANNEL = "Messages to “{name}” may not arrive."
    HOST_DOWN = "There has been no contact with {name} since {time}."
    HOST = "The computer {name} needs attention."


_LEFT_BEHIND: Final = {
    "open": Headline.STILL_OPEN,
    "closed": Headline.STILL_CLOSED,
    "on": Headline.STILL_ON,
    "off": Headline.STILL_OFF,
    "locked": Headline.STILL_LOCKED,
    "unlocked": Headline.STILL_UNLOCKED,
}
"""The headline for each state in which a device may have stayed, against a rule."""
_CHECK_DEVICE: Final = "Check its power or battery, and its connection."
_CHECK_GATEWAY: Final = "Check that the gateway has power and is running."
ADVICE: Final = {
    Headline.SILENT: _CHECK_DEVICE,
    Headline.ALL_SILENT: _CHECK_GATEWAY,
    Headline.GATEWAY: _CHECK_GATEWAY,
    Headline.ITS_GATEWAY: _CHECK_GATEWAY,
    Headline.WITHDRAWN: "Pair it again, replace it, or remove it.",
    Headline.COMMAND: "Try again, and check the device if that fails too.",
    Headline.DEVICE: "Check the device and its settings.",
    Headline.PERSON: "Check the phone and its app.",
    Headline.RULE_LACKS: "Bring that back, or edit the rule.",
    Headline.RULE_UNSEEN: "Check whether something is left to do.",
    Headline.RULE: "Open the rule and check it.",
    **dict.fromkeys((*_LEFT_BEHIND.values(), Headline.NOT_SET), "A rule could not act in time. Set it yourself."),
    Headline.LEFT: "Nothing sets it back any more. Check it, and set it yourself.",
    Headline.CHANNEL: "Send a test message under Set up.",
    Headline.HOST_DOWN: "Check the computer's power and network cable.",
    Headline.HOST: "Run kv doctor there.",
}
_REFUSALS: Final = ("bad_value", "conversion", "illegal_value", "out_of_range", "refused", "rejected", "value")
ADVICE_BY_CODE: Final = {
    **dict.fromkeys(_SILENCE, _CHECK_DEVICE),
    **dict.fromkeys(_OF_GATEWAYS, _CHECK_GATEWAY),
    **dict.fromkeys(_REFUSALS, "The value was refused. Choose another, or correct the rule that sets it."),
    **dict.fromkeys(("busy", "acknowledged"), "It or its gateway is busy. Try again in a moment."),
    "internal": "The fault is in the program, not in the device. Update it, or report the fault.",
    "stopped": "Check whether something is in its way.",
}
"""For one device, the code of the error says more than the headline."""
CHECK_NAME: Final = "The host name does not resolve. Check the name and the name server, or use an IP address."
CHECK_LOCAL_NAME: Final = "The .local name does not resolve. If the device is on, use its IP address."
"""A device answers for such a name itself."""


class Explanation(NamedTuple):
    """An error for people. It can be mended on the `page` about `subject`, such as ``rules`` and ``house.hall``."""

    headline: Headline | None
    """None if it concerns no device, rule, person or host."""
    names: Mapping[str, str]
    page: str
    subject: str = ""
    own_advice: str | None = None

    @property
    def advice(self) -> str:
        """The sentence that says what to try."""
        return "" if self.headline is None else self.own_advice or ADVICE[self.headline]

    def text(
        self,
        record: ErrorRecord,
        now: datetime,
        zone: tzinfo | None,
        *,
        locale: Locale = _ENGLISH,
        translate: Callable[[str], str] = str,
    ) -> str:
        """Say what is wrong and what to try, or that it is over. Without a headline, the text is empty."""
        if self.headline is None:
            return ""
        if not record.is_open:
            return translate(IS_OVER).format(**self.names)
        since = record.opened.astimezone(zone)
        is_today = since.date() == now.astimezone(zone).date()
        time = locale.time_text(since, with_date=not is_today)
        return f"{translate(self.headline).format(time=time, **self.names)} {translate(self.advice)}"

    def row(self) -> dict[str, Any]:
        """Return it for a page, which fills in the names and the time."""
        place = {"page": self.page, "subject": self.subject}
        if self.headline is None:
            return place
        return place | {"headline": str(self.headline), "names": dict(self.names), "advice": self.advice}


def detail_of(record: ErrorRecord) -> str:
    """Return the message of a record without Python's notation."""
    message = record.message
    for notation, replacement in _PYTHON:
        message = notation.sub(replacement, message)
    return message


def entry_name(entry: Path) -> str:
    """Name a rule, a channel or a dashboard."""
    return readable(entry[3:] or entry[-1:])


def listed(names: Sequence[str]) -> str:
    """Join the first few names."""
    more = f", +{len(names) - MOST_NAMED}" if len(names) > MOST_NAMED else ""
    return ", ".join(names[:MOST_NAMED]) + more


def hosts_named_in(outage: ErrorRecord) -> list[str]:
    """Return the hosts that a record such as "attic and cellar are down" reports."""
    names, _, _ = outage.message.partition(" down ")
    return names.split()[::2]


class Wording:
    """Knows the names in a house. Make a new one when its `points` have changed."""

    def __init__(self, points: Points, devices: Devices | None = None) -> None:
        self._points: Final = points
        self._devices: Final = devices

    @cached_property
    def devices(self) -> Devices:
        """The devices among the points."""
        return find_devices(self._points) if self._devices is None else self._devices

    def name_of(self, path: Path) -> str:
        """Name the device that a path is or belongs to, with its room. One that is gone may still have a name."""
        if device := self.devices.owner(path) or self.devices.get(path):
            return _with_room(device.name, None if device.type.name == "person" else device.room)
        for size in range(len(path), 1, -1):
            about = self._points.abouts.get(Path(path[:size]))
            if about is not None and about.name and (about.area or size == len(path)):
                return _with_room(about.name, about.area)
        is_in_a_list = path[:1] == ("agent",) or path[1:2] in (("helpers",), ("scenes",))
        return readable(path[-1:] if is_in_a_list else path[1:] or path)

    def with_names(self, message: str) -> str:
        """Replace the paths of devices and entries in a message with their names."""

        def name(text: re.Match[str]) -> str:
            with suppress(PathError):
                path = Path.parse(text[0])
                if path[0] == "agent":
                    return entry_name(path)
                if self.devices.owner(path) or self.devices.get(path):
                    return self.name_of(path)
            return text[0]

        return _PATH.sub(name, message)

    def explain(self, record: ErrorRecord) -> Explanation:
        """Find out whom an error concerns, and what to try."""
        explanation = self._of_subject(record)
        if name := _UNRESOLVED.search(record.message):
            is_local = name[1].rstrip(".").lower().endswith(".local")
            return explanation._replace(own_advice=CHECK_LOCAL_NAME if is_local else CHECK_NAME)
        return explanation

    def _of_subject(self, record: ErrorRecord) -> Explanation:
        kind, _, name = record.subsystem.partition("/")
        if record.code == HOST_DOWN:
            return Explanation(Headline.HOST_DOWN, {"name": listed(hosts_named_in(record))}, "nodes")
        if record.code == LEFT:
            return Explanation(Headline.LEFT, {"name": self.name_of(record.path)}, "value", str(record.path))
        if kind in _OF_HOSTS:
            return Explanation(Headline.HOST, {"name": name}, "nodes")
        if record.path[:2] == _RULES and len(record.path) > 3:
            return self._of_rule(record)
        if record.path.is_below(CHANNELS):
            return Explanation(Headline.CHANNEL, {"name": entry_name(Path(record.path[:4]))}, "setup")
        return self._of_devices(record) or Explanation(None, {}, "agents", record.subsystem)

    def _of_rule(self, record: ErrorRecord) -> Explanation:
        is_at_attribute = record.code != "config" and record.message.startswith(f"{record.path}: ")
        is_below_rule = is_at_attribute or record.code == UNSEEN
        rule = record.path.parent if is_below_rule and len(record.path) > 4 else record.path
        names = {"name": entry_name(rule)}
        subject = str(Path(rule[2:]))
        if record.code in _UNDONE and " was not set to " in record.message and (output := _value_in(record.message)):
            still = _STILL.search(record.message)
            headline = _LEFT_BEHIND.get(still[1] if still else "", Headline.NOT_SET)
            return Explanation(headline, {"name": self.name_of(output)}, "value", str(output))
        if record.code in _LACKING and (lacking := _value_in(record.message)):
            return Explanation(Headline.RULE_LACKS, names | {"other": self.name_of(lacking)}, "rules", subject)
        return Explanation(Headline.RULE_UNSEEN if record.code == UNSEEN else Headline.RULE, names, "rules", subject)

    def _of_devices(self, record: ErrorRecord) -> Explanation | None:
        if record.code == "withdrawn" and (point := _value_in(record.message.rpartition(" announces ")[2])):
            return Explanation(Headline.WITHDRAWN, {"name": self.name_of(point)}, "value", str(point))
        devices = self._devices_of(record.path)
        if not devices:
            return None
        names = {"name": listed([self.name_of(device.path) for device in devices])}
        if gateway := _GATEWAY.match(record.message):
            return Explanation(Headline.GATEWAY, {"name": gateway[1]}, "setup")
        if record.message.startswith("the gateway of "):
            return Explanation(Headline.ITS_GATEWAY, names, "agents", record.subsystem)
        if len(devices) > 1:
            headline = Headline.ALL_SILENT if record.code in _SILENCE else Headline.DEVICE
            return Explanation(headline, names, "agents", record.subsystem)
        if record.code == "config":
            return Explanation(Headline.DEVICE, names, "agents", record.subsystem)
        if record.code == "key":
            return Explanation(Headline.DEVICE, names, "setup")
        headline = _headline(record, devices[0])
        advice = _advice(record, headline)
        return Explanation(headline, names, "value", str(devices[0].parts[0].path), advice)

    def _devices_of(self, entry: Path) -> list[Device]:
        """Return the devices that an entry configures, or that of which it is a detail, such as its command."""
        if entry not in self._configured and len(entry) > 4:
            entry = entry.parent
            is_one_binding = any(source.config == entry for source in self._points.sources.values())
            if not is_one_binding:
                return []
        return list(self._configured.get(entry, {}).values())

    @cached_property
    def _configured(self) -> dict[Path, dict[Path, Device]]:
        """The devices that are configured at or below each entry."""
        configured: dict[Path, dict[Path, Device]] = {}
        for point, source in self._points.sources.items():
            if (device := self.devices.owner(point)) is not None:
                for size in range(3, len(source.config) + 1):
                    configured.setdefault(Path(source.config[:size]), {})[device.path] = device
        return configured


def _headline(record: ErrorRecord, device: Device) -> Headline:
    if device.type.name == "person":
        return Headline.PERSON
    if record.path[-1] == "command":
        return Headline.COMMAND
    return Headline.SILENT if record.code in _SILENCE else Headline.DEVICE


def _advice(record: ErrorRecord, headline: Headline) -> str | None:
    """Return the advice that the code of a device's error calls for. A bad reading is not a refused value."""
    if headline is Headline.PERSON or (headline is not Headline.COMMAND and record.code in _REFUSALS):
        return None
    return ADVICE_BY_CODE.get(record.code)


def _with_room(name: str, room: str | None) -> str:
    return name if room is None else f"{name} ({room})"


def _value_in(message: str) -> Path | None:
    """Return the first path of a value that a message names."""
    for text in _PATH.findall(message):
        if not text.startswith("agent.") and not text[0].isdigit():
            with suppress(PathError):
                return Path.parse(text)
    return None
