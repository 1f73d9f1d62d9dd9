"""The real rules engine and the real output machine, joined by the simplest tree and device that will do.

There is no I/O, so a rig can be copied, and an event costs a few milliseconds.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from kvagents.framework.driving.commands import Command, Record
from kvagents.framework.driving.door_state import DoorState
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.parts import Delivery, PartState, Save, SharedWrite, Traits, Write
from kvagents.framework.driving.target import Cause, Target
from kvagents.framework.errors import Failed
from kvagents.framework.planning.output_rules import NOTHING, OutputRules
from kvagents.framework.planning.profiles import TIMEOUT_S, Profile
from kvagents.rules.engine.engine import Engine
from kvagents.rules.model.fact import Fact
from kvagents.rules.model.state import State
from kvnode.core.path import Path
from kvnode.model.holds import Intent, Mark, SafetyHold, is_automatic
from kvnode.model.outcomes import COMMANDS
from kvnode.model.points import Points
from kvnode.model.sources import Source, source_of
from tests.agents.rules.house import plan
from tests.model.setups import HOLD_S, HOURS, OUTPUT, STEP_S, Device, Event, Setup

START = datetime(2027, 3, 1, tzinfo=UTC)
WEEK = "mon-sun " + ", ".join(f"{hour:02}:00 {hour % 2}" for hour in range(HOURS))
RADIO_S = 0.1
HALF_WAY_S = 8.0
DEAF_S = 59.0
TRAVEL_S = 35.0
MOST_STEPS = 5000


@dataclass
class Point:
    """One part of the device: its true value, its entries in the tree, and its place in the machine."""

    path: Path
    traits: Traits
    value: Any
    record: Record = field(default_factory=Record)
    command: Command | None = None
    safety_hold: SafetyHold | None = None
    part: PartState | None = None


class Rig:
    """One setup, and what has happened to it."""

    def __init__(self, setup: Setup) -> None:
        self.device = setup.device
        self.points = {"": _point(setup.device, "", setup.device.kind, setup.device.at_first)}
        if setup.device.has_level:
            self.points["brightness"] = _point(setup.device, "brightness", "brightness", 100)
        self.rules = _planned(setup, self.points.values())
        self.now = 0.0
        self.ticks = 0
        self.tree: dict[Path, Fact] = {}
        self.has_power = True
        self.has_obstacle = False
        self.deaf_until = 0.0
        self.moves: list[tuple[float, Point, Any]] = []
        """The values that the device is going to take, with their times."""
        self.writes: list[Any] = []
        self.engine = _engine(self.points.values())
        self.machine: DeviceMachine | None = None
        self._put(Path(("home", "danger")), False)
        for rule in setup.rules:
            self._put(Path(("home", rule.name)), WEEK if rule.form == "week" else False)
        self._start_agent()
        for rule in self.rules.values():
            self.engine.add(rule, None, self.wall)
        self._run_until(STEP_S)

    @property
    def wall(self) -> datetime:
        return START + timedelta(seconds=self.now)

    @property
    def actual(self) -> dict[str, Any]:
        return {name: point.value for name, point in self.points.items()}

    def take(self, event: Event, until: float) -> None:
        """Let an event happen, and the time pass."""
        self.writes = []
        arguments = () if event.value is None else (event.value,)
        getattr(self, f"_on_{event.verb}")(*arguments)
        self._run_until(until - STEP_S / 2)
        for rule in self.rules.values():  # as the agent does every few seconds
            self.engine.repair(rule.path, self.wall)
        self._step_rules()
        self._run_until(until)

    # -- events ------------------------------------------------------------------------------------------------------

    def _on_set(self, value: Any) -> None:
        self._command(self._point_for(value), value, "eva")

    def _on_unheard(self, value: Any) -> None:
        self.deaf_until = self.now + DEAF_S
        self._on_set(value)

    def _on_hold(self, value: Any) -> None:
        self._command(self._point_for(value), value, Mark(Intent.HOLD, hold_s=HOLD_S).on("eva"))

    def _on_release(self) -> None:
        main = self.points[""]
        self._command(main, self.tree[main.path].value, Mark(Intent.RELEASE).on("eva"))

    def _on_wall(self, value: Any) -> None:
        self._move(self._point_for(value), value)

    def _on_group(self, value: Any) -> None:
        point = self._point_for(value)
        command = Command(value, self.wall, f"group {self.now}", "eva", Mark(), is_automatic=False)
        write = SharedWrite(point.traits, Delivery(Target(value, Cause.COMMAND), value, Cause.COMMAND, command))
        if self.machine.resists(write):
            return
        self._tell(point, DeviceMachine.group_writes, write)
        self._move(point, value)
        self._tell(point, DeviceMachine.group_has_written, write)

    def _on_input(self, name: str) -> None:
        path = Path(("home", name))
        self._put(path, not self.tree[path].value, problem=self.tree[path].problem)

    def _on_danger(self) -> None:
        self._on_input("danger")

    def _on_lose(self, name: str) -> None:
        path = Path(("home", name))
        self._put(path, self.tree[path].value, problem="" if self.tree[path].problem else "lost")

    def _on_pause(self, name: str) -> None:
        rule = self.rules[name]
        state = self.engine.state(rule.path)
        self._carry_out(self.engine.remove(rule.path, self.wall))
        until = None if rule.paused_until else START + timedelta(days=9)
        self.rules[name] = replace(rule, paused_until=until, written=self.wall)
        self.engine.add(self.rules[name], State.from_value(state.value()), self.wall)
        self._run_until(self.now + 2)
        self.engine.forget(())

    def _on_wait(self) -> None:
        """Only time passes."""

    def _on_obstacle(self) -> None:
        self.has_obstacle = not self.has_obstacle

    def _on_power(self) -> None:
        self.has_power = not self.has_power
        if not self.has_power:
            self._lose_readings()
            self._lose_value()
        for point in self.points.values():
            self._tell(point, DeviceMachine.away, None if self.has_power else "offline")
        self._report_all()

    def _on_agent(self) -> None:
        if self.machine is None:
            self._start_agent()
            return
        for point in self.points.values():
            write = self._tell(point, DeviceMachine.leave)
            if write is not None and self.has_power:
                point.value = write.values[point.part]
                self.writes.append(point.value)
                self._tell(point, DeviceMachine.accepted, point.value)
        self.machine = None
        self._lose_readings()

    def _on_crash(self) -> None:
        states = {name: self.engine.state(rule.path).value() for name, rule in self.rules.items()}
        self.engine = _engine(self.points.values())
        for point in self.points.values():
            self._show_record(point)
        for path, fact in self.tree.items():
            self.engine.on_change(path, fact, self.wall)
        for name, rule in self.rules.items():
            self.engine.add(rule, State.from_value(states[name]), self.wall)

    def _on_blackout(self) -> None:
        """The broker first shows what the device had said before the cut."""
        self.has_power = True
        self._lose_value()
        self._start_agent(was_down=True)
        self._on_crash()

    # -- time and the tree -------------------------------------------------------------------------------------------

    def _run_until(self, end: float) -> None:
        points = list(self.points.values())
        for _ in range(MOST_STEPS):
            due = self.engine.due(self.wall)
            rules_at = math.inf if due is None else (due - START).total_seconds()
            deadlines = [self.machine.deadline(point.part) for point in points] if self.machine else []
            first = min(rules_at, self.moves[0][0] if self.moves else math.inf, *deadlines)
            if first > end:
                self.now = end
                return
            self.now = max(self.now, first) + 1e-4
            if first in deadlines:
                self._step_agent(points[deadlines.index(first)])
            elif first == rules_at:
                self._step_rules()
            else:
                _, point, value = self.moves.pop(0)
                point.value = value
                self._report(point)
        raise RuntimeError("the house does not come to rest")

    def _put(self, path: Path, value: Any, author: str = "mqtt/bus", problem: str = "") -> None:
        self.ticks += 1
        self.now += 1e-3
        self.tree[path] = Fact(value, self.wall, author, problem, dot=str(self.ticks))
        self.engine.on_change(path, self.tree[path], self.wall)

    def _command(self, point: Point, value: Any, author: str) -> None:
        self._put(point.traits.src, value, author)
        point.command = Command(value, self.wall, str(self.ticks), author, Mark.of(author), is_automatic(author))
        self._tell(point, DeviceMachine.commanded, point.command)

    def _show_record(self, point: Point) -> None:
        record = point.record
        if record.decision is not None:
            last = {"last": record.last.value()} if record.last else {}
            self.engine.on_record(COMMANDS / ("mqtt", "bus") / point.traits.src, last | record.decision.value())

    def _lose_readings(self) -> None:
        for point in self.points.values():
            self.tree[point.path] = replace(self.tree[point.path], problem="lost", is_explained=True)
            self.engine.on_change(point.path, self.tree[point.path], self.wall)

    # -- the agents --------------------------------------------------------------------------------------------------

    def _step_rules(self) -> None:
        acts = self.engine.step(self.wall)
        main = self.points[""]
        hold = next(iter(self.engine.holds(self.rules["danger"].path)), None)
        if hold != main.safety_hold:
            main.safety_hold = hold
            self._tell(main, DeviceMachine.impose, hold)
        self._carry_out(acts)

    def _carry_out(self, acts) -> None:
        last_writers = {src: act for act in acts for src in act.writes}  # the outbox lets only these through
        for src, act in last_writers.items():
            self._command(self._point_at(src), act.writes[src], act.authors[src])

    def _tell(self, point: Point, event, *arguments: Any, **more: Any) -> Any:
        if self.machine is None:
            return None
        self.machine.tick(self.now, self.wall)
        returned = event(self.machine, point.part, *arguments, **more)
        for effect in self.machine.effects():
            if isinstance(effect, Save):
                self._point_at(effect.src).record = effect.record
                self._show_record(self._point_at(effect.src))
        return returned

    def _start_agent(self, *, was_down: bool = False) -> None:
        self.machine = DeviceMachine(float)
        self.door = DoorState(TRAVEL_S, self.device.contacts)
        self.machine.tick(self.now, self.wall)
        for point in self.points.values():
            point.part = self.machine.start(point.traits.src, point.traits, point.record, was_down=was_down)
        for point in self.points.values():
            self._tell(point, DeviceMachine.away, None if self.has_power else "offline")
            self._tell(point, DeviceMachine.impose, point.safety_hold)
        for point in self.points.values():
            if point.command is not None:
                self._tell(point, DeviceMachine.commanded, point.command)
            self._tell(point, DeviceMachine.caught_up)
            if was_down:
                self._tell(point, DeviceMachine.reported, self.tree[point.path].value, 0.0, is_cached=True)
        self._report_all()

    def _step_agent(self, point: Point) -> None:
        task = self._tell(point, DeviceMachine.next)
        if not isinstance(task, Write):
            return
        if not self.has_power:
            self._tell(point, DeviceMachine.refused, Failed("offline", "the device is offline"), False)
            return
        if self.device.contacts:
            self._pulse(point, task.values[point.part])
            return
        if self.now >= self.deaf_until:
            self.writes.append(task.values[point.part])
            self._move(point, task.values[point.part])
        self._tell(point, DeviceMachine.accepted, None)

    def _pulse(self, point: Point, goal: int) -> None:
        """The motor knows no goal: it goes to its other end."""
        self.door.end_travel(self.now)
        try:
            needs_pulse = self.door.needs_pulse(goal)
        except Failed as error:
            self._tell(point, DeviceMachine.refused, error, False)
            return
        if needs_pulse:
            assert not self.moves, "a pulse has stopped the door"
            self.door.pulsed(self.now)
            self.writes.append(100 - point.value)
            self._move(point, 100 - point.value)
        self._tell(point, DeviceMachine.accepted, self.door.position)

    # -- the device --------------------------------------------------------------------------------------------------

    def _point_for(self, value: Any) -> Point:
        return self.points[self.device.part_for(value)]

    def _point_at(self, src: Path) -> Point:
        return next(point for point in self.points.values() if point.traits.src == src)

    def _move(self, point: Point, target: Any) -> None:
        if self.device.kind == "cover":
            way = (70, 50, 70, 100) if self.has_obstacle and target == 0 else (50, target)
            steps = enumerate((target,) if target == point.value else way, 1)
            self.moves = [(self.now + HALF_WAY_S * number, point, position) for number, position in steps]
            return
        self.moves.append((self.now + RADIO_S, point, target))
        if point is not self.points[""]:
            self.moves.append((self.now + RADIO_S, self.points[""], True))
        if self.device.is_pulse and target:
            self.moves.append((self.now + 0.5, point, False))

    def _lose_value(self) -> None:
        if self.device.after_power_cut is not None:
            self.points[""].value = self.device.after_power_cut

    def _report_all(self) -> None:
        for point in self.points.values():
            self._report(point)

    def _report(self, point: Point) -> None:
        if self.machine is not None and self.has_power:
            value = point.value
            if self.device.contacts:
                self.door.sense([value > 0, value < 100][: self.device.contacts], self.now)
                value = self.door.position
            self._tell(point, DeviceMachine.reported, value, 0.0)
            self._put(point.path, value)

    # -- comparing ---------------------------------------------------------------------------------------------------

    def key(self) -> str:
        """Describe the state without its times and IDs. Two rigs with one key should have the same future."""
        states = [self.engine.state(rule.path) for rule in self.rules.values()]
        facts: list[Any] = [(state.active, state.lapsed, state.restore_values) for state in states]
        for point in self.points.values():
            decision, command, last = point.record.decision, point.command, point.record.last
            for want in (state.wants.get(point.path) for state in states):
                facts.append(want and (want.value, sorted(want.entry()), decision.admits(want.after or ())))
            facts.append((decision.goal, decision.sent, decision.found, decision.by, sorted(decision.value())))
            if command is not None:
                facts.append((command.value, command.mark.intent, command.is_automatic, len(command.mark.after)))
                facts.append(
                    (command.dot == point.record.dot, last and last.dot == command.dot and last.result.outcome)
                )
            request = point.part.slots.request
            facts.append((request and (request.value, request.cause), point.part.losses.reason is not None))
        return repr(facts)


def _point(device: Device, name: str, kind: str, value: Any) -> Point:
    """Describe a part as the MQTT agent does for a device with a state topic and an availability topic."""
    path = Path.parse(f"{OUTPUT}.{name}" if name else OUTPUT)
    answer_s = 0.0 if kind == "cover" else 3.0
    timeout_s = TRAVEL_S if device.contacts else TIMEOUT_S.get(kind, answer_s)
    profile = Profile(name, kind, answer_s, timeout_s, opens_a_way=device.is_entrance)
    rules = OutputRules(fail_safe=NOTHING if device.fail_safe is None else device.fail_safe, restore=device.restore)
    return Point(path, Traits(path / ("set",), rules, profile, is_read=True, tells_absence=True), value)


def _engine(points) -> Engine:
    index = Points()
    for path, source in _sources(points).items():
        index.take(source_of(Path.parse(path)), source.value())
    engine = Engine()
    engine.facts.describe = index.point
    return engine


def _sources(points) -> dict[str, Source]:
    return {
        str(point.path): Source(
            "mqtt/bus", point.path, kind=point.traits.profile.kind, set=point.traits.src, accepts="level"
        )
        for point in points
    }


def _planned(setup: Setup, points) -> dict[str, Any]:
    about: dict[str, Any] = {f"home.{rule.name}": "week" for rule in setup.rules if rule.form == "week"}
    if setup.device.is_entrance:
        about[OUTPUT] = {"entrance": True}
    planned = plan(setup.entries(), {"zone": "UTC"}, _sources(points), about)
    assert not planned.problems
    return {rule.name: rule for rule in planned.bindings.values()}
