"""Parses one entry of the tree into a rule. Pure.

``docs/agents/rules.md`` explains the language, ``schema/agent-rules.schema.json`` has the attributes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property, partial
from typing import Any, Final

from kvagents.framework import AttributeProblem, Config, as_path, attribute_path, read_path
from kvagents.framework.planning.expression import Expression, ExpressionError, names_in
from kvagents.framework.planning.moments import Moment, Place, Span
from kvagents.framework.planning.time_attributes import read_place, read_seconds, read_span
from kvagents.rules.every import Every, read_schedule
from kvagents.rules.values import expressions_in, read_value
from kvnode.client import Refused
from kvnode.client.points import command_path
from kvnode.core.path import Path, PathError, Pattern
from kvnode.data.sources import ACTION, SOURCES, Source
from kvnode.data.times import aware_time

AUTHOR: Final = "rules/"
"""The prefix of the author of a rule's writes. The names of the agent and the rule follow it."""
DEFAULT_LATE_S: Final = 600.0
FRESH_S: Final = 60.0
"""A change that is older than this when it arrives triggers nothing, unless the rule sets ``late``."""
MAX_STEPS: Final = 50
ENDLESS_S: Final = 3650 * 86_400.0
"""The time limit of a wait that has none."""
_WAIT: Final = re.compile(r"(?:(?P<limit>[^']{1,50}?) or )?until (?P<test>.+)", re.DOTALL)
CONSTANTS: Final = {"true": True, "false": False, "null": None}
"""Literals that Python spells differently."""
OWN_NAMES: Final = ("value", "old", "hour", "day_of_week", "sun", *CONSTANTS)
"""Names that an expression may use without ``in`` or ``use``."""
FIELD: Final = "value."
"""In a rule with ``when``, a name with this prefix is a field of the event."""
CAUSES: Final = ("while", "during", "when", "at", "compute")
INHERITED: Final = ("in", "zone", "place", "hands", "late", "stale", "alone", "enabled")
AGGREGATES: Final = ("any", "all", "count", "min", "max", "mean")

NOWHERE: Final = Place()


@dataclass(frozen=True, slots=True)
class Aggregate:
    """Combines all values that match a pattern: ``any home.people.+``."""

    how: str
    pattern: Pattern

    def __str__(self) -> str:
        return f"{self.how} {self.pattern.text}"


@dataclass(frozen=True, slots=True)
class Write:
    """Set the value at `path` by writing to `command`. An expression is evaluated when its step runs."""

    path: Path
    command: Path
    value: Any
    is_action: bool = False
    """True for a command that is not a state, such as a press. It cannot be undone."""


@dataclass(frozen=True, slots=True)
class Send:
    """Send an event."""

    path: Path
    value: Any


@dataclass(frozen=True, slots=True)
class Step:
    """Actions that run together, `wait_s` seconds after the previous step, or as soon as `until` holds."""

    wait_s: float = 0.0
    acts: tuple[Write | Send, ...] = ()
    until: Expression | None = None


@dataclass(frozen=True)
class Rule:
    """One rule. A *state* has a condition or a span, a *change* has `when`, a *time* has `at`.

    A rule that `computes` has one step in `do`, whose values it keeps current.
    """

    path: Path
    name: str
    inputs: Mapping[str, Path | Aggregate] = field(default_factory=dict)
    condition: Expression | None = None
    until: Expression | None = None
    only_if: Expression | None = None
    during: Span | None = None
    during_text: str = ""
    when: Path | None = None
    at: tuple[tuple[str, Moment | Every], ...] = ()
    for_s: float = 0.0
    linger_s: float = 0.0
    do: tuple[Step, ...] = ()
    otherwise: tuple[Step, ...] = ()
    rank: int = 0
    hands_s: float = 0.0
    late_s: float = DEFAULT_LATE_S
    keeps_when_stale: bool = False
    alone: bool = False
    waits_for_change: bool = False
    """If True, a new rule ignores a condition that already holds."""
    restarts: bool = True
    """If True, a trigger restarts steps that are in progress; otherwise it is ignored."""
    paused_until: datetime | None = None
    place: Place = NOWHERE
    is_safety: bool = False
    """If True, ``do`` places safety holds."""
    match: Mapping[str, Any] = field(default_factory=dict)
    """The fields that an event must have to trigger the rule."""
    computes: bool = False

    @property
    def priority(self) -> tuple[bool, int]:
        """Orders the rules that set one value."""
        return self.is_safety, self.rank

    @cached_property
    def author(self) -> str:
        """The author recorded with the rule's writes."""
        return AUTHOR + ".".join(map(str, self.path[2:]))

    @property
    def is_state(self) -> bool:
        """True for a rule that stays active for a period, false for one that acts on a trigger."""
        return self.when is None and not self.at and not self.computes

    @cached_property
    def writes(self) -> tuple[Write, ...]:
        """The writes in ``do`` and ``else``."""
        return tuple(act for step in (*self.do, *self.otherwise) for act in step.acts if isinstance(act, Write))

    @cached_property
    def expressions(self) -> tuple[Expression, ...]:
        """The expressions in the rule's conditions and actions."""
        values = [act.value for step in (*self.do, *self.otherwise) for act in step.acts]
        return tuple(expressions_in([self.condition, self.until, self.only_if, *self.waits, *values]))

    @cached_property
    def waits(self) -> tuple[Expression, ...]:
        """The conditions that its steps wait for."""
        return tuple(step.until for step in (*self.do, *self.otherwise) if step.until is not None)

    @cached_property
    def triggers(self) -> frozenset[Path | Aggregate]:
        """The inputs whose changes trigger the rule."""
        if self.computes:
            return frozenset(self.inputs.values())
        used = {name for one in (self.condition, self.until) if one is not None for name in one.used}
        found = {self.inputs[name] for name in used if name in self.inputs}
        return frozenset(found if self.when is None else {self.when})


def is_rule(entry: Mapping[str, Any]) -> bool:
    """Return whether an entry is meant as a rule, rather than as attributes for the entries below it."""
    return bool(entry.keys() & {*CAUSES, "do", "else"})


def read_rule(config: Config, path: Path) -> Rule | None:
    """Parse the rule at `path`; None for an entry that only holds shared attributes. Raises AttributeProblem."""
    own = config.own(path)
    if path == config.root or not is_rule(own):
        return None
    return _Reader(config, path, own).read()


class _Reader:
    """Reads one entry."""

    def __init__(self, config: Config, path: Path, own: Mapping[str, Any]) -> None:
        self._config: Final = config
        self._path: Final = path
        self._own: Final = own
        self._shared: Final = config.inherited(path)
        self._base: Final = read_path(config, path, "in")
        self._use: Final = {str(name): self._used(str(name), text) for name, text in own.get("use", {}).items()}
        self._inputs: Final[dict[str, Path | Aggregate]] = {}

    def read(self) -> Rule:
        own = self._own
        self._check_cause()
        during, is_safety = read_span(own, "during"), own.get("level") == "safety"
        late_s = (
            read_seconds(own, "late", FRESH_S) if "when" in own else read_seconds(self._shared, "late", DEFAULT_LATE_S)
        )
        rule = Rule(
            path=self._path,
            name=".".join(map(str, self._path[len(self._config.root) :])),
            condition=self._expression("while"),
            until=self._expression("until"),
            only_if=self._expression("if"),
            during=during,
            during_text=str(own.get("during", "")),
            when=self._when(),
            at=read_schedule(own, "at"),
            for_s=read_seconds(own, "for"),
            linger_s=read_seconds(own, "linger"),
            do=self._formulas() if "compute" in own else self._steps("do"),
            otherwise=self._steps("else"),
            rank=own.get("rank", 0),
            hands_s=read_seconds(self._shared, "hands"),
            late_s=late_s,
            keeps_when_stale=(own.get("stale", "keep") if is_safety else self._shared.get("stale")) == "keep",
            alone=self._shared.get("alone", False),
            waits_for_change=own.get("initially") == "wait",
            restarts=own.get("again") != "ignore",
            paused_until=self._pause(),
            place=read_place(self._shared),
            inputs=self._inputs,
            is_safety=is_safety,
            match=own.get("match", {}),
            computes="compute" in own,
        )
        if is_safety:
            self._check_safety(rule)
        self._check_place(rule)
        return rule

    def _check_cause(self) -> None:
        found = [key for key in CAUSES if key in self._own]
        if not found:
            raise AttributeProblem("do", "the rule has no cause: add while, during, when or at")
        if len(found) > 1 and set(found) != {"while", "during"}:
            raise AttributeProblem(
                found[-1], f"a rule can have only one cause, not {' and '.join(found)}: write two rules"
            )
        if "match" in self._own and found != ["when"]:
            raise AttributeProblem("match", "allowed only with when")
        if found == ["compute"]:
            if others := sorted(self._own.keys() & {"do", "else", "if", "until", "for", "linger"}):
                raise AttributeProblem(others[0], "not allowed with compute: write two rules")
        elif not self._own.keys() & {"do", "else"}:
            raise AttributeProblem(found[0], "the rule has no action: add do, such as {lamp: true}")
        if found[0] in ("when", "at"):
            for key in ("until", "for", "linger", "else"):
                if key in self._own:
                    raise AttributeProblem(key, f"allowed only with while or during, not with {found[0]}")

    def _check_safety(self, rule: Rule) -> None:
        if not rule.is_state:
            raise AttributeProblem(
                "level", "a safety rule holds a value for as long as it is active: use while or during"
            )
        if rule.alone:
            raise AttributeProblem("alone", "a safety rule must not end when its host is cut off: set alone to false")
        for write in (act for step in rule.do for act in step.acts if isinstance(act, Write)):
            if write.is_action:
                raise AttributeProblem("do", f"{write.path} is an action, which cannot be held: set a state instead")

    def _check_place(self, rule: Rule) -> None:
        used = {name for one in rule.expressions for name in one.used if name not in rule.inputs}
        moments = [rule.during, *(moment for _, moment in rule.at)]
        if (rule.during is not None or rule.at or used & {"hour", "day_of_week"}) and "zone" not in self._shared:
            raise AttributeProblem("zone", f"times are local: give {self._config.root} a zone, such as Europe/Berlin")
        needs_sun = "sun" in used or any(one is not None and one.needs_sun for one in moments)
        if needs_sun and rule.place.latitude is None:
            here = f"give {self._config.root} a place, such as [52.5, 13.4]"
            raise AttributeProblem("place", f"the sun needs latitude and longitude: {here}")

    # -- names -------------------------------------------------------------------------------------------------

    def _used(self, name: str, text: Any) -> Path | Aggregate:
        """Parse one item of ``use``."""
        if not name.isidentifier():
            raise AttributeProblem("use", f"{name!r} is not a valid name: use letters, digits and _")
        try:
            how, _, pattern = str(text).partition(" ")
            if pattern and how in AGGREGATES:
                return Aggregate(how, Pattern(pattern.strip()))
            return text if isinstance(text, Path) else as_path(str(text))
        except PathError as error:
            raise AttributeProblem("use", f"{name}: {error}") from None

    def _find(self, key: str, name: str) -> Path | Aggregate:
        """Resolve a name through ``use``, or else as a child of ``in``. One with a dot is a full path."""
        if "." in name:
            return attribute_path(key, name)
        if name in self._use:
            return self._use[name]
        if self._base is None:
            raise AttributeProblem(key, f"unknown name {name}: set `in` to its parent path, or define it in `use`")
        return self._base / (name,)

    def _target(self, key: str, name: Any) -> Path:
        """Resolve a name to a single path. Text with a dot is a full path."""
        text = str(name)
        path = attribute_path(key, name)
        if len(path) > 1:
            return path
        if "." in text and self._base is not None:  # a single element with an escaped dot
            return self._base / path
        found = self._find(key, text if text in self._use or not path else str(path[0]))
        if isinstance(found, Aggregate):
            raise AttributeProblem(key, f"{text} combines several values ({found}); expected a single path")
        return found

    def _expression(self, key: str) -> Expression | None:
        return self._parse(key, self._own[key]) if key in self._own else None

    def _parse(self, key: str, given: Any) -> Expression:
        text = str(given).lower() if isinstance(given, bool) else str(given)
        try:
            found = Expression(text, sorted(names_in(text)) or ("value",))
        except ExpressionError as error:
            raise AttributeProblem(key, str(error)) from None
        for name in sorted(found.used):
            if name.startswith(FIELD) and "when" in self._own:
                continue
            if name in self._use or name not in OWN_NAMES:
                self._inputs[name] = self._find(key, name)
            elif name in ("value", "old") and "when" not in self._own:
                raise AttributeProblem(key, f"{name} is available only in a rule with `when`")
        return found

    # -- times -------------------------------------------------------------------------------------------------

    def _pause(self) -> datetime | None:
        given = self._own.get("paused")
        until = aware_time(given)
        if given is not None and until is None:
            raise AttributeProblem("paused", f"{given!r} is not a time such as 2026-01-02T03:04:05Z")
        return until

    # -- actions -----------------------------------------------------------------------------------------------

    def _when(self) -> Path | None:
        if "when" not in self._own:
            return None
        return self._target("when", self._own["when"])

    def _formulas(self) -> tuple[Step, ...]:
        writes = []
        for name, text in self._own["compute"].items():
            path = self._target("compute", name)
            if Source.from_value(self._config.tree.get(SOURCES / path)) is not None:
                raise AttributeProblem("compute", f"{path} belongs to a device: compute a value of its own")
            writes.append(Write(path, path, self._parse("compute", text)))
        return (Step(0.0, tuple(writes)),)

    def _steps(self, key: str) -> tuple[Step, ...]:
        given = self._own.get(key, [])
        steps: list[Step] = []
        waiting = Step()
        for one in given if isinstance(given, list) else [given]:
            if isinstance(one, dict):
                steps.append(replace(waiting, acts=tuple(self._acts(key, one))))
                waiting = Step()
                continue
            wait = self._wait(key, one)
            if wait.until is None and waiting.until is None:
                wait = Step(waiting.wait_s + wait.wait_s)
            elif waiting != Step():
                steps.append(waiting)
            waiting = wait
        if len(steps) > MAX_STEPS:
            raise AttributeProblem(key, f"the list has {len(steps)} steps, the limit is {MAX_STEPS}")
        if waiting != Step():
            raise AttributeProblem(key, "the list must not end with a delay")
        return tuple(steps)

    def _wait(self, key: str, given: Any) -> Step:
        """Parse ``20 min``, ``until full`` or ``20 min or until full``, as a step without actions."""
        found = _WAIT.fullmatch(given) if isinstance(given, str) else None
        limit = given if found is None else found["limit"]
        try:
            wait_s = ENDLESS_S if found and limit is None else read_seconds({key: limit}, key)
        except AttributeProblem as error:
            raise AttributeProblem(key, f"expected a map such as {{lamp: true}}, or a delay: {error}") from None
        until = None if found is None else self._parse(key, found["test"])
        if until is not None and (until.used & {"hour", "day_of_week", "sun"}) - self._use.keys():
            raise AttributeProblem(key, "a step cannot wait for the clock or the sun: write a rule with at")
        return Step(wait_s, until=until)

    def _acts(self, key: str, given: Mapping[Any, Any]) -> Iterator[Write | Send]:
        for name, value in given.items():
            if name == "event":
                if not isinstance(value, dict):
                    raise AttributeProblem(key, "event takes a map of paths, such as {home.notify: The fridge is open}")
                for path, payload in value.items():
                    yield Send(self._target(key, path), self._value(key, payload))
            else:
                yield self._write(key, self._target(key, name), self._value(key, value))

    def _value(self, key: str, given: Any) -> Any:
        return read_value(given, partial(self._parse, key))

    def _write(self, key: str, path: Path, value: Any) -> Write:
        source = Source.from_value(self._config.tree.get(SOURCES / path))
        try:
            return Write(path, command_path(path, source), value, source is not None and source.accepts == ACTION)
        except Refused as error:
            raise AttributeProblem(key, error.message) from None
