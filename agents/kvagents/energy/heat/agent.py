"""The heat agent: copies the inputs, lets the controller decide, and writes the result."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AsyncExitStack
from datetime import UTC
from functools import partial
from typing import Any, ClassVar, Final

import anyio

from kvagents.energy.heat.config import SCHEMA, Plant, PlantComponent, is_still_wanted, read_plant
from kvagents.energy.heat.controller import HeatController
from kvagents.energy.heat.inputs import Wiring
from kvagents.energy.heat.saved import MEMORY, count_outage, decisions, restore, save, take_facts
from kvagents.energy.heat.sg_ready import NORMAL
from kvagents.energy.heat.why import explain, level
from kvagents.energy.kind import EnergyKind
from kvagents.energy.outputs import Conditions, DeviceLeases, Rests
from kvagents.framework import READS, WRITES, Config, Link, Plan, Problem, Turn, Use
from kvagents.framework.control import Image
from kvagents.framework.toolbox.binding_state import BindingState
from kvagents.framework.toolbox.followed_clock import FollowedClock
from kvnode.core.path import Path, PathError, Pattern
from kvnode.data.clock import CLOCK, SYSTEM

SAVE_EVERY_S: Final = 900
LAST_GOOD: Final = Path(("@", "heat"))
"""Below it, each agent keeps the configuration that it last ran on."""

_OF_SOURCES: Final = {"on": False, "pump": 100, "load": 0, "water": False}
_RESTS: Final[dict[str, dict[str, Any]]] = {
    "heat_pump": _OF_SOURCES,
    "boiler": _OF_SOURCES,
    "circuit": {"pump": True, "mixer": 0},
    "sg_ready": {"state": NORMAL, "contact1": False, "contact2": False},
}
"""The rest values by the type of a part. Pumps carry the remaining heat away, and a shut mixer protects a floor."""
_UNITS: Final = {"power": "W", **dict.fromkeys(("temp", "supply", "return", "room", "outside"), "°C")}


class Heat(EnergyKind[Plant, "_Cycle"]):
    """Agent kind ``heat``. The whole plant is one binding."""

    kind: ClassVar[str] = "heat"
    summary: ClassVar[str] = "Heating: heat pumps, boilers, buffer, hot water and rooms"
    may_write = ("@.heat.{name}.#",)
    schema: ClassVar[str] = SCHEMA
    simulator_target = "--node"
    reads: ClassVar[tuple[str, ...]] = ("@.heat.#",)

    def __init__(self) -> None:
        super().__init__()
        self._last_good: Final[dict[Path, Plant | None]] = {}

    def plan(self, config: Config) -> Plan[Plant]:
        """Read the plant. Its setpoints and reports are volatile.

        Unlike other plans, this one has a memory: a running plant outlives a mistake, so that the house stays warm.
        """
        plant, problems = read_plant(config)
        if plant is None:
            plant = self._last_good[config.root] if config.root in self._last_good else _stored_plant(config)
            if plant is None or not is_still_wanted(plant, config):
                self._last_good[config.root] = None
                return Plan({}, tuple(problems))
            # Below the root, because the root's error is resolved whenever the binding comes up.
            message = f"the plant runs on its last good configuration; fix {problems[0]}"
            problems.append(Problem(config.root / "configuration", message))
        volatile = [plant.dest / name for name in ("why", "level", "test")]
        volatile += [path for part in plant.parts for path in part.writes.values()]
        return Plan({config.root: plant}, tuple(problems), tuple(Pattern.exact(path).text for path in volatile))

    def uses(self, path: Path, spec: Plant) -> Iterator[Use]:
        """The signals of the plant's parts, and its own values."""
        yield Use(path, WRITES, spec.dest, below=True)
        for signals in (spec.reads, *(part.reads for part in spec.parts)):
            yield from (Use(path, READS, target, unit=_UNITS.get(signal)) for signal, target in signals.items())
        for part in spec.parts:
            yield from (Use(path, WRITES, target, is_exclusive=True) for target in part.writes.values())

    def kept_by_name(self, path: Path, spec: Plant) -> dict[Path, tuple[Path, str]]:
        """The timers of sources, and what circuits have learned."""
        kept = {}
        for part in spec.parts:
            if part.writes:
                state = "what it has learned" if part.type == "circuit" else "its present run or rest"
                kept[path / Path.parse(part.name)] = next(iter(part.writes.values())), state
        return kept

    async def run(self, path: Path, spec: Plant, link: Link) -> None:
        """Control the plant until cancelled, then release its devices."""
        self._last_good[path] = spec
        link.tell(LAST_GOOD / path[2:], dict(spec.entries), config=path / "last_good")
        wiring = Wiring(spec)
        is_connected = True

        def note(connected: bool) -> None:
            nonlocal is_connected
            is_connected = connected

        async with link.inputs(wiring.paths) as inputs:
            link.up()
            link.outputs.declare_manual(spec.dest / "mode")
            state = BindingState(link, spec.dest / "saved", inputs.image().last("saved"), MEMORY)
            async with AsyncExitStack() as stack:
                stack.enter_context(state.merging())
                cycle = _Cycle(spec, wiring, link, state, self.inherit(link))
                stack.push_async_callback(self._end, cycle, link)
                stack.enter_context(link.explaining(cycle.reason))
                stack.callback(link.on_connection(note))
                while True:
                    next_cycle = anyio.current_time() + spec.cycle_s
                    if is_connected:
                        image = inputs.image(self.max_ages(wiring.max_ages), wiring.units)
                        await cycle.run(image, SYSTEM.steady(), has_stand_ins=self.is_simulated)
                    await anyio.sleep_until(next_cycle)

    async def _end(self, cycle: _Cycle, link: Link) -> None:
        if not self.hand_on(link, cycle):
            await cycle.leases.end()


def _stored_plant(config: Config) -> Plant | None:
    stored = config.tree.get(LAST_GOOD / config.root[2:])
    if not isinstance(stored, dict):
        return None
    try:
        entries = {Path.parse(str(path)): value for path, value in stored.items()}
    except PathError:
        return None
    own = {path: value for path, value in entries.items() if path.is_below(config.root)}
    plant, _ = read_plant(Config(config.root, own))
    return plant


class _Cycle:
    """Runs the controller for one configuration. After an edit, it takes that of the `earlier` one over."""

    def __init__(self, plant: Plant, wiring: Wiring, link: Link, state: BindingState, earlier: _Cycle | None) -> None:
        names = [part.name for part in plant.parts]
        self._state: Final = state
        self._plant: Final = plant
        self._wiring: Final[Wiring] = wiring
        self._link: Final = link
        self.leases: Final[DeviceLeases] = DeviceLeases(link, names, earlier.leases.held if earlier else frozenset())
        self._conditions: Final = Conditions(link)
        self._conditions.keep_only(("heating", CLOCK), names)
        self._saved_for: object = None
        self._rows: dict[str, Any] = {}
        if earlier is None:
            self._restore(state.value)
        else:
            self._take_over(earlier)
        state.on_facts = partial(take_facts, self._controller)

    def _restore(self, saved: Any) -> None:
        self._controller: HeatController = HeatController(self._plant, SYSTEM.steady(), self._local())
        self._restored = saved
        self._started = self._controller.now
        self._clock = FollowedClock(self._link)
        self._turns: dict[str, Turn] = {}
        restore(self._controller, saved)
        if isinstance(saved, dict) and isinstance(saved.get("fitted"), list):
            self._wiring.expect(saved["fitted"])

    def _take_over(self, earlier: _Cycle) -> None:
        self._controller = earlier._controller
        self._restored = earlier._restored
        self._started = earlier._started
        self._clock = earlier._clock
        self._turns = earlier._turns
        self._controller.configure(self._plant)
        self._wiring.expect(earlier._wiring.fitted)

    def _local(self) -> float:
        return self._link.wall().astimezone(self._plant.zone).replace(tzinfo=UTC).timestamp()

    async def run(self, image: Image, now: float, *, has_stand_ins: bool = False) -> None:
        plant = self._plant
        controller = self._controller
        wall = self._link.wall().timestamp()
        inputs = self._wiring.read(image, wall)
        held = (part for part in plant.parts if any(map(self._link.is_held_back, part.writes.values())))
        inputs.on_trial = frozenset(part.name for part in held)
        inputs.has_stand_ins = has_stand_ins
        lacks_time = inputs.mode == "auto" and not SYSTEM.is_set()
        if lacks_time:
            inputs.mode = "day"
        self._conditions.report(CLOCK, "the clock has not been set, so the rooms are kept warm" if lacks_time else "")
        self._follow_turns(image, now)
        local = self._local()
        step = self._clock.take_step()
        if step is not None and step.is_first_setting:
            count_outage(controller, self._restored, self._started, step.size.total_seconds())
        controller.notice_clock_step(now, local)
        setpoints = controller.step(inputs, now, local)
        self._save(now)
        for part in plant.parts:
            values = {part.writes[key]: one for key, one in setpoints.get(part.name, {}).items() if key in part.writes}
            await self.leases.devices[part.name].set(values, self._turns.get(part.name), self._rests(part))
        why = explain(controller, inputs, setpoints, wall)
        self._rows = {row["name"]: row for row in why["parts"]}
        self._conditions.report("heating", why["problem"])
        for row in why["parts"]:
            self._conditions.report("heating", row["problem"] and f"{row['name']}: {row['problem']}", row["name"])
        reports = {"why": why, "level": level(controller)}
        await self.leases.reports.set(
            {plant.dest / name: value for name, value in reports.items() if value is not None}
        )
        await self.leases.end_cycle()

    def _rests(self, part: PlantComponent) -> Rests:
        values = {part.writes[key]: value for key, value in _RESTS.get(part.type, {}).items() if key in part.writes}
        return Rests(values, [part.writes["on"]] if part.name in self._controller.guarded else ())

    def reason(self, setpoint: Path) -> str | None:
        """The state of the part that a setpoint belongs to, and the reason for it."""
        for part in self._plant.parts:
            if setpoint in part.writes.values() and (row := self._rows.get(part.name)):
                return f"{part.name} {row.get('state')}: {row.get('reason')}"
        return None

    def _follow_turns(self, image: Image, now: float) -> None:
        """Detect devices that went to their fail-safe values, because their agent restarted or turns were missed."""
        for part in self._plant.parts:
            if turn := Turn.from_value(image.last(f"{part.name}.turn")):
                last = self._turns.get(part.name, turn)
                if turn.session != last.session or turn.number > last.number + 2:
                    self._controller.interrupt(part.name, now)
                self._turns[part.name] = turn

    def _save(self, now: float) -> None:
        fitted = sorted(self._wiring.fitted)
        triggers = now // SAVE_EVERY_S, fitted, decisions(self._controller)
        if triggers != self._saved_for:
            self._saved_for = triggers
            self._state.save(save(self._controller) | {"fitted": fitted})
