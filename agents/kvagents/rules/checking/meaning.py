"""Spells out how a rule was read. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from kvagents.framework.planning.expression import Expression, with_names
from kvagents.framework.planning.moments import Moment
from kvagents.rules.checking.returns import ends_of_holds
from kvagents.rules.parsing.rule import Earlier, Rule, Send, Step, Write
from kvnode.model.literals import literal_text


def meaning_of(rule: Rule) -> Iterator[str]:
    """Yield a line for each condition, duration and action, and for each value that other rules set too."""
    spelled = partial(_spelled, rule)

    def action(act: Write | Send) -> str:
        value = value_text(rule, act)
        if isinstance(act.value, Earlier):
            return f"{value} {act.path}"
        return f"send {value} to {act.path}" if isinstance(act, Send) else f"{act.path} = {value}"

    def sequence(steps: Sequence[Step]) -> Iterator[str]:
        while steps:
            step, steps = steps[0], steps[1:]
            if step.length is not None:
                yield f"wait {'at most ' if step.until else ''}{spelled(step.length)} s"
            if step.until is not None or (step.wait_s and step.length is None):
                yield "wait " + (f"{step.wait_s:g} s" if step.until is None else f"until {spelled(step.until)}")
            yield from map(action, step.acts)
            for number, case in enumerate(step.cases):
                yield "else" if case.condition is None else f"{'else ' if number else ''}if {spelled(case.condition)}"
                yield from (f"  {line}" for line in sequence(steps[: case.size]))
                steps = steps[case.size :]

    yield from _causes(rule)
    for edge in rule.edges:
        length = f"{edge.for_s:g}" if edge.length is None else spelled(edge.length)
        yield f"when {spelled(edge.condition)} becomes true" + (f" for {length} s" if edge.for_s else "")
    for key, condition in (("while", rule.condition), ("if", rule.only_if), ("until", rule.until)):
        if condition is not None:
            yield f"{key} {spelled(condition)}"
    for key, seconds in (("for", rule.for_s), ("linger", rule.linger_s), ("repeat", rule.repeat_s)):
        if seconds:
            yield f"{key} {seconds:g} s"
    for key, steps in (("compute" if rule.computes else "do", rule.do), ("else", rule.otherwise)):
        yield from (f"{key}: {line}" for line in sequence(steps))
    yield from ends_of_holds(rule)
    yield from rule.left_out
    yield from map(str, rule.orders)


def value_text(rule: Rule, act: Write | Send) -> str:
    """Spell out the value of an action."""
    if isinstance(act.value, Earlier):
        return "restore"
    return _spelled(rule, act.value) if isinstance(act.value, Expression) else literal_text(act.value)


def _spelled(rule: Rule, expression: Expression) -> str:
    meanings = {**rule.inputs, **rule.recent, "True": "true", "False": "false"}
    return with_names(expression.meaning, lambda name: str(meanings.get(name, name)))


def _causes(rule: Rule) -> Iterator[str]:
    if rule.when:
        first = ", from the first value on" if rule.takes_first else ""
        yield f"when {', '.join(map(str, rule.when.values()))}{first}"
    if rule.at:
        yield "at " + ", ".join(str(time) if isinstance(time, Moment) else text for text, time in rule.at)
    if rule.during:
        yield "during " + " or ".join(map(str, rule.during))
