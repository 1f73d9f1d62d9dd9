"""Words the actions, delays and branches of ``do`` and ``else``. Pure."""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from kvagents.framework import AttributeProblem
from kvagents.framework.planning.fade import FADE
from kvagents.framework.planning.time_attributes import read_seconds
from kvagents.framework.toolbox.inbox import asks, read_buttons
from kvagents.rules.page.wording.expressions import Wording, literal_value, parse, point_of
from kvagents.rules.page.wording.phrases import (
    Phrase,
    bracketed,
    duration,
    joined,
    plain_words,
    quoted,
    say,
    value_of,
)
from kvagents.rules.page.wording.subjects import One, at_paths, every_one, one_at, sample_of
from kvagents.rules.parsing.actions import COMPUTED_TIME, WAIT, Actions
from kvagents.rules.parsing.catalogue import is_selection
from kvagents.rules.parsing.names import Names, as_list
from kvagents.rules.parsing.rule import ANSWER, ANSWERED
from kvagents.rules.parsing.values import PLACEHOLDER, TIME_FORMAT, is_expression
from kvnode.core.path import Path
from kvnode.model.channels import DEFAULT_EVENTS
from kvnode.model.literals import Domain, Misfit, word_of
from kvnode.model.points import Point

_CALLS: Final = Path(("home", "hass", "call"))
_VERBS: Final[Mapping[tuple[str | None, str], str]] = {
    ("lock", "True"): "lock {name}",
    ("lock", "False"): "unlock {name}",
    ("cover", "100"): "open {name}",
    ("cover", "0"): "close {name}",
    ("button", "True"): "press {name}",
}
"""By the kind of a value, and by the text of the value that it is set to."""
_STEPPING: Final[Mapping[tuple[str, type], str]] = {
    ("min", ast.Add): "raise {name} by {step} up to {limit}",
    ("max", ast.Sub): "lower {name} by {step} down to {limit}",
}
_KEYS_OF_MESSAGES: Final = {"title": say("title"), "priority": say("priority"), "expires": say("open for")}


class Steps:
    """Words the steps of one rule, and collects the `outputs` that they set."""

    def __init__(self, names: Names, wording: Wording, titles: dict[str, str]) -> None:
        self._names: Final = names
        self._wording: Final = wording
        self._titles: Final = titles
        self._parser: Final = Actions(names, "do")
        self.outputs: Final[list[Path]] = []

    def sequence(self, given: Any) -> Phrase:
        """Word a map of actions, or a list of steps. Raises AttributeProblem or ExpressionError."""
        phrases = [phrase for step in as_list(given) for phrase in self._step(step)]
        return joined(phrases) if phrases else say("do nothing")

    def length(self, given: Any) -> Phrase:
        """Word ``20 min`` or ``{{ minutes }} min``."""
        computed = COMPUTED_TIME.fullmatch(str(given))
        if computed is None:
            return duration(read_seconds({"do": given}, "do"))
        unit = duration(read_seconds({"do": f"1 {computed['unit']}"}, "do"))
        return say("{a} times {b}", a=_in_square_brackets(self._wording.term(parse(computed["amount"]))), b=unit)

    def _step(self, step: Any) -> Iterator[Phrase]:
        if not isinstance(step, dict):
            yield self._wait(step)
        elif cases := self._parser.cases_of(step):
            yield joined(self._case(case, is_first=case is cases[0]) for case in cases)
        else:
            for name, value in step.items():
                yield from self._actions(name, value)

    def _case(self, case: Mapping[Any, Any], *, is_first: bool) -> Phrase:
        if "if" not in case:
            return say("otherwise {steps}", steps=bracketed(self.sequence(case["else"])))
        condition = self._wording.condition(parse(case["if"]))
        steps = bracketed(self.sequence(case["then"]))
        phrase = say("if {condition} {steps}", condition=condition, steps=steps)
        return phrase if is_first else say("otherwise {steps}", steps=phrase)

    def _wait(self, step: Any) -> Phrase:
        wait = WAIT.fullmatch(step) if isinstance(step, str) else None
        if wait is None:
            return say("wait {time}", time=self.length(step))
        is_for_answer = wait["test"] in (ANSWER, ANSWERED) and not self._names.is_input(wait["test"])
        condition = self._wording.condition(parse(ANSWERED if is_for_answer else wait["test"]))
        if wait["limit"] is None:
            return say("wait until {condition}", condition=condition)
        if is_for_answer:
            return say("wait up to {time} for an answer", time=self.length(wait["limit"]))
        return say("wait up to {time} until {condition}", time=self.length(wait["limit"]), condition=condition)

    def _actions(self, name: Any, value: Any) -> Iterator[Phrase]:
        if name == "event":
            if not isinstance(value, dict):
                raise AttributeProblem("do", "event takes a map of paths")
            yield from (self._event(self._names.target("do", to), payload) for to, payload in value.items())
        elif name == "restore" and self._parser.names_devices(value):
            yield say("restore {name}", name=joined((self.target(device).name for device in as_list(value)), "and"))
        else:
            yield self._set(str(name), self.target(name, value), value)

    def target(self, name: Any, value: Any = None) -> One:
        """Return what a name that is set stands for. Several values are given as one, which is like each of them."""
        names = self._names
        catalogue = names.catalogue
        if isinstance(name, str) and is_selection(name):
            self.outputs.extend(point.path for point in names.select("do", name).points)
            return One(every_one(name), sample_of(catalogue, name))
        literal = None if isinstance(value, dict) else value
        try:
            paths = names.outputs("do", name, literal) or [catalogue.commanded(names.target("do", name), literal)]
        except AttributeProblem:  # the rule's own error says why
            return One(plain_words(name))
        self.outputs.extend(paths)
        subject = at_paths(catalogue, paths, str(name))
        return One(subject.name, point_of(subject))

    def _set(self, word: str, target: One, value: Any) -> Phrase:
        point = target.point
        if is_expression(value):
            return self._computed(word, target, parse(value["expr"]))
        has_seconds = isinstance(value, dict) and "seconds" in value
        if has_seconds and point is not None and point.path[-1:] == (FADE,):
            return self._fade(word, point.path.parent, value)
        if isinstance(value, str) and _is_switched(point) and word_of(value) is not None:
            value = word_of(value)
        if point is not None and not isinstance(value, dict | list):
            with suppress(Misfit):
                value = Domain.of(point).fit(value)
        if verb := _VERBS.get((None if point is None else point.kind_name, str(value).removesuffix(".0"))):
            return say(verb, name=target.name)
        if isinstance(value, bool) and _is_switched(point):
            return say("turn {name} on" if value else "turn {name} off", name=target.name)
        return say("set {name} to {value}", name=target.name, value=self.value(value, point))

    def _computed(self, word: str, target: One, node: ast.expr) -> Phrase:
        match node:
            case ast.UnaryOp(ast.Not(), ast.Name(name)) if name == word:
                return say("toggle {name}", name=target.name)
            case ast.Call(ast.Name(limiter), [ast.BinOp(ast.Name(name), operator, ast.Constant(step)), limit]):
                template = _STEPPING.get((limiter, type(operator)))
                if template and name == word and type(step) in (int, float):
                    size = value_of(step, target.point, is_difference=True)
                    return say(template, name=target.name, step=size, limit=self._wording.term(limit, target.point))
        if self._wording.is_condition(node) and _is_switched(target.point):
            return say(
                "turn {name} on if {condition}, and else off", name=target.name, condition=self._wording.condition(node)
            )
        value = self._wording.term(node, target.point)
        return say(
            "set {name} to {value}", name=target.name, value=bracketed(value) if isinstance(node, ast.IfExp) else value
        )

    def _fade(self, word: str, lamp: Path, command: Mapping[str, Any]) -> Phrase:
        catalogue = self._names.catalogue
        parts = dict(command)
        seconds = parts.pop("seconds")
        name = one_at(catalogue, catalogue.main_of(lamp), word.removesuffix(f".{FADE}")).name
        time = duration(seconds) if type(seconds) in (int, float) else joined([self.value(seconds), "s"], " ")
        if parts.get("switch") is True:
            del parts["switch"]
        if parts in ({"switch": False}, {"brightness": 0}):
            return say("fade {name} out over {time}", name=name, time=time)
        if not parts:
            return say("fade {name} in over {time}", name=name, time=time)
        values = joined(self.value(value, catalogue.point(lamp / (part,))) for part, value in parts.items())
        return say("fade {name} to {value} over {time}", name=name, value=values, time=time)

    def _event(self, path: Path, payload: Any) -> Phrase:
        if path.is_below(_CALLS):
            call = say("call {service} in Home Assistant", service=str(Path(path[len(_CALLS) :])))
            return _with_details(call, [self.value(payload)] if payload else [])
        name = one_at(self._names.catalogue, path).name
        if payload is True:
            return say("trigger {name}", name=name)
        is_message = isinstance(payload, dict) and "message" in payload
        if is_message:
            return self._message(path, name, dict(payload))
        if path == DEFAULT_EVENTS:
            return say("send {message}", message=self.value(payload))
        return say("send {message} to {name}", message=self.value(payload), name=name)

    def _message(self, path: Path, name: Phrase, fields: dict[str, Any]) -> Phrase:
        buttons = self._buttons(fields.pop("actions")) if asks(path, fields) else None
        text = self.value(fields.pop("message"))
        if path == DEFAULT_EVENTS:
            phrase = say("send {message}" if buttons is None else "ask {message}", message=text)
        else:
            phrase = say("send {message} to {name}", message=text, name=name)
        if fields.get("priority") == "urgent":
            del fields["priority"]
            phrase = say("{action} as urgent", action=phrase)
        details = [] if buttons is None else [buttons]
        details += [
            joined([_KEYS_OF_MESSAGES.get(key, str(key)), self.value(value)], " ") for key, value in fields.items()
        ]
        return _with_details(phrase, details)

    def _buttons(self, given: Any) -> Phrase:
        try:
            buttons = read_buttons(given)
        except AttributeProblem:  # they are computed
            return self.value(given)
        self._titles.update((button.action, button.title) for button in buttons)
        return joined((button.title for button in buttons), " / ")

    def value(self, given: Any, point: Point | None = None) -> Phrase:
        """Word a constant, an expression or a template, also inside maps and lists."""
        match given:
            case {"expr": text} if len(given) == 1:
                return self._wording.term(parse(text), point)
            case {"template": str(text)} if len(given) == 1:
                return quoted(joined(self._pieces(text), ""))
            case {"red": int(), "green": int(), "blue": int()} if len(given) == 3:
                return value_of(given)
            case dict() if given:
                return joined(joined([plain_words(key), self._inner(item)], " ") for key, item in given.items())
            case list() if given:
                return joined(map(self._inner, given))
            case dict() | list():
                return say("nothing")
        return literal_value(given, point)

    def _inner(self, item: Any) -> Phrase:
        is_nested = isinstance(item, dict | list) and len(item) > 1
        return bracketed(self.value(item)) if is_nested else self.value(item)

    def _pieces(self, template: str) -> Iterator[Phrase]:
        for number, piece in enumerate(PLACEHOLDER.split(template)):
            if number % 2 == 0:
                yield piece
            elif TIME_FORMAT.fullmatch(piece.strip()):
                yield _in_square_brackets(say("the time") if "%H" in piece or "%I" in piece else say("the date"))
            else:
                yield _in_square_brackets(self._wording.term(parse(piece.strip())))


def _is_switched(point: Point | None) -> bool:
    """Return True for a value whose states are called on and off, and for one that nothing describes."""
    if point is None or Domain.of(point).type is None:
        return True
    return point.kind is not None and point.kind.states == ("off", "on")


def _in_square_brackets(phrase: Phrase) -> Phrase:
    return joined(["[", phrase, "]"], "")


def _with_details(phrase: Phrase, details: list[Phrase]) -> Phrase:
    return joined([phrase, bracketed(joined(details))], " ") if details else phrase
