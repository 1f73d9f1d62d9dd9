"""Words an expression, as a condition or as a value. Pure.

It works on the expression as it was written, so that ``2 kW`` stays 2 kW. A negation is moved inwards: the opposite of
``a and b < 3`` is "a is off or b is at least 3". That also holds for unknown values.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import Any, Final

from kvagents.framework.planning.calculations import is_quantity, literal_of
from kvagents.framework.planning.expression import ExpressionError, written_tree
from kvagents.framework.planning.moments import DAYS
from kvagents.framework.planning.time_attributes import read_seconds
from kvagents.rules.page.shapes import ANYONE
from kvagents.rules.page.wording import vocabulary as words
from kvagents.rules.page.wording.phrases import (
    Phrase,
    amount,
    bracketed,
    days_of,
    duration,
    joined,
    plain_words,
    quoted,
    say,
    time_of_day,
    value_of,
)
from kvagents.rules.page.wording.subjects import Combined, One, Scope, Several, Subject, things
from kvagents.rules.parsing.recent import CALL, FUNCTIONS, SINCE
from kvagents.rules.parsing.rule import ANSWER, ANSWERED, CAUSE, CONSTANTS, FIELD
from kvnode.model.literals import WORDS, Domain, Misfit, is_true
from kvnode.model.points import Point

_NO_LITERAL: Final = object()
_KEEP_THE_UNIT: Final = ("min", "max", "clamp", "round", "floor", "ceil", "int", "float", "next")
_OF_READINGS: Final = ("mean_over", "min_over", "max_over")


def parse(given: Any) -> ast.expr:
    """Parse an expression of a rule. Periods become seconds. Raises ExpressionError or AttributeProblem."""
    text = str(given).lower() if isinstance(given, bool) else str(given)
    return written_tree(CALL.sub(_with_seconds, text))


def _with_seconds(call: re.Match[str]) -> str:
    name, comma, period = (call["arguments"] or "").partition(",")
    if not comma:
        return call[0]
    return f"{call['how']}({name}, {read_seconds({'period': period.strip()}, 'period'):f})"


def operands(node: ast.expr, operator: type[ast.boolop]) -> list[ast.expr]:
    """Split an expression at ``and`` or at ``or``."""
    if isinstance(node, ast.BoolOp) and isinstance(node.op, operator):
        return [operand for part in node.values for operand in operands(part, operator)]
    return [node]


def literal_value(value: Any, point: Point | None) -> Phrase:
    """Word a constant as a value of a point."""
    if point is not None:
        with suppress(Misfit):
            value = Domain.of(point).fit(value)
    if value is None:
        return say("nothing")
    is_free_text = isinstance(value, str) and (point is None or point.kind_name != "time_of_day")
    return quoted(value) if is_free_text else value_of(value, point)


class Wording:
    """Words the expressions of one scope."""

    def __init__(self, scope: Scope) -> None:
        self._scope: Final = scope

    # -- conditions ------------------------------------------------------------------------------------------------

    def condition(self, node: ast.expr, holds: bool = True) -> Phrase:
        """Word the statement that an expression is true, or that it is false."""
        return self._statement(node, holds)[0]

    def _statement(self, node: ast.expr, holds: bool) -> tuple[Phrase, str]:
        """Return a statement, and the word that joins its parts, if it has any."""
        match node:
            case ast.UnaryOp(ast.Not(), operand):
                return self._statement(operand, not holds)
            case ast.BoolOp(operator):
                is_and = isinstance(operator, ast.And)
                parts = self._with_ranges(operands(node, type(operator)), holds, is_and=is_and)
                return _connected(list(parts), "and" if is_and == holds else "or")
            case ast.Compare():
                return self._chain(node, holds)
            case ast.Name(name) if isinstance(subject := self._scope.find(name), Several):
                return self.state(subject, holds), _connective(subject, holds)
        return self._truth(node, holds), ""

    def _truth(self, node: ast.expr, holds: bool) -> Phrase:
        if (literal := self.literal(node)) is not _NO_LITERAL:
            return say("{a} is {b}", a=value_of(is_true(literal)), b=value_of(holds))
        match node:
            case ast.Name() if self._is_own(node, ANSWERED):
                return say("someone has answered") if holds else say("nobody has answered")
            case ast.Name(name):
                return self.state(self._subject(name), holds)
            case ast.Call(ast.Name("known"), [argument]):
                return say("{a} is known" if holds else "{a} is not known", a=self._operand(argument))
            case ast.Call(ast.Name("holds"), [argument]):
                template = "it is certain that {condition}" if holds else "it is not certain that {condition}"
                return say(template, condition=self._enclosed(argument))
            case ast.Call(ast.Name("bool"), [argument]):
                return self._enclosed(argument, holds)
            case ast.IfExp(test, body, otherwise):
                gaps = {"a": self._enclosed(body, holds), "b": self._enclosed(otherwise, holds)}
                return bracketed(say("{a} if {condition}, otherwise {b}", condition=self.condition(test), **gaps))
        return say("{a} is not {b}" if holds else "{a} is {b}", a=self.term(node), b=amount(0))

    def _enclosed(self, node: ast.expr, holds: bool = True) -> Phrase:
        phrase, connective = self._statement(node, holds)
        return bracketed(phrase) if connective else phrase

    def state(self, subject: Subject, holds: bool) -> Phrase:
        """Word the statement that a value counts as true, or as false."""
        if isinstance(subject, Combined):
            return self._combined_state(subject, holds)
        if isinstance(subject, Several):
            members = (self.state(member, holds) for member in subject.members)
            return joined(members, _connective(subject, holds))
        if subject.senses_motion:
            return say("{name} detects motion" if holds else "{name} detects no motion", name=subject.name)
        point = subject.point
        sort = None if point is None else Domain.of(point).type
        if sort == "event":
            return say("{name} is pressed" if holds else "{name} is not pressed", name=subject.name)
        if sort == "number":
            return say("{a} is not {b}" if holds else "{a} is {b}", a=subject.name, b=value_of(0, point))
        return say("{a} is {b}", a=subject.name, b=value_of(holds, point))

    def _combined_state(self, subject: Combined, holds: bool) -> Phrase:
        if f"{subject.how} {subject.selection}" == ANYONE and not subject.where:
            return say("someone is at home") if holds else say("nobody is at home")
        if (subject.how, holds) not in words.QUANTIFIERS:
            return say("{a} is not {b}" if holds else "{a} is {b}", a=self.name_of(subject), b=amount(0))
        members = say(words.QUANTIFIERS[subject.how, holds], things=things(subject.selection))
        test = parse(subject.where or "value")
        if _names_value_once(test):
            return _about(One(members, subject.sample)).condition(test)
        return say("for {things} it is so that {condition}", things=members, condition=_of_member(subject, test))

    def _with_ranges(self, parts: Sequence[ast.expr], holds: bool, *, is_and: bool) -> Iterator[tuple[Phrase, str]]:
        """Word the parts of a connective. Two limits of the hour become one range."""
        rest = list(parts)
        while rest:
            hours = self._hours(*rest[:2]) if len(rest) > 1 else None
            if hours is not None and (hours[0] < hours[1]) == is_and and hours[0] != hours[1]:
                yield _between(*hours, holds), ""
                del rest[:2]
            else:
                yield self._statement(rest.pop(0), holds)

    def _hours(self, first: ast.expr, second: ast.expr) -> tuple[float, float] | None:
        """Return the limits in ``hour >= 22`` and ``hour < 6``."""
        limits = {}
        for node in (first, second):
            if isinstance(node, ast.Compare) and len(node.ops) == 1:
                left, sign, right = self._subject_first(node.left, node.ops[0], node.comparators[0])
                if self._is_own(left, "hour"):
                    limits[sign] = _hour_in(right)
        begin = limits.get(ast.GtE)
        end = limits.get(ast.Lt)
        return None if begin is None or end is None else (begin, end)

    def _chain(self, node: ast.Compare, holds: bool) -> tuple[Phrase, str]:
        sides = pairwise([node.left, *node.comparators])
        links = [ast.Compare(left, [sign], [right]) for sign, (left, right) in zip(node.ops, sides, strict=True)]
        if len(links) > 1:
            return self._statement(ast.BoolOp(ast.And(), [*links]), holds)
        left, sign, right = self._subject_first(node.left, node.ops[0], node.comparators[0])
        if sign in (ast.Eq, ast.NotEq) and isinstance(truth := self._truth_in(right, left), bool):
            return self._statement(left, holds == (truth == (sign is ast.Eq)))
        return self._comparison(left, sign if holds else words.OPPOSITES[sign], right), ""

    def _subject_first(self, left: ast.expr, sign: ast.cmpop, right: ast.expr) -> tuple[ast.expr, type, ast.expr]:
        is_reversed = self.literal(left) is not _NO_LITERAL and self.literal(right) is _NO_LITERAL
        if is_reversed and type(sign) in words.MIRRORED:
            return right, words.MIRRORED[type(sign)], left
        return left, type(sign), right

    def _truth_in(self, node: ast.expr, compared: ast.expr) -> Any:
        """Return a literal as a boolean, if it is compared with something that is on or off."""
        literal = self.literal(node)
        point = self._point(compared)
        if point is None:
            return literal
        with suppress(Misfit):
            return Domain.of(point).fit(literal) if Domain.of(point).type in ("boolean", "event") else None
        return None

    def _comparison(self, left: ast.expr, sign: type, right: ast.expr) -> Phrase:
        if sign in (ast.In, ast.NotIn) and not isinstance(right, ast.Tuple | ast.List):
            if self.literal(right) is _NO_LITERAL:
                template = "{a} contains {b}" if sign is ast.In else "{a} does not contain {b}"
                return say(template, a=self.term(right), b=self.term(left))
            right = ast.Tuple([right])
        if sign in (ast.Eq, ast.NotEq, ast.In, ast.NotIn):
            options = right.elts if isinstance(right, ast.Tuple | ast.List) else [right]
            return self._membership(left, options, holds=sign in (ast.Eq, ast.In))
        return self._idiom(left, sign, right) or say(
            words.COMPARISONS[sign], a=self.term(left), b=self.beside(right, left)
        )

    def _membership(self, left: ast.expr, options: Sequence[ast.expr], *, holds: bool) -> Phrase:
        literals = [self.literal(option) for option in options]
        if self._is_own(left, "day_of_week") and all(literal in DAYS for literal in literals):
            days = days_of(map(DAYS.index, literals), "or")
            return say("it is {days}" if holds else "it is not {days}", days=days)
        if self._is_own(left, CAUSE) and all(literal in self._scope.causes for literal in literals):
            causes = joined((self._scope.causes[literal] for literal in literals), "or")
            return say("it was started {how}" if holds else "it was not started {how}", how=causes)
        if self._is_own(left, ANSWER) and literals == [""]:
            return say("nobody has answered") if holds else say("someone has answered")
        values = joined((self.beside(option, left) for option in options), "or") if options else say("nothing")
        return say("{a} is {b}" if holds else "{a} is not {b}", a=self.term(left), b=values)

    def _idiom(self, left: ast.expr, sign: type, right: ast.expr) -> Phrase | None:
        """Word a test of the time, the daylight or the past as people say it."""
        number, unit = literal_of(right)
        if number is None:
            return None
        if self._is_own(left, "hour") and (hour := _hour_in(right)) is not None:
            return say(words.HOURS[sign], time=_clock(hour))
        if self._is_own(left, "sun") and number == 0:
            return say("it is dark outside") if sign in (ast.Lt, ast.LtE) else say("it is light outside")
        match left:
            case ast.Call(ast.Name("since"), [name]) if sign is ast.Gt:
                return say(
                    "{name} has not changed for over {time}", name=self.term(name), time=self.beside(right, left)
                )
            case ast.Call(ast.Name("change_over"), [name, ast.Constant(float(period))]) if number:
                if template := words.TRENDS.get((sign, number > 0)):
                    size = amount(abs(number), unit)
                    if unit is None:
                        size = value_of(abs(number), self._point(name), is_difference=True)
                    return say(template, name=self.term(name), amount=size, time=duration(period))
        return None

    # -- values ----------------------------------------------------------------------------------------------------

    def literal(self, node: ast.expr) -> Any:
        """Return the value of a constant, or else an object that equals nothing."""
        match node:
            case ast.Constant(value):
                return value
            case ast.UnaryOp(ast.USub(), ast.Constant(value) as operand) if is_quantity(operand):
                return f"-{value!s}"
            case ast.UnaryOp(ast.USub(), ast.Constant(int(number) | float(number))):
                return -number
            case ast.Name(name) if name in CONSTANTS and self._scope.find(name) is None:
                return CONSTANTS[name]
            case ast.Name(name) if name.lower() in WORDS and not _is_declared(self._scope.find(name)):
                return WORDS[name.lower()]
        return _NO_LITERAL

    def is_value_test(self, node: ast.expr) -> bool:
        """Return True for a test that only one ``value`` passes."""
        match node:
            case ast.Name("value") | ast.UnaryOp(ast.Not(), ast.Name("value")):
                return self._is_switch(ast.Name("value"))
            case ast.Compare(ast.Name("value"), [ast.Eq()], [other]):
                return self.literal(other) is not _NO_LITERAL
        return False

    def is_condition(self, node: ast.expr) -> bool:
        """Return True for an expression that is a test, rather than a value."""
        match node:
            case ast.Compare() | ast.UnaryOp(ast.Not()) | ast.Call(ast.Name("known" | "holds" | "bool")):
                return True
            case ast.BoolOp(values=values):
                return any(map(self.is_condition, values)) or all(map(self._is_switch, values))
        return False

    def _is_switch(self, node: ast.expr) -> bool:
        point = self._point(node)
        return isinstance(node, ast.Name) and (point is None or Domain.of(point).type in ("boolean", "event", None))

    def term(self, node: ast.expr, target: Point | None = None) -> Phrase:
        """Word the value of an expression. A constant result is a value of `target`."""
        number, unit = _quantity_in(node)
        if number is not None:
            return amount(number, unit)
        if (literal := self.literal(node)) is not _NO_LITERAL:
            return literal_value(literal, target)
        if self.is_condition(node):
            return say("whether {condition}", condition=self.condition(node))
        match node:
            case ast.Name(name):
                return self.name_of(self._subject(name))
            case ast.IfExp(test, body, otherwise):
                gaps = {"a": self._operand(body, target), "b": self.term(otherwise, target)}
                return say("{a} if {condition}, otherwise {b}", condition=self.condition(test), **gaps)
            case ast.BoolOp(operator, values):
                return joined(map(self._operand, values), "and" if isinstance(operator, ast.And) else "or")
            case ast.Call(ast.Name(function), arguments):
                return self._call(function, arguments, target)
        return self._arithmetic(node)

    def _arithmetic(self, node: ast.expr) -> Phrase:
        match node:
            case ast.UnaryOp(ast.UAdd(), operand):
                return self.term(operand)
            case ast.UnaryOp(ast.USub(), operand):
                return say("minus {a}", a=self._operand(operand))
            case ast.BinOp(left, operator, right) if type(operator) in words.OPERATORS:
                unit = self._unit(node) if isinstance(operator, ast.Add | ast.Sub) else None
                level = words.PRECEDENCE.get(type(operator), 0)
                sides = {"a": self._side(left, unit, level), "b": self._side(right, unit, level and level + 1)}
                return say(words.OPERATORS[type(operator)], **sides)
        raise ExpressionError(f"{ast.unparse(node)} is not allowed in an expression")

    def _side(self, node: ast.expr, unit: str | None, least: int) -> Phrase:
        """Word one side of a calculation. It needs no brackets if its own operator has at least that precedence."""
        if type(literal := self.literal(node)) in (int, float):
            return amount(literal, unit)
        is_tighter = isinstance(node, ast.BinOp) and 0 < least <= words.PRECEDENCE.get(type(node.op), 0)
        if isinstance(node, ast.Call) and ast.unparse(node.func) not in FUNCTIONS:
            return bracketed(self.term(node))  # the next word would seem to belong to its last argument
        return self.term(node) if is_tighter else self._operand(node)

    def _operand(self, node: ast.expr, target: Point | None = None) -> Phrase:
        is_compound = isinstance(node, ast.BinOp | ast.IfExp | ast.BoolOp) or self.is_condition(node)
        return bracketed(self.term(node, target)) if is_compound else self.term(node, target)

    def _call(self, function: str, arguments: Sequence[ast.expr], target: Point | None) -> Phrase:
        if function in FUNCTIONS and arguments:
            periods = [duration(float(self.literal(period))) for period in arguments[1:]]
            return recent(function, self.term(arguments[0]), *periods)
        if function in ("min", "max", "clamp"):
            like = next(filter(None, map(self._point, arguments)), target)
            parts = [self._operand(argument, like) for argument in arguments]
        else:
            parts = [self._operand(argument) for argument in arguments]
        if function in words.EXTREMES:
            return say(words.EXTREMES[function], values=joined(parts, "and"))
        if (function, len(parts)) not in words.FUNCTIONS:
            raise ExpressionError(f"{function} does not take {len(parts)} arguments")
        return say(words.FUNCTIONS[function, len(parts)], **dict(zip("abc", parts, strict=False)))

    def beside(self, node: ast.expr, other: ast.expr) -> Phrase:
        """Word a value that is compared with `other`, in the unit of that."""
        literal = self.literal(node)
        if self._is_own(other, ANSWER) and literal in self._scope.titles:
            return quoted(self._scope.titles[literal])
        point = self._point(other)
        if type(literal) not in (int, float) or point is not None:
            return self._operand(node, point) if isinstance(node, ast.IfExp) else self.term(node, point)
        unit = self._unit(other)
        return duration(literal) if unit == "s" else amount(literal, unit)

    def name_of(self, subject: Subject) -> Phrase:
        """Name a value, or the result of combining several."""
        if isinstance(subject, One):
            return subject.name
        if subject.how in ("any", "all"):
            return say("whether {condition}", condition=self.state(subject, True))
        if isinstance(subject, Several):
            return say(words.AGGREGATES[subject.how], things=subject.name)
        members = things(subject.selection)
        if subject.where or subject.how in ("count", "names"):
            test = _of_member(subject, parse(subject.where or "value"))
            members = say("{things} (where {condition})", things=members, condition=test)
        return say(words.AGGREGATES[subject.how], things=members)

    # -- names -----------------------------------------------------------------------------------------------------

    def _subject(self, name: str) -> Subject:
        if (subject := self._scope.find(name)) is not None:
            return subject
        if name.startswith(FIELD):
            return One(say("its field {name}", name=quoted(name.removeprefix(FIELD))))
        point = self._scope.trigger if name in ("value", "old") else None
        return One(words.OWN_NAMES.get(name) or plain_words(name), point)

    def _is_own(self, node: ast.expr, name: str) -> bool:
        return isinstance(node, ast.Name) and node.id == name and self._scope.find(name) is None

    def _point(self, node: ast.expr) -> Point | None:
        """Return the point of which an expression is certain to be a possible value."""
        match node:
            case ast.Name(name):
                return point_of(self._subject(name))
            case ast.Call(ast.Name(function), [first, *_]) if function in _OF_READINGS:
                return self._point(first)
            case ast.Call(ast.Name(function), arguments) if function in _KEEP_THE_UNIT:
                return next(filter(None, map(self._point, arguments)), None)
        return None

    def _unit(self, node: ast.expr) -> str | None:
        """Return the stored unit of a sum, a difference or a function of the past."""
        if (point := self._point(node)) is not None:
            return point.unit
        match node:
            case ast.Name("sun" | "azimuth"):
                return "°"
            case ast.Call(ast.Name("since")):
                return "s"
            case ast.BinOp(left, ast.Add() | ast.Sub(), right):
                return self._unit(left) or self._unit(right)
            case ast.UnaryOp(ast.USub(), first) | ast.Call(ast.Name("abs" | "change_over" | "sum_over"), [first, *_]):
                return self._unit(first)
        return None


def point_of(subject: Subject) -> Point | None:
    """Return a point with the kind and the unit of a subject's value."""
    if isinstance(subject, One):
        return subject.point
    if isinstance(subject, Several):
        return subject.members[0].point
    return subject.sample if subject.how in ("min", "max", "mean") else None


def recent(function: str, name: Phrase, period: Phrase = "") -> Phrase:
    """Word a function of a value's past."""
    if function == SINCE:
        return say("the time since {name} changed", name=name)
    return say(words.RECENT[function], name=name, time=period)


def _is_declared(subject: Subject | None) -> bool:
    if isinstance(subject, One):
        return subject.point is not None and Domain.of(subject.point).type is not None
    return subject is not None


def _quantity_in(node: ast.expr) -> tuple[float | None, str | None]:
    """Return the number and the unit of a literal that has both."""
    match node:
        case ast.UnaryOp(ast.USub(), operand) if is_quantity(operand):
            number, unit = literal_of(operand)
            return number and -number, unit
    return literal_of(node) if is_quantity(node) else (None, None)


def _about(member: One) -> Wording:
    """Return the wording for the ``where`` of a selection."""
    return Wording(Scope({"value": member}.get))


def _of_member(subject: Combined, test: ast.expr) -> Phrase:
    return _about(One(say("its value"), subject.sample)).condition(test)


def _names_value_once(test: ast.expr) -> bool:
    """Return True for a test in which a word such as "each" can take the place of ``value``."""
    match test:
        case ast.Name("value") | ast.UnaryOp(ast.Not(), ast.Name("value")):
            return True
        case ast.Compare(ast.Name("value"), [_], [ast.Constant() | ast.UnaryOp(operand=ast.Constant())]):
            return True
    return False


def _connective(subject: Several, holds: bool) -> str:
    return "or" if (subject.how == "any") == holds else "and"


def _connected(parts: Sequence[tuple[Phrase, str]], connective: str) -> tuple[Phrase, str]:
    if len(parts) == 1:
        return parts[0]
    phrases = (bracketed(phrase) if inner not in ("", connective) else phrase for phrase, inner in parts)
    return joined(phrases, connective), connective


def _hour_in(node: ast.expr) -> float | None:
    number, unit = literal_of(node)
    return number if number is not None and unit in (None, "h") and 0 <= number <= 24 else None


def _clock(hour: float) -> Phrase:
    return time_of_day(round(hour * 60) * 60)


def _between(begin: float, end: float, holds: bool) -> Phrase:
    template = "it is between {begin} and {end}" if holds else "it is not between {begin} and {end}"
    return say(template, begin=_clock(begin), end=_clock(end))
