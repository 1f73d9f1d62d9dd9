"""Words the reason for a rule's run, and the inputs that it found. Pure.

It needs only the trace, so it also works for a rule that has since been changed or deleted.
"""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from msgspec import Struct, field

from kvagents.framework import AttributeProblem
from kvagents.framework.planning.expression import ExpressionError
from kvagents.framework.planning.moments import MomentError, Span
from kvagents.rules.model.reasons import OF_THE_SUN, Because, read_reason
from kvagents.rules.page.wording import vocabulary
from kvagents.rules.page.wording.expressions import Wording, literal_value, parse, point_of, recent
from kvagents.rules.page.wording.phrases import (
    Phrase,
    amount,
    duration,
    joined,
    moment,
    plain_words,
    quoted,
    say,
    spans,
    value_of,
)
from kvagents.rules.page.wording.subjects import Combined, One, Scope, Several, Subject, from_text, one_at, things
from kvagents.rules.parsing.catalogue import Catalogue
from kvagents.rules.parsing.every import read_schedule
from kvagents.rules.parsing.recent import CALL, SINCE, Recent
from kvagents.rules.parsing.rule import CAUSE, FIELD, OWN_NAMES, SUN_NAMES, UNANSWERED
from kvnode.core.path import Path, PathError
from kvnode.model.sources import Quality

_PLAIN: Final = {
    Because.REPEAT: say("repeated"),
    Because.ELSE: say("otherwise"),
    Because.NO_CASE: say("no case applied"),
    Because.DISPLACED: say("because its computer could no longer run it"),
    Because.NO_RESULT: say("because its condition could not be checked"),
}
_OF_CONDITIONS: Final = {
    Because.WHILE: "while {condition}",
    Because.UNTIL: "until {condition}",
    Because.WHEN: "once {condition}",
    Because.IF: "if {condition}",
    Because.TRUE: "because {condition}",
    Because.FALSE: "because {condition}",
}
_TROUBLES: Final[Mapping[str, str]] = {
    Quality.MISSING: "{name} had no value",
    Quality.STALE: "{name} had not reported for too long",
    Quality.LOST: "{name} was out of contact",
    Quality.FAULT: "{name} had a fault",
}
_CHANGE_IN_TRIAL: Final = re.compile(r"([\w.:-]+) = (.+)")
_HABIT_IN_TRIAL: Final = re.compile(r"the house regularly does this (.+?) ((?:before|after) the rule.*)")
_HABITS: Final = {
    "before the rule": "the house regularly does this {time} before the rule",
    "after the rule's trigger": "the house regularly does this {time} after the rule is started",
    "after the rule's last step": "the house regularly does this {time} after the last step of the rule",
}


class Input(Struct):
    """An input as a trace stores it."""

    of: str
    value: Any = None
    trouble: str = ""
    is_answer: bool = False


class Run(Struct):
    """A run as a trace stores it. The logbook has its inputs without their names."""

    why: str = ""
    inputs: dict[str, Input] | list[Input] = field(default_factory=dict)
    chose: list[str] = field(default_factory=list)
    wrote: dict[str, Any] = field(default_factory=dict)
    sent: dict[str, Any] = field(default_factory=dict)


class RunWording:
    """Words one run."""

    def __init__(self, catalogue: Catalogue, run: Run) -> None:
        self._catalogue: Final = catalogue
        self._run: Final = run
        self._named: Final = run.inputs if isinstance(run.inputs, dict) else {}
        self._sources: Final = dict(self._sources_by_name())
        trigger = self._named.get("value")
        point = None if trigger is None else point_of(from_text(catalogue, trigger.of))
        self._wording: Final = Wording(Scope(self._find, point))

    def _sources_by_name(self) -> Iterator[tuple[str, str]]:
        for name, given in self._named.items():
            call = CALL.fullmatch(name)
            if call and (past := _recent_in(given.of)):
                yield call["arguments"].partition(",")[0].strip(), str(past.path)
            elif name != "value" and not given.is_answer and given.of not in OF_THE_SUN.values():
                yield name, given.of

    def _find(self, word: str) -> Subject | None:
        if word in self._sources:
            return from_text(self._catalogue, self._sources[word], word)
        if word in (*OWN_NAMES, CAUSE, *UNANSWERED) or word.startswith(FIELD):
            return None
        return from_text(self._catalogue, word) if "." in word else One(plain_words(word))

    def row(self) -> dict[str, Any]:
        """Return the code and the phrase of its reason, and a phrase for each input and output."""
        inputs = self._run.inputs.values() if isinstance(self._run.inputs, dict) else self._run.inputs
        reasons = [self._reason(text) for text in (self._run.why, *self._run.chose) if text]
        lines = [self._input(given) for given in inputs]
        return {
            "code": read_reason(self._run.why)[0].name.lower(),
            "reason": joined(reasons, "; "),
            "inputs": [line for number, line in enumerate(lines) if line not in lines[:number]],
            "outputs": list(self._outputs()),
        }

    def _outputs(self) -> Iterator[dict[str, Any]]:
        for path, value in self._run.wrote.items():
            if isinstance(output := from_text(self._catalogue, path), One):
                words = say("{name} was set to {value}", name=output.name, value=value_of(value, output.point))
                yield {"path": path, "says": words}
        for path, event in self._run.sent.items():
            text = event.get("message") if isinstance(event, dict) else event
            if isinstance(text, str):
                yield {"says": say("sent {message}", message=quoted(text))}
            elif isinstance(target := from_text(self._catalogue, path), One):
                yield {"says": say("{name} was triggered", name=target.name)}

    def _reason(self, text: str) -> Phrase:
        code, subject = read_reason(text)
        try:
            return self._of_trial(text) or _PLAIN.get(code) or self._with_subject(code, subject)
        except (AttributeProblem, ExpressionError, MomentError):  # a logbook shortens a long reason
            return say("for a reason that is no longer known")

    def _of_trial(self, text: str) -> Phrase | None:
        """Word the causes that only the differences of a trial have."""
        if (habit := _HABIT_IN_TRIAL.fullmatch(text)) and habit[2] in _HABITS:
            return say(_HABITS[habit[2]], time=habit[1])
        change = _CHANGE_IN_TRIAL.fullmatch(text)
        if change is None or not isinstance(source := from_text(self._catalogue, change[1]), One):
            return None
        with suppress(ValueError):  # a long value is cut short
            return say(
                "when {name} becomes {value}", name=source.name, value=value_of(json.loads(change[2]), source.point)
            )
        return say("when {name} changes", name=source.name)

    def _with_subject(self, code: Because, subject: str) -> Phrase:
        if code is Because.AT:
            with suppress(AttributeProblem):
                return moment(read_schedule({"at": subject}, "at")[0][1])
            return say("at the time that was set")
        if code in (Because.DURING, Because.OUTSIDE):
            times = spans(map(Span.parse, subject.split(" or ")))
            return say("during {time}" if code is Because.DURING else "outside {time}", time=times)
        if code is Because.WHEN and (trigger := self._trigger(subject)) is not None:
            return say("started by {name}", name=one_at(self._catalogue, trigger).name)
        condition = self._wording.condition(parse(subject), holds=code is not Because.FALSE)
        return say(_OF_CONDITIONS[code], condition=condition)

    def _trigger(self, subject: str) -> Path | None:
        """Return the path after ``when``, unless it is a condition."""
        is_traced = "value" in self._named and self._named["value"].of == subject
        with suppress(PathError):
            if is_traced or (subject not in self._sources and _is_path(subject)):
                return Path.parse(subject)
        return None

    def _input(self, given: Input) -> dict[str, Any]:
        if given.is_answer:
            return {"says": say("the answer was {value}", value=literal_value(given.value, None))}
        for name in SUN_NAMES:
            if given.of == OF_THE_SUN[name]:
                return {"says": _was(vocabulary.OWN_NAMES[name], amount(given.value, "°"))}
        if past := _recent_in(given.of):
            return {"path": str(past.path), "says": self._of_the_past(past, given)}
        subject = from_text(self._catalogue, given.of)
        if isinstance(subject, One) and subject.point is not None:
            return {"path": given.of, "says": self._found(subject, given)}
        return {"says": self._found(subject, given)}

    def _found(self, subject: Subject, given: Input) -> Phrase:
        try:
            name = self._name(subject)
            if given.trouble or given.value is None:
                return _trouble(name, given.trouble)
            if isinstance(given.value, bool) and not isinstance(subject, One):
                return say("at that time: {condition}", condition=self._wording.state(subject, given.value))
        except ExpressionError:
            name = plain_words(given.of.partition(" where ")[0])
        point = point_of(subject)
        if given.value is True and point is not None and point.kind_name == "button":
            return say("{name} was pressed", name=name)
        return _was(name, value_of(given.value, point))

    def _name(self, subject: Subject) -> Phrase:
        if isinstance(subject, Several) and subject.how in ("any", "all"):
            return joined((member.name for member in subject.members), "or")
        if isinstance(subject, Combined) and subject.how in ("any", "all"):
            return say("any {things}", things=things(subject.selection))
        return self._wording.name_of(subject)

    def _of_the_past(self, past: Recent, given: Input) -> Phrase:
        source = one_at(self._catalogue, past.path)
        name = recent(past.how, source.name, duration(past.period_s))
        if given.trouble or not isinstance(given.value, int | float):
            return _trouble(name, given.trouble)
        if past.how == SINCE:
            return _was(name, duration(round(given.value)))
        return _was(name, value_of(given.value, source.point, is_difference=past.how in ("change_over", "sum_over")))


def _is_path(text: str) -> bool:
    """Return True unless a text is an expression other than a name."""
    try:
        return isinstance(parse(text), ast.Name)
    except ExpressionError:
        return " " not in text


def _recent_in(text: str) -> Recent | None:
    with suppress(PathError):
        past = Recent.from_trace(text)
        if past is not None and (past.how == SINCE or past.how in vocabulary.RECENT):
            return past
    return None


def _was(name: Phrase, value: Phrase) -> Phrase:
    return say("{name} was {value}", name=name, value=value)


def _trouble(name: Phrase, trouble: str) -> Phrase:
    return say(_TROUBLES.get(trouble or Quality.MISSING, "{name} was not known"), name=name)
