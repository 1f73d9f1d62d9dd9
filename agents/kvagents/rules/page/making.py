"""Makes the rules behind a scene, a week and a remote, each with the helper that it needs.

Each call can be repeated: if the house has what it asks for, it changes nothing, and answers with an empty `undo`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import wraps
from itertools import count
from typing import Any, Final, NamedTuple

from kvagents.framework import Config, Failed, values_below
from kvagents.framework.toolbox.text import underscored
from kvagents.framework.toolbox.undoing import write_undoably
from kvagents.framework.tree.reads import reading_at
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.parsing.catalogue import declarations
from kvagents.rules.parsing.rule import RULES
from kvagents.rules.parsing.weeks import followers
from kvnode.client import ABSENT, CasFailed, Client, Put
from kvnode.client.house import house_zone
from kvnode.client.points import PointState
from kvnode.core.path import Path, PathError
from kvnode.data.subtrees import ABOUT
from kvnode.model.device_model import Device, Devices, Part
from kvnode.model.household import Consequence, Household
from kvnode.model.kinds import kind
from kvnode.model.literals import Domain, Misfit, week_of
from kvnode.model.points import Points
from kvnode.model.sources import ACTION, STATUS
from kvnode.model.weeks import WEEK, week_text
from kvnode.model.with_groups import WithGroups

_IN_A_SCENE: Final = {
    "light": ("switch", "brightness", "colour", "colour_temp"),
    "fan": ("switch", "speed"),
    "cover": ("position", "tilt"),
}
"""The parts that a scene keeps, by type of device. A plug may feed the freezer, and is left alone."""
_TRIES: Final = 3
_ONE_REPORT: Final = timedelta(seconds=2)
_NEVER: Final = datetime.min.replace(tzinfo=UTC)
_GESTURES: Final = {
    "on": ("on", "on_press", "on_press_release", "press_on"),
    "off": ("off", "off_press", "off_press_release", "press_off"),
    "toggle": ("toggle", "single", "single_press", "short_press", "press", "click", "1_single", "button_1_single"),
    "brighter": ("brightness_move_up", "brightness_up_hold", "up_hold"),
    "darker": ("brightness_move_down", "brightness_down_hold", "down_hold"),
}
"""The usual names of a remote's keys, by what they do to a lamp."""
_RELEASES: Final = {
    "brighter": ("brightness_stop", "brightness_up_release", "up_hold_release"),
    "darker": ("brightness_stop", "brightness_down_release", "down_hold_release"),
}
_DIMMING: Final = {
    "brighter": ("level >= 100", "min(level + 10, 100)"),
    "darker": ("level <= 5", "max(level - 10, 5)"),
}

_Call = Callable[[Client, dict[str, Any]], Awaitable[dict[str, Any]]]


class _House(NamedTuple):
    """The devices, the paths that are in use, and the root and shared attributes of the agent that gets new rules."""

    devices: Devices
    taken: Collection[Path]
    root: Path
    shared: Mapping[str, Any]
    household: Household
    rules: Mapping[Path, Mapping[str, Any]]
    declared: Mapping[Path, Any]

    def weeks_of(self, point: Path) -> list[tuple[Path, bool]]:
        """Return the weeks that rules pass on to a point, each with True if its rule is enabled."""
        weeks = []
        for root in {Path(path[: len(RULES) + 1]) for path in self.rules}:
            own = {path: entry for path, entry in self.rules.items() if path.is_below(root)}
            config = Config(root, own, self.declared)
            all_enabled = config.with_entries({path: {**entry, "enabled": True} for path, entry in own.items()})
            for rule in read_plan(all_enabled).bindings.values():
                for week in rule.weeks:
                    if any(write.path == point for write in followers(rule, week)):
                        weeks.append((week, config.attribute(rule.path, "enabled") is not False))
        return weeks

    def lets_in(self, device: Device) -> bool:
        """Return True for an entrance, and for a device that may open one through its members or through a rule."""
        commands = [Consequence(part.point.command, None) for part in device.parts if part.point.command is not None]
        return device.is_entrance or bool(self.household.openings(commands))

    def free(self, parent: Path, name: str) -> Path:
        """Return an unused path for a name."""
        names = (name if number == 1 else f"{name}_{number}" for number in count(1))
        return next(parent / (one,) for one in names if parent / (one,) not in self.taken)

    def device(self, text: Any) -> Device:
        """Return the device that a path is or belongs to. Raises Failed."""
        try:
            path = Path.parse(str(text))
        except PathError as error:
            raise Failed("bad_request", str(error)) from None
        device = self.devices.owner(path) or self.devices.get(path)
        if device is None or device.main is None:
            raise Failed("bad_request", f"there is no device at {path}")
        return device


async def _read_house(client: Client) -> _House:
    points = Points()
    declared = await declarations(client)
    for path, value in declared.items():
        points.take(path, value)
    entries = await values_below(client, RULES)
    running = await values_below(client, STATUS / "rules")
    for path, status in running.items():
        points.take(path, status)
    names = [path[2] for path in entries if len(path) > 2] + [path[4] for path in running if len(path) > 4]
    root = RULES / ("house" if "house" in names or not names else names[0],)
    rules = {path: entry for path, entry in entries.items() if len(path) > len(RULES) and isinstance(entry, dict)}
    taken = {*entries, *points.abouts, *points.sources}
    return _House(WithGroups(points).devices(), taken, root, rules.get(root, {}), Household(points), rules, declared)


def _looking_again(make: _Call) -> _Call:
    """Repeat a call whose paths another has taken meanwhile. That may have been its twin, whose work it then finds."""

    @wraps(make)
    async def call(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
        for _ in range(_TRIES - 1):
            with suppress(CasFailed):
                return await make(client, arguments)
        return await make(client, arguments)

    return call


def _new_name(text: str) -> str:
    return underscored(text.lower())[:60] or "new"


async def _create(client: Client, entries: Mapping[Path, Any]) -> list[dict[str, Any]]:
    """Write new entries, and return the steps that undo this."""
    _, undo = await write_undoably(client, [Put(path, value, expect=ABSENT) for path, value in entries.items()])
    return undo


@_looking_again
async def scene(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Save the lamps, fans and blinds of `room` as a scene, which is called `name` with a number. Raises Failed."""
    house = await _read_house(client)
    room = str(arguments.get("room"))
    neighbours = house.devices.in_room(room)
    values: dict[str, Any] = {}
    left_out = []
    for device in neighbours:
        is_repeated = any(member == other.path for member in device.members for other in neighbours)
        if is_repeated or house.lets_in(device) or not (parts := _scene_parts(device)):
            continue
        own = _scene_values({name: await client.point(part.path) for name, part in parts.items()})
        values |= own
        if not own:
            left_out.append(device.name)
    if not values:
        raise Failed(
            "bad_request",
            f"a scene saves how the lamps, fans and blinds in {room} are set, but none has reported its state; "
            "switch one on and try again",
        )
    for device in neighbours:
        if {"when": str(device.path), "do": values} in house.rules.values():
            return {"path": str(device.path), "name": device.name, "left_out": left_out, "undo": []}
    names = (f"{arguments.get('name', 'Scene')} {number}" for number in count(1))
    name = next(name for name in names if all(device.name != name for device in neighbours))
    slug = _new_name(f"{room} {name}")
    button = house.free(Path((neighbours[0].path[0], "scenes")), slug)
    about = {"kind": "button", "name": name, "area": room}
    rule = {"when": str(button), "do": values}
    undo = await _create(client, {ABOUT / button: about, house.free(house.root, slug): rule})
    return {"path": str(button), "name": name, "left_out": left_out, "undo": undo}


def _scene_parts(device: Device) -> dict[str, Part]:
    """Return the states of a device that a scene sets, the main one first."""
    parts = {}
    for name in _IN_A_SCENE.get(device.type.name, ()):
        part = device.part(name)
        if part is None or not part.role.is_everyday or part.point.command is None:
            continue
        if part.point.source is None or part.point.source.accepts != ACTION:
            parts[name] = part
    return parts


def _scene_values(states: Mapping[str, PointState]) -> dict[str, Any]:
    """Return the values to keep of one device. Nothing is kept unless its main part is fresh."""
    fresh = {name: state for name, state in states.items() if state.reading and state.verdict.is_fresh}
    values = {name: state.reading.value for name, state in fresh.items() if state.reading}
    if next(iter(states)) not in values:
        return {}
    if values.get("switch") is False:
        values = {"switch": False}
    if "colour" in values and "colour_temp" in values:  # a lamp reports the nearest white beside each colour
        is_white = _last_set(fresh["colour_temp"]) - _last_set(fresh["colour"]) > _ONE_REPORT
        del values["colour" if is_white else "colour_temp"]
    return {str(states[name].point.path): _within(states[name], value) for name, value in values.items()}


def _last_set(state: PointState) -> datetime:
    return max((reading.time for reading in (state.reading, state.command) if reading), default=_NEVER)


def _within(state: PointState, value: Any) -> Any:
    """Limit a reading to what its device takes as a command."""
    if type(value) not in (int, float):
        return value
    low, high = state.point.min, state.point.max
    return min(max(value, value if low is None else low), value if high is None else high)


@_looking_again
async def week(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Let the point at `path` follow a new `week`. `zone` counts if the house has none. Raises Failed."""
    house = await _read_house(client)
    device = house.device(arguments.get("path"))
    part = next((part for part in device.parts if str(part.path) == arguments["path"]), device.parts[0])
    point = part.point
    if point.command is None or house.lets_in(device):
        raise Failed("bad_request", f"{device.name} cannot follow a week")
    about: dict[str, Any] = {
        "kind": WEEK,
        "name": str(arguments.get("name", device.name)),
        "area": device.room,
        "role": "setting",
    }
    about |= {"unit": point.unit, "min": point.min, "max": point.max, "options": list(point.options) or None}
    try:
        domain = Domain(kind(WEEK), point.unit, point.options, point.min, point.max)
        text = week_text(week_of(arguments.get("week"), domain).slots)
    except Misfit as error:
        raise Failed("bad_request", str(error)) from None
    for path, is_enabled in house.weeks_of(part.path):
        present = await reading_at(client, path)
        if is_enabled and present is not None and present.value == text:
            return {"path": str(path), "undo": []}
        advice = "change that one, or switch on or delete its rule"
        raise Failed("bad_request", f"{device.name} follows a week already; {advice}")
    slug = _new_name(" ".join(map(str, device.path[1:])))
    path = house.free(Path((device.path[0], "weeks")), slug)
    rule: dict[str, Any] = {"when": str(path), "do": {str(part.path): {"expr": "value"}}}
    if "zone" not in house.shared:
        rule["zone"] = str(await house_zone(client) or arguments.get("zone", "UTC"))
    about = {key: value for key, value in about.items() if value is not None}
    entries = {
        ABOUT / path: about | {"initial": text},
        path: text,
        house.free(house.root, _new_name(f"{device.name} week")): rule,
    }
    return {"path": str(path), "undo": await _create(client, entries)}


@_looking_again
async def remote(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Let the keys of `remote` switch `lamp`, and dim it if both can. Raises Failed."""
    house = await _read_house(client)
    sender, lamp = house.device(arguments.get("remote")), house.device(arguments.get("lamp"))
    if house.lets_in(lamp) or Domain.of(lamp.parts[0].point).type != "boolean" or lamp.parts[0].point.command is None:
        raise Failed("bad_request", f"{lamp.name} cannot be switched by a remote")
    rules = dict(_remote_rules(sender, lamp))
    if not rules:
        raise Failed("bad_request", f"{sender.name} has no keys")
    name = _new_name(f"{sender.name} {lamp.name}")
    writes = []
    for does, rule in rules.items():
        path = next((path for path, other in house.rules.items() if _is_same_tie(rule, other)), None)
        present = None if path is None else await reading_at(client, path)
        if path is None or present is None:
            writes.append(Put(house.free(house.root, f"{name}_{does}"), rule, expect=ABSENT))
        elif present.value.get("enabled") is False:
            switched_on = {key: value for key, value in present.value.items() if key != "enabled"}
            writes.append(Put(path, switched_on, expect=present.dots))
    undo = (await write_undoably(client, writes))[1] if writes else []
    return {"does": list(rules), "undo": undo}


def _is_same_tie(rule: Mapping[str, Any], other: Mapping[str, Any]) -> bool:
    """Return True if two rules let the same key act on the same lamp, even if one has been edited since."""
    is_on_same_key = other.get("when") == rule["when"] and str(other.get("if")).startswith(rule["if"])
    return is_on_same_key and other.get("use") == rule["use"]


def _keys(sender: Device) -> dict[str, dict[str, str]]:
    """Return the cause of a rule for each key of a remote."""
    keys = {}
    events = [part for part in sender.parts if part.point.is_event and part.role.is_everyday]
    for part in events:
        for option in part.point.options:
            keys[option] = {"when": str(part.path), "if": f"value == {option!r}"}
    for part in events:
        if part.point.kind_name == "button":
            keys[str(part.path[-1]).removeprefix("action_")] = {"when": str(part.path), "if": "value"}
    return keys


def _remote_rules(sender: Device, lamp: Device) -> Iterator[tuple[str, dict[str, Any]]]:
    keys = _keys(sender)

    def key_for(names: Collection[str]) -> dict[str, str] | None:
        return next((keys[name] for name in names if name in keys), None)

    use = {"lamp": str(lamp.parts[0].path)}
    on, off = key_for(_GESTURES["on"]), key_for(_GESTURES["off"])
    if on and off:
        yield "on", {"use": use, **on, "do": {"lamp": True}}
        yield "off", {"use": use, **off, "do": {"lamp": False}}
    elif toggle := key_for((*_GESTURES["toggle"], *keys)):
        yield "toggle", {"use": use, **toggle, "do": {"lamp": {"expr": "not lamp"}}}
    level = lamp.part("brightness")
    for does, (limit, step) in _DIMMING.items():
        hold, release = key_for(_GESTURES[does]), key_for(_RELEASES[does])
        if level is not None and hold and release and release["if"] == "value":
            names = {"level": str(level.path), "released": release["when"]}
            until = "released" if lamp.members else f"released or {limit}"  # the lamps of a group get there one by one
            repeat = {"repeat": "400 ms", "until": until}
            yield does, {"use": names, **hold, **repeat, "do": {"level": {"expr": step}}}
