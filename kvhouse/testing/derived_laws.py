"""The laws of values that follow from others: groups, doors of contacts, and computed values. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from statistics import fmean
from typing import Any, Final

from .journal import Fault, Journal, Look
from .laws import ABSENCE_S, REACTION_S, _age_limit_s, _channels
from .reflection import reflected
from .wiring import Channel

ROUNDING: Final = 1
"""A group of blinds may be this many percent off the mean."""


def entries(path: str, sources: Sequence[Channel], *, is_group: bool) -> dict[str, Any]:
    """Return the entries that make a wired point a group, or else compute a value as the highest of some sensors."""
    paths = [source.path for source in sources]
    if is_group:
        return {f"@.about.{path}": {"members": paths}}
    names = {f"input{number}": source for number, source in enumerate(paths)}
    rule = {"use": names, "compute": {path: f"max({', '.join(names)})"}}
    return {f"agent.rules.house.{path.replace('.', '_')}": rule}


def derived_is_true(journal: Journal) -> Iterator[str]:
    """A group, a door of contacts or a computed value that is shown as fresh was true a moment ago."""
    journal = reflected(journal)  # a group is on if any member is really on, mirrored or not
    for look in journal.looks:
        troubles = journal.troubles(look.time - REACTION_S, look.time)
        for path, sources in _derivations(journal).items():
            if path not in look.fresh:
                continue
            limit_s = max(_age_limit_s(source, troubles) for source in sources)
            if path not in journal.channels and any(_silences_rules(journal, fault) for fault in troubles):
                limit_s = max(limit_s, ABSENCE_S)
            since = look.time - REACTION_S - limit_s
            shown = look.values.get(path)
            if not _was_possible(shown, sources, since, look.time):
                yield f"{look.host} shows {path} as a fresh {shown} at {look.time:.1f} s, which is wrong"


def derived_has_grounds(journal: Journal) -> Iterator[str]:
    """A derived value does not stay fresh without the inputs that decide it. In a healthy house, it is fresh."""
    journal = reflected(journal)
    derivations = _derivations(journal)
    for earlier, later in pairwise(journal.looks):
        troubles = journal.troubles(earlier.time - REACTION_S, later.time)
        if not all(_spares_hosts(journal, fault) for fault in troubles):
            continue
        for path in derivations:
            looks = earlier, later
            if all(path in look.fresh and not _is_decided(look, derivations[path]) for look in looks):
                yield f"{later.host} shows {path} as fresh at {later.time:.1f} s, although its inputs are not"
            if not troubles and all(path not in look.fresh and _is_decided(look, derivations[path]) for look in looks):
                yield f"{later.host} does not show {path} as fresh at {later.time:.1f} s, although its inputs are"


LAWS: Final = (derived_is_true, derived_has_grounds)


def _spares_hosts(journal: Journal, fault: Fault) -> bool:
    """Return True for a fault of a device, or of a program other than a node. All hosts then have the same view."""
    if fault.program:
        return not fault.program.startswith("node@")
    return fault.kind != "clock" and fault.places <= journal.kinds.keys()


def _silences_rules(journal: Journal, fault: Fault) -> bool:
    """Return True if the rules may have gone without a word. As with any agent, that takes a while to notice."""
    is_of_rules = not fault.program or fault.program.startswith(("rules/", "node@"))
    says_goodbye = fault.kind == "stopped" and fault.program.startswith("rules/")
    return is_of_rules and not says_goodbye and not fault.places.isdisjoint(journal.rule_hosts)


def _derivations(journal: Journal) -> dict[str, list[Channel]]:
    """Return the channels that each derived value follows from. A door's contacts show the door itself."""
    of_wiring = {door.path: [door] for door in _channels(journal, "door") if "contacts" in door.attributes}
    for group in _channels(journal, "group"):
        relays = [relay for relay in _channels(journal, "relay") if _is_switched_by(relay, group)]
        if relays:
            of_wiring[group.path] = relays
    return of_wiring | {path: [journal.channels[name] for name in names] for path, names in journal.derived.items()}


def _is_switched_by(relay: Channel, group: Channel) -> bool:
    return relay.device == group.device and relay.path.rpartition(".")[0] == group.path.rpartition(".")[0]


def _is_decided(look: Look, sources: Sequence[Channel]) -> bool:
    """Return True if the fresh inputs are enough for a result. One lamp that is on decides its group."""
    fresh = [source for source in sources if source.path in look.fresh]
    return len(fresh) == len(sources) or any(look.values.get(source.path) is True for source in fresh)


def _was_possible(shown: Any, sources: Sequence[Channel], begin: float, end: float) -> bool:
    """Return True if `shown` follows from values that the sources had between two times, each at any of them."""
    if shown is None:
        return False
    values = [source.between(begin, end) for source in sources]
    lowest = [min(of_source) for of_source in values]
    highest = [max(of_source) for of_source in values]
    role = sources[0].role
    if role == "door":
        return bool(highest[0] > 0 if shown else lowest[0] == 0)
    if role == "blind":
        return bool(fmean(lowest) - ROUNDING <= shown <= fmean(highest) + ROUNDING)
    return bool(max(lowest) <= shown <= max(highest))
