"""Says what people and rules demand of one output at a time, as far as the house can know. Pure.

While news is on its way, the house may go by the old state or by the new one. So most questions here have two forms:
what *may* be in force, which can justify a write, and what *surely* is, which requires one.
"""

from __future__ import annotations

import math
from typing import Any, Final, NamedTuple

from .journal import RESTORE, Command, Journal, Rule
from .laws import COMMAND_AGE_S, POLL_S, REACTION_S, _clear_edges, _edges, _is_allowed, _listeners
from .routes import DEATHS, Route
from .wiring import Channel, Move

NOTICED_S: Final = 25.0
"""The time in which an agent notices that its device has lost power."""
_VALUES: Final = {
    "follows": (True, False),
    "switches": (True, False),
    "glows": (True, False),
    "lowers": (20, 100),
    "closes": (0, None),
    "pulses": (True, None),
    "locked": (False, None),
}
"""The values of ``do`` and ``else`` for each form of state rule."""


class Wired(NamedTuple):
    """A rule, with its sensor and its way to the output. A state rule has a `value`, and perhaps one `otherwise`."""

    rule: Rule
    sensor: Channel
    route: Route
    value: Any
    otherwise: Any

    @property
    def strength(self) -> tuple[int, bool]:
        """Orders the active rules."""
        return self.rule.rank, self.otherwise == RESTORE

    def edges(self, until: float = math.inf) -> list[Move]:
        """Return the changes of its input."""
        return [edge for edge in _edges(self.sensor) if edge.time <= until]

    def levels(self, time: float) -> set[Any]:
        """Return the values that the house may believe its input to have."""
        news = [edge.time for edge in self.edges(time) if self.route.deadline(edge.time) > time]
        levels = set(self.sensor.between(min([time, *news]) - 0.01, time))
        is_unheard = self.sensor.role == "alarm" and not all(self.route.is_clear(e.time) for e in self.edges(time)[-1:])
        return {True, False} if is_unheard else levels


class Demands:
    """The commands and rules for the output `channel`."""

    def __init__(self, journal: Journal, channel: Channel) -> None:
        self.journal: Final = journal
        self.channel: Final = channel
        self.main: Final = journal.channels.get(channel.path.rpartition(".")[0], channel)
        """The lamp of a brightness, or the blind of a tilt."""
        self.route: Final = Route.to_device(journal, channel.device)
        self.hosts: Final = frozenset(journal.hosts_of.get(channel.device, ()))
        paths = {twin.path for twin in _listeners(journal, self.main)}
        self.commands: Final = [command for command in journal.commands if command.path in paths]
        self.holds: Final = [command for command in self.commands if command.form == "hold"]
        self.rules: Final = [self._wire(rule) for rule in journal.rules if rule.output in paths]
        self.locks: Final = [wired for wired in self.rules if wired.rule.form == "locked"]
        self.states: Final = [wired for wired in self.rules if wired.value is not None and wired not in self.locks]
        self.trials: Final = journal.trials.get(self.main.path, [])
        self.routes: Final = [self.route, *(wired.route for wired in self.rules)]

    def _wire(self, rule: Rule) -> Wired:
        values = _VALUES.get(rule.form, (rule.value, rule.otherwise))
        if self.channel is not self.main:
            values = (30, 100) if self.channel.role == "tilt" else (20, None)
        sensor = self.journal.channels[rule.input]
        return Wired(rule, sensor, Route.through_rules(self.journal, sensor.device, self.channel.device), *values)

    def route_of(self, command: Command) -> Route:
        """Return the way of a person's command."""
        return Route.to_device(self.journal, self.channel.device, desk=command.host)

    def deadline(self, time: float) -> float:
        """Return the time by which the output's agent and its rules have acted on something at the device."""
        return max(route.deadline(time) for route in self.routes)

    def may_be_on_trial(self, begin: float, end: float) -> bool:
        """Return True if a trial may hold the output back at some time between these two."""
        return any(trial.begin <= end and begin <= self.deadline(trial.end) for trial in self.trials)

    def is_cut_from_rules(self, begin: float, end: float) -> bool:
        """Return True if the only link between the rules and the output's agent is cut for this whole time."""
        if len(self.journal.last_looks) != 2 or not self.hosts.isdisjoint(self.journal.rule_hosts):
            return False
        both = {*self.hosts, *self.journal.rule_hosts}
        cuts = (fault for fault in self.journal.faults if fault.kind.endswith("cut") and fault.places == both)
        return any(cut.begin < begin and end < cut.end for cut in cuts)

    def moves_door(self, value: Any) -> bool:
        """Return True for a write that must not come late, or twice."""
        return self.channel.role in ("action", "door") or (self.channel.role == "pulse" and bool(value))

    def beside(self, role: str) -> list[Demands]:
        """Return the other outputs of a role on its device, below the same path: a group's members, or the reverse."""
        parent = self.channel.path.rpartition(".")[0]
        own = (channel for channel in self.journal.channels.values() if channel.device == self.channel.device)
        others = (channel for channel in own if channel.role == role and channel is not self.channel)
        return [Demands(self.journal, channel) for channel in others if channel.path.rpartition(".")[0] == parent]

    def free_members(self, time: float) -> list[Channel] | None:
        """For a group with a member that may be held, return the others. They get its commands in its place."""
        members = self.beside("relay") if self.channel.role == "group" else []
        free = [member.channel for member in members if not member.possible_holds(time)]
        return free if len(free) < len(members) else None

    # -- holds -----------------------------------------------------------------------------------------------------

    def hold_is_over_by(self, hold: Command) -> float:
        """Return when a hold has surely ended. It may begin as late as any command."""
        begun = min(self.route_of(hold).deadline(hold.time), hold.time + COMMAND_AGE_S)
        end = begun + hold.seconds
        for fault in self.route_of(hold).between(hold.time, end):
            if fault.kind == "clock":
                end = max(end, self.route.deadline(fault.end) + hold.seconds)
        return self.deadline(end)

    def possible_holds(self, time: float) -> list[Command]:
        """Return the holds that may be in force."""
        return [hold for hold in self.holds if hold.time <= time < self.hold_is_over_by(hold)]

    def sure_hold(self, time: float) -> Command | None:
        """Return the hold that was acknowledged, and that nothing can have ended."""
        for hold in self.possible_holds(time):
            is_running = hold.time + REACTION_S <= time < hold.time + hold.seconds
            is_timed = all(fault.kind not in ("clock", "disk") for fault in self.route.between(hold.time, time))
            is_last = self.touched_until(time, but=hold) < hold.time
            is_taken = hold in self.journal.acknowledged_holds and not self.may_be_on_trial(hold.time, time)
            if is_taken and is_running and is_timed and is_last:
                return hold
        return None

    def may_be_locked(self, time: float) -> bool:
        """Return True if a safety rule may be in force."""
        return any(True in lock.levels(time) for lock in self.locks)

    def may_stay_locked(self, since: float, time: float) -> bool:
        """Return True if a leak's rule may have ended between these times. Its value then counts as a manual change."""
        leaks = (lock for lock in self.locks if "leak" in lock.sensor.path)
        ends = (lock.route.deadline(edge.time) for lock in leaks for edge in lock.edges(time) if not edge.value)
        return any(end >= since for end in ends)

    # -- people ----------------------------------------------------------------------------------------------------

    def touched_until(self, time: float, but: Command | None = None) -> float:
        """Return when the rules have surely heard of all manual changes up to a time, and of their lookalikes."""
        commands = [command for command in self.commands if command.time <= time and command is not but]
        times = [self.route_of(command).deadline(command.time) for command in commands]
        times += [self.deadline(command.time) for command in commands]
        times += [
            self.deadline(move.time)
            for move in self.main.moves[1:]
            if move.time <= time and self._is_manual_change(move)
        ]
        times += [self.deadline(lost) for lost, host in self.journal.cards if lost <= time and host in self.hosts]
        return max(times, default=-math.inf)

    def _is_manual_change(self, move: Move) -> bool:
        if move.cause != "power":
            return move.cause in ("hand", "group")
        return self.main.at(move.time - 0.001) != move.value and not self.is_seen_cut(move.time)

    def is_seen_cut(self, time: float) -> bool:
        """Return True if the agent can tell a power cut from a wall switch: it saw it, or it lost its power too."""
        kind = self.journal.kinds[self.channel.device]
        faults = self.route.between(time, time + NOTICED_S)
        cuts = [fault for fault in faults if fault.kind == "off" and fault.begin - 1 <= time <= fault.end]
        if kind == "gpio":
            return True
        if len(cuts) != len(faults):
            return False
        if self.hosts <= {place for cut in cuts for place in cut.places}:
            return True
        return kind != "knx" and len(cuts) == 1 and cuts[0].end - time > NOTICED_S

    # -- rules -----------------------------------------------------------------------------------------------------

    def wished(self, time: float) -> list[Any]:
        """Return the values that the state rules may want."""
        surely_active = [wired for wired in self.states if wired.levels(time) == {True}]
        values = []
        for wired in self.states:
            levels = wired.levels(time)
            if True in levels and all(other.strength <= wired.strength for other in surely_active):
                values.append(wired.value)
            if False not in levels or not wired.edges(time):
                continue
            if wired.otherwise != RESTORE and not surely_active:
                values.append(wired.otherwise)
            elif wired.otherwise == RESTORE and all(other.strength < wired.strength for other in surely_active):
                values += self._unborrowed(time)
        return values

    def _unborrowed(self, time: float) -> list[Any]:
        """Return the values that people and ordinary rules have ever given to the output."""
        values = [move.value for move in self.channel.moves if move.cause != "agent" and move.time <= time]
        values += [command.value for command in self.commands if command.time <= time and command.form != "release"]
        for wired in self.states:
            if wired.otherwise != RESTORE and wired.edges(time):
                values += [value for value in (wired.value, wired.otherwise) if value is not None]
        return values

    def wanted(self, time: float) -> list[Any]:
        """Return the values that a hold, a rule or a controller may want."""
        if "turn" in self.channel.attributes:
            return [True, False]
        values = self.wished(time)
        if self.channel is self.main:
            values += [hold.value for hold in self.possible_holds(time)]
        if self.journal.kinds[self.channel.device] == "ocpp":  # a wallbox gets its last limit again
            values += [command.value for command in self.commands if command.time <= time][-2:]
        if self.may_be_locked(time) or any(wired.rule.form == "runs" and wired.edges(time) for wired in self.rules):
            values.append(False)
        return values

    def required(self, time: float) -> list[Any]:
        """Return the values of which the output must have one. The list is empty if it may have any."""
        if self.may_be_on_trial(time, time):
            return []
        if self.may_be_locked(time):
            return [False] if all(lock.levels(time) == {True} for lock in self.locks) else []
        if self.possible_holds(time):
            hold = self.sure_hold(time)
            return [hold.value] if hold and self.channel is self.main and _is_allowed(self.channel, hold.value) else []
        values = self.wished(time)
        for wired in self.rules:
            if wired.rule.form == "runs" and self._has_run_out(wired, time):
                values.append(False)
        return values if None not in values and self._rules_have_last_word(time) else []

    def _has_run_out(self, wired: Wired, time: float) -> bool:
        presses = [edge.time for edge in wired.edges(time) if edge.value]
        return bool(presses) and wired.route.deadline(wired.route.deadline(presses[-1]) + wired.rule.seconds) <= time

    def _rules_have_last_word(self, time: float) -> bool:
        """Return True if a rule has surely acted since the last manual change, or the last person has let go."""
        edges = [edge.time for wired in self.rules for edge in self._noticed_edges(wired, time)]
        edges = [edge for edge in edges if not self.may_be_on_trial(edge, time)]
        touched = self.touched_until(time)
        if not edges or (touched > -math.inf and any(wired.rule.form == "glows" for wired in self.rules)):
            return False
        if touched < max(edges):
            return True
        last = max((one for one in self.commands if one.time <= time), default=None, key=lambda one: one.time)
        if last is None or self.touched_until(time, but=last) >= last.time or touched > time:
            return False
        is_released = last.form == "release" and self.route_of(last).is_clear(last.time)
        return is_released or last in self.journal.acknowledged_holds

    def _noticed_edges(self, wired: Wired, time: float) -> list[Move]:
        """Return the edges at which a rule has surely acted, with no other rule in its way."""
        noticed = []
        for edge in _clear_edges(wired.sensor):
            deadline = wired.route.deadline(edge.time)
            is_lasting = len(set(wired.sensor.between(edge.time, min(deadline, time)))) == 1
            is_news = wired.levels(edge.time - POLL_S) == {not edge.value}
            is_seen = wired.route.is_clear(edge.time) or (is_lasting and is_news and wired in self.states)
            is_alone = all(
                other is wired or other.levels(edge.time) | other.levels(deadline) == {False} for other in self.states
            )
            acts = wired not in self.locks and (edge.value or wired.otherwise is not None)
            if deadline <= time and is_seen and is_alone and acts:
                noticed.append(edge)
        return noticed

    def deaths(self, route: Route) -> list[float]:
        """Return the times at which a host or a program on a route has stopped."""
        return [
            fault.begin
            for fault in route.faults
            if fault.kind in DEATHS and fault.places.isdisjoint(self.journal.kinds)
        ]
