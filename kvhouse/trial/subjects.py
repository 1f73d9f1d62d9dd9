"""Finds all that belongs to the hand-over of a rule, a device or an agent's entry. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final

from kvagents.framework import READS
from kvagents.framework.running.survey import Survey
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.trial.shadow import only_computes, reaches_out, sends_of
from kvhouse.planning.checks import RULES
from kvnode.cli.errors import usage
from kvnode.core.path import Path, PathError
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.trial import HandOver


def name_of(path: Path) -> str:
    """Return the name by which people know a rule, or any other path as it is."""
    return str(Path(path[2:]) if path.is_below(RULES) else path)


class Subjects:
    """All that can be handed over. `known` are the points and entries, and `mirrored` Home Assistant's helpers."""

    def __init__(
        self, survey: Survey, rules: Mapping[Path, Rule], known: Collection[Path], mirrored: Collection[Path]
    ) -> None:
        self._survey: Final = survey
        self._rules: Final = {path: rule for path, rule in rules.items() if not only_computes(rule)}
        self._known: Final = known
        self._mirrored: Final = mirrored
        formulas = list(filter(only_computes, rules.values()))
        self._fed: Final = {path: self._fed_by(rule, formulas) for path, rule in self._rules.items()}

    def find(self, name: str, handed_over: Collection[Path] = ()) -> Path:
        """Return the path for a name that a person has typed. Raises CliError."""
        rules = {*self._rules, *(path for path in handed_over if path.is_below(RULES))}
        named = [path for path in rules if name in (str(path), name_of(path), str(Path(path[3:])))]
        if len(named) > 1:
            raise usage(f"several rules are called {name}: {', '.join(sorted(map(name_of, named)))}")
        if named:
            return named[0]
        with suppress(PathError):
            path = Path.parse(name)
            is_known = any(known.is_below(path) for known in (*self._known, *handed_over))
            if is_known and len(path) > 1 and not path.is_below(RULES):
                return path
        hint = did_you_mean(name, [*(rule.name for rule in self._rules.values()), *map(str, self._known)])
        raise usage(f"{name} is neither an enabled rule, nor a device, nor an agent's entry{hint}")

    def hand_overs(self, subject: Path) -> list[HandOver]:
        """Return the hand-over of a subject, and those of the rules that cannot work apart from it."""
        if subject not in self._rules:
            return [HandOver(subject, (subject, *self._setpoints_of(subject)))]
        group = [self._rules[subject]]
        others = {path: rule for path, rule in self._rules.items() if path != subject}
        for member in group:
            tied = [path for path, rule in others.items() if self._feeds(member, rule) or self._feeds(rule, member)]
            group += map(others.pop, tied)
        return [HandOver(rule.path, self._paths(rule)) for rule in group]

    def setting(self, device: Path) -> list[Path]:
        """Return the rules that set a device."""
        return [path for path, rule in self._rules.items() if any(one.path.is_below(device) for one in rule.writes)]

    def _setpoints_of(self, entry: Path) -> list[Path]:
        """Return the outputs of the control loops at or below an entry, which cannot work without them."""
        uses = (use for use in self._survey.uses if use.is_exclusive and use.entry.is_below(entry))
        return list(dict.fromkeys(use.target for use in uses if isinstance(use.target, Path)))

    def _feeds(self, rule: Rule, other: Rule) -> bool:
        """Return True if a rule starts the other as a script, or sets a helper of this house that the other reads."""
        return _reads(other, self._fed[rule.path])

    def _fed_by(self, rule: Rule, formulas: Collection[Rule]) -> set[Path]:
        """Return a rule's events and helpers, and the values that are computed from these."""
        fed = {write.path for write in rule.writes if not reaches_out(write)}.difference(self._mirrored)
        while (
            computed := {write.path for formula in formulas if _reads(formula, fed) for write in formula.writes} - fed
        ):
            fed |= computed
        return fed | {send.path for send in sends_of(rule)}

    def _paths(self, rule: Rule) -> tuple[Path, ...]:
        """Return the rule, its devices and events, and the channels and jobs that take these events."""
        events = [send.path for send in sends_of(rule)]
        listening = [use for use in self._survey.uses if use.entry[1] in ("notify", "job") and use.mode == READS]
        takers = [use.entry for use in listening if any(map(use.pattern.matches, events))]
        return tuple(dict.fromkeys([rule.path, *rule.devices, *events, *takers]))


def _reads(rule: Rule, paths: set[Path]) -> bool:
    sources = (*rule.inputs.values(), *rule.when.values())
    return any(source in paths if isinstance(source, Path) else any(map(source.matches, paths)) for source in sources)
