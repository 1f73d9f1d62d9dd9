"""Parses one entry of the tree into a rule. Pure.

``docs/agents/rules.md`` explains the language, ``schema/agent-rules.schema.json`` has the attributes.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from kvagents.framework import AttributeProblem, Config, attribute_errors
from kvagents.framework.planning.expression import Expression
from kvagents.framework.planning.moments import Moment, Span
from kvagents.framework.planning.time_attributes import read_place, read_seconds
from kvagents.rules.parsing.actions import Actions
from kvagents.rules.parsing.catalogue import catalogue_of
from kvagents.rules.parsing.every import Every, read_schedule
from kvagents.rules.parsing.gestures import read_gesture
from kvagents.rules.parsing.names import Names, as_list
from kvagents.rules.parsing.rule import DEFAULT_LATE_S, SUN_NAMES, TIME_NAMES, Aggregate, Edge, Rule, Step, Write
from kvagents.rules.parsing.slips import wrong_key
from kvagents.rules.parsing.times import MAX_SPREAD_S, FromValue, scattered_moment, scattered_span
from kvnode.core.path import Path
from kvnode.data.text.times import aware_time
from kvnode.model.literals import ANYTHING, Domain
from kvnode.model.times_of_day import split_days

FRESH_S: Final = 60.0
"""A change that is older than this when it arrives triggers nothing, unless the rule sets ``late``."""
MIN_REPEAT_S: Final = 0.1
MAX_OFFSET_S: Final = 86_400
_NAMED_TIME: Final = re.compile(
    r"(?!sunrise\b|sunset\b)(?P<name>[^\W\d]\w*(?:\.\w+)*)(?:\s*(?P<sign>[+-])\s*(?P<offset>.+))?", re.I
)
CAUSES: Final = ("while", "during", "when", "at", "compute")
INHERITED: Final = ("in", "zone", "place", "hands", "late", "stale", "alone", "enabled")


def is_rule(entry: Mapping[str, Any]) -> bool:
    """Return whether an entry is meant as a rule, rather than as attributes for the entries below it."""
    return bool(entry.keys() & {*CAUSES, "do", "else"})


def read_rule(config: Config, path: Path) -> Rule | None:
    """Parse the rule at `path`; None for an entry that only holds shared attributes. Raises AttributeProblem."""
    if path == config.root or not is_rule(config.own(path)):
        return None
    return config.read_if_changed(_parse, path, catalogue_of(config))


def _parse(config: Config, path: Path) -> Rule:
    own = config.own(path)
    try:
        return _Reader(config, path, own).read()
    except AttributeProblem as problem:
        raise _as_slip(problem, own) or problem from None


def _as_slip(problem: AttributeProblem, own: Mapping[str, Any]) -> AttributeProblem | None:
    """Return a better message if the cause that has failed belongs under another key."""
    key = problem.key
    if key not in own or key not in ("while", "during", "when", "at"):
        return None
    texts = (item for item in as_list(own[key]) if isinstance(item, str))
    advice = next(filter(None, (wrong_key(key, text) for text in texts)), None)
    return None if advice is None else AttributeProblem(key, advice)


def read_at(own: Mapping[str, Any], names: Names) -> tuple[tuple[str, Moment | Every | FromValue], ...]:
    """Parse the items of ``at``, each with its text. Raises AttributeProblem."""
    given = own.get("at")
    if not isinstance(given, (list, str, float, Path)) or not given:
        return read_schedule(own, "at")
    times: list[tuple[str, Moment | Every | FromValue]] = []
    for item in as_list(given):
        named = _time_from_value(names, str(item))
        times += read_schedule({"at": item}, "at") if named is None else [(str(item), named)]
    return tuple(times)


def _time_from_value(names: Names, text: str) -> FromValue | None:
    """Parse ``alarm - 20 min mon-fri``. Return None unless it begins with a path or a known name."""
    name, _, rest = text.strip().partition(" ")
    if name.isidentifier() and not rest[:1].isdigit() and names.is_known(name):
        offset, days = split_days(rest)  # the value may be called weekend
        text = f"{name} {offset}".strip()
    else:
        text, days = split_days(text)
    found = _NAMED_TIME.fullmatch(text)
    if found is None or not ("." in found["name"] or names.is_known(found["name"])):
        return None
    path = names.inputs[found["name"]] = names.reading("at", found["name"])
    if names.domain(path).type not in (None, "text", "time"):
        raise AttributeProblem("at", f"{path} is not a time: give it the kind time_of_day, or use when in place of at")
    offset_s = read_seconds({"at": found["offset"] or 0}, "at")
    if offset_s > MAX_OFFSET_S:
        raise AttributeProblem("at", "the offset must be at most a day")
    return FromValue(path, -offset_s if found["sign"] == "-" else offset_s, days)


class _Reader:
    """Reads one entry."""

    def __init__(self, config: Config, path: Path, own: Mapping[str, Any]) -> None:
        self._config: Final = config
        self._path: Final = path
        self._own: Final = own
        self._shared: Final = config.inherited(path)
        self._names: Final = Names(config, path)

    def read(self) -> Rule:
        own = self._own
        self._check_cause()
        is_safety = own.get("level") == "safety"
        spread_s = self._spread()
        fresh_s = read_seconds(own, "late", FRESH_S)
        late_s = fresh_s if "when" in own and "at" not in own else read_seconds(self._shared, "late", DEFAULT_LATE_S)
        rule = Rule(
            path=self._path,
            entry=self._config.own(self._path),
            name=".".join(map(str, self._path[len(self._config.root) :])),
            condition=self._expression("while"),
            until=self._expression("until"),
            only_if=self._expression("if"),
            during=self._spans(spread_s),
            during_text=" or ".join(as_list(own.get("during", []))),
            when=self._names.when,
            edges=tuple(self._edge(name, item) for name, item in self._names.edges),
            at=self._times(spread_s),
            for_s=read_seconds(own, "for"),
            linger_s=read_seconds(own, "linger"),
            do=Actions(self._names, "compute").formulas(own["compute"]) if "compute" in own else self._steps("do"),
            otherwise=self._steps("else"),
            rank=own.get("rank", 0),
            hands_s=read_seconds(self._shared, "hands"),
            late_s=late_s,
            fresh_s=fresh_s,
            closes_late_s=read_seconds(own, "late"),
            keeps_when_stale=(own.get("stale", "keep") if is_safety else self._shared.get("stale")) == "keep",
            expects_losses=own.get("stale") == "expected",
            alone=self._shared.get("alone", False),
            waits_for_change=own.get("initially") == "wait",
            takes_first="when" in own and own.get("initially") == "act",
            restarts=own.get("again") != "ignore",
            undoes_on_restart=own.get("again") != "replace",
            paused_until=self._pause(),
            place=read_place(self._shared),
            inputs=self._names.inputs,
            is_safety=is_safety,
            match=own.get("match", {}),
            computes="compute" in own,
            repeat_s=self._repeat(),
            domains=self._domains(),
            weeks=self._names.weeks(),
            recent=self._names.recent,
            found=frozenset(self._names.found),
            plain_values=self._names.plain_values(),
            left_out=tuple(self._names.left_out),
            problems=tuple(self._names.problems),
            warnings=tuple(self._names.warnings),
            written=self._config.written.get(self._path),
            undeclared=self._names.undeclared,
            unused_names=self._names.unused(),
        )
        rule = replace(rule, helpers=self._names.helpers(rule))
        if is_safety:
            self._check_safety(rule)
        self._check_place(rule)
        gesture = read_gesture(rule, self._names)
        return rule if gesture is None else replace(rule, gesture=gesture)

    def _check_cause(self) -> None:
        found = [key for key in CAUSES if key in self._own]
        if not found and "if" in self._own:
            raise AttributeProblem("if", "the rule has no cause: use while in place of if, or add when or at")
        if not found and "until" in self._own:
            raise AttributeProblem("until", "the rule has an end, but no cause: add while, which says when it begins")
        if not found:
            raise AttributeProblem("do", "the rule has no cause: add while, during, when or at")
        if len(found) > 1 and set(found) not in ({"while", "during"}, {"when", "at"}):
            raise AttributeProblem(found[-1], f"a rule cannot have both {found[0]} and {found[-1]}: write two rules")
        if "match" in self._own and "when" not in found:
            raise AttributeProblem(
                "match", "allowed only with when, which names the event, such as when: home.knx.event"
            )
        if found == ["compute"]:
            if others := sorted(self._own.keys() & {"do", "else", "if", "until", "for", "linger", "repeat"}):
                raise AttributeProblem(others[0], "not allowed with compute: write two rules")
        elif not self._own.keys() & {"do", "else"}:
            raise AttributeProblem(found[0], "the rule has no action: add do, such as {lamp: true}")
        if found[0] in ("when", "at"):
            for key in ("until", "for", "linger", "else"):
                if key in self._own and (key != "until" or "repeat" not in self._own):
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
        moments = [*rule.during, *(moment for _, moment in rule.at)]
        if (rule.during or rule.weeks or rule.at or used & TIME_NAMES - SUN_NAMES) and "zone" not in self._shared:
            raise AttributeProblem("zone", f"times are local: give {self._config.root} a zone, such as Europe/Berlin")
        needs_sun = used & SUN_NAMES or any(one.needs_sun for one in moments)
        if needs_sun and rule.place.latitude is None:
            here = f"give {self._config.root} a place, such as [52.5, 13.4]"
            raise AttributeProblem("place", f"the sun needs latitude and longitude: {here}")

    def _expression(self, key: str) -> Expression | None:
        return self._names.expression(key, self._own[key]) if key in self._own else None

    def _edge(self, name: str, item: Mapping[str, Any]) -> Edge:
        if "becomes" not in item:
            raise AttributeProblem("when", "a condition needs becomes, as in {becomes: temp > 25, for: 5 min}")
        condition = self._names.expression("when", item["becomes"])
        if any(
            used.partition(".")[0] in ("value", "old", "cause") for used in condition.used - self._names.inputs.keys()
        ):
            raise AttributeProblem("when", "becomes cannot use value, old or cause: name the value")
        delay = Actions(self._names, "when").delay(item.get("for", 0))
        return Edge(name, condition, delay.wait_s, delay.length, takes_first=item.get("initially") == "act")

    def _steps(self, key: str) -> tuple[Step, ...]:
        return Actions(self._names, key).steps(self._own.get(key, []))

    def _domains(self) -> dict[Path | Aggregate, Domain]:
        paths = [one for one in (*self._names.inputs.values(), *self._names.when.values()) if isinstance(one, Path)]
        return {path: domain for path in paths if (domain := self._names.domain(path)) != ANYTHING}

    # -- times -------------------------------------------------------------------------------------------------

    def _repeat(self) -> float:
        own = self._own
        if "repeat" not in own:
            return 0.0
        if "do" not in own:
            raise AttributeProblem(
                "repeat", "allowed only with do, which has the actions to repeat, such as do: {bell: on}"
            )
        if own.keys() & {"when", "at"} and "until" not in own:
            raise AttributeProblem("repeat", "it would never end: add until, such as until: not button")
        repeat_s = read_seconds(own, "repeat")
        if repeat_s < MIN_REPEAT_S:
            raise AttributeProblem("repeat", "must be at least 100 ms")
        return repeat_s

    def _spread(self) -> float:
        spread_s = read_seconds(self._own, "random")
        if spread_s > MAX_SPREAD_S:
            raise AttributeProblem("random", "must be at most 6 h")
        if spread_s and not self._own.keys() & {"at", "during"}:
            raise AttributeProblem(
                "random", "allowed only with at or during, whose times it shifts, such as at: sunset"
            )
        return spread_s

    def _spans(self, spread_s: float) -> tuple[Span, ...]:
        with attribute_errors("during"):
            spans = tuple(map(Span.parse, as_list(self._own.get("during", []))))
        return tuple(scattered_span(span, spread_s, self._path) for span in spans) if spread_s else spans

    def _times(self, spread_s: float) -> tuple[tuple[str, Moment | Every | FromValue], ...]:
        times = read_at(self._own, self._names)
        if not spread_s:
            return times
        scattered = []
        for text, time in times:
            if not isinstance(time, Moment):
                raise AttributeProblem("random", f"it shifts only fixed and solar times, not {text}")
            scattered.append((text, scattered_moment(time, spread_s, self._path)))
        return tuple(scattered)

    def _pause(self) -> datetime | None:
        given = self._own.get("paused")
        until = aware_time(given)
        if given is not None and until is None:
            raise AttributeProblem("paused", f"{given!r} is not a time such as 2026-01-02T03:04:05Z")
        return until
