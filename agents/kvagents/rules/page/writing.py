"""Writes the form of the editor back into a rule's entry. Pure.

Only the attributes whose part of the form has changed are written. All others stay as their author wrote them.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import count
from typing import Any, Final

from kvagents.framework.planning.moments import DAYS
from kvagents.rules.page import shapes
from kvagents.rules.page.reading import NAME, UNTIL_ANSWERED, URGENT, outer_words
from kvagents.rules.page.shapes import Action, Change, Condition, Form
from kvagents.rules.parsing.rule import CAUSE
from kvagents.rules.parsing.values import PLACEHOLDER
from kvnode.data.text.times import exact_duration
from kvnode.data.text.value_text import parse_json
from kvnode.model.weeks import days_text

_SIGNS: Final[Mapping[str, Any]] = {"becomes": "==", "rises": ">", "falls": "<"}


def edited(entry: Mapping[str, Any], before: Form, after: Form) -> dict[str, Any]:
    """Return the entry after its form has been changed. Raises ValueError."""
    former = _Writer(entry)
    old = former.attributes(before)
    writer = _Writer(entry)
    new = writer.attributes(after)
    result = {key: value for key, value in entry.items() if key in new or key not in old}
    result |= {key: value for key, value in new.items() if value != old.get(key)}
    use = {**entry.get("use", {}), **writer.aliases}
    for name in former.aliases.keys() - writer.aliases.keys():
        if not any(name in str(value) for key, value in result.items() if key != "use"):
            use.pop(name, None)
    if use:
        result["use"] = use
    elif entry.get("use"):
        del result["use"]
    return result


def _constant(value: shapes.Constant | None) -> str:
    if isinstance(value, str):
        return repr(value)
    if value is None:
        raise ValueError("a comparison lacks its value")
    if isinstance(value, bool):
        return str(value).lower()
    return str(int(value)) if value == int(value) else str(value)


def _on_days(text: str, days: Sequence[int]) -> str:
    return text if len(set(days)) == len(DAYS) else f"{text} {days_text(days)}"


def _hour(clock: str) -> str:
    """Round down, so that the minute itself is reached."""
    hours, minutes = map(int, clock.split(":"))
    return _constant(math.floor((hours + minutes / 60) * 10_000) / 10_000)


def _test_of_time(test: shapes.Hours | shapes.Weekdays | shapes.Daylight) -> str:
    match test:
        case shapes.Hours(begin, end):
            if begin < end:
                return f"{_hour(begin)} <= hour < {_hour(end)}"
            return f"hour >= {_hour(begin)} or hour < {_hour(end)}"
        case shapes.Weekdays(days):
            listed = ", ".join(repr(DAYS[day]) for day in sorted(set(days)))
            return f"day_of_week in ({listed})" if len(set(days)) > 1 else f"day_of_week == {listed}"
        case shapes.Daylight(is_up):
            return "sun > 0" if is_up else "sun < 0"


def _joined(texts: Sequence[str], word: str) -> str:
    if len(texts) == 1:
        return texts[0]
    return f" {word} ".join(f"({text})" if outer_words(text) else text for text in texts)


def _one_or_all(items: list[Any]) -> Any:
    return items[0] if len(items) == 1 else items


def _value_test(change: Change) -> str:
    if isinstance(change.value, bool):
        return "value" if change.value else "not value"
    return f"value == {_constant(change.value)}"


def _is_edge(change: Change) -> bool:
    return change.how in ("rises", "falls") or (change.how == "becomes" and (change.is_edge or change.for_s > 0))


class _Writer:
    """Writes one form. `aliases` are the names for paths and selections that an expression cannot spell."""

    def __init__(self, entry: Mapping[str, Any]) -> None:
        self.aliases: Final[dict[str, str]] = {}
        self._use: Final[dict[str, Any]] = dict(entry.get("use", {}))

    def attributes(self, form: Form) -> dict[str, Any]:
        written: dict[str, Any] = {}
        clauses: list[str] = []
        if form.is_state:
            written["while"] = self._condition(form.state)
            written["during"] = _one_or_all([self._span(span) for span in form.spans])
            written["for"] = form.for_s and exact_duration(form.for_s)
            written["linger"] = form.linger_s and exact_duration(form.linger_s)
        else:
            when, at, clauses = self._causes(form)
            written["when"] = _one_or_all(when)
            written["at"] = _one_or_all(at)
        if form.only_if.join == "and":
            clauses += [self._test(test) for test in form.only_if.tests]
        elif form.only_if.tests:
            clauses.append(self._condition(form.only_if))
        written["if"] = _joined(clauses, "and")
        written["random"] = form.random_s and exact_duration(form.random_s)
        written["repeat"] = form.repeat_s and exact_duration(form.repeat_s)
        written["until"] = self._condition(form.until)
        written["do"] = self._steps(form.do)
        written["else"] = self._steps(form.otherwise) if form.is_state else []
        return {key: value for key, value in written.items() if value}

    def _in_expression(
        self, item: shapes.Comparison | shapes.Set | shapes.Trend | shapes.Time | shapes.Inserted
    ) -> str:
        name = item.name or item.path
        if re.fullmatch(NAME, name) and (item.name or "." in name):
            return name
        return self._alias(item.path, (f"device{number}" for number in count(1)))

    def _alias(self, meaning: str, candidates: Iterable[str]) -> str:
        """Return the rule's name for a path or a selection, or else the first free one of the candidates."""
        known = self._use | self.aliases
        alias = next((name for name, given in known.items() if given == meaning), None)
        if alias is None:
            alias = next(name for name in candidates if name not in known)
        self.aliases[alias] = meaning
        return alias

    def _people(self, test: shapes.People) -> str:
        name = self._alias(shapes.ANYONE, (f"{test.name or 'anyone_home'}{number or ''}" for number in count()))
        return name if test.is_home else f"not {name}"

    def _trend(self, test: shapes.Trend) -> str:
        change = f"change_over({self._in_expression(test)}, {exact_duration(test.within_s)})"
        amount = _constant(test.amount)
        return f"{change} >= {amount}" if test.how == "rises" else f"{change} <= -{amount}"

    def _time(self, time: shapes.Time) -> str:
        base = self._in_expression(time) if time.path else time.sun
        if base is None:
            return time.clock
        if not time.minutes:
            return base
        return f"{base} {'+' if time.minutes > 0 else '-'} {abs(time.minutes)} min"

    def _span(self, span: shapes.Span | shapes.WrittenCause) -> str:
        if isinstance(span, shapes.WrittenCause):
            return span.text
        return _on_days(f"{self._time(span.begin)}..{self._time(span.end)}", span.days)

    def _causes(self, form: Form) -> tuple[list[Any], list[str], list[str]]:
        """Return the items of ``when`` and of ``at``, and the clauses that select the values of each point."""
        changes: dict[str, list[Change]] = {}
        names: dict[str, str] = {}
        edges = []
        at = []
        for cause in form.causes:
            if isinstance(cause, shapes.Trend | shapes.People) or (isinstance(cause, Change) and _is_edge(cause)):
                edges.append(self._edge(cause))
            elif isinstance(cause, Change):
                changes.setdefault(names.setdefault(cause.path, cause.name or cause.path), []).append(cause)
            elif isinstance(cause, shapes.At):
                at.append(_on_days(self._time(cause.time), cause.days))
            elif isinstance(cause, shapes.Every):
                at.append(f"every {exact_duration(cause.seconds)}")
            elif cause.is_json:
                edges.append(parse_json(cause.text))
            elif cause.key == "when":
                changes.setdefault(cause.text, [])
            else:
                at.append(cause.text)
        clauses = []
        for name, own in changes.items():
            if own and all(change.how != "changes" for change in own):
                others = [f"{CAUSE} != {name!r}"] if len(changes) + len(edges) + len(at) > 1 else []
                clauses.append(_joined([*others, *map(_value_test, own)], "or"))
        return [*changes, *edges], at, clauses

    def _edge(self, change: Change | shapes.Trend | shapes.People) -> dict[str, Any]:
        if not isinstance(change, Change):
            return {"becomes": self._test(change)}
        if change.value is None:
            raise ValueError("a comparison lacks its value")
        test = shapes.Comparison(change.path, _SIGNS[change.how], change.value, change.name)
        return {"becomes": self._test(test)} | ({"for": exact_duration(change.for_s)} if change.for_s else {})

    def _condition(self, condition: Condition) -> str:
        return _joined([self._test(test) for test in condition.tests], condition.join)

    def _test(self, test: shapes.Test) -> str:
        match test:
            case shapes.Comparison(value=bool(value)):
                name = self._in_expression(test)
                return name if value == (test.sign == "==") else f"not {name}"
            case shapes.Comparison():
                return f"{self._in_expression(test)} {test.sign} {_constant(test.value)}"
            case shapes.Trend():
                return self._trend(test)
            case shapes.People():
                return self._people(test)
            case shapes.Answer(button):
                return f"answer == {_constant(button)}"
            case shapes.Hours() | shapes.Weekdays() | shapes.Daylight():
                return _test_of_time(test)
            case shapes.Formula(text):
                return text.strip()

    def _steps(self, actions: Sequence[Action]) -> Any:
        steps: list[Any] = []
        gathering: dict[Any, Any] | None = None
        for action in actions:
            written = self._action(action)
            is_whole = isinstance(action, shapes.Wait | shapes.Branch) or getattr(action, "whole", False)
            if is_whole or not isinstance(written, dict):
                steps.append(written)
                gathering = None
                continue
            if gathering is None or action.begins_step or _collide(gathering, written):
                gathering = {}
                steps.append(gathering)
            for key, value in written.items():
                gathering[key] = gathering[key] | value if key in gathering else value
        if steps and not isinstance(steps[-1], dict):
            steps.append({})  # a last delay needs a step to wait for
        return _one_or_all(steps)

    def _action(self, action: Action) -> Any:
        match action:
            case shapes.Set(how="toggle"):
                name = self._in_expression(action)
                return {name: {"expr": f"not {name}"}}
            case shapes.Set(how="restore"):
                return {"restore": action.name or action.path}
            case shapes.Set(how="press"):
                return {"event": {action.name or action.path: True}}
            case shapes.Set():
                return {action.name or action.path: action.value}
            case shapes.Lamps():
                return {f"light in {action.place}": action.value}
            case shapes.Blinds():
                return {f"blind in {action.place}": action.value}
            case shapes.Message():
                return {"event": {action.to: self._message(action)}}
            case shapes.Wait():
                return exact_duration(action.seconds) + (UNTIL_ANSWERED if action.until_answered else "")
            case shapes.OtherAction():
                return parse_json(action.json)
            case shapes.Branch():
                return self._branch(action)

    def _message(self, message: shapes.Message) -> Any:
        text = message.text
        for label, inserted in message.values.items():
            if f"[{label}]" in text:
                text = text.replace(f"[{label}]", "{{ " + self._in_expression(inserted) + " }}")
        has_values = message.is_template or text != message.text
        content = {"template": text} if has_values and PLACEHOLDER.search(text) else text
        fields: dict[str, Any] = {}
        if message.buttons:
            fields["actions"] = message.buttons
        if message.is_urgent:
            fields |= URGENT
        return {"message": content, **fields} if fields else content

    def _branch(self, branch: shapes.Branch) -> dict[str, Any]:
        cases = [
            {"if": self._condition(case.condition), "then": self._steps(case.actions) or {}} for case in branch.cases
        ]
        step: dict[str, Any] = cases[0] if len(cases) == 1 else {"choose": cases}
        if branch.otherwise:
            step["else"] = self._steps(branch.otherwise)
        return step


def _collide(step: Mapping[Any, Any], more: Mapping[Any, Any]) -> bool:
    """Return True if one map cannot hold both. Events to different paths share their key."""
    for key in step.keys() & more.keys():
        are_events = key == "event" and isinstance(step[key], dict) and isinstance(more[key], dict)
        if not are_events or step[key].keys() & more[key].keys():
            return True
    return False
