"""Priorities at an output: the marks of commands, safety holds, and the decision of the device's agent. Pure.

A mark follows a command's author, so programs that do not know it see an ordinary command::

    rules/house.bath [wish after 5f0c21d9]     stands until a person makes a manual change that it does not name
    kv [hold 7200]                             a manual change that also overrules rules and controllers for two hours
    job/backup [program]                       not a manual change, so it gives way to a hold
    kv [release]                               back to the rules
    pid/house [rest 0]                         the value for the output once this writer is gone
    heat/house [guard 3fa2c1]                  no hold may replace this lease at the command path with that checksum

A safety hold is the entry ``@.holds.SRC.HOLDER``. docs/explanation/who-decides.md has the reasons.
"""

from __future__ import annotations

import json
import re
import zlib
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, fields, replace
from datetime import datetime
from enum import Enum, auto
from operator import attrgetter
from typing import Any, Final, Self

from kvnode.core.limits import Limits
from kvnode.core.path import Path

HOLDS: Final = Path(("@", "holds"))
AUTOMATIC: Final = ("rules/", "pid/", "ems/", "heat/", "battery/", "cal/", "alarm/")
"""The authors that count as programs without the mark, since release 0.3 writes and expects none."""
_PROGRAM: Final = " [program]"
MAX_HOLD_S: Final = 366 * 86_400
MANUAL: Final = "manual"
"""The key of a record that announces the manual mode of a controller."""
DEVICE: Final = "device"
"""The author of a manual change that was made at the device, as with a wall switch."""

LAPSE: Final = "lapse"
"""A wish names this beside its manual changes if a rule that has lost its inputs may replace it when they are back."""
ENDED: Final = "ended"
"""A wish names this beside its manual changes when no rule backs it any more. The device then stays as it is."""
RESTORES: Final = "restores"
"""A wish names this beside its manual changes if it undoes what its rule has borrowed."""
MID_RUN: Final = "midrun"
"""A wish names this beside its manual changes if it switches on for part of a sequence. Only its rule may resume it."""
RENEWS: Final = "renews"
"""A wish names this beside its manual changes if it only renews a value for an output with ``renew_within``."""
RELEASED: Final = " [release]"
"""A controller that deletes its lease with this mark will not be back, so the rest value applies at once."""
_REST: Final = re.compile(r" \[rest ([^][]+)\]")
_MARK: Final = re.compile(r" \[(?:(?P<wish>wish)(?: after (?P<after>[\w,]+))?|hold (?P<hold>\d{1,9})|release)\]\Z")


class Intent(Enum):
    """The request that a write to a command path makes."""

    COMMAND = auto()
    WISH = auto()
    HOLD = auto()
    RELEASE = auto()


@dataclass(frozen=True, slots=True)
class Mark:
    """A write's intent. `after` has the manual changes that a wish knows of, and `hold_s` the length of a hand hold."""

    intent: Intent = Intent.COMMAND
    after: tuple[str, ...] = ()
    hold_s: int = 0

    def on(self, author: str) -> str:
        """Return the author with this mark."""
        if self.intent is Intent.WISH:
            return f"{author} [wish after {','.join(self.after)}]" if self.after else f"{author} [wish]"
        if self.intent is Intent.HOLD:
            return f"{author} [hold {self.hold_s}]"
        return author + RELEASED if self.intent is Intent.RELEASE else author

    @classmethod
    def of(cls, author: str) -> Self:
        """Read the mark of an author."""
        found = _MARK.search(author)
        if found is None:
            return cls()
        if found["wish"]:
            return cls(Intent.WISH, tuple(found["after"].split(",")) if found["after"] else ())
        return cls(Intent.HOLD, hold_s=int(found["hold"])) if found["hold"] else cls(Intent.RELEASE)


def is_automatic(author: str) -> bool:
    """Return True for a program, such as a rule, a controller or a job, rather than a person."""
    return _PROGRAM in author or author.startswith(AUTOMATIC)


def as_program(author: str) -> str:
    """Mark an author as a program. Its other marks follow."""
    if is_automatic(author):
        return author
    return _marked(author, _PROGRAM)


def _marked(author: str, mark: str) -> str:
    name, bracket, marks = author.partition(" [")
    return name + mark + bracket + marks


def _key(src: Path) -> str:
    """Stand for a command path in a mark. One batch has one author, whose length is limited."""
    return f"{zlib.crc32(str(src).encode()) >> 8:06x}"


def with_rests(author: str, rests: Mapping[Path, Any], guarded: Iterable[Path] = ()) -> str:
    """Name the rest value of each command path in a batch, and those at which a guard has the last word."""
    for src in guarded:
        author = _marked(author, f" [guard {_key(src)}]")
    return with_rest(author, {_key(src): value for src, value in rests.items()}) if rests else author


def with_rest(author: str, value: Any) -> str:
    """Name the rest value of all that an author writes."""
    return _marked(author, f" [rest {json.dumps(value, separators=(',', ':'))}]")


def is_too_long(author: str) -> bool:
    """Return True if a node with the default limits would refuse an author with all its marks."""
    return len(author.encode()) > Limits().max_author_bytes


def named_rest(author: str, src: Path) -> Any:
    """Return the rest value that an author names for a command path, or None."""
    mark = _REST.search(author) if " [rest " in author else None
    if mark is not None:
        with suppress(ValueError):
            value = json.loads(mark[1])
            return value.get(_key(src)) if isinstance(value, dict) else value
    return None


def rest_after(author: str, src: Path, value: Any, kind: str | None) -> Any:
    """Return the value that ends a program's command, or None. Unless it names another, that is "off"."""
    if not is_automatic(author):
        return None
    if (named := named_rest(author, src)) is not None:
        return named
    if kind in ("brightness", "speed"):
        return 0
    return False if isinstance(value, bool) and kind != "lock" else None


def is_guard(author: str, src: Path) -> bool:
    """Return True for a controller's lease that protects the device, so that no person or rule may replace it."""
    return " [guard " in author and f" [guard {_key(src)}]" in author


@dataclass(frozen=True, slots=True)
class SafetyHold:
    """A safety rule's demand that the output with the command path `src` be at `value`."""

    src: Path
    holder: str
    value: Any
    rank: int = 0
    then: Mapping[Path, Any] = field(default_factory=dict, compare=False)
    """The values that the rule's ``else`` will give to the parts of the device, by command path. None is unknown."""
    stays: bool = field(default=False, compare=False)
    """True if the value stays when the hold ends, like a manual change, because the danger may remain."""

    @property
    def path(self) -> Path:
        """The path of its entry."""
        return HOLDS / self.src / (self.holder,)

    @property
    def refusal(self) -> str:
        """The reason why a command against it is not carried out."""
        return f"the safety rule {self.holder} holds it"

    def entry(self) -> dict[str, Any]:
        """Return the value of its entry."""
        entry = {"value": self.value, "rank": self.rank}
        if self.then:
            entry["then"] = [[src, value] for src, value in self.then.items()]
        if self.stays:
            entry["stays"] = True
        return entry

    @classmethod
    def from_entry(cls, path: Path, value: Any) -> Self | None:
        """Parse an entry below ``@.holds``. Return None for anything but a hold."""
        if len(path) < len(HOLDS) + 2 or not isinstance(value, dict) or "value" not in value:
            return None
        rank = value["rank"] if isinstance(value.get("rank"), int) else 0
        src = Path(path[len(HOLDS) : -1])
        return cls(src, str(path[-1]), value["value"], rank, _then(value.get("then")), value.get("stays") is True)


def _then(pairs: Any) -> dict[Path, Any]:
    then = {}
    for pair in pairs if isinstance(pairs, list) else ():
        match pair:
            case [Path() as src, value]:
                then[src] = value
    return then


class SafetyHolds:
    """An index of the entries below ``@.holds``."""

    def __init__(self) -> None:
        self._holds: Final[dict[Path, dict[str, SafetyHold]]] = {}

    def take(self, path: Path, value: Any) -> Path:
        """Note an entry; anything but a hold counts as deleted. Returns the command path that it is about."""
        src = Path(path[len(HOLDS) : -1])
        if (hold := SafetyHold.from_entry(path, value)) is not None:
            self._holds.setdefault(src, {})[hold.holder] = hold
        elif src in self._holds:
            self._holds[src].pop(str(path[-1]), None)
        return src

    def all(self) -> list[SafetyHold]:
        """Return all holds."""
        return [hold for holds in self._holds.values() for hold in holds.values()]

    def in_force(self, src: Path) -> SafetyHold | None:
        """Return the hold that an output obeys: that of the highest rank, and then the first by name."""
        holds = self._holds.get(src, {}).values()
        first = min(holds, key=lambda hold: (-hold.rank, hold.holder), default=None)
        if first is not None and any(hold.stays and hold.value == first.value for hold in holds):
            return replace(first, stays=True)
        return first


@dataclass(frozen=True, slots=True)
class Decision:
    """The part of an output's record below ``@.commands`` that says who decides. Unknown values are None."""

    manual_change_id: str | None = None
    """The ID of the manual change that is in force. None while the rules decide."""
    by: str | None = None
    since: datetime | None = None
    """When a person last decided. It outlasts the manual change, so that two hosts can tell which is newer."""
    hold: float | None = None
    """The seconds that were left of a hand hold when the record was written."""
    until: datetime | None = None
    """The end of that hold by the agent's clock. The next run goes by it, so that time without power counts."""
    safety: str | None = None
    """The holder of the safety hold that is being enforced."""
    goal: Any = None
    """The value that the output returns to after a safety hold, unless a rule has a newer one."""
    sent: Any = None
    found: Any = None
    """The last value written to the device, and the last one that it reported."""
    via: Path | None = None
    """The command path of the safety hold, or else of the manual change, if that is at another part of the device."""
    outdated: str | None = None
    """Set once a newer wish for another part has contradicted this part's. It is the ID of the write at that time."""
    busy: bool = False
    """True while a command that has an outcome is still being tried."""
    fail_safe: bool = False
    """True if the output has a fail-safe value that no lapse of its commands triggers."""
    command_age: float | None = None
    """The seconds for which a rule's command may wait. An agent that gives them understands the end of a wish."""
    safety_due: bool = False
    """True while a door has yet to be sent the value of its safety hold, or any output its `goal` after one."""
    lost: str | None = None
    """The ID of the last command, if the device has since lost its value, as with its power."""
    origins: list[Any] | None = None
    """The agent's notes on how to undo the last commands, where sending the old value would not do that."""
    unexplained: bool = False
    """True if the value was `lost` while only the device was out of reach, so that a person may have changed it."""
    replaced: list[Path] | None = None
    """The command paths of the parts that a program has set since the manual change, which still bars older wishes."""
    afterwards: Any = None
    """During a safety hold, the value that the part would have if the hold ended now."""
    cause: dict[str, Any] | None = None
    """Why the output has its value. See :mod:`.causes`."""
    stays: bool = False
    """True if the value of the safety hold stays when that ends."""
    rest: Any = None
    """The value that the output takes once its last command has run out, if that is a lease or must be renewed."""
    renew_within: float | None = None
    """The seconds after which a command runs out."""
    before_stop: Any = None
    """The value that the fail-safe value of a stop has replaced. An agent that is back within a minute sends it."""

    def value(self) -> dict[str, Any]:
        """Return the keys of the record. ``choice`` is always there: it says that the output takes wishes and holds."""
        record: dict[str, Any] = {_MANUAL_CHANGE_KEY: None}
        for key, value in zip(_KEYS, _values_of(self), strict=True):
            if value is not None and (value or key not in _FLAGS):
                record[key] = value
        return record

    @classmethod
    def from_record(cls, record: Any) -> Self | None:
        """Parse a record. Return None if it is that of an action, or of an agent that knows no holds."""
        if not isinstance(record, dict) or _MANUAL_CHANGE_KEY not in record:
            return None
        known: dict[str, Any] = {key: one for key, one in record.items() if isinstance(one, _TYPES.get(key, ()))}
        manual_change_id = known.pop(_MANUAL_CHANGE_KEY, None)
        return cls(manual_change_id, **known)

    def is_manual(self, src: Path | None) -> bool:
        """Return True if a person has had the last word at the part with this command path."""
        return self.manual_change_id is not None and src not in (self.replaced or ())

    def admits(self, after: Collection[str]) -> bool:
        """Return True if a wish that names these manual changes is to be carried out, safety holds aside."""
        return self.hold is None and (self.manual_change_id is None or self.manual_change_id in after)


_MANUAL_CHANGE_KEY: Final = "choice"
"""The stored key of ``Decision.manual_change_id``. Each other field is stored under its own name."""
_FIELDS: Final = tuple(field.name for field in fields(Decision))
_KEYS: Final = tuple(_MANUAL_CHANGE_KEY if name == "manual_change_id" else name for name in _FIELDS)
_values_of: Final = attrgetter(*_FIELDS)
_FLAGS: Final = ("busy", "fail_safe", "safety_due", "unexplained", "stays")
_TYPES: Final[dict[str, type | tuple[type, ...]]] = {
    **dict.fromkeys((_MANUAL_CHANGE_KEY, "by", "safety", "outdated", "lost"), str),
    **dict.fromkeys(("since", "until"), datetime),
    **dict.fromkeys(("goal", "sent", "found", "afterwards", "rest", "before_stop"), object),
    **dict.fromkeys(_FLAGS, bool),
    **dict.fromkeys(("hold", "command_age", "renew_within"), (int, float)),
    "via": Path,
    "cause": dict,
    **dict.fromkeys(("origins", "replaced"), list),
}


def far_rules(
    output: Path, device_hosts: Iterable[str], agent: str, rule_hosts: Iterable[str]
) -> tuple[str, str] | None:
    """Return a problem and its remedy if the rules of `agent`, which set an output with a fail-safe value, all run on
    other hosts than the output's agent.
    """
    near, far = sorted(set(device_hosts)), sorted(set(rule_hosts))
    if not near or not far or set(near) & set(far):
        return None
    return (
        f"{output} on {near[0]} depends on {agent}, which runs only on {', '.join(far)}: "
        "while that is cut off or dead, the output stays as it is, and does not take its fail_safe value",
        f"run a second instance of {agent} on {near[0]}, or, if while or during sets it, give it a renew_within",
    )
