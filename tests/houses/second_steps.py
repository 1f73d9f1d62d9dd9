"""The second step of a recipe's test: after the rule has acted, a person commands the opposite, by each route.

A line in the recipe's scenario marks the moment, and says what becomes of the command:

=======================================================  ==========================================================
``OPPOSITE PATH VALUE lasts TIME``                       it stays. So does a later ``kv set`` of the rule's value
``OPPOSITE PATH VALUE lasts TIME, then is undone``       the rule takes the device back, unless it is held
``OPPOSITE PATH VALUE is overruled``                     a safety rule refuses it, or undoes it at the device
``FIRST STEP``                                           a step that only the next of these lines needs
=======================================================  ==========================================================

Each line and route gets a house of its own, in which the scenario is played up to that line. So each route meets
what the rule has left, and not the command of the route before it. An output without a switch of its own is moved
to an MQTT device, which has one. A helper has no device, and so only the first three routes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from tests.houses.recipe_stories import helpers, marked_scenario, on_bus

ROUTES = {
    "python": "set {path} {value}",
    "mqtt": "publish {path} {value}",
    "page": "tap {path} {value}",
    "hold": "hold {path} {value} for 2 h",
    "wall button": "turn key true",
    "device": "turn {path} {value}",
}
HELPERS_ROUTES = ("python", "mqtt", "page")
WALL_BUTTON = """hosts pi
    device wall knx on pi
    contact key on wall {{dest: {path}.set, expr: "{value}"}}
"""
ARRIVES = "30 s"
"""A motor takes 20 seconds."""
_LINE = re.compile(r"OPPOSITE (\S+) (\S+) (?:is overruled|lasts (\d+ \w+)(, then is undone)?)")


@dataclass(frozen=True)
class SecondStep:
    """`story` leads up to the command. `lasts` is None if that is overruled."""

    story: str
    path: str
    rules_value: str
    value: str
    lasts: str | None
    is_undone: bool

    @property
    def routes(self) -> tuple[str, ...]:
        return HELPERS_ROUTES if _is_helper(self.path) else tuple(ROUTES)

    def scenario(self, route: str) -> str:
        story = self.story
        if route == "wall button":
            story = story.replace("hosts pi", WALL_BUTTON.format(path=self.path, value=self.value.title()))
        command = ROUTES[route].format(path=self.path, value=self.value)
        return "\n".join([story, command, *self._consequences(route)])

    def _consequences(self, route: str) -> Iterator[str]:
        subject = self.path if _is_helper(self.path) else f"real {self.path}"
        is_opposite = f"expect {subject} = {self.value}"
        is_as_ruled = f"expect {subject} = {self.rules_value}"
        if self.lasts is None:
            if route == "device":
                yield f"within {ARRIVES} {is_as_ruled}"
            yield f"for 2 min {is_as_ruled}"
            if route not in ("device", "hold"):
                yield f"expect outcome of {self.path} is overruled"
            return
        yield f"within {ARRIVES} {is_opposite}"
        yield f"for {self.lasts} {is_opposite}"
        if not self.is_undone:
            yield f"set {self.path} {self.rules_value}"
            yield f"within {ARRIVES} {is_as_ruled}"
            yield f"for 15 s {is_as_ruled}"
        elif route == "hold":
            yield f"for 2 min {is_opposite}"
        else:
            yield f"within 2 min {is_as_ruled}"


def _is_helper(path: str) -> bool:
    return f"entry @.about.{path} " in helpers()


def second_steps(file: str, rule: str) -> Iterator[SecondStep]:
    text = marked_scenario(file, rule)
    for number, mark in enumerate(re.findall(r"^OPPOSITE.*", text, re.MULTILINE)):
        match = _LINE.fullmatch(mark)
        assert match, f"{file}: {mark}"
        path, value, lasts, undone = match.groups()
        lines = _wired(text, path).splitlines()
        story = _up_to_mark(lines, number)
        checked = re.findall(rf"expect (?:real )?{re.escape(path)} = (\S+)$", story, re.MULTILINE)
        assert checked, f"{file}: no line before {mark!r} checks that the rule has acted"
        assert checked[-1] != value, f"{file}: {mark!r} commands what the rule has set"
        yield SecondStep(story, path, checked[-1], value, lasts, bool(undone))


def _wired(text: str, path: str) -> str:
    """Return the scenario with a device for this path that a person can operate."""
    wire = re.search(rf"^\w+ {re.escape(path)} on (\w+)", text, re.MULTILINE)
    if _is_helper(path) or (wire and f"device {wire[1]} gpio " not in text):
        return text
    listeners = re.findall(r"^listen to .*", text, re.MULTILINE)
    return on_bus(text, "mqtt").replace("hosts pi", "\n".join(["hosts pi", *listeners]))


def _up_to_mark(lines: list[str], number: int) -> str:
    story: list[str] = []
    first: list[str] = []
    for line in lines:
        if line.startswith("FIRST "):
            first.append(line.removeprefix("FIRST "))
        elif not line.startswith("OPPOSITE"):
            story.append(line)
        elif number:
            number -= 1
            first = []
        else:
            break
    return "\n".join([*story, *first])


def sets_a_value(steps: Any) -> bool:
    """Return False for the steps of a rule that only sends events."""
    if isinstance(steps, list):
        return any(map(sets_a_value, steps))
    if not isinstance(steps, dict):
        return False
    branches = steps.keys() & {"choose", "then", "else"}
    return bool(steps.keys() - branches - {"event", "if"}) or any(sets_a_value(steps[key]) for key in branches)
