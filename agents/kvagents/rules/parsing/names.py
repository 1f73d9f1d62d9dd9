"""Resolves the names in one rule to paths, and parses its expressions. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import combinations
from typing import Any, Final

from kvagents.framework import AttributeProblem, Config, Problem, as_path, attribute_errors, attribute_path, read_path
from kvagents.framework.planning.expression import Expression, names_in, with_names
from kvagents.framework.planning.expression_units import how_to_convert
from kvagents.framework.planning.moments import DAYS
from kvagents.framework.planning.time_attributes import read_seconds
from kvagents.rules.parsing.catalogue import PARTS, Selection, catalogue_of, pattern_of
from kvagents.rules.parsing.never_true import NEVER_TRUE, never_true
from kvagents.rules.parsing.recent import CALL, MIN_PERIOD_S, SINCE, Recent
from kvagents.rules.parsing.rooms import HOME, Match
from kvagents.rules.parsing.rule import (
    AGGREGATES,
    ANSWER,
    CAUSE,
    FIELD,
    MAX_MEMBERS,
    OWN_NAMES,
    UNANSWERED,
    Aggregate,
    Found,
    Rule,
)
from kvagents.rules.parsing.slips import wrong_key
from kvnode.core.path import Path
from kvnode.model.device_model import Device
from kvnode.model.device_model.lookup import commanded_parts
from kvnode.model.kinds import COUNTER, kinds
from kvnode.model.literals import ANYTHING, MISFIT, UNMATCHED, WORDS, Domain
from kvnode.model.points import Point
from kvnode.model.times_of_day import time_text
from kvnode.model.units import DEGREES, scale_between
from kvnode.model.weeks import WEEK

_OWN_DOMAINS: Final = {
    "hour": Domain(unit="h"),
    "sun": Domain(unit="°"),
    "azimuth": Domain(unit="°"),
    "day_of_week": Domain(options=DAYS),
}
_OF_NUMBERS: Final = ("min", "max", "mean")
_YIELDING: Final = ("day_of_month", "month_of_year", "azimuth")
"""A declared value of such a name takes precedence."""
_NAME: Final = re.compile(r"[^\W\d]\w*(?:\.\w+)*")


def as_list(given: Any) -> list[Any]:
    """Return the items of an attribute that takes one item or a list."""
    return given if isinstance(given, list) else [given]


def _combined(how: str, points: Sequence[Point]) -> Aggregate:
    paths = [point.path for point in points]
    text = f"{how} of {', '.join(map(str, paths))}"
    return Aggregate(how, pattern_of(points), frozenset(paths), domain=Domain.of(points[0]), text=text)


def _shared(domains: set[Domain]) -> Domain | None:
    """Return the domain that several values have in common. Thermometers and setpoints count as alike."""
    if len(domains) > 1:
        domains = {_as_reading(domain) if domain.kind else domain for domain in domains}
    return next(iter(domains)) if len(domains) == 1 else None


def _as_reading(domain: Domain) -> Domain:
    """Mark degrees as a temperature rather than a difference."""
    return replace(domain, kind=kinds()["temperature"]) if domain.unit in DEGREES else domain


class Names:
    """The scope of the rule at `path`. It collects the rule's `inputs`, and the `problems` that do not stop it."""

    def __init__(self, config: Config, path: Path) -> None:
        own = config.own(path)
        self.catalogue: Final = catalogue_of(config)
        self.inputs: Final[dict[str, Path | Aggregate]] = {}
        self.recent: Final[dict[str, Recent]] = {}
        self.problems: Final[list[Problem]] = []
        self.warnings: Final[list[Problem]] = []
        self.undeclared: Final[dict[Path, str]] = {}
        self.found: Final[set[Found]] = set()
        self.left_out: Final[dict[str, None]] = {}
        """A sentence for each value that a selection does not set."""
        self._mentioned: Final[set[str]] = set()
        self.answers: list[str | None] = []
        """The actions of the messages that have been read so far. A computed one is None."""
        self._path: Final = path
        place = config.attribute(path, "in") if config.above(path, "in") is not None else None
        self._room: Final = self.catalogue.room(place) if isinstance(place, str) else None
        self._base: Final = read_path(config, path, "in") if self._room is None else self._room.path
        self.use: Final = {str(name): self._used(str(name), text) for name, text in own.get("use", {}).items()}
        items = as_list(own.get("when", []))
        self.when: Final = {str(name): self.reading("when", name) for name in items if not isinstance(name, dict)}
        self.edges: Final = [(str(one.get("as", one.get("becomes"))), one) for one in items if isinstance(one, dict)]
        """The conditions among the items of ``when``, each with its name."""
        with attribute_errors("at"):
            self._causes: Final = (*self.when, *dict(self.edges), *map(time_text, as_list(own.get("at", []))))

    def report(self, key: str, message: str, code: str = MISFIT) -> None:
        """Note a problem below the rule's entry, because one at the entry would mean that the rule does not run."""
        if (problem := Problem(self._path / key, message, code=code)) not in self.problems:
            self.problems.append(problem)

    def warn(self, key: str, message: str) -> None:
        """Note something that is valid, but probably not what was meant."""
        self.warnings.append(Problem(self._path / key, message, code=MISFIT, is_warning=True))

    def note(self, key: str, path: Path) -> None:
        """Note that the attribute `key` reads or sets a value, in case nothing declares it."""
        if not self.catalogue.exists(path):
            self.undeclared.setdefault(path, key)

    def follow(self, path: Path) -> None:
        """Make an input of a value that the rule depends on without naming it."""
        if path not in self.inputs.values():
            self.inputs[str(path)] = path

    def unused(self) -> tuple[str, ...]:
        """Return the names in ``use`` that have not been resolved so far."""
        return tuple(name for name in self.use if name not in self._mentioned)

    def domain(self, what: Path | Aggregate) -> Domain:
        """Return the values that an input or output can have."""
        if isinstance(what, Path):
            point = self.catalogue.point(what)
            return replace(Domain.of(point), kind=None) if point.kind_name == WEEK else Domain.of(point)
        return what.domain if what.how in _OF_NUMBERS else ANYTHING

    def weeks(self) -> dict[Path, Domain]:
        """Return the weeks among the values that the rule reads."""
        paths = (one for one in (*self.inputs.values(), *self.when.values()) if isinstance(one, Path))
        return {path: self.domain(path) for path in paths if self.catalogue.point(path).kind_name == WEEK}

    def helpers(self, rule: Rule) -> tuple[Path, ...]:
        """Return the helpers that must have a value: those that were made with one, and those that ``if`` needs."""
        condition = rule.only_if
        tested = set() if condition is None or condition.is_tolerant else set(map(self.inputs.get, condition.used))
        tested -= {*rule.when.values(), *(write.path for write in rule.writes)}
        catalogue = self.catalogue
        paths = (path for path in self.inputs.values() if isinstance(path, Path))
        return tuple(
            path for path in paths if catalogue.has_first_value(path) or (path in tested and catalogue.is_helper(path))
        )

    def plain_values(self) -> tuple[Path, ...]:
        """Return the values that the rule reads and that no device provides, except for weeks."""
        sources = (*self.inputs.values(), *self.when.values())
        paths = dict.fromkeys(source for source in sources if isinstance(source, Path))
        points = map(self.catalogue.point, paths)
        return tuple(point.path for point in points if point.source is None and point.kind_name != WEEK)

    def is_known(self, name: str) -> bool:
        """Return True if a name without dots is in ``use``, or is a declared point or a device of ``in``."""
        if name in self.use or self._in_room(name):
            return True
        return self._base is not None and self.catalogue.main_of(self._base / (name,)) in self.catalogue

    def meanings(self, name: str) -> list[Path]:
        """Return the values that a name stands for, such as all lamps of the room. Raises AttributeProblem."""
        return [match.part.path for match in self._in_room(name)] or [self.reading("in", name)]

    def select(self, key: str, text: str) -> Selection:
        """Resolve a pattern, or ``KIND in PLACE``."""
        with attribute_errors(key, text):
            selection = self.catalogue.select(text)
        if len(selection.points) > MAX_MEMBERS:
            raise AttributeProblem(key, f"{text} matches {len(selection.points)} values, the limit is {MAX_MEMBERS}")
        for device in selection.in_room:
            self._note_found(text, device, needs_name=False)
        return selection

    def _used(self, name: str, given: Any) -> Path | Aggregate:
        """Parse one item of ``use``."""
        if not name.isidentifier():
            raise AttributeProblem("use", f"{name!r} is not a valid name: use letters, digits and _")
        how, _, rest = str(given).partition(" ")
        if rest and how in AGGREGATES:
            return self._aggregate(how, rest.strip())
        with attribute_errors("use", name):
            return given if isinstance(given, Path) else as_path(str(given))

    def _aggregate(self, how: str, text: str) -> Aggregate:
        selected, _, condition = text.partition(" where ")
        selection = self.select("use", selected.strip())
        points = selection.points
        if not points and not selection.is_open:
            self.report("use", f"{selected} matches no value", UNMATCHED)
        domain = _shared({Domain.of(point) for point in points}) or ANYTHING
        if condition or how in _OF_NUMBERS:
            self._check_one_unit("use", selected, points)
        where = None
        if condition:
            with attribute_errors("use"):
                where = Expression(condition, domains={"value": domain} if points else {})
            self._report_mistakes("use", where)
        return Aggregate(
            how,
            selection.pattern,
            members=None if selection.is_open else frozenset(point.path for point in points),
            where=where,
            labels={point.path: self.catalogue.label(point) for point in points} if how == "names" else {},
            domain=domain,
            text=f"{how} {text}",
        )

    def _check_one_unit(self, key: str, name: str, points: Sequence[Point]) -> None:
        """Report a name that stands for values in different units of one quantity."""
        by_unit = {point.unit: point.path for point in points}
        for unit, other in combinations(by_unit, 2):
            if scale_between(unit, other) not in (None, 1):
                mixture = f"{by_unit[unit]} in {unit} and {by_unit[other]} in {other}"
                self.report(key, f"{name} mixes {mixture}: {how_to_convert(by_unit[other], str(unit))}")

    def _in_room(self, name: str, *, to_set: bool = False) -> list[Match]:
        first, dot, _ = name.partition(".")
        if self._room is None or first in self.use or (dot and self.catalogue.is_top(first)):
            return []
        matches = self._room.find(name, to_set=to_set)
        for match in matches:
            self._note_found(name, match.device, needs_name=self._room.needs_name(match.device, name))
        return matches

    def _note_found(self, word: str, device: Device, *, needs_name: bool) -> None:
        self.found.add(Found(word, device.path, frozenset(part.path for part in device.parts), needs_name))

    def missing_part(self, name: str) -> str | None:
        """Describe the mistake if a name such as ``lamp.colour`` asks a device of the room for a part that it lacks."""
        first = name.partition(".")[0]
        if self._room is None or not self._room.has_hardware or first in self.use or self.catalogue.is_top(first):
            return None
        return None if first == HOME else self._room.missing_part(name)

    def _checked(self, key: str, name: str, path: Path) -> Path:
        """Return the value that is read for a path, and report it if it is a part that its device lacks."""
        main = self.catalogue.main_of(path)
        if mistake := self._slip(key, name, main) or self.missing_part(name) or self.catalogue.missing_part(main):
            self.report(key, mistake)
        else:
            self.note(key, main)
        return main

    def _slip(self, key: str, name: str, path: Path) -> str | None:
        """Explain an item of ``when`` that is valid as a path, but is meant as a condition or a time."""
        if key != "when" or name.isidentifier() or path in self.catalogue:
            return None
        return wrong_key(key, name, self._is_value)

    def _is_value(self, name: str) -> bool:
        return self.is_known(name) or self.catalogue.main_of(Path(tuple(name.split(".")))) in self.catalogue

    def _ambiguous(self, key: str, name: str, matches: Sequence[Match]) -> AttributeProblem:
        assert self._room is not None
        paths = ", ".join(str(match.device.path if match.is_whole else match.part.path) for match in matches)
        return AttributeProblem(key, f"{name} could be several things in {self._room.name}: name one of {paths}")

    def _find(self, key: str, name: str) -> Path | Aggregate:
        """Resolve a name that is read. Several sensors or lamps of a room count as ``any``."""
        matches = self._in_room(name)
        if not matches:
            found = self._written_as(key, name)
            if isinstance(found, Path) and (group := self.catalogue.group(found)):
                if group.kind in ("climate", "choice", None) and not self.catalogue.point(found).about.members:
                    raise AttributeProblem(key, f"{name} may differ between the members: name one, as {group.paths[0]}")
                return _combined(group.combines_by, group.points)
            return self._checked(key, name, found) if isinstance(found, Path) else found
        points = [match.part.point for match in matches]
        if len(points) == 1:
            return points[0].path
        can_combine = all(match.device.type.name == "light" or match.part.point.command is None for match in matches)
        if not can_combine or any(Domain.of(point).type != "boolean" for point in points):
            raise self._ambiguous(key, name, matches)
        return _combined("any", points)

    def _written_as(self, key: str, name: str) -> Path | Aggregate:
        """Resolve a name through ``use``, or else as a child of ``in``. One with a dot is a full path."""
        if "." in name:
            path = attribute_path(key, name)
            is_part = len(path) == 2 and path[1] in PARTS and not (path[0] == HOME or self.catalogue.is_top(path[0]))
            return self._plain(key, name, self._room.path / path) if self._room is not None and is_part else path
        if name in self.use:
            self._mentioned.add(name)
            return self.use[name]
        if self._base is None:
            raise AttributeProblem(
                key, f"unknown name {name}: set `in` to its room or parent path, or define it in `use`"
            )
        return self._plain(key, name, self._base / (name,))

    def _plain(self, key: str, name: str, path: Path) -> Path:
        """Return the path for a name that finds no device. In a room of adopted devices, that is likely a mistake."""
        if (
            self._room is not None
            and self._room.has_hardware
            and path not in self.catalogue
            and not self.missing_part(name)
            and not self._slip(key, name, path)
        ):
            self.report(key, self._room.lacks(name), UNMATCHED)
        return path

    def reading(self, key: str, name: Any) -> Path:
        """Resolve a name to the one value that it stands for."""
        path = self.target(key, name)
        if self.catalogue.group(path) and path not in self.catalogue:
            self.report(key, f"{path} is a group without a value of its own: test it in while, if or becomes")
        return self._checked(key, str(name), path)

    def target(self, key: str, name: Any) -> Path:
        """Resolve a name to a single path. Text with a dot is a full path."""
        text = str(name)
        if matches := self._in_room(text):
            if len(matches) > 1:
                raise self._ambiguous(key, text, matches)
            return matches[0].part.path
        path = attribute_path(key, name)
        if len(path) > 1 and self._room is None:
            return path
        if "." in text and len(path) == 1 and self._base is not None:  # a single element with an escaped dot
            return self._base / path
        found = self._written_as(key, text if text in self.use or len(path) != 1 else str(path[0]))
        if isinstance(found, Aggregate):
            raise AttributeProblem(key, f"{text} combines several values ({found}); expected a single path")
        return found

    def outputs(self, key: str, name: Any, value: Any) -> list[Path] | None:
        """Resolve a name that is set to parts of the room's devices. Return None if it is not for the room to say.

        Several lamps are all set. `value` is None unless it is a literal.
        """
        matches = self._in_room(str(name), to_set=True)
        if not matches:
            return None
        if len(matches) > 1 and any(match.device.type.name != "light" for match in matches):
            raise self._ambiguous(key, str(name), matches)
        paths = []
        for match in matches:
            parts = commanded_parts(match.device, value) if match.is_whole else [match.part]
            if len(parts) > 1:
                raise self._ambiguous(key, str(name), [Match(match.device, part) for part in parts])
            paths += [part.path for part in parts]
        return paths

    def is_temperature(self, key: str, text: str, unit: str) -> bool:
        """Return True if an expression is certain to give a temperature, or a difference of two, in `unit`."""
        try:
            expression = self._parsed(key, text, Domain(unit=unit))
        except AttributeProblem:
            return False
        return expression.units.is_temperature and not expression.misfits

    def expression(self, key: str, given: Any, result: Domain = ANYTHING) -> Expression:
        """Parse an expression that yields the unit of `result`, and add its names to `inputs`."""
        text = str(given).lower() if isinstance(given, bool) else str(given)
        expression = self._parsed(key, text, result)
        self._report_mistakes(key, expression)
        for name in sorted(expression.used - self.recent.keys()):
            if name.startswith(FIELD) and self.when:
                continue
            if self.is_input(name):
                self.inputs[name] = self._find(key, name)
            elif name in ("value", "old") and not self.when:
                raise AttributeProblem(key, f"{name} is available only in a rule with `when`")
        needs_unit = result.unit is not None or "°" in text
        if needs_unit and expression.used & {"value", CAUSE} == {"value"}:
            self._check_one_unit(key, "value", list(map(self.catalogue.point, self.when.values())))
        if not expression.misfits:
            self._warn_if_never_true(key, expression)
        return expression

    def _warn_if_never_true(self, key: str, expression: Expression) -> None:
        for mistake in never_true(expression, expression.used.difference(self.inputs)):
            message = self._as_written(mistake)
            self.warnings.append(
                Problem(self._path / key, message, code=NEVER_TRUE, is_warning=True, is_disabling=True)
            )

    def _as_written(self, message: str) -> str:
        """Put the calls of functions of the past back into a message."""
        return with_names(message, lambda name: self.recent[name].text if name in self.recent else name)

    def _name_of_recent(self, key: str, call: re.Match[str]) -> str:
        """Make an input of a call such as ``mean_over(temp, 1 h)``, and return its name."""
        how = call["how"]
        if how is None:
            return call[0]
        name, comma, period = (part.strip() for part in call["arguments"].partition(","))
        if not _NAME.fullmatch(name) or not self.is_input(name) or bool(comma) == (how == SINCE):
            example = "since(door)" if how == SINCE else f"{how}(temp, 24 h)"
            raise AttributeProblem(key, f"{call[0]}: write it as {example}, with the name of a value")
        path = self.reading(key, name)
        period_s = round(read_seconds({key: period}, key)) if comma else 0
        if comma and period_s < MIN_PERIOD_S:
            raise AttributeProblem(key, f"{call[0]}: the period must be at least a minute")
        kind = self.catalogue.point(path).kind
        if comma and kind is not None and kind.type not in ("number", "boolean"):
            raise AttributeProblem(key, f"{call[0]}: {path} is not a number")
        own = f"{how}_{period_s}s_{name}"
        self.inputs[own] = path
        is_counter = kind is not None and kind.record == COUNTER
        is_meter = kind is not None and kind.is_meter
        self.recent[own] = Recent(how, path, period_s, is_counter, text=call[0], is_meter=is_meter)
        return own

    def is_input(self, name: str) -> bool:
        """Return True for a name of a value, and False for one of the language, such as ``hour``."""
        if name in UNANSWERED and self.answers:
            return self.is_known(name)
        if name == CAUSE and (len(self._causes) > 1 or len(self.edges) > 1):
            return self.is_known(name)
        return name in self.use or name not in OWN_NAMES or (name in _YIELDING and self.is_known(name))

    def _domain_of(self, key: str, name: str) -> Domain | None:
        """Return None for a name that nothing declares."""
        if (recent := self.recent.get(name)) is not None:
            return self._domain_of_recent(recent)
        if name.startswith(FIELD) and self.when:
            return None
        if self.is_input(name):
            found = self._find(key, name) if "." in name or self.is_known(name) else None
        elif name in ("value", "old"):
            paths = list(self.when.values())
            found = paths[0] if _shared(set(map(self._in_expression, paths))) else None
        elif name == CAUSE:
            return Domain(options=self._causes)
        elif name == ANSWER:
            return None if None in self.answers else Domain(options=tuple(dict.fromkeys(map(str, self.answers))))
        else:
            return _OWN_DOMAINS.get(name)
        if found is None:
            return None
        is_declared = found in self.catalogue if isinstance(found, Path) else found.domain != ANYTHING
        return self._in_expression(found) if is_declared or name in WORDS else None

    def _in_expression(self, what: Path | Aggregate) -> Domain:
        is_week = isinstance(what, Path) and self.catalogue.point(what).kind_name == WEEK
        return _as_reading(self.domain(what)) if is_week else self.domain(what)

    def _domain_of_recent(self, recent: Recent) -> Domain | None:
        if recent.how == SINCE:
            return Domain(unit="s")
        recorded = self.domain(recent.path)
        if recorded.unit is None:
            return None
        domain = Domain(unit=recorded.unit, is_difference=recent.how == "change_over")
        is_reading = recorded.kind is not None and recent.how.removesuffix("_over") in _OF_NUMBERS
        return _as_reading(domain) if is_reading else domain

    def _parsed(self, key: str, text: str, result: Domain) -> Expression:
        source = CALL.sub(partial(self._name_of_recent, key), text)
        names = sorted(names_in(source)) or ["value"]
        domains = {name: domain for name in names if (domain := self._domain_of(key, name)) is not None}
        with attribute_errors(key):
            return Expression(text, names, domains, source, result=result)

    def _report_mistakes(self, key: str, expression: Expression) -> None:
        for misfit in expression.misfits:
            self.report(key, self._as_written(misfit))
        for warning in expression.units.warnings:
            self.warn(key, self._as_written(warning))
