"""Generates houses as entries, and edits of them, from a seed. Many of the edits are mistakes."""

from __future__ import annotations

from copy import deepcopy
from dataclasses import fields, is_dataclass
from enum import Enum
from random import Random
from typing import Any

from kvnode.core.path import Path
from kvnode.model.applied import PROVIDED, RECORD, record_of

P = Path.parse
KNX, RULES = P("agent.knx.house"), P("agent.rules.house")
ROOMS = ("hall", "bath")
POINTS = {"lamp": "light", "fan": "switch", "motion": "motion", "window": "open", "temp": "temperature"}
PLACES = ("home.hall", "home.bath", "Hall", "Bath")
CAUSES = (
    {"while": "motion"},
    {"while": "temp > 20"},
    {"while": "temp + 1 > 20", "for": "5 min"},
    {"while": "lamp"},
    {"while": "fan"},
    {"while": "home.guests"},
    {"while": "open", "use": {"open": "any open in home"}},
    {"when": "window"},
    {"at": "07:00"},
)
ACTIONS = ({"lamp": True}, {"lamp": 1}, {"fan": False}, {"home.guests": True}, [{"fan": True}, "1 min", {"fan": False}])
ODDITIES = (
    {"level": "safety"},
    {"level": "safety"},
    {"enabled": False},
    {"rank": 1},
    {"rank": True},
    {"do": {"mqtt.lamp.set": True}},
    {"do": {"m:u0071tt.lamp.set": True}},
    {"do": {"event": {"web.ping": 1}}},
    {"do": {"home.light.desk": True}},
    {"in": "inv"},
    {"in": "Light", "do": {"desk": True}},
    {"while": "up", "use": {"up": "any +.lamp"}},
    {"while": "(("},
)


class EditedHouse:
    """The `entries` of a house, in the order in which they were written. No value is ever changed in place."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.entries: dict[Path, Any] = {
            KNX: {"host": "gateway.lan"},
            RULES: {"zone": "UTC"},
            P("agent.mqtt.house.desk"): {"adopt_device": "desk", "dest": "home.study.desk"},
        }
        for room in ROOMS:
            for name in POINTS:
                self.write(KNX / (room, name), self._point(room, name))
        for _ in range(4):
            self.edit_rule()

    def write(self, path: Path, value: Any) -> None:
        """Write an entry, or with None delete it."""
        self.entries = {other: entry for other, entry in self.entries.items() if other != path}
        if value is not None:
            self.entries[path] = value

    def edit(self) -> None:
        """Make any edit."""
        edits = (self.edit_rule, self.edit_rule, self.edit_point, self.edit_label, self._edit_shared, self._apply)
        self.random.choice(edits)()
        if self.random.random() < 0.5:  # as if they were read again
            self.entries = {path: deepcopy(value) for path, value in self.entries.items()}

    def edit_rule(self) -> None:
        choose = self.random.choice
        path = RULES / P(choose(("a", "b", "c", "a.inner", "upstairs.d")))
        if self.random.random() < 0.05:
            path = P("agent.rules.other.e")
        rule = choose(CAUSES) | {"do": choose(ACTIONS)}
        if len(path) == len(RULES) + 1 or self.random.random() < 0.5:
            rule["in"] = choose(PLACES)
        if self.random.random() < 0.25:
            rule |= choose(ODDITIES)
        self.write(path, None if self.random.random() < 0.2 else rule)

    def edit_point(self) -> None:
        room, name = self.random.choice(ROOMS), self.random.choice(list(POINTS))
        point = self._point(room, name)
        changes = ({}, {"kind": "switch"}, {"dest": f"home.{room}.other"}, {"dest": f"mqtt.{name}"}, {"dpt": "0.1"})
        self.write(KNX / (room, name), self.random.choice([None, *(point | change for change in changes)]))

    def edit_label(self) -> None:
        choose = self.random.choice
        if self.random.random() < 0.4:
            helpers = ({"kind": "switch"}, {"kind": "switch", "initial": False}, {"kind": "light", "area": "Hall"})
            self.write(P(choose(("@.about.home.guests",) * 3 + ("@.about.inv.lamp",))), choose([None, *helpers]))
        else:
            label = {"area": choose(("Hall", "Bath")), "name": choose(("Fan", "Ceiling"))}
            self.write(P(f"@.about.home.{choose(ROOMS)}.{choose(list(POINTS))}"), choose((None, label, label)))

    def _edit_shared(self) -> None:
        """Edit an entry from which others inherit."""
        path, values = self.random.choice(
            (
                (KNX, [{"host": "gateway.lan"}, {"host": "other.lan", "rate": 10}]),
                (KNX / ("hall",), [None, {"read": False}, {"host": "hall.lan"}, {"enabled": False}]),
                (RULES, [{"zone": "UTC"}, {"zone": "Europe/Berlin", "hands": "1 h"}, {"in": "home.bath"}]),
                (RULES / ("upstairs",), [None, {"in": "home.hall"}, {"in": "Bath", "late": 5}, {"in": "mqtt"}]),
                (P("@.locale"), [None, "de"]),
            )
        )
        self.write(path, self.random.choice(values))

    def _apply(self) -> None:
        provided = self.random.choice(({}, {PROVIDED: []}, {PROVIDED: ["home.guests"]}))
        applied = {path: value for path, value in self.entries.items() if path != RECORD}
        self.write(RECORD, self.random.choice((None, *[record_of(applied) | provided] * 3)))

    def _point(self, room: str, name: str) -> dict[str, Any]:
        point = {"address": f"1/1/{self.random.randrange(256)}", "kind": POINTS[name], "dest": f"home.{room}.{name}"}
        return point | {"src": True} if name in ("lamp", "fan") else point


def in_full(value: Any) -> Any:
    """Describe a value with all its fields and types, also those that ``==`` and ``repr`` leave out."""
    if isinstance(value, (Path, Enum)):
        return repr(value)
    if is_dataclass(value):
        return type(value), [in_full(getattr(value, field.name)) for field in fields(value)]
    if isinstance(value, dict):
        return [(in_full(key), in_full(item)) for key, item in value.items()]
    if isinstance(value, (list, tuple)):
        return [in_full(item) for item in value]
    if isinstance(value, (set, frozenset)):
        return sorted(repr(in_full(item)) for item in value)
    return value if isinstance(value, str) else (value, type(value))
