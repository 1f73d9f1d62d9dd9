"""The mirror image of a scenario, in which each rule is replaced by its inverse. Pure.

A default that suits one story often breaks the opposite one. :func:`mirror` derives that story from the text of any
random house, by mirroring points. A mirrored switch swaps true and false, and a mirrored number runs the other way.

* Mirrored *inputs* give contacts that are normally closed, and cooling in place of heating.
* Mirrored *outputs* give rules that keep off what the original kept on, and that open what it closed.

The steps that wire such a point, or add a rule for it, get the prefix ``mirrored``. :mod:`.mirror_steps` takes them.
All other steps state the values that the devices really have.

Some outputs have no opposite. An action, a pulse and a message only happen, and a brightness always switches its lamp
on. The inverse of their rules is that with the mirrored input.
"""

from __future__ import annotations

import json
import random
import re
from collections.abc import Iterator, Mapping
from enum import Flag, auto
from typing import Final

from .mirror_steps import CHECK_MIRRORED, INPUTS, PREFIX, Point
from .scenario import CHECK, CHECK_OWNERS, PRESS_S, RULES, STEP_S

RULE_STEPS: Final = ("rule ", "version ", f"entry {RULES}.")
_VALUE: Final = r"(?P<value>true|false|-?\d+)(?!\S)"
_STEPS_WITH_VALUES: Final = (
    re.compile(rf"\b(?:turn|set|hold|tap|publish|expect real|expect) (?P<path>\S+) (?:= )?{_VALUE}"),
    re.compile(rf"(?P<path>\S+) rests at {_VALUE}"),
)


class Side(Flag):
    """The points of the rules that are mirrored."""

    INPUTS = auto()
    OUTPUTS = auto()
    BOTH = INPUTS | OUTPUTS


def random_mirror(text: str, seed: int) -> str:
    """Return one of the three mirror images of a scenario."""
    side = random.Random(f"sides {seed}").choice((Side.INPUTS, Side.OUTPUTS, Side.BOTH))
    image = mirror(text, side)
    if image == text:  # no point on that side has an opposite
        return mirror(text, Side.BOTH)
    return image


def mirror_half(text: str, seed: int) -> str:
    """Return a mirror image for half of all seeds, and the scenario itself for the others."""
    if random.Random(f"mirror {seed}").random() < 0.5:
        return random_mirror(text, seed)
    return text


def mirror(text: str, side: Side) -> str:
    """Return the scenario with the inputs or outputs of all its rules mirrored.

    A scenario that ends with a check of its own is returned as it is. Its laws read the true values, and its family
    must draw both versions of each rule.
    """
    lines = text.splitlines()
    if lines[-1] not in (CHECK, CHECK_OWNERS):
        return text
    wired = {point.path: point for point in map(Point.parse, lines) if point is not None}
    ruled = {path for line in lines for path in _paths_of_rule(line)}
    points: dict[str, Point] = {}
    for path in wired.keys() & ruled:
        points |= {point.path: point for point in _mirrored_with(wired[path], wired, side)}
    if not points:
        return text
    return "".join(f"{step}\n" for line in lines for step in _mirrored_steps(line, points))


def _paths_of_rule(line: str) -> set[str]:
    """Return all paths that a step may name, if it adds a rule."""
    if not line.startswith(RULE_STEPS):
        return set()
    words = set(re.findall(r"[\w.]+", line))
    rooms = re.findall(r"\bin: ([\w.]+)", line)
    return words | {f"{room}.{word}" for room in rooms for word in words}


def _mirrored_with(point: Point, wired: Mapping[str, Point], side: Side) -> list[Point]:
    """Return the points to mirror for this one of a rule: itself, and those that get its commands too."""
    if point.role in INPUTS:
        return [point] if Side.INPUTS in side else []
    if Side.OUTPUTS not in side or f"{point.path}.brightness" in wired:
        return []
    return [other for other in wired.values() if other is point or _moves_with(other, point)]


def _moves_with(other: Point, output: Point) -> bool:
    """Return True for a part of an output, a member of its group, or a relay that has the same source."""
    parent = other.path.rpartition(".")[0]
    if parent == output.path:
        return True
    if output.role == "group":
        return other.role == "relay" and parent == output.path.rpartition(".")[0]
    return "src" in output.attributes and other.attributes.get("src") == output.attributes["src"]


def _mirrored_steps(line: str, points: Mapping[str, Point]) -> Iterator[str]:
    wired = Point.parse(line)
    pressed = line.removeprefix("press ")
    if wired is not None and wired.path in points:
        yield PREFIX + re.sub(r"(?<=fail_safe: )\w+", lambda value: _opposite_text(wired, value[0]), line)
    elif not _paths_of_rule(line).isdisjoint(points):
        yield PREFIX + line
    elif pressed in points:
        yield f"turn {pressed} false"
        yield f"run {PRESS_S - 2 * STEP_S:g} s"
        yield f"turn {pressed} true"
    elif line == CHECK:
        yield CHECK_MIRRORED
    else:
        yield _with_opposite_value(line, points)


def _with_opposite_value(line: str, points: Mapping[str, Point]) -> str:
    for pattern in _STEPS_WITH_VALUES:
        match = pattern.search(line)
        if match is not None and match["path"] in points:
            value = _opposite_text(points[match["path"]], match["value"])
            return line[: match.start("value")] + value + line[match.end("value") :]
    return line


def _opposite_text(point: Point, text: str) -> str:
    return json.dumps(point.mirror.opposite(json.loads(text)))
