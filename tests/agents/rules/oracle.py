"""Plays the same day to a real Home Assistant and to the imported rules, and compares what they command."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path as FilePath
from random import Random
from typing import Any, NamedTuple

from kvagents.rules.engine.acts import Act
from kvagents.rules.home_assistant import Entities, automations_in, translate
from kvagents.rules.home_assistant.definitions import Definitions
from kvagents.rules.home_assistant.entities import EntityPoint, TreeFacts
from kvagents.rules.home_assistant.syntax import is_number, listed
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.hass.proof.install import Release, enter, environment, install
from tests.agents.rules.house import ROOT, at, plan

DATA = FilePath(__file__).parent / "home_assistant"
APART_S = 30
"""The two compute the times of the sun differently."""
SUN_APART_S = 180
"""Near the horizon, Home Assistant renews ``sun.sun`` every two minutes, and the rules look once a minute."""
TWO_STATES = {
    **dict.fromkeys(("binary_sensor", "switch", "light", "fan", "input_boolean", "siren", "remote"), ("on", "off")),
    **dict.fromkeys(("humidifier", "calendar", "schedule", "update"), ("on", "off")),
    **dict.fromkeys(("person", "device_tracker"), ("home", "not_home")),
    **dict.fromkeys(("cover", "valve"), ("open", "closed")),
    "lock": ("locked", "unlocked"),
}
OTHERS = ("sensor", "number", "input_number", "select", "input_select", "input_text", "climate", "media_player")
OTHERS += ("vacuum", "alarm_control_panel", "weather", "water_heater", "lawn_mower")
KNOWN = (*TWO_STATES, *OTHERS, "counter", "group", "input_datetime", "sun", "timer")
REAL = ("input_number.real", "input_select.real")
"""Helpers that Home Assistant runs itself, rather than a stand-in."""
FIXED = {
    "turn_on": ("", True), "turn_off": ("", False), "lock": ("", True), "unlock": ("", False), "press": ("", True),
    "open_valve": ("", True), "close_valve": ("", False), "open_cover": ("", 100), "close_cover": ("", 0),
    "stop_cover": (".stop", True), "media_play": (".play", True), "media_pause": (".pause", True),
    "media_stop": (".stop", True), "start": (".start", True), "pause": (".pause", True), "stop": (".stop", True),
    "return_to_base": (".dock", True), "media_player.turn_on": (".power", True),
    "media_player.turn_off": (".power", False), "climate.turn_off": ("", "off"),
}  # fmt: skip
FADED = {"switch": "", "seconds": ".transition", "colour_temp": ".color_temp_kelvin", "colour": ".rgb_color"}


class Change(NamedTuple):
    """`kind` is ``state``, ``event`` or ``message``."""

    time_s: int
    kind: str
    subject: str
    value: Any


class Command(NamedTuple):
    time_s: int
    target: str
    value: str


@dataclass(frozen=True)
class Day:
    """A configuration, the states at midnight, and what happens afterwards."""

    config: Mapping[str, Any]
    start: datetime
    values: Mapping[str, Any]
    changes: Sequence[Change]


def written_day(config: Any, text: str) -> Day:
    """Read lines of a time, an entity and its state. Anything without a dot is an event of a remote control."""
    rows = [line.split() for line in text.splitlines()]
    changes = [
        Change(int(clock[:2]) * 3600 + int(clock[3:]) * 60, *what)
        for clock, name, state in rows
        for what in [("state", name, state) if "." in name else ("event", name, {"key": int(state), "battery": 90})]
    ]
    values = {one.subject: one.value for one in changes if not one.time_s}
    config = config if isinstance(config, dict) else {"automation": config}
    return Day(config, at("00:00"), values, [one for one in changes if one.time_s])


def random_day(config: Mapping[str, Any], seed: int, count: int = 60) -> Day:
    """Change the entities that a configuration names, among the states that it names, at odd moments."""
    random, states, others = Random(seed), _states_in(config), list(_occurrences_in(config))
    triggers = json.dumps([one.get("triggers", one.get("trigger")) for one in config["automation"]])
    wanted = dict(_wanted([one.get("conditions", one.get("condition")) for one in config["automation"]], states))
    choices = [("state", name, value) for name, values in states.items() for value in values] + others * 2
    weights = [1 + len(states) if kind != "state" or name in triggers else 1 for kind, name, _ in choices]
    changes, time_s, broken = [], 600, None
    for kind, name, value in random.choices(choices, weights, k=count) if choices else ():
        if broken is not None and random.random() < 0.5:  # with many conditions, chance would never meet them all
            changes.append(Change(time_s + 2, "state", broken, wanted[broken]))
        time_s += 60 * random.choice([0, 1, 2, 4, 8, 16, 45, 110]) + 7
        if time_s >= 86_000:
            break
        if time_s % 5:
            changes.append(Change(time_s, kind, name, value))
            broken = name if name in wanted and name not in triggers else broken
    values = {name: random.choice(values) for name, values in states.items()}
    return Day(config, at("00:00", 1 + seed % 7), values | wanted, changes)


def _wanted(conditions: Any, states: Mapping[str, list[Any]]) -> Iterator[tuple[str, Any]]:
    """Yield states that meet the plain conditions."""
    for block in _blocks(conditions):
        for entity in re.findall(r"\w+\.\w+", str(block.get("entity_id")).lower()):
            subject = f"{entity}.{block['attribute']}" if "attribute" in block else entity
            low, high = (block.get(key) if is_number(block.get(key)) else None for key in ("above", "below"))
            for value in states.get(subject, ()):
                is_above = low is None or (is_number(value) and float(value) > float(low))
                is_below = high is None or (is_number(value) and float(value) < float(high))
                if value in listed(block.get("state", value)) and is_above and is_below:
                    yield subject, value


def _blocks(node: Any) -> Iterator[dict[str, Any]]:
    if isinstance(node, dict):
        yield node
    for item in node.values() if isinstance(node, dict) else node if isinstance(node, list) else ():
        yield from _blocks(item)


def _states_in(config: Mapping[str, Any]) -> dict[str, list[Any]]:
    text = json.dumps(config).lower()  # entity ids have no case
    services = set(re.findall(r'"(?:action|service)": "([\w.]+)', text))
    entities = sorted(set(re.findall(rf"\b(?:{'|'.join([*TWO_STATES, *OTHERS])})\.\w+", text)) - services)
    entities += [one for one in re.findall(r"states\('(\w+\.\w+)", text) if one.partition(".")[0] not in KNOWN]
    found: dict[str, list[Any]] = {name: [] for name in entities if not name.startswith(REAL)}
    for block in _blocks(config):
        for entity in re.findall(r"\w+\.\w+", str(block.get("entity_id")).lower()):
            if entity in found:
                values = found.setdefault(f"{entity}.{block['attribute']}" if "attribute" in block else entity, [])
                values += [
                    one for key in ("to", "from", "not_to", "not_from", "state") for one in listed(block.get(key))
                ]
                limits = [float(block[key]) for key in ("above", "below") if is_number(block.get(key))]
                values += [int(limit) + step for limit in limits for step in (-3, 0, 2)]
        for template in (one for one in block.values() if isinstance(one, str) and "{" in one):
            for entity, attribute in re.findall(r"""_attr\(['"](?!sun)([\w.]+)['"], *['"](\w+)""", template):
                found.setdefault(f"{entity}.{attribute}", []).extend(_compared(template, attribute))
            for entity in set(re.findall(r"\w+\.\w+", template.replace("states.", ""))) & found.keys():
                found[entity] += _compared(template, entity)
    for name, values in found.items():
        two = TWO_STATES.get(name.partition(".")[0], ()) if name.count(".") == 1 else ()
        named = [one for one in values if one not in ("unknown", "unavailable", "none", "None", "")]
        numbers = [one for one in named if is_number(one)]
        spare = [3, 28, 71] if name.startswith(("sensor.", "number.", "input_number.")) else ["idle", "other"]
        kept = [*two, *named] if two else numbers or ([*named, "other"] if named else spare)
        found[name] = list({str(one): one for one in kept}.values())
    return found


def _compared(template: str, name: str) -> list[Any]:
    """Return the texts that a template compares something with, or numbers near its limits."""
    after = rf"""{re.escape(name)}['"]\)?(?:, *| *[=!]= *)['"]([^'"]+)['"](?<!_id['"])\)?"""
    texts = [one for one in re.findall(after, template) if f"_attr('{name}', '{one}'" not in template.replace('"', "'")]
    limits = re.findall(rf"{re.escape(name)}[^<>}}]*[<>]=? *(\d+)", template)
    return [*texts, *(int(limit) + step for limit in limits for step in (-3, 0, 2))]


def _occurrences_in(config: Mapping[str, Any]) -> Iterator[tuple[str, str, Any]]:
    for block in _blocks(config):
        kind = block.get("trigger", block.get("platform"))
        if kind == "event" and block["event_type"] != "timer.finished":
            data = {"key": 1, "level": 40, **block.get("event_data", {})}
            data |= {key: {"level": 40, **one} for key, one in data.items() if isinstance(one, dict)}
            yield from (("event", name, one) for name in listed(block["event_type"]) for one in (data, {"key": 2}))
        elif kind == "mqtt":
            yield from (("message", block["topic"], str(one)) for one in (block.get("payload", "some"), "other"))


# -- Home Assistant --------------------------------------------------------------------------------------------------


def in_home_assistant(release: Release, days: Sequence[Day]) -> list[list[Command] | str]:
    """Return the commands of each day, or the reason why Home Assistant could not play it."""
    install(release)
    cases = json.dumps([{**vars(day), "start": day.start.timestamp()} for day in days])
    command = enter(release, ["python", "/mnt/record.py"], DATA)
    done = subprocess.run(command, env=environment(), input=cases, stdout=subprocess.PIPE, text=True, check=True)
    logs = map(json.loads, done.stdout.splitlines())
    return [log if isinstance(log, str) else _settled(_commands(log)) for log in logs]


def _commands(log: list[Any]) -> Iterator[tuple[float, str, Any]]:
    for time_s, service, entity, data in log:
        if service == "mqtt.publish":
            yield time_s, f"mqtt.{data['topic']}", data.get("payload", "")
        elif service.startswith("notify.") or service == "persistent_notification.create":
            for target in listed(data.get("entity_id", service if service.startswith("notify.") else "notify.notify")):
                fields = {key: data[key] for key in ("title", "message", "data") if data.get(key)}
                yield from ((time_s, f"{target}{one}", fields) for one in _endings(data.get("target")))
        elif service.startswith("rest_command."):
            yield time_s, f"hass.call.{service}", data
        elif entity is not None:
            if fixed := FIXED.get(service) or FIXED.get(service.partition(".")[2]):
                yield time_s, entity + fixed[0], fixed[1]
            for key, value in data.items():
                if key == "transition" and not service.startswith("light."):
                    continue
                if key == "transition" or not service.endswith("turn_off"):
                    part, value = _setting(key, value)
                    yield time_s, entity + part, value


def _endings(targets: Any) -> list[str]:
    return [f".{one}" for one in listed(targets)] or [""]


def _setting(key: str, value: Any) -> tuple[str, Any]:
    if key.startswith("brightness"):
        return ".brightness", min(100, max(1, round(float(value) / (2.55 if key == "brightness" else 1))))
    if key in ("kelvin", "color_temp"):
        return ".color_temp_kelvin", value if key == "kelvin" else 1_000_000 // int(value)
    if key == "volume_level":
        return ".volume", round(float(value) * 100, 6)
    if key == "rgb_color":
        return ".rgb_color", dict(zip(("red", "green", "blue"), value, strict=True))
    is_state = key in ("value", "option", "hvac_mode", "position")
    return "" if is_state else ".current_tilt_position" if key == "tilt_position" else f".{key}", value


def _settled(commands: Any) -> list[Command]:
    """Of the states that a device gets in one moment, only the last counts. Numbers compare without a final ``.0``."""
    found: dict[Any, Command] = {}
    for index, (time_s, target, value) in enumerate(commands):
        text = json.dumps(_as_texts(value), sort_keys=True, ensure_ascii=False).strip('"')
        is_message = target.startswith(("notify.", "mqtt."))
        key = index if is_message else (round(time_s), target)
        found[key] = Command(round(time_s), target, re.sub(r"(?<=\d)\.0\b", "", text))
    return sorted(found.values())


def _as_texts(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _as_texts(item) for key, item in value.items()}
    return [_as_texts(item) for item in value] if isinstance(value, list) else str(value)


# -- the imported rules ----------------------------------------------------------------------------------------------


class _House(VirtualHouse):
    paths: Mapping[str, Path]
    """The path of each entity and attribute that the rules use."""

    def change(self, subject: str, state: Any) -> None:
        domain = subject.partition(".")[0]
        path = self.paths.get(subject) or Path(("home", *subject.split(".")))
        two = TWO_STATES.get(domain) if subject.count(".") == 1 else None
        if state == "unavailable":
            self.tell(path, self.value(path), problem="lost")
        elif two is None:
            is_text = domain.endswith(("select", "text")) or not is_number(state)
            self.tell(path, state if is_text else float(state) if "." in str(state) else int(state))
        elif domain == "cover":
            self.tell(path / "status", state)
            self.tell(path, 0 if state == "closed" else self.value(path) or 100)
        else:
            self.tell(path / "zone", state)
            self.tell(path, state == two[0])

    def _carry_out(self, act: Act) -> None:
        writes = {}
        for path, value in act.writes.items():
            if path[-1] == "fade":
                for key, one in value.items():
                    writes[Path.parse(str(path.parent) + FADED.get(key, f".{key}"))] = one
            elif (path[1] != "counter" and not str(path).startswith("home.input_number.real")) or value != self.value(
                path
            ):
                writes[path] = value
            if path[1] == "cover" and len(path) == 3:
                writes[path / "status"] = "open" if value else "closed"
        super()._carry_out(Act(act.rule, writes, act.events))


def in_rules(day: Day, titles: Mapping[str, str] = {}) -> list[Command]:
    """Import the automations into a house whose lights can fade, and return the commands of the day."""
    definitions = Definitions(titles=dict(titles))
    definitions.add(day.config)
    lights = re.findall(r"\blight\.\w+", json.dumps(day.config))
    tree = TreeFacts({Path.parse(f"home.{light}.fade"): Source("hass/house", ROOT) for light in lights})
    for cover in re.findall(r"\bcover\.\w+", json.dumps(day.config)):
        parts = {"state": "", "status": ".status", "stop": ".stop", "tilt": ".current_tilt_position"}
        tree.adopted[cover] = {part: EntityPoint(Path.parse(f"home.{cover}{ending}")) for part, ending in parts.items()}
    for person in re.findall(r"\b(?:person|device_tracker)\.\w+", json.dumps(day.config)):
        path = Path.parse(f"home.{person}")
        tree.adopted[person] = {"state": EntityPoint(path), "zone": EntityPoint(path / "zone")}
    entities = Entities({}, (), tree, definitions)
    tree.valued = {Path.parse(f"home.{subject}") for subject in day.values}
    translations = translate(automations_in(day.config) or [], entities)
    problems = [one.problem for one in translations if one.problem]
    assert not problems, problems
    found = plan({name: rule for one in translations for name, rule in one.rules.items()})
    assert not found.problems, found.problems
    values = {Path.parse(f"home.{helper}"): definitions.initial(helper) for helper in definitions.helpers}
    values |= {path: value for one in translations for path, value in one.values.items() if value is not None}
    house = _House(day.start, values)
    house.paths = entities.paths
    subjects = {path: Path.parse(f"home.{subject}") for subject, path in reversed(entities.paths.items())}
    for subject, state in day.values.items():
        house.change(subject, state)
    house.begin(found.bindings.values())
    for time_s, kind, subject, value in day.changes:
        house.advance(day.start + timedelta(seconds=time_s))
        if kind == "state":
            house.change(subject, value)
        else:
            house.send(
                Path(("home", "hass", "event", subject) if kind == "event" else ("mqtt", *subject.split("/"))), value
            )
    house.advance(day.start + timedelta(seconds=86_399))
    return _settled(
        ((done.time - day.start).total_seconds(), *_as_commanded(subjects.get(done.path, done.path), done.value))
        for done in house.done
        if (done.path[1] not in ("automation", "script", "timer") and done.path[-1] not in ("status", "real_mood"))
        or done.path[0] == "mqtt"
    )


def _as_commanded(path: Path, value: Any) -> tuple[str, Any]:
    if path[0] == "mqtt":
        return "mqtt." + "/".join(map(str, path[1:])), value
    if path[1] != "notify":
        return str(Path(path[1:])), value
    fields = value if isinstance(value, dict) else {"message": value}
    return ".".join(["notify", *(path[2:] or ["notify"])]), {
        key: one for key, one in fields.items() if one and key != "priority"
    }


def differences(theirs: Sequence[Command], ours: Sequence[Command], apart_s: int = APART_S) -> list[str]:
    """Name the commands that only one side has given."""
    found, rest = [], list(ours)
    for one in theirs:
        twin = next((own for own in rest if own[1:] == one[1:] and abs(own.time_s - one.time_s) <= apart_s), None)
        if twin is None:
            found.append(f"{line(one)}: only Home Assistant")
        else:
            rest.remove(twin)
    return sorted([*found, *(f"{line(one)}: only the rules" for one in rest)])


def line(command: Command) -> str:
    """Format a command as the recorded files have it."""
    return f"{command.time_s // 3600:02}:{command.time_s // 60 % 60:02} {command.target} {command.value}"
