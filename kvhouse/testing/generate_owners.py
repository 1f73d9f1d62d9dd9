"""Random houses in which running devices lose their rules, controllers or outputs. Pure: a seed determines the text."""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from .scenario import CHECK_OWNERS, RULES

COLD: Final = 2
HOT: Final = 99
_PAUSE: Final = "{paused: '2027-03-02T00:00:00Z'}"


class _Owner(NamedTuple):
    """A rule or a controller with its entries, the last of which runs `output`. `typo` breaks that one.

    ``ROOM`` stands for its part of the house, which has a thermometer, and ``OUT`` for the output.
    """

    agent: str
    entries: Sequence[str]
    typo: str
    role: str = "relay"
    start: Sequence[str] = ()


def _rule(text: str, start: Sequence[str] = (), role: str = "relay") -> _Owner:
    return _Owner("rules", [f"{RULES}.NAME {{in: ROOM, {text}}}"], "{if: temp <}", role, start)


_OWNERS: Final = {
    "bath": _rule("while: temp < 20, until: temp > 22, do: {out: true}, else: {out: false}"),
    "den": _rule("while: temp > 21, do: {out: false}, else: {out: true}", ["turn ROOM.temp 30", "run 9 s"]),
    "hall": _rule("while: temp < 20, linger: 1 min, do: {out: 80}, else: {out: 0}", role="setpoint"),
    "lawn": _rule("when: temp, if: temp < 9, do: [{out: true}, 4 min, {out: false}]", ["turn ROOM.temp 9", "run 9 s"]),
    "loft": _rule("while: temp < 20, do: {out: true}, else: [1 min, {out: false}]"),
    "shed": _rule("level: safety, while: temp < 5, do: {out: true}, else: {out: false}"),
    "floor": _Owner(
        "pid", ["agent.pid.house.NAME {input: ROOM.temp, goal: 21, output: OUT, kp: 20}"], "{kp: much}", "setpoint"
    ),
    "boiler": _Owner(
        "heat",
        [
            "agent.heat.house {dest: home.heating, outside: home.outside, zone: UTC}",
            "agent.heat.house.rooms {type: circuit, at: home.radiators}",
            "agent.heat.house.NAME {type: boiler, at: ROOM, rest: 1, paths: {set.on: OUT, out: ROOM.temp}}",
        ],
        "{max: much}",
        start=["entry home.outside 0", "turn ROOM.temp 2", "run 30 s"],
    ),
    "washer": _Owner(
        "ems",
        [
            "agent.ems.house {dest: home.energy, zone: UTC}",
            "agent.ems.house.grid {type: grid, at: home.grid}",
            'agent.ems.house.NAME {type: load, at: ROOM, profile: [9], by: "12:10", paths: {set.on: OUT}}',
        ],
        "{profile: much}",
        start=["sensor home.grid.power on meter {heartbeat: 3}", "entry ROOM.request true"],
    ),
}


def generate(seed: int) -> str:
    """Return a house with two owners. While their devices run, they or their outputs are edited, paused or removed."""
    return "\n".join(_Remover(random.Random(f"owners {seed}")).lines()) + "\n"


class _Remover:
    def __init__(self, rng: random.Random) -> None:
        self._rng: Final = rng
        self._rooms: Final = rng.sample(list(_OWNERS), 2)
        self._hosts: Final = rng.choice((["attic"], ["attic", "cellar"]))
        self._bus: Final = rng.choice(("mqtt", "modbus"))
        self._deleted: Final[set[str]] = set()

    def lines(self) -> Iterator[str]:
        """Yield the steps."""
        yield f"hosts {' '.join(self._hosts)}"
        yield f"device bus {self._bus} on attic"
        yield "device meter modbus on attic"
        for room in self._rooms:
            yield from (_filled(line, room) for line in self._build(_OWNERS[room]))
        for agent in sorted({_OWNERS[room].agent for room in self._rooms}):
            yield f"agent {agent} house on {self._hosts[-1]}"
        yield "run 16 s"
        for room in self._rooms:
            yield from (_filled(line, room) for line in (*_OWNERS[room].start, f"turn ROOM.temp {COLD}"))
        for room in self._rooms:
            yield f"within 90 s expect real home.{room}.out = {_on_value(room)}"
        for _ in range(self._rng.randint(2, 4)):
            room = self._rng.choice(self._rooms)
            yield from (_filled(line, room) for line in self._event(room))
            yield f"run {self._rng.choice((1, 9, 40))} s"
        yield from (f"turn home.{room}.temp {HOT}" for room in self._rooms)
        yield f"run {16 if 'washer' in self._rooms else 5} min"
        yield CHECK_OWNERS

    def _build(self, owner: _Owner) -> Iterator[str]:
        rest = "false" if owner.role == "relay" else "0"
        has_fail_safe = self._rng.random() < 0.3 or owner is _OWNERS["den"]  # or it could be a freezer
        yield "sensor ROOM.temp on meter {kind: temperature}"
        yield "turn ROOM.temp 21"
        yield f"{owner.role} OUT on bus" + (f" {{fail_safe: {rest}}}" if has_fail_safe else "")
        yield f"OUT rests at {rest}"
        yield from (f"entry {entry}" for entry in owner.entries)

    def _event(self, room: str) -> list[str]:
        rng = self._rng
        owner = _OWNERS[room]
        entry = _filled(owner.entries[-1].split()[0], room)
        output = f"agent.{self._bus}.bus.home_{room}_out"
        of_owner = [f"delete {entry}", f"change {entry} {{enabled: false}}", f"change {entry} {owner.typo}"]
        of_owner += [f"change {entry} {{enabled: true}}"]
        if owner.agent == "rules":
            of_owner += [f"change {entry} {_PAUSE}"] * 2
        of_output = [f"delete {output}", f"change {output} {{enabled: false}}", "replace OUT"]
        edit = rng.choice([line for line in of_owner + of_output if line.split()[1] not in self._deleted])
        if output in self._deleted:
            return []
        if edit.startswith("delete"):
            self._deleted.add(edit.split()[1])
        if edit == of_output[0] and entry not in self._deleted:  # kv apply accepts no owner without its output
            return rng.sample([edit, of_owner[0]], 2)
        if edit in of_output or rng.random() < 0.6:
            return [edit]
        program = f"{owner.agent}/house"
        return [f"{rng.choice(('kill', 'stop'))} {program}", edit, f"start {program}"]


def _filled(line: str, room: str) -> str:
    return line.replace("OUT", "ROOM.out").replace("ROOM", f"home.{room}").replace("NAME", room)


def _on_value(room: str) -> str:
    return {"hall": "80", "floor": "100"}.get(room, "true")
