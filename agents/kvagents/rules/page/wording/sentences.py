"""Words a whole rule: its causes, its steps, its end and its settings. Pure."""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from kvagents.framework import AttributeProblem, Config, checker_for
from kvagents.framework.planning.expression import ExpressionError
from kvagents.framework.planning.moments import Moment, MomentError, Span
from kvagents.framework.planning.time_attributes import read_seconds
from kvagents.rules.checking.checks import SCHEMA
from kvagents.rules.checking.returns import HoldEnd, hold_ends
from kvagents.rules.page.wording.expressions import Wording, operands, parse, point_of
from kvagents.rules.page.wording.phrases import Phrase, amount, duration, joined, moment, on_days, say, shifted, spans
from kvagents.rules.page.wording.steps import Steps
from kvagents.rules.page.wording.subjects import One, Scope, Several, Subject, in_rule, one_at
from kvagents.rules.parsing.every import Every
from kvagents.rules.parsing.language import read_at, read_rule
from kvagents.rules.parsing.names import Names, as_list
from kvagents.rules.parsing.rule import CAUSE, FIELD, Rule
from kvagents.rules.parsing.times import FromValue
from kvnode.core.path import Path
from kvnode.model.weeks import WEEK

_UNREADABLE: Final = say("This rule has a mistake, and does not run.")
_HOLD_ENDS: Final = {
    HoldEnd.STAYS: "When that ends: leave {name} unchanged.",
    HoldEnd.STAYS_UNLESS_WANTED: "When that ends: leave {name} unchanged, unless another rule is active.",
    HoldEnd.RETURNS: "When that ends: return {name} to what was last asked for.",
}
_SETTINGS: Final[Mapping[tuple[str, Any], Phrase]] = {
    ("again", "ignore"): say("While it runs, it is not started again."),
    ("again", "replace"): say("A new start replaces a run, and undoes nothing."),
    ("again", "restart"): say("A new start cancels a run, and begins again."),
    ("stale", "keep"): say("If a sensor fails, it stays active."),
    ("stale", "end"): say("If a sensor fails, it ends."),
    ("stale", "expected"): say("Its sensor may come and go, and can open a door when it returns."),
    ("alone", True): say("It runs only while its computer reaches another."),
    ("level", "safety"): say("This is a safety rule: nobody can override it."),
}


class Meaning(NamedTuple):
    """A rule's `sentences`, and the paths that it reads and sets. If it only follows a week, it has a `follower`."""

    sentences: list[Phrase]
    inputs: list[Path]
    outputs: list[Path]
    follower: Phrase | None = None

    def row(self) -> dict[str, Any]:
        """Return it for a page."""
        paths = {"inputs": self.inputs, "outputs": self.outputs}
        return self._asdict() | {key: list(dict.fromkeys(map(str, listed))) for key, listed in paths.items()}


def meanings(config: Config, paths: list[Path], house_zone: str | None = None) -> dict[Path, Meaning]:
    """Word the rules at some paths, or pieces of rules. A mistake that leaves the meaning clear does no harm."""
    malformed = {problem.path for problem in checker_for(SCHEMA).problems(config)}
    worded = dict.fromkeys(paths, Meaning([_UNREADABLE], [], []))
    for path in paths:
        if malformed.isdisjoint(config.chain(path)):
            with suppress(AttributeProblem, ExpressionError, MomentError):
                worded[path] = _RuleWording(config, path, house_zone).meaning()
    return worded


class _RuleWording:
    def __init__(self, config: Config, path: Path, house_zone: str | None) -> None:
        self._own: Final = config.own(path)
        self._inherited: Final = config.inherited(path)
        self._house_zone: Final = house_zone
        self._names: Final = Names(config, path)
        self._rule: Rule | None = None
        with suppress(AttributeProblem):
            self._rule = read_rule(config, path)
        if self._rule is None or self._rule.asks_at:
            self._names.answers.append(None)
        self._inputs: Final[list[Path]] = []
        self._times: Final = read_at(self._own, self._names)
        self._changes: Final = {
            word: one_at(self._names.catalogue, source, word) for word, source in self._names.when.items()
        }
        points = [change.point for change in self._changes.values() if change.point]
        are_alike = len({(point.kind_name, point.unit) for point in points}) == 1
        self._scope: Final = Scope(self._find, points[0] if are_alike else None)
        self._wording: Final = Wording(self._scope)
        self._steps: Final = Steps(self._names, self._wording, self._scope.titles)
        self._tests = operands(parse(self._own["if"]), ast.And) if "if" in self._own else []
        """The parts of ``if`` that have not become part of a trigger."""

    def _find(self, word: str) -> Subject | None:
        is_field = word.startswith(FIELD) and bool(self._changes)
        is_cause = word == CAUSE and not self._names.is_known(word)  # a piece of a rule lacks the causes
        if is_field or is_cause or not self._names.is_input(word):
            return None
        subject = in_rule(self._names, word)
        members = subject.members if isinstance(subject, Several) else [subject]
        self._inputs.extend(member.point.path for member in members if isinstance(member, One) and member.point)
        return subject

    def meaning(self) -> Meaning:
        self._name_causes()
        self._inputs.extend(self._names.when.values())
        follower = self._follower()
        if follower is None:
            sentences = [*self._beginning(), *self._computed(), *self._end()]
        else:
            (week,) = self._changes.values()
            sentences = [say("{name} follows the times of {week}.", name=follower, week=week.name)]
        sentences += [*self._settings(), *self._after_holds()]
        return Meaning(sentences, self._inputs, self._steps.outputs, follower)

    def _name_causes(self) -> None:
        causes = self._scope.causes
        causes.update((word, say("by {name}", name=change.name)) for word, change in self._changes.items())
        causes.update((text, self._time(time)) for text, time in self._times)
        for name, edge in self._names.edges:
            causes[name] = say("because {condition}", condition=self._condition(edge.get("becomes")))

    def _condition(self, given: Any) -> Phrase:
        return self._wording.condition(parse(given))

    def _length(self, key: str) -> Phrase:
        return duration(read_seconds(self._inherited, key))

    def _has_length(self, key: str) -> bool:
        return read_seconds(self._own, key) > 0

    def _follower(self) -> Phrase | None:
        """Return the value that the rule sets to its week, if that is all that it does."""
        actions: Any = self._own.get("do")
        is_simple = self._own.keys().isdisjoint(("at", "if", "match", "repeat")) and not self._names.edges
        has_one_action = isinstance(actions, dict) and len(actions) == 1
        if not (is_simple and has_one_action and len(self._changes) == 1):
            return None
        ((word, week),) = self._changes.items()
        ((name, value),) = actions.items()
        is_week = week.point is not None and week.point.kind_name == WEEK
        return self._steps.target(name).name if is_week and value in ({"expr": "value"}, {"expr": word}) else None

    # -- the beginning ---------------------------------------------------------------------------------------------

    def _beginning(self) -> Iterator[Phrase]:
        own = self._own
        triggers = [self._time(time) for _, time in self._times]
        triggers += [self._change(word, change) for word, change in self._changes.items()]
        triggers += [self._edge(edge) for _, edge in self._names.edges]
        clauses = [joined(triggers, "or")] if triggers else []
        if "during" in own:
            clauses.append(say("during {time}", time=spans(map(Span.parse, as_list(own["during"])))))
        if "while" in own:
            clauses.append(say("while {condition}", condition=self._condition(own["while"])))
        if self._has_length("for"):
            clauses.append(say("for at least {time}", time=self._length("for")))
        if self._tests:
            template = "if {condition}" if triggers else "if {condition} at the start"
            clauses.append(say(template, condition=self._wording.condition(ast.BoolOp(ast.And(), self._tests))))
        parts = [joined(clauses)] if clauses else []
        if "do" in own or "else" in own:
            parts.append(self._steps.sequence(own.get("do", [])))
        if parts:
            yield _sentence(*parts)

    def _time(self, time: Moment | Every | FromValue) -> Phrase:
        if not isinstance(time, FromValue):
            return moment(time)
        self._inputs.append(time.path)
        name = one_at(self._names.catalogue, time.path).name
        words = shifted(name, time.offset_s) if time.offset_s else say("at the time of {name}", name=name)
        return on_days(words, time.days)

    def _edge(self, edge: Mapping[str, Any]) -> Phrase:
        template = "once {condition}, also from the outset" if edge.get("initially") == "act" else "once {condition}"
        parts = [say(template, condition=self._condition(edge.get("becomes")))]
        if edge.get("for"):
            parts.append(say("for at least {time}", time=self._steps.length(edge["for"])))
        return joined(parts, " ")

    def _change(self, word: str, change: One) -> Phrase:
        name = change.name
        point = change.point
        assert point is not None
        if self._own.get("match"):
            return say("when {name} reports {fields}", name=name, fields=self._steps.value(self._own["match"]))
        if point.kind_name == WEEK:
            return say("at each time of {name}", name=name)
        wording = Wording(Scope({"value": change}.get))
        tests = self._take_tests(word, wording)
        is_true = [ast.dump(test) for test in tests] == [ast.dump(parse("value"))]
        if point.kind_name == "button" and (is_true or not tests):
            return say("when {name} is pressed", name=name)
        if not tests:
            return say("when {name} reports something" if point.is_event else "when {name} changes", name=name)
        if is_true and change.senses_motion:
            return say("when {condition}", condition=wording.state(change, True))
        values = joined((wording.term(_wanted(test), point_of(change)) for test in tests), "or")
        if point.is_event:
            return say("when {name} reports {fields}", name=name, fields=values)
        return say("when {name} becomes {value}", name=name, value=values)

    def _take_tests(self, word: str, wording: Wording) -> list[ast.expr]:
        """Take from ``if`` the part that only lists the values at which one item of ``when`` counts."""
        has_several = len(self._scope.causes) > 1
        if self._names.is_input("value"):
            return []
        for part in self._tests:
            tests = operands(part, ast.Or)
            if has_several and ast.dump(tests.pop(0)) != ast.dump(parse(f"{CAUSE} != {word!r}")):
                continue
            if tests and all(wording.is_value_test(test) for test in tests):
                self._tests.remove(part)
                return tests
        return []

    def _computed(self) -> Iterator[Phrase]:
        for name, formula in self._own.get("compute", {}).items():
            target = self._steps.target(name)
            value = self._wording.term(parse(formula), target.point)
            yield say("Keep {name} equal to {formula}.", name=target.name, formula=value)

    # -- the end ---------------------------------------------------------------------------------------------------

    def _end(self) -> Iterator[Phrase]:
        own = self._own
        is_triggered = "when" in own or "at" in own
        if self._has_length("repeat"):
            repeating = [say("repeat every {time}", time=self._length("repeat"))]
            if is_triggered and "until" in own:
                repeating.append(say("until {condition}", condition=self._condition(own["until"])))
            yield _sentence(joined(repeating))
        has_end = "else" in own or "until" in own or self._has_length("linger")
        if is_triggered or not has_end:
            return
        clauses = [say("when that ends")]
        if "until" in own:
            ends = [say("once {condition}", condition=self._condition(own["until"]))]
            if "during" in own:
                ends.append(say("when that time is over"))
            clauses = [joined(ends, "or")]
        if self._has_length("linger"):
            clauses.append(say("after {time}", time=self._length("linger")))
        yield _sentence(joined(clauses), self._steps.sequence(own["else"]) if "else" in own else say("the rule ends"))

    def _settings(self) -> Iterator[Phrase]:
        own = self._own
        inherited = self._inherited
        if self._has_length("random"):
            yield say("The times vary by up to {time}.", time=self._length("random"))
        if self._house_zone and own.get("zone", self._house_zone) != self._house_zone:
            yield say("Its times are those of {zone}.", zone=own["zone"])
        if "when" in own and own.get("initially") == "act":
            yield say("A first value counts too.")
        if "when" not in own and own.get("initially") == "wait":
            yield say("It does not act on a condition that held before the rule was made.")
        if read_seconds(inherited, "hands") and "compute" not in own:
            yield say("A change by hand stays for {time}.", time=self._length("hands"))
        if "late" in own or ("late" in inherited and "at" in own):
            yield say("It still acts up to {time} late.", time=self._length("late"))
        if own.get("rank"):
            yield say("Among rules for the same device, it has the rank {rank}.", rank=amount(own["rank"]))
        settings = {"alone": inherited.get("alone"), **own}
        is_state = "while" in own or "during" in own
        if is_state and inherited.get("stale") == "keep" and own.get("level") != "safety":
            settings["stale"] = "keep"
        yield from (phrase for (key, value), phrase in _SETTINGS.items() if settings.get(key) == value)

    def _after_holds(self) -> Iterator[Phrase]:
        """Say what becomes of the held devices that ``else`` does not set."""
        if self._rule is None:
            return
        in_else = {write.device for write in self._rule.else_writes}
        devices = {write.path: write.device for write in self._rule.writes}
        held: dict[HoldEnd, list[Phrase]] = {}
        for path, end in hold_ends(self._rule):
            if devices[path] not in in_else:
                held.setdefault(end, []).append(one_at(self._names.catalogue, path).name)
        yield from (say(_HOLD_ENDS[end], name=joined(names, "and")) for end, names in held.items())


def _wanted(test: ast.expr) -> ast.expr:
    """Return the value that passes ``value``, ``not value`` or ``value == 'x'``."""
    return test.comparators[0] if isinstance(test, ast.Compare) else ast.Constant(isinstance(test, ast.Name))


def _sentence(*parts: Phrase) -> Phrase:
    return joined([joined(parts, ": "), "."], "")
