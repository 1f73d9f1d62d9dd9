"""Parses ``do``, ``else`` and ``compute`` into steps, and checks each value against its point. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cache, partial
from typing import Any, Final

from kvagents.framework import AttributeProblem
from kvagents.framework.planning.expression import Expression
from kvagents.framework.planning.time_attributes import read_seconds
from kvagents.framework.toolbox.inbox import asks, read_buttons
from kvagents.rules.parsing.catalogue import is_selection
from kvagents.rules.parsing.names import Names, as_list
from kvagents.rules.parsing.rule import ANSWER, ANSWERED, TIME_NAMES, Case, Dimming, Earlier, Send, Step, Write
from kvagents.rules.parsing.values import ValueReader, expressions_in, is_expression
from kvnode.client import Refused
from kvnode.client.points import command_path
from kvnode.core.path import Path
from kvnode.model.channels import DEFAULT_EVENTS
from kvnode.model.device_model.doors import names_an_end
from kvnode.model.literals import ANYTHING, UNMATCHED, Domain, Misfit, word_of
from kvnode.model.locale import Locale
from kvnode.model.points import Point
from kvnode.model.sources import ACTION
from kvnode.model.weeks import WEEK

MAX_STEPS: Final = 500
ENDLESS_S: Final = 3650 * 86_400.0
"""The time limit of a wait that has none."""
COMPUTED_TIME: Final = re.compile(r"\{\{(?P<amount>.{1,1024}?)\}\} *(?P<unit>[a-z]+)", re.DOTALL)
WAIT: Final = re.compile(rf"(?:(?P<limit>{COMPUTED_TIME.pattern}|[^']{{1,50}}?) or )?until (?P<test>.+)", re.DOTALL)
_SHUT: Final = {"lock": True, "move": True, "cover": 0}
"""The value that locks or closes, by kind."""
_SWITCHES: Final = ("light", "fan")
"""The kinds that turn a device on and off."""


class Actions:
    """Reads the attribute `key` of a rule."""

    def __init__(self, names: Names, key: str) -> None:
        self._names: Final = names
        self._key: Final = key

    def formulas(self, given: Mapping[str, Any]) -> tuple[Step, ...]:
        """Parse ``compute``."""
        writes: list[Write] = []
        for name, text in given.items():
            path = self._names.target(self._key, name)
            if self._names.catalogue.point(path).source is not None:
                raise AttributeProblem(self._key, f"{path} belongs to a device: compute a value of its own")
            point = self._names.catalogue.point(path)
            writes += self._set(point, self._names.expression(self._key, text, Domain.of(point)))
        return (Step(0.0, tuple(writes)),)

    def steps(self, given: Any) -> tuple[Step, ...]:
        """Parse a map of actions, or a list of such maps, branches and delays."""
        steps = self._sequence(given)
        if len(steps) > MAX_STEPS:
            raise AttributeProblem(self._key, f"the list has {len(steps)} steps, the limit is {MAX_STEPS}")
        return tuple(replace(step, number=number) for number, step in enumerate(steps))

    def delay(self, given: Any) -> Step:
        """Parse ``20 min`` or ``{{ n }} min``, as a step without actions."""
        if COMPUTED_TIME.fullmatch(str(given)):
            return self._wait(given)
        return Step(read_seconds({self._key: given}, self._key))

    def _sequence(self, given: Any) -> list[Step]:
        steps: list[Step] = []
        waiting = Step()
        for one in as_list(given):
            if isinstance(one, dict):
                cases = self.cases_of(one)
                steps += self._branch(waiting, cases) if cases else [replace(waiting, acts=tuple(self._acts(one)))]
                waiting = Step()
                continue
            wait = self._wait(one)
            if not (wait.until or wait.length or waiting.until or waiting.length):
                wait = Step(waiting.wait_s + wait.wait_s)
            elif waiting != Step():
                steps.append(waiting)
            waiting = wait
        if waiting != Step():
            raise AttributeProblem(
                self._key, "the list must not end with a delay; add what follows it, as in [5 min, {lamp: off}]"
            )
        return steps

    def cases_of(self, step: Mapping[Any, Any]) -> list[Mapping[Any, Any]]:
        """Return the cases of a step with ``if`` or ``choose``, and none for a map of actions."""
        listed = step.get("choose")
        if isinstance(listed, list) and listed and all(isinstance(case, dict) for case in listed):
            cases: list[Mapping[Any, Any]] = listed
            others = step.keys() - {"choose", "else"}
        elif "if" in step or isinstance(step.get("then"), (dict, list)):
            cases = [{key: step[key] for key in ("if", "then") if key in step}]
            others = step.keys() - {"if", "then", "else"}
        else:
            return []
        if others:
            raise AttributeProblem(self._key, f"{min(map(str, others))} is beside a branch: give it a step of its own")
        cases = [*cases, {"else": step["else"]}] if "else" in step else cases
        for case in cases:
            if case.keys() != {"if", "then"} and (case is not cases[-1] or case.keys() != {"else"}):
                raise AttributeProblem(
                    self._key,
                    "each case needs if and then; the last one may have else instead, "
                    "as in [{if: dark, then: {lamp: on}}, {else: {lamp: off}}]",
                )
        return cases

    def _branch(self, waiting: Step, cases: list[Mapping[Any, Any]]) -> list[Step]:
        """Return the step that chooses, followed by the steps of all cases."""
        parsed: list[Case] = []
        steps: list[Step] = []
        for case in cases:
            condition = self._names.expression(self._key, case["if"]) if "if" in case else None
            own = self._sequence(case["then" if "if" in case else "else"])
            parsed.append(Case(condition, len(own)))
            steps += own
        return [replace(waiting, cases=tuple(parsed)), *steps]

    def _wait(self, given: Any) -> Step:
        """Parse ``20 min``, ``{{ n }} min``, ``until full`` or ``20 min or until full``, as a step without actions."""
        key = self._key
        found = WAIT.fullmatch(given) if isinstance(given, str) else None
        limit = given if found is None else found["limit"]
        computed = COMPUTED_TIME.fullmatch(str(limit))
        if computed is not None:
            limit = f"1 {computed['unit']}"
        try:
            wait_s = ENDLESS_S if found and limit is None else read_seconds({key: limit}, key)
        except AttributeProblem as error:
            raise AttributeProblem(key, f"expected a map such as {{lamp: true}}, or a delay: {error}") from None
        until = None if found is None else self._names.expression(key, found["test"])
        if until is not None and until.text == ANSWER and ANSWER not in self._names.inputs:
            until = self._names.expression(key, ANSWERED)  # as a condition, the answer No would be false
        if until is not None and (until.used & TIME_NAMES) - self._names.inputs.keys():
            raise AttributeProblem(key, "a step cannot wait for the clock or the sun: write a rule with at")
        if computed is None:
            return Step(wait_s, until=until)
        length = self._names.expression(key, f"({computed['amount'].strip()}) * {wait_s:g}")
        return Step(ENDLESS_S, until=until, length=length)

    def _acts(self, given: Mapping[Any, Any]) -> Iterator[Write | Send]:
        for name, value in given.items():
            if name == "event":
                yield from self._events(value)
            elif name == "restore" and self.names_devices(value):
                for device in as_list(value):
                    yield from self._restore(device)
            elif value is None and str(name).isdigit():
                self._names.report(self._key, f"YAML ends a value at the comma before {name}: write a decimal point")
            elif is_expression(value):
                yield from self._computed(name, value["expr"])
            else:
                parsed = self._value(value)
                for point in self._targets(name, value=None if any(expressions_in(parsed)) else parsed):
                    yield from self._set(point, parsed)

    def _computed(self, name: Any, text: Any) -> Iterator[Write]:
        """Yield the writes of an expression, each in the unit of its point."""
        parse = cache(partial(self._names.expression, self._key, text))
        points = self._targets(name)
        if not points:
            parse()  # for its mistakes and its inputs
        for point in points:
            expression = parse(self._result_for(point))
            yield from self._dim(point, expression) or self._set(point, expression)

    def _result_for(self, point: Point) -> Domain:
        """Return the domain that a result is converted to. A week has a unit, but takes a text."""
        return ANYTHING if point.kind_name == WEEK else Domain.of(point)

    def _dim(self, point: Point, value: Expression) -> list[Write]:
        """Return the writes for a brightness that follows from itself. A group has one for each of its lamps."""
        names, catalogue = self._names, self._names.catalogue
        if point.kind_name != "brightness":
            return []
        levels = tuple(
            name for name in sorted(value.used - names.recent.keys()) if names.inputs.get(name) == point.path
        )
        if not levels:
            return []
        members = catalogue.member_parts(point.path)
        group = tuple(catalogue.lamp(member.path) for member in members)
        writes = []
        for target in members or [point]:
            lamp = catalogue.lamp(target.path)
            if lamp.switch is not None:
                names.follow(lamp.switch)
            writes += [replace(write, dimming=Dimming(levels, lamp, group)) for write in self._set(target, value)]
        return writes

    def names_devices(self, value: Any) -> bool:
        """Tell the action ``restore`` from a command to a value of that name."""
        return isinstance(value, (str, Path, list)) and word_of(value) is None and not self._names.is_known("restore")

    def _value(self, given: Any, locale: Locale | None = None) -> Any:
        parse = partial(self._names.expression, self._key)
        is_temperature = partial(self._names.is_temperature, self._key)
        return ValueReader(parse, is_temperature, locale or Locale()).read(given)

    def _events(self, given: Any) -> Iterator[Send]:
        if not isinstance(given, dict):
            raise AttributeProblem(self._key, "event takes a map of paths, such as {home.notify: The fridge is open}")
        for name, payload in given.items():
            path = self._names.target(self._key, name)
            locale = self._names.catalogue.locale if path.is_below(DEFAULT_EVENTS) else None
            send = Send(path, self._value(payload, locale))
            if asks(send.path, send.value):
                self._note_buttons(send.value)
            yield send

    def _note_buttons(self, message: Mapping[str, Any]) -> None:
        """Check the buttons of a message, and make their actions known to the following steps."""
        if any(expressions_in([message["actions"], message.get("expires")])):
            self._names.answers.append(None)
            return
        try:
            read_seconds(message, "expires")
            self._names.answers += [button.action for button in read_buttons(message["actions"])]
        except AttributeProblem as error:
            self._names.answers.append(None)
            self._names.report(self._key, str(error))

    def _targets(self, name: Any, *, value: Any = None, whole: bool = False) -> list[Point]:
        """Resolve a name, a path or a selection. A device stands for its main part, unless it is wanted `whole`."""
        names = self._names
        if not isinstance(name, str) or not is_selection(name):
            if (outputs := names.outputs(self._key, name, value)) is not None:
                return [names.catalogue.point(path) for path in outputs]
            path = names.target(self._key, name)
            if group := names.catalogue.group(path):
                return list(group.points if whole else group.targets)
            main = names.catalogue.commanded(path, value)
            is_device = whole and bool(names.catalogue.parts(path))
            if not is_device and (mistake := names.missing_part(str(name)) or names.catalogue.misdirected(main)):
                names.report(self._key, mistake)
                return []
            if not is_device:
                names.note(self._key, main)
            return [names.catalogue.point(path if is_device else main)]
        selection = names.select(self._key, name)
        points = list(filter(names.catalogue.takes_states, selection.points))
        kinds = sorted({point.kind_name or "no kind" for point in points})
        if len(kinds) > 1 and name.endswith(("+", "#")):  # off would also open a lock
            example = f"{kinds[0]} in {selection.pattern.prefix}"
            names.report(self._key, f"{name} matches several kinds ({', '.join(kinds)}): name one, as in {example}")
            return []
        points = points if whole else self._without_ranges(name, points)
        allowed = self._without_ways_in(name, points, value)
        if not allowed:
            hint = ", except an entrance, which you must select by its name or type" if points else ""
            names.report(self._key, f"{name} matches no value that can be set{hint}", UNMATCHED)
        return allowed

    def _without_ranges(self, text: str, selected: list[Point]) -> list[Point]:
        """Leave out the thermostats that would get the same value for heating and for cooling."""
        ends = self._names.catalogue.ends_of_ranges({point.path for point in selected})
        for path in ends:
            self._names.left_out[f"{text} leaves out {path}: its thermostat has two setpoints, so name one"] = None
        return [point for point in selected if point.path not in ends]

    def _without_ways_in(self, text: str, selected: Iterable[Point], value: Any) -> list[Point]:
        """Leave out the entrances that `value` may open, unless the selection asks for them."""
        points = []
        for point in selected:
            way_in = self._names.catalogue.way_in_beside(text, point)
            if way_in is None or _shuts(point, value):
                points.append(point)
            else:
                self._names.left_out[f"{text} leaves out {point.path}: {way_in.name} is an entrance"] = None
        return points

    def _set(self, point: Point, value: Any) -> Iterator[Write]:
        """Yield the write, unless its value is a literal that does not fit."""
        write = self._write(point, value)
        if names_an_end(value) and self._names.catalogue.is_bare_trigger(point.path):
            advice = "to open and close it, give it type: door and a contact; to release the relay, write false"
            self._names.warn(
                self._key, f"{point.path} is the relay of a door, and {value} is not its position: {advice}"
            )
        is_literal = not any(expressions_in(value))
        try:
            if is_literal:
                write = replace(write, value=write.domain.fit(value))
            for result in value.literals if isinstance(value, Expression) else ():
                write.domain.fit(result)
        except Misfit as error:
            self._names.report(self._key, f"{point.path}: {error}")
            if is_literal:
                return
        if type(write.value) in (int, float) and point.source is not None:  # its agent decides what becomes of it
            if point.min is not None and write.value < point.min:
                self._names.report(self._key, f"{point.path}: expected at least {point.min:g}, not {value}")
            if point.max is not None and write.value > point.max:
                self._names.report(self._key, f"{point.path}: expected at most {point.max:g}, not {value}")
        yield write

    def _restore(self, name: Any) -> Iterator[Write]:
        """Yield a write for each state of the named devices."""
        catalogue = self._names.catalogue
        for point in self._targets(name, whole=True):
            is_main = point.path[-1] == "switch" and point.kind_name in _SWITCHES
            parts = catalogue.parts(point.path.parent if is_main else point.path)
            states = [part for part in parts if catalogue.takes_states(part) and part.kind_name != "move"]
            if point not in states and (point.path in catalogue or not states):
                states.insert(0, point)
            switch = next((one.path for one in states if one.kind_name in _SWITCHES), None)
            for one in states:
                yield self._write(one, Earlier(None if one.path == switch else switch))

    def _write(self, point: Point, value: Any) -> Write:
        try:
            command = command_path(point.path, point.source)
        except Refused as error:
            raise AttributeProblem(self._key, error.message) from None
        is_action = point.source is not None and point.source.accepts == ACTION
        device, profile = self._names.catalogue.place(point)
        is_valve = self._names.catalogue.is_valve(point.path)
        domain = Domain.for_writing(point)
        return Write(point.path, command, value, device, profile, is_action, domain, is_valve=is_valve)


def _shuts(point: Point, value: Any) -> bool:
    """Return True for a literal that locks or closes."""
    if point.kind_name not in _SHUT:
        return False
    try:
        return bool(Domain.of(point).fit(value) == _SHUT[point.kind_name])
    except Misfit:
        return False
