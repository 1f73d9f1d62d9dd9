"""Names devices, their rooms and their parts."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from kvnode.core.path import Element, Path
from kvnode.model.about import About
from kvnode.model.point import Point
from kvnode.model.sources import PartOf

from .grouping import Group

_NOTHING: Final = About()
_CODE: Final = re.compile(r"[a-z]\d+|usb")


def readable(elements: Sequence[Element]) -> str:
    """Format path elements for people: ``hot_water`` becomes "Hot water"."""
    text = " ".join(" ".join(map(str, elements)).replace("_", " ").split())
    return text[:1].upper() + text[1:] or "_"


def declaration_of(group: Group) -> PartOf | None:
    """Return what the group's agent says about it. The declaration of its function comes first."""
    points = [*(group.function.points if group.function else ()), *group.points]
    return next((point.source.device for point in points if point.source and point.source.device), None)


def given_name(group: Group, main: Point | None, abouts: Mapping[Path, About]) -> str | None:
    """Return the name that a person has given to a device, its function, or the control that stands for it."""
    places = [group.path]
    if group.function is not None:
        places.append(group.function.path)
        places += [main.path] if main is not None and main.kind_name != "setpoint" else []
    return next((name for place in places if (name := abouts.get(place, _NOTHING).name)), None)


def default_name(group: Group, main: Point | None, abouts: Mapping[Path, About]) -> str:
    """Return the announced name, or else one from the path. A channel is named after its hardware."""
    declared, function = declaration_of(group), group.function
    announced = None if declared is None else declared.name
    if function is None or function.path == (group.whole or group.path):
        is_lone = main is not None and main.path == group.path
        return announced or (label_of(main, group.path.parent) if main and is_lone else readable(group.path[-1:]))
    own = str(function.path[-1]).replace("_", " ")
    is_typed = declared is not None and declared.path == function.path
    if announced is not None and is_typed:  # the agent has added the function's name
        announced = announced.removesuffix(f" {own}")
    if group.whole is None:
        hardware = announced or readable(group.path[-1:])
        is_named = not (function.is_unnamed or function.is_numbered) and own not in hardware.lower()
        return f"{hardware} {own}" if is_named else hardware
    hardware = abouts.get(group.whole, _NOTHING).name or announced or readable(group.whole[-1:])
    return f"{hardware} {own.upper() if _CODE.fullmatch(own) else own}"


def label_of(point: Point, device: Path) -> str:
    """Name a point within its device. ``temp`` and ``co2`` are named after their kind."""
    below = point.path[len(device) :] if point.path.is_below(device) else ()
    name = readable(below or point.path[-1:])
    if point.kind is not None and len(name) > 2 and point.kind.name.startswith(name.lower().replace(" ", "_")):
        return point.kind.title
    return name


def room_of(group: Group, main: Point | None, abouts: Mapping[Path, About]) -> str | None:
    """Return the nearest area at or above a device. Without one, the level above it is the room: ``home.hall.lamp``."""
    path = group.path
    places = [path, *([group.function.path] if group.function else ()), *([main.path] if main else ())]
    places += [Path(path[:size]) for size in range(len(path) - 1, 0, -1)]
    if area := next((area for place in places if (area := abouts.get(place, _NOTHING).area)), None):
        return area
    above = (group.whole or path).parent
    return abouts.get(above, _NOTHING).name or readable(above[-1:]) if len(above) > 1 else None
