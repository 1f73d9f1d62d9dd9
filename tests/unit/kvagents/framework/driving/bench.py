"""A device's state machine alone, with a lamp, a radio, a tree and a rule that are as simple as they can be."""

from __future__ import annotations

import math
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import count

from kvagents.framework.driving.commands import Command, Record
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.parts import Ask, Save, Traits
from kvagents.framework.errors import Failed
from kvagents.framework.planning.output_rules import OutputRules
from kvagents.framework.planning.profiles import MAIN, TIMEOUT_S, Profile
from kvnode.core.path import Path
from kvnode.model.holds import Intent, Mark, SafetyHold, is_automatic

T0 = datetime(2026, 3, 1, 12, tzinfo=UTC)
RULE = "rules/house.hall"
MOST_TASKS_AT_ONCE = 50


def traits(name="on", kind=None, *, is_action=False, answers=True, joins=False, tells_absence=True, **rules):
    special = {key: rules.pop(key) for key in ("sends_once", "opens_a_way") if key in rules}
    answer_s = 3.0 if answers and not is_action else 0.0
    profile = Profile(
        MAIN if name == "on" else name, kind, answer_s, answer_s and TIMEOUT_S.get(kind, answer_s), **special
    )
    rules = OutputRules(is_action=is_action, **rules)
    return Traits(Path((name,)), rules, profile, is_read=answer_s > 0, joins=joins, tells_absence=tells_absence)


def lamp(**more):
    parts = traits("on", "light", **more), traits("brightness", "brightness", **more), traits("fade", is_action=True)
    return Bench(*parts, on=False, brightness=100)


def relay(kind=None, value=False, **more):
    return Bench(traits("on", kind, **more), on=value)


class Bench:
    """The device reports its whole `state` after each message that it gets. Parts go by their names."""

    def __init__(self, *parts, **state):
        self.traits = {str(one.src[0]): one for one in parts}
        self.state = state
        self.now = 0.0
        self.sent = []
        """The time and the values of each write."""
        self.asked = 0
        self.tree = {}
        self.holds = {}
        self.records = {}
        self.errors = {}
        self.wishes = {}
        self.to_lose = 0
        self.delay_s = 0.1
        self.refuses = False
        self.is_away = False
        self.takes = lambda value: value
        self._on_air = []
        self._dots = count(1)
        self.start()

    @property
    def wall(self):
        return T0 + timedelta(seconds=self.now)

    @property
    def written(self):
        return [value for _, values in self.sent for value in values.values()]

    def outcome(self, name="on"):
        last = self.records[name].last
        return str(last.result.outcome) if last and last.dot == self.tree[name].dot else "pending"

    def decision(self, name="on"):
        return self.records[name].decision

    def tell(self, name, event, *args):
        self.machine.tick(self.now, self.wall)
        returned = event(self.machine, self.parts[name], *args)
        for effect in self.machine.effects():
            if isinstance(effect, Save):
                self.records[effect.src[0]] = effect.record
            elif effect.code is None:
                self.errors.pop(effect.part[0], None)
            else:
                self.errors[effect.part[0]] = effect.code
        return returned

    def start(self, *, reads_first=False, is_silent=False):
        """Start the agent, or start it again after a crash."""
        self.machine = DeviceMachine(lambda: 0.0)
        self.machine.tick(self.now, self.wall)
        self.parts = {
            name: self.machine.start(one.src, one, self.records.get(name, Record()))
            for name, one in self.traits.items()
        }
        if reads_first:
            self.report()
        for name in self.parts:
            self.tell(name, DeviceMachine.away, "offline" if self.is_away else None)
            self.tell(name, DeviceMachine.impose, self.holds.get(name))
        for name in self.parts:
            if name in self.tree:
                self.tell(name, DeviceMachine.commanded, self.tree[name])
            self.tell(name, DeviceMachine.caught_up)
        if not is_silent:
            self.report()

    # -- people and rules ------------------------------------------------------------------------------------------

    def put(self, name, value, author="eva", *, age_s=0, lease_s=None, is_heard=True):
        written, dot = self.wall - timedelta(seconds=age_s), str(next(self._dots))
        order = self.tree[name] = Command(value, written, dot, author, Mark.of(author), is_automatic(author), lease_s)
        if is_heard:
            self.tell(name, DeviceMachine.commanded, order)

    def command(self, author="eva", *, age_s=0, lease_s=None, **values):
        for name, value in values.items():
            self.put(name, value, author, age_s=age_s, lease_s=lease_s)
        self.run(1)

    def wish(self, *, is_heard=True, **values):
        for name, value in values.items():
            manual_change_id = self.decision(name).manual_change_id
            self.wishes[name] = value, (manual_change_id,) if manual_change_id else ()
        for name in values:
            self._write_wish(name, is_heard=is_heard)
        self.run(1)

    def _write_wish(self, name, *, is_heard=True):
        value, after = self.wishes[name]
        self.put(name, value, Mark(Intent.WISH, after).on(RULE), is_heard=is_heard)

    def end_lease(self, name="on"):
        self.tree[name] = replace(self.tree[name], is_over=True)
        self.tell(name, DeviceMachine.commanded, self.tree[name])
        self.run(1)

    def impose(self, name, value, holder="rules/house.fire", rank=0):
        self.holds[name] = None if value is None else SafetyHold(Path((name,)), holder, value, rank)
        self.tell(name, DeviceMachine.impose, self.holds[name])
        self.run(1)

    def connect(self, is_up):
        for name in self.parts:
            self.tell(name, DeviceMachine.connect, is_up)

    # -- the device ------------------------------------------------------------------------------------------------

    def report(self):
        for name, value in self.state.items() if not self.is_away else ():
            if self.traits[name].is_read:
                self.tell(name, DeviceMachine.reported, value, 0.0)

    def at_the_wall(self, **values):
        self.state |= values
        self.report()
        self.run(1)

    def power(self, is_on):
        self.is_away = not is_on
        if not is_on:
            self.state["on"], self._on_air = False, []
        for name in self.parts:
            self.tell(name, DeviceMachine.away, None if is_on else "offline")
        self.report()

    def _obey(self, values):
        for name, value in values.items():
            if name == "fade":
                self._obey({"brightness": value["brightness"]})
            elif name == "brightness":
                self.state |= {"on": True, name: self.takes(value)} if value else {"on": False}
            elif name in self.state:
                self.state[name] = self.takes(value)
        self.report()

    def _do(self, task):
        if isinstance(task, Ask):
            self.asked += 1
            return
        values = {str(part.key[0]): value for part, value in task.values.items()}
        if self.refuses or self.is_away:
            for name in values:
                self.tell(name, DeviceMachine.refused, Failed("stuck", "it does not work"), False)
            return
        self.sent.append((self.now, values))
        if self.to_lose:
            self.to_lose -= 1
        else:
            self._on_air.append((self.now + self.delay_s, values))
        for name in values:
            self.tell(name, DeviceMachine.accepted, None)

    def _resend_wishes(self):
        """As the rules agent does."""
        for name, (_, after) in self.wishes.items():
            decision, is_replaced = self.decision(name), self.tree[name].mark.intent is not Intent.WISH
            is_over = self.outcome(name) != "pending" and not decision.busy
            if is_replaced and is_over and decision.admits(after) and decision.outdated is None:
                self._write_wish(name)

    def run(self, seconds):
        end, tasks = self.now + seconds, 0
        while True:
            self._resend_wishes()
            deadlines = {name: self.machine.deadline(part) for name, part in self.parts.items()}
            name = min(deadlines, key=deadlines.get)
            arrival = self._on_air[0][0] if self._on_air else math.inf
            due = min(deadlines[name], arrival)
            if due > end:
                self.now = end
                return
            tasks = tasks + 1 if due <= self.now else 0
            assert tasks < MOST_TASKS_AT_ONCE, "the machine spins"
            self.now = max(self.now, due)
            if arrival == due:
                self._obey(self._on_air.pop(0)[1])
            elif (task := self.tell(name, DeviceMachine.next)) is not None:
                self._do(task)
