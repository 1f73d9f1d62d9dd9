"""Persons: their configuration, and whether they are at home. Pure.

Each source of a person says at home, away, or that it cannot tell. One that says at home is enough, at once. Away takes
all of them, for the grace time. Anything else is unknown, so a lost source never makes a person leave.
"""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from ipaddress import IPv4Address
from typing import Any, Final, NamedTuple

from kvagents.framework import (
    IDENTITY,
    AttributeProblem,
    Config,
    Details,
    Filter,
    Input,
    attribute_path,
    read_path,
    shown,
)
from kvagents.framework.planning.time_attributes import read_seconds
from kvagents.framework.toolbox.topics import message_path
from kvagents.inv.fields import read_mac, read_name
from kvnode.core.path import Path
from kvnode.model.literals import word_of

SOURCES: Final = ("phone", "owntracks", "value")
GRACE_S: Final = 600.0
SILENCE_S: Final = 2 * 86_400.0
_ON_CHANGE: Final = Filter(heartbeat_s=math.inf)
_TRACKER: Final = re.compile(r"[^/+#]+(/[^/+#]+)?")
_WORDS: Final = {"home": True, "present": True, "away": False, "not_home": False, "absent": False}


@dataclass(frozen=True, slots=True)
class Person:
    """The attributes of a person's entry."""

    input: Input
    phones: tuple[str, ...]
    owntracks: str
    """The app's user, or its user and device with a slash between them."""
    values: tuple[Path, ...]
    grace_s: float
    region: str
    silence_s: float
    position: tuple[Input, ...]
    """The points for latitude and longitude, if they are wanted."""

    @property
    def topic(self) -> Path:
        """The path of the app's messages."""
        return message_path(f"owntracks/{self.owntracks}")


def read_person(config: Config, path: Path) -> Person | None:
    """Parse the person at `path`; None for an entry that only holds shared attributes. Raises AttributeProblem."""
    own, attributes = config.own(path), config.inherited(path)
    if not any(own.get(key) for key in SOURCES):
        if "dest" in own and not config.has_below(path):
            raise AttributeProblem(
                "phone", "a person needs at least one of phone, owntracks and value, such as phone: '02:5b:11:c4:7e:90'"
            )
        return None
    dest = read_path(config, path, "dest")
    if dest is None:
        raise AttributeProblem("dest", "a person needs a path, such as home.people.eva")
    values = tuple(attribute_path("value", one) for one in _listed(own.get("value")))
    if dest in values:
        raise AttributeProblem("value", f"{dest} is the person: name another value, such as a switch")
    owntracks = str(own.get("owntracks", "")).strip().removeprefix("owntracks/")
    if "owntracks" in own and not (_TRACKER.fullmatch(owntracks) and owntracks.isprintable()):
        raise AttributeProblem("owntracks", "expected the user in the app, such as eva, or with its device: eva/phone")
    input = Input(path, dest, IDENTITY, _ON_CHANGE, None, "presence", details=Details(device_class="person"))
    parts = ("latitude", "longitude") if owntracks and attributes.get("positions") else ()
    return Person(
        input,
        phones=tuple(map(_phone, _listed(own.get("phone")))),
        owntracks=owntracks,
        values=values,
        grace_s=read_seconds(attributes, "grace", GRACE_S),
        region=str(attributes.get("region", "home")).strip(),
        silence_s=read_seconds(attributes, "silence", SILENCE_S),
        position=tuple(Input(path, dest / (part,), IDENTITY, _ON_CHANGE, None, unit="°") for part in parts),
    )


def _listed(given: Any) -> list[Any]:
    return [] if given is None else given if isinstance(given, list) else [given]


def _phone(given: Any) -> str:
    text = str(given).strip()
    with suppress(ValueError):
        return str(IPv4Address(text))
    with suppress(ValueError):
        return read_mac(text)
    if ":" not in text and not re.fullmatch(r"[\d.]+|([0-9a-fA-F]{1,2}-){3,}.*", text):  # those are typos
        with suppress(ValueError):
            return read_name(text)
    raise AttributeProblem("phone", f"{shown(given)} is not a MAC address, an IPv4 address or a host's name")


def at_home(value: Any) -> bool | None:
    """Read the value of a source. Return None if it means neither."""
    if isinstance(value, bytes):
        value = value.decode(errors="replace")
    if isinstance(value, (bool, int, float)):
        return bool(value)
    text = value.strip().lower() if isinstance(value, str) else ""
    return _WORDS.get(text, {"0": False, "1": True}.get(text, word_of(text)))


@dataclass(frozen=True, slots=True)
class Sign:
    """One source's report, unchanged `since` a time of the event loop. If it cannot tell, it has a `reason`."""

    is_home: bool | None = None
    since: float = 0.0
    reason: str = ""
    is_fault: bool = False
    """True if the reason deserves an error, and no other part of the house reports one."""

    def then(self, is_home: bool | None, now: float, reason: str = "", *, is_fault: bool = False) -> Sign:
        """Return the next sign, which keeps its time unless `is_home` has changed."""
        since = self.since if is_home == self.is_home and self.since else now
        return replace(self, is_home=is_home, since=since, reason=reason, is_fault=is_fault)


class Verdict(NamedTuple):
    """A person's presence, or the `reason` why it is unknown. Time alone changes it at `until`."""

    is_home: bool | None
    reason: str = ""
    until: float = math.inf


def decide(person: Person, signs: Sequence[Sign], last: bool | None, now: float) -> Verdict:
    """Combine the signs of all sources. `last` is the last verdict that was known."""
    if any(sign.is_home for sign in signs):
        return Verdict(True)
    if lost := [sign for sign in signs if sign.is_home is None]:
        return Verdict(None, lost[0].reason)
    leaves_at = max(sign.since for sign in signs) + person.grace_s
    if now >= leaves_at or last is False or (last is None and not person.phones):
        return Verdict(False)
    return Verdict(last, "" if last else "the phone has not been found yet", leaves_at)
