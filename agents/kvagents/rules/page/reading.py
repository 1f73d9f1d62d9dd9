"""Reads a rule's entry into the form of the editor. Pure."""

from __future__ import annotations

import ast
import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from kvagents.framework import AttributeProblem, attribute_errors
from kvagents.framework.planning import moments
from kvagents.framework.planning.time_attributes import read_seconds
from kvagents.rules.page import shapes
from kvagents.rules.page.shapes import Action, Change, Condition, Form, Test
from kvagents.rules.parsing.catalogue import is_selection
from kvagents.rules.parsing.names import Names, as_list
from kvagents.rules.parsing.rule import CAUSE, OWN_NAMES
from kvagents.rules.parsing.values import PLACEHOLDER
from kvnode.data.text.value_text import to_data
from kvnode.model.kinds import kind
from kvnode.model.literals import WORDS, Domain, Misfit
from kvnode.model.points import Point
from kvnode.model.times_of_day import split_days, time_text
from kvnode.model.weeks import WEEK

NAME: Final = r"[^\W\d]\w*(?:\.\w+)*"
_QUOTED: Final = r"""'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*\""""
_NUMBER: Final = r"-?\d+(?:\.\d+)?"
_TOKEN: Final = re.compile(rf"{_QUOTED}|[()]|\|\||(?<![\w.])(?:and|or|OR|if)(?![\w.])")
_STATE: Final = re.compile(rf"(not\s+)?({NAME})")
_COMPARISON: Final = re.compile(
    rf"({NAME})\s*([<>=!]=|[<>])\s*({_QUOTED}|{_NUMBER}(?: ?[°%A-Za-z]+)?|{'|'.join(WORDS)})"
)
_BY_DAY: Final = re.compile(rf"({_NUMBER}) <= hour < ({_NUMBER})")
_BY_NIGHT: Final = re.compile(rf"hour >= ({_NUMBER}) or hour < ({_NUMBER})")
_DAYS: Final = re.compile(r"day_of_week (?:== '(\w+)'|in \(((?:'\w+',? ?)+)\))")
_EDGES: Final[Mapping[str, Any]] = {"==": "becomes", ">": "rises", "<": "falls"}
_TREND: Final = re.compile(rf"change_over\(({NAME}), ?([^()]+)\) (>= |<= -)(\d+(?:\.\d+)?)")
_ANSWER: Final = re.compile(rf"answer == ({_QUOTED})")
_FROM_VALUE: Final = re.compile(rf"({NAME})(?: ([-+]) (\d+) min)?")
UNTIL_ANSWERED: Final = " or until answered"
URGENT: Final = {"priority": "urgent"}
_ALL_IN: Final = re.compile(r"(light|blind) in (.+)")


def read_form(entry: Mapping[str, Any], names: Names) -> Form | None:
    """Return the form of a rule, or None if only its text can show it."""
    if "compute" in entry:
        return None
    try:
        return _Reader(names, entry.get("use", {})).form(entry)
    except AttributeProblem:
        return None


def outer_words(text: str) -> list[re.Match[str]]:
    """Find the connectives of an expression that are outside brackets and quotes."""
    depth, words = 0, []
    for token in _TOKEN.finditer(text):
        if token[0] in "()":
            depth += 1 if token[0] == "(" else -1
        elif depth == 0 and token[0][0] not in "'\"":
            words.append(token)
    return words


def _split(text: str, word: str) -> list[str]:
    """Split an expression at ``and`` or ``or``, unless something else binds less tightly."""
    text = _bare(text)
    words = outer_words(text)
    if any(token[0] not in (word, "and") for token in words):
        return [text]
    cuts = [token for token in words if token[0] == word]
    starts, ends = [0, *(cut.end() for cut in cuts)], [*(cut.start() for cut in cuts), len(text)]
    return [_bare(text[start:end]) for start, end in zip(starts, ends, strict=True)]


def _bare(text: str) -> str:
    """Remove the brackets around a whole expression."""
    text = text.strip()
    if not text.startswith("("):
        return text
    depth = 0
    for token in _TOKEN.finditer(text):
        depth += {"(": 1, ")": -1}.get(token[0], 0)
        if depth == 0:
            return _bare(text[1:-1]) if token.end() == len(text) else text
    return text


def _text(given: Any) -> str:
    return str(given).lower() if isinstance(given, bool) else str(given)


def _clock(hours: float) -> str | None:
    minutes = round(hours * 60)
    if not 0 <= minutes < 24 * 60 or abs(minutes - hours * 60) > 0.01:
        return None
    return f"{minutes // 60:02}:{minutes % 60:02}"


def _time(clock: moments.Clock) -> shapes.Time | None:
    if clock.sun is None:
        text = _clock(clock.offset_s / 3600)
        return None if text is None else shapes.Time(text)
    if clock.offset_s % 60:
        return None
    return shapes.Time(sun="sunset" if clock.sun == "sunset" else "sunrise", minutes=int(clock.offset_s // 60))


def _at(text: str) -> shapes.At | shapes.Every | shapes.WrittenCause:
    with suppress(moments.MomentError, AttributeProblem):
        if text.startswith("every "):
            return shapes.Every(read_seconds({"at": text.removeprefix("every ")}, "at"))
        moment = moments.Moment.parse(text)
        if (time := _time(moment.clock)) is not None:
            return shapes.At(time, sorted(moment.days))
    return shapes.WrittenCause("at", text)


def _span(text: str) -> shapes.Span | shapes.WrittenCause:
    with suppress(moments.MomentError):
        span = moments.Span.parse(text)
        begin, end = _time(span.begin), _time(span.end)
        if begin is not None and end is not None:
            return shapes.Span(begin, end, sorted(span.days))
    return shapes.WrittenCause("during", text)


def _test_of_time(text: str) -> Test | None:
    if text in ("sun < 0", "sun > 0"):
        return shapes.Daylight(text == "sun > 0")
    for pattern in (_BY_DAY, _BY_NIGHT):
        if found := pattern.fullmatch(text):
            begin, end = _clock(float(found[1])), _clock(float(found[2]))
            if begin is not None and end is not None and (begin < end) == (pattern is _BY_DAY):
                return shapes.Hours(begin, end)
    if found := _DAYS.fullmatch(text):
        days = re.findall(r"\w+", found[1] or found[2])
        if set(days) <= set(moments.DAYS):
            return shapes.Weekdays(sorted(map(moments.DAYS.index, days)))
    return None


def _constant(point: Point, text: str) -> shapes.Constant | None:
    """Read a constant of an expression as a value of a point."""
    domain = Domain.of(point)
    is_quoted = text[0] in "'\""
    if domain.type is None and not is_quoted:
        return None
    try:
        value = domain.fit(ast.literal_eval(text) if is_quoted else text)
    except (Misfit, ValueError, SyntaxError):
        return None
    return value if isinstance(value, bool | int | float) or is_quoted or domain.options else None


def _answer(text: str) -> shapes.Answer | None:
    if parsed := _ANSWER.fullmatch(text):
        with suppress(ValueError, SyntaxError):
            return shapes.Answer(ast.literal_eval(parsed[1]))
    return None


def _wait(step: Any) -> shapes.Wait:
    """Read a delay. Raises AttributeProblem."""
    if isinstance(step, str) and step.endswith(UNTIL_ANSWERED):
        return shapes.Wait(read_seconds({"do": step.removesuffix(UNTIL_ANSWERED)}, "do"), until_answered=True)
    return shapes.Wait(read_seconds({"do": step}, "do"))


def _other(value: Any, *, whole: bool = False) -> shapes.OtherAction:
    return shapes.OtherAction(json.dumps(to_data(value)), whole)


class _Reader:
    def __init__(self, names: Names, use: Mapping[str, Any]) -> None:
        self._use: Final = use
        self._names: Final = names

    def form(self, entry: Mapping[str, Any]) -> Form:
        clauses = _split(_text(entry["if"]), "and") if "if" in entry else []
        when = as_list(entry.get("when", []))
        with attribute_errors("at"):
            at = [time_text(text) for text in as_list(entry.get("at", []))]
        has_several = len(when) + len(at) > 1
        changes: list[Change | shapes.Trend | shapes.People | shapes.WrittenCause] = []
        for item in when:
            changes += [self._edge(item)] if isinstance(item, dict) else self._changes(str(item), clauses, has_several)
        return Form(
            is_state=not when and not at and bool(entry.keys() & {"while", "during"}),
            causes=[*changes, *(self._at_value(text) or _at(text) for text in at)],
            state=self._whole_condition(entry.get("while")),
            spans=[_span(str(text)) for text in as_list(entry.get("during", []))],
            until=self._whole_condition(entry.get("until")),
            for_s=read_seconds(entry, "for"),
            linger_s=read_seconds(entry, "linger"),
            random_s=read_seconds(entry, "random"),
            repeat_s=read_seconds(entry, "repeat"),
            only_if=self._condition(clauses),
            do=self._actions(entry.get("do", [])),
            otherwise=self._actions(entry.get("else", [])),
        )

    def _point(self, name: str) -> Point | None:
        """Return the one declared point that a name stands for."""
        if name in (*OWN_NAMES, CAUSE) and name not in self._names.use:
            return None
        try:
            paths = self._names.meanings(name)
        except AttributeProblem:
            return None
        if len(paths) != 1 or paths[0] not in self._names.catalogue:
            return None
        point = self._names.catalogue.point(paths[0])
        return None if point.kind_name == WEEK else point

    def _at_value(self, text: str) -> shapes.At | None:
        """Read a time such as ``alarm - 20 min mon-fri``."""
        try:
            text, days = split_days(text)
        except moments.MomentError:
            return None
        parsed = _FROM_VALUE.fullmatch(text)
        if parsed is None or (point := self._point(parsed[1])) is None:
            return None
        minutes = int(parsed[2] + parsed[3]) if parsed[2] else 0
        return shapes.At(shapes.Time(minutes=minutes, path=str(point.path), name=parsed[1]), sorted(days))

    def _changes(self, name: str, clauses: list[str], has_several: bool) -> list[Change | shapes.WrittenCause]:
        """Read an item of ``when``. The clause that selects its values is taken out of `clauses`."""
        point = self._point(name)
        if point is None:
            return [shapes.WrittenCause("when", name)]
        for clause in clauses:
            alternatives = _split(clause, "or")
            if has_several and alternatives.pop(0) != f"{CAUSE} != {name!r}":
                continue
            changes = [self._change(point, name, text) for text in alternatives]
            if changes and None not in changes:
                clauses.remove(clause)
                return [change for change in changes if change is not None]
        return [Change(str(point.path), name=name)]

    def _edge(self, item: Mapping[str, Any]) -> Change | shapes.Trend | shapes.People | shapes.WrittenCause:
        test = self._test(_text(item.get("becomes")))
        if isinstance(test, shapes.Trend | shapes.People) and item.keys() == {"becomes"}:
            return test
        if isinstance(test, shapes.Comparison) and test.sign in _EDGES and item.keys() <= {"becomes", "for"}:
            with suppress(AttributeProblem):
                return Change(test.path, _EDGES[test.sign], test.value, read_seconds(item, "for"), True, test.name)
        return shapes.WrittenCause("when", json.dumps(to_data(item)), is_json=True)

    def _change(self, point: Point, name: str, text: str) -> Change | None:
        path = str(point.path)
        if text in ("value", "not value") and Domain.of(point).type in ("boolean", "event"):
            return Change(path, "becomes", text == "value", name=name)
        found = _COMPARISON.fullmatch(text)
        if found and (found[1], found[2]) == ("value", "==") and (value := _constant(point, found[3])) is not None:
            return Change(path, "becomes", value, name=name)
        return None

    def _whole_condition(self, given: Any) -> Condition:
        return self._condition([] if given is None else _split(_text(given), "and"))

    def _condition(self, clauses: list[str]) -> Condition:
        if len(clauses) == 1 and _test_of_time(clauses[0]) is None:
            alternatives = _split(clauses[0], "or")
            if len(alternatives) > 1:
                return Condition([self._test(text) for text in alternatives], "or")
        return Condition([self._test(text) for text in clauses])

    def _test(self, text: str) -> Test:
        is_renamed = not self._names.use.keys().isdisjoint(("hour", "sun", "day_of_week"))
        if not is_renamed and (test := _test_of_time(text)) is not None:
            return test
        if (found := _STATE.fullmatch(text)) and (point := self._point(found[2])):
            if Domain.of(point).type == "boolean":
                return shapes.Comparison(str(point.path), "==", found[1] is None, found[2])
        elif (found := _COMPARISON.fullmatch(text)) and (point := self._point(found[1])):
            value = _constant(point, found[3])
            sign: Any = found[2]
            if isinstance(value, bool) and sign in ("==", "!="):
                return shapes.Comparison(str(point.path), "==", value == (sign == "=="), found[1])
            if value is not None and not isinstance(value, bool) and (sign in ("==", "!=") or type(value) is not str):
                return shapes.Comparison(str(point.path), sign, value, found[1])
        return self._trend(text) or self._people(text) or _answer(text) or shapes.Formula(text)

    def _trend(self, text: str) -> shapes.Trend | None:
        parsed = _TREND.fullmatch(text)
        if parsed is None:
            return None
        name, period, sign, amount = parsed.groups()
        point = self._point(name)
        if point is None or not float(amount):
            return None
        try:
            within_s = read_seconds({"period": period}, "period")
        except AttributeProblem:
            return None
        return shapes.Trend(str(point.path), "rises" if sign == ">= " else "falls", float(amount), within_s, name)

    def _people(self, text: str) -> shapes.People | None:
        parsed = _STATE.fullmatch(text)
        if parsed is None or self._use.get(parsed[2]) != shapes.ANYONE:
            return None
        return shapes.People(is_home=parsed[1] is None, name=parsed[2])

    def _actions(self, given: Any) -> list[Action]:
        actions: list[Action] = []
        for step in as_list(given):
            own = list(self._step(step))
            if own:
                own[0].begins_step = True
            actions += own
        return actions

    def _step(self, step: Any) -> Iterator[Action]:
        if not isinstance(step, dict):
            try:
                yield _wait(step)
            except AttributeProblem:
                yield _other(step, whole=True)
        elif step.keys() & {"if", "then", "choose"}:
            yield self._branch(step) or _other(step, whole=True)
        else:
            for name, value in step.items():
                if name == "event" and isinstance(value, dict):
                    yield from (self._event(str(to), sent) or _other({name: {to: sent}}) for to, sent in value.items())
                else:
                    yield self._set(str(name), value) or _other({name: value})

    def _branch(self, step: Mapping[Any, Any]) -> shapes.Branch | None:
        own = {key: value for key, value in step.items() if key != "else"}
        cases = list(as_list(own["choose"])) if own.keys() == {"choose"} else [own]
        otherwise = step.get("else", [])
        if cases and "else" not in step and isinstance(cases[-1], dict) and cases[-1].keys() == {"else"}:
            otherwise = cases.pop()["else"]
        if not cases or not all(isinstance(case, dict) and case.keys() == {"if", "then"} for case in cases):
            return None
        read = [shapes.Case(self._whole_condition(case["if"]), self._actions(case["then"])) for case in cases]
        return shapes.Branch(read, self._actions(otherwise))

    def _event(self, to: str, sent: Any) -> Action | None:
        if f"{to}.".startswith("home.notify.") and (message := self._message(to, sent)) is not None:
            return message
        point = self._point(to)
        if sent is True and point is not None and point.is_event and point.source is None:
            return shapes.Set(str(point.path), "press", name=to)
        return None

    def _message(self, to: str, sent: Any) -> shapes.Message | None:
        fields = dict(sent) if isinstance(sent, dict) and "message" in sent else {"message": sent}
        content = fields.pop("message")
        buttons = fields.pop("actions", [])
        if not isinstance(buttons, list) or not all(isinstance(button, str) for button in buttons):
            return None
        is_urgent = fields == URGENT
        if fields and not is_urgent:
            return None
        match content:
            case str():
                return shapes.Message(content, to, buttons, is_urgent=is_urgent)
            case {"template": str(template)} if len(content) == 1 and PLACEHOLDER.search(template):
                text, values = self._labelled(template)
                is_template = PLACEHOLDER.search(text) is not None
                return shapes.Message(text, to, buttons, is_urgent=is_urgent, values=values, is_template=is_template)
        return None

    def _labelled(self, template: str) -> tuple[str, dict[str, shapes.Inserted]]:
        """Replace the placeholders that only name a point with its label."""
        values: dict[str, shapes.Inserted] = {}

        def with_label(placeholder: re.Match[str]) -> str:
            name = placeholder[1].strip()
            point = self._point(name) if re.fullmatch(NAME, name) else None
            if point is None:
                return placeholder[0]
            label = self._names.catalogue.label(point)
            inserted = shapes.Inserted(str(point.path), name)
            if f"[{label}]" in template or values.setdefault(label, inserted) != inserted:
                return placeholder[0]
            return f"[{label}]"

        return PLACEHOLDER.sub(with_label, template), values

    def _set(self, name: str, value: Any) -> Action | None:
        if name == "restore":
            point = self._point(value) if isinstance(value, str) else None
            return None if point is None else shapes.Set(str(point.path), "restore", name=value)
        if is_selection(name):
            return _all_in(name, value)
        point = self._output(name, value)
        if point is None:
            return None
        if value == {"expr": f"not {name}"} and Domain.of(point).type == "boolean":
            return shapes.Set(str(point.path), "toggle", name=name)
        is_colour = isinstance(value, dict) and value.keys() == {"red", "green", "blue"}
        if is_colour and all(type(channel) is int for channel in value.values()):
            return shapes.Set(str(point.path), "set", value, name)
        if not isinstance(value, bool | int | float | str):
            return None
        try:
            return shapes.Set(str(point.path), "set", Domain.of(point).fit(value), name)
        except Misfit:
            return None

    def _output(self, name: str, value: Any) -> Point | None:
        names = self._names
        literal = None if isinstance(value, dict) else value
        try:
            paths = names.outputs("do", name, literal) or [names.catalogue.commanded(names.target("do", name), literal)]
        except AttributeProblem:
            return None
        if len(paths) == 1 and (group := names.catalogue.group(paths[0])):
            return replace(group.points[0], path=paths[0])
        return names.catalogue.point(paths[0]) if len(paths) == 1 and paths[0] in names.catalogue else None


def _all_in(selection: str, value: Any) -> shapes.Lamps | shapes.Blinds | None:
    """Read a command for all lamps or all blinds of a place."""
    parts = _ALL_IN.fullmatch(selection)
    if parts is None:
        return None
    type, place = parts.groups()
    if type == "light":
        state = WORDS.get(_text(value))
        return None if state is None else shapes.Lamps(place, state)
    try:
        position = Domain(kind("cover"), "%").fit(value)
    except Misfit:
        return None
    return None if position is None else shapes.Blinds(place, position)
