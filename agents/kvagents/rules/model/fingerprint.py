"""Recognises a rule after an edit, even under another name. Pure.

A rule's state keeps a fingerprint of the text under which it arose, so an edit counts just the same if it was made
while the agent was down. For example, ``bath`` vanishes and ``bath_heating`` appears. If both mean the same, that is a
rename. It still is if the limit has changed too, provided that no third rule could be meant.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from hashlib import sha256
from operator import attrgetter
from typing import Any, Final, NamedTuple, Self

from kvagents.rules.checking.meaning import meaning_of, value_text
from kvagents.rules.parsing.rule import Rule, Step
from kvnode.core.path import Path

_CAUSES: Final = ("while", "until", "during", "when", "at")
_ACTIONS: Final = ("do", "else", "compute")


class Fingerprint(NamedTuple):
    """Digests of the parts of a rule. One that is empty is unknown, and equals no other."""

    meaning: str = ""
    wiring: str = ""
    """The values that trigger it, and those that it sets."""
    causes: str = ""
    commands: str = ""
    """The paths that it writes to. A state of release 0.7 has only these."""
    written_causes: str = ""
    written_actions: str = ""
    """These two are of the entry as it was typed. A rule that does not run has no others."""
    shape: str = ""
    """The sequence of its delays and branches, whatever their lengths and conditions."""

    @classmethod
    def of(cls, rule: Rule) -> Self:
        """Describe a rule. A trial does not change the result."""
        rule = replace(rule.as_written, orders=(), left_out=())
        causes = [*meaning_of(replace(rule, do=(), otherwise=())), rule.match, str(rule.place)]
        limits_s = [step.wait_s for step in (*rule.do, *rule.otherwise)]
        outputs = sorted({str(act.path) for step in (*rule.do, *rule.otherwise) for act in step.acts})
        return cls.of_entry(rule.entry)._replace(
            meaning=_digest(causes, list(meaning_of(rule)), limits_s, rule.priority),
            wiring=_digest(rule.is_state, sorted(map(str, rule.triggers)), outputs),
            causes=_digest(causes, [value_text(rule, write) for write in rule.writes if rule.computes]),
            commands=cls.of_commands(write.command for write in rule.writes).commands,
            shape=_digest(_shape(rule.do), _shape(rule.otherwise)),
        )

    @classmethod
    def of_entry(cls, entry: Mapping[str, Any]) -> Self:
        """Describe a rule that is disabled or broken."""
        return cls(
            written_causes=_digest(*map(entry.get, _CAUSES)),
            written_actions=_digest(entry.get("in"), entry.get("use"), *map(entry.get, _ACTIONS)),
        )

    @classmethod
    def of_commands(cls, commands: Iterable[Path]) -> Self:
        """Describe a rule of which only the paths are known that it writes to."""
        texts = sorted(set(map(str, commands)))
        return cls(commands=_digest(texts) if texts else "")

    @classmethod
    def from_entry(cls, entry: Any) -> Self:
        """Read the stored form."""
        return cls(*(str(entry.get(name, "")) for name in cls._fields))


def _digest(*parts: Any) -> str:
    return sha256(json.dumps(_in_order(parts), default=str).encode()).hexdigest()[:10]


def _in_order(value: Any) -> Any:
    """Return a value in a form that does not depend on the order of the keys in its maps."""
    if isinstance(value, Mapping):
        return [[str(key), _in_order(value[key])] for key in sorted(value, key=str)]
    return list(map(_in_order, value)) if isinstance(value, (list, tuple)) else value


def _shape(steps: Iterable[Step]) -> list[Any]:
    return [(step.wait_s > 0, [case.size for case in step.cases]) for step in steps]


Fingerprints = Mapping[Path, Fingerprint]


class _Pairing:
    """The `old` and `new` rules that have no partner yet, and the `pairs` so far."""

    def __init__(self, old: Fingerprints, new: Fingerprints) -> None:
        self.old: Final = dict(old)
        self.new: Final = dict(new)
        self.pairs: Final[dict[Path, Path]] = {}

    def pair(self, old: Path, new: Path) -> None:
        self.pairs[old] = new
        del self.old[old]
        del self.new[new]

    def pair_by(self, part: str, old: Fingerprints, new: Fingerprints, *, only_unique: bool = True) -> None:
        """Pair those that have a part in common, in the order of their names."""
        candidates = _grouped(new, attrgetter(part))
        for digest, former in _grouped(old, attrgetter(part)).items():
            present = candidates.get(digest, [])
            if len(former) == len(present) == 1 or not only_unique:
                for paths in zip(former, present, strict=False):
                    self.pair(*paths)


def successors(old: Fingerprints, new: Fingerprints) -> dict[Path, Path]:
    """Return the path at which each of the `old` rules goes on. One that is left out has been deleted."""
    rest = _Pairing(old, new)
    for path in old.keys() & new.keys():
        if new[path].meaning in ("", old[path].meaning):
            rest.pair(path, path)
    rest.pair_by("meaning", rest.old, rest.new, only_unique=False)  # this also finds two that have swapped names
    for path in rest.old.keys() & rest.new.keys():
        rest.pair(path, path)
    rest.pair_by("wiring", rest.old, rest.new)
    rest.pair_by("causes", rest.old, rest.new)
    rest.pair_by("commands", _without_meaning(rest.old), rest.new)
    rest.pair_by("written_actions", rest.old, _without_meaning(rest.new))
    rest.pair_by("written_causes", rest.old, _without_meaning(rest.new))
    return rest.pairs


def _without_meaning(fingerprints: Fingerprints) -> Fingerprints:
    return {path: fingerprint for path, fingerprint in fingerprints.items() if not fingerprint.meaning}


def _grouped(fingerprints: Fingerprints, part: Callable[[Fingerprint], str]) -> dict[str, list[Path]]:
    groups = defaultdict(list)
    for path in sorted(fingerprints, key=attrgetter("key")):
        if digest := part(fingerprints[path]):
            groups[digest].append(path)
    return groups
