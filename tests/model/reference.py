"""docs/explanation/who-decides.md as a program. It imports nothing from the product, and has one answer to each event.

:class:`Output` is the table at the top of that page, and :class:`Rules` is its section "When rules meet".
"""

from __future__ import annotations

from typing import Any, NamedTuple

from tests.model.setups import (
    CLOCK_FORMS,
    FOR_S,
    HANDS_S,
    HOLD_S,
    HOUR_S,
    LINGER_S,
    RUN_S,
    STEP_S,
    Device,
    Event,
    Rule,
    Setup,
)

LOST_FOR_S = 60
LATE_S = 600


class Bid(NamedTuple):
    rule: Rule
    value: Any


def after(device: Device, state: dict[str, Any], value: Any) -> dict[str, Any]:
    """Return the parts of a device once it has got a value. Dimming switches a lamp on."""
    part = device.part_for(value)
    return state | {"": True} | {part: value}


def values_of(state: dict[str, Any]) -> list[Any]:
    """Return the values that bring a device into a state. A lamp that is off has no level."""
    return [False] if state[""] is False else list(state.values())


class Output:
    """One device: safety rule, hold, person and rules, in that order."""

    def __init__(self, device: Device) -> None:
        self.device = device
        self.actual = {"": device.at_first} | ({"brightness": 100} if device.has_level else {})
        self.rest = self.actual
        """The state that it keeps while nothing is in force."""
        self.wishes: list[Bid] = []
        self.overruled: list[Bid] = []
        """The wishes that a person has chosen against. They count again after a hold or a release."""
        self.paused: list[Rule] = []
        self.finished: list[Rule] = []
        """The paused rules that have ended in their pause. Their last value counts."""
        self.is_edge = True
        """False while rules act because a sensor is lost, or on a change that nobody has seen happen."""
        self.hold = None
        self.has_danger = False
        self.has_power = True
        self.has_agent = True
        self.has_obstacle = False
        self.is_danger_due = False
        self.is_owed_rest = False
        self.was_set = False
        self.step: Bid | None = None
        """The first step of a run, until another value replaces it."""
        self.has_lost_step = False
        self.is_loss_known = False
        """True if a blackout or a fail-safe value explains that. Otherwise it may be a person's doing."""
        self.sent: list[Any] = []

    @property
    def is_reachable(self) -> bool:
        return self.has_power and self.has_agent

    @property
    def is_held(self) -> bool:
        return self.has_danger or self.hold is not None

    def moves_door(self, value: Any) -> bool:
        if self.device.kind == "lock":
            return value is False
        return self.device.is_entrance and value is not False

    def conflict(self, value: Any, other: Any) -> bool:
        return self.device.part_for(value) == self.device.part_for(other) or value is False or other is False

    def has(self, value: Any) -> bool:
        return after(self.device, self.actual, value) == self.actual

    def move(self, value: Any) -> None:
        is_stopped = self.has_obstacle and value < self.actual[""]
        if not is_stopped and not self.device.is_pulse:
            self.actual = after(self.device, self.actual, value)

    def send(self, value: Any) -> None:
        if not (self.device.contacts and self.has(value)):  # a pulse would send the door away
            self.sent.append(value)
        self.move(value)
        if not self.has_danger:
            self.rest = self.actual

    def agrees(self, value: Any) -> bool:
        return self.has_danger and value == self.device.safe and type(value) is type(self.device.safe)

    def accept(self, value: Any, rest: dict[str, Any]) -> None:
        """Let a value that agrees with the safety rule apply after it. It also sends a stopped door off again."""
        self.rest = after(self.device, rest, value)
        self.is_danger_due |= not self.has(value) and self.is_reachable

    def _values(self, wishes: list[Bid]) -> list[Any]:
        return [wish.value for wish in wishes if wish.rule not in self.paused or wish.rule in self.finished]

    def deliver(self) -> None:
        """Give the device what is in force. A door is left alone, except by a safety rule."""
        if not self.is_reachable:
            return
        if self.has_danger:
            if self.is_danger_due or not (self.has(self.device.safe) or self.device.is_entrance):
                self.send(self.device.safe)
            self.is_danger_due = False
            return
        wanted = self.rest if self.is_owed_rest else self.actual
        for value in self._values(self.wishes) if self.hold is None else [self.hold]:
            self.was_set = True
            if not self.moves_door(value):
                wanted = after(self.device, wanted, value)
        for value in values_of(wanted) if wanted != self.actual else ():
            if not self.moves_door(value):
                self.send(value)
        self.is_owed_rest = False
        self.rest = self.actual

    def choose(self) -> None:
        self.step = None
        self.overruled += self.wishes
        self.wishes = []
        self.hold = None
        self.rest = self.actual
        self.was_set = True

    def drop(self, is_gone) -> None:
        self.wishes = [wish for wish in self.wishes if not is_gone(wish)]
        self.overruled = [wish for wish in self.overruled if not is_gone(wish)]

    def wish(self, bid: Bid) -> None:
        self.step = None
        self.drop(lambda wish: self.conflict(wish.value, bid.value))
        self.wishes.append(bid)
        if self.moves_door(bid.value) and self.is_edge and self.is_reachable and not self.is_held:
            self.send(bid.value)

    def command(self, value: Any) -> bool:
        """Carry out a rule's command now or never. Return True if it was."""
        is_accepted = self.agrees(value) and self.hold is None and self.has_agent
        if not is_accepted and (self.is_held or not self.is_reachable):
            return False
        self.step = None
        self.drop(lambda wish: self.conflict(wish.value, value))
        if is_accepted:
            self.accept(value, self.rest)
        else:
            self.send(value)
        self.was_set = True
        return True

    def without_holds(self) -> dict[str, Any]:
        """Return the state that it would have if all holds ended now."""
        state = self.rest
        for value in self._values(self.wishes if self.hold is None else self.overruled + self.wishes):
            if not self.moves_door(value):
                state = after(self.device, state, value)
        return state


class Rules:
    """The ordinary rules that set the output."""

    def __init__(self, output: Output) -> None:
        self.output = output
        self.active: list[Rule] = []
        """The active state rules and the runs that borrow, in the order in which they began."""
        self.paused = output.paused
        self.passed_over: list[Rule] = []
        """The paused rules that another rule has held back. They get their turn after the pause."""
        self.waiting: list[Bid] = []
        """The values of times, weeks and runs that a higher rank holds back."""
        self.running: list[Bid] = []
        """The values of the runs that wait for their second step."""
        self.lent: dict[str, Any] | None = None
        self.postponed: Bid | None = None
        self.owed: Bid | None = None
        """The value of a time that has not reached the device."""
        self.are_hands_off = False

    def leaders(self, *, borrowers: bool) -> list[Rule]:
        """The higher rank wins, then a rule that reads a value, then the one that began last."""
        rules = [rule for rule in reversed(self.active) if rule.borrows == borrowers and rule not in self.passed_over]
        leaders: list[Rule] = []
        for rule in sorted(rules, key=lambda rule: (-rule.rank, rule.form == "during")):
            if not self._against(leaders, rule.first):
                leaders.append(rule)
        return leaders

    def _against(self, rules: list[Rule], value: Any) -> list[Rule]:
        return [rule for rule in rules if self.output.conflict(rule.first, value)]

    def _is_outranked(self, bid: Bid) -> bool:
        return any(rule.rank > bid.rule.rank for rule in self._against(self.leaders(borrowers=False), bid.value))

    def _has_turn(self, rule: Rule) -> bool:
        return rule in self.leaders(borrowers=rule.borrows) and not self._is_outranked(Bid(rule, rule.first))

    def _is_borrowed_from(self, rule: Rule) -> bool:
        has_ended = rule.is_state and rule not in self.active
        return any(has_ended or borrower.rank >= rule.rank for borrower in self.leaders(borrowers=True))

    def note_passed_over(self) -> None:
        for rule in self.paused:
            if rule in self.active and rule not in self.passed_over and not self._has_turn(rule):
                self.passed_over.append(rule)

    def begin(self, rule: Rule) -> None:
        if rule.borrows and self.lent is None:
            self.lent = self.output.without_holds()
        self.forget(rule)
        self.active = [*(other for other in self.active if other != rule), rule]
        self.take_turn(rule)
        self.output.drop(lambda wish: wish.rule in self.active and not self._has_turn(wish.rule))

    def take_turn(self, rule: Rule) -> None:
        if not self._has_turn(rule):
            return
        if rule.form == "borrow":
            self.output.wish(Bid(rule, rule.first))
        elif rule.form == "flash":
            if self.output.command(rule.first):
                self.output.step = Bid(rule, rule.first)
            else:
                self.active.remove(rule)
        else:
            self.act(Bid(rule, rule.first), stands=True)

    def forget(self, rule: Rule) -> None:
        """A rule's new action replaces its earlier ones."""
        self.output.drop(lambda wish: wish.rule == rule)
        self.waiting = [bid for bid in self.waiting if bid.rule != rule]
        self.running = [bid for bid in self.running if bid.rule != rule]
        if self.postponed and self.postponed.rule == rule:
            self.postponed = None
        if self.owed and self.owed.rule == rule:
            self.owed = None

    def end(self, rule: Rule) -> None:
        had_turn = self._has_turn(rule)
        self.active = [other for other in self.active if other != rule]
        self.forget(rule)
        if rule.borrows:
            self._give_back(rule, had_turn)
            return
        own = None if rule.form == "bare" else rule.second
        if had_turn:
            self.output.drop(lambda wish: wish.value == rule.first and wish.rule.form not in ("at", "week"))
        heirs = self._against(self.leaders(borrowers=True) + self.leaders(borrowers=False), rule.first)
        freed = [bid for bid in self.waiting if not self._is_outranked(bid) and bid.rule not in self.paused]
        for heir in heirs if had_turn else ():
            if heir.borrows or not any(self.output.conflict(bid.value, heir.first) for bid in freed):
                self._hand_over(heir, asked=own)
        if freed:
            self.trigger(freed[-1])
        is_replaced = own is None or any(self.output.conflict(bid.value, own) for bid in freed)
        if not is_replaced and not self._against(self.leaders(borrowers=False), own):
            self.act(Bid(rule, own), stands=True)

    def _hand_over(self, heir: Rule, asked: Any) -> None:
        if heir not in self.paused and (heir.first == asked or not self.output.moves_door(heir.first)):
            self.take_turn(heir)

    def _give_back(self, rule: Rule, had_turn: bool) -> None:
        borrowers = self.leaders(borrowers=True)
        for heir in self._against(borrowers, rule.first) if had_turn else ():
            self._hand_over(heir, asked=self.lent[""])
        for value in () if borrowers else values_of(self.lent):
            if not self._is_outranked(Bid(rule, value)):
                self.output.wish(Bid(rule, value))
                self.postponed = None

    def trigger(self, bid: Bid, *, is_last_step: bool = False) -> None:
        """A rule with ``when`` or ``at`` waits only for a higher rank."""
        form = bid.rule.form
        self.forget(bid.rule)
        if self._is_outranked(bid):
            if form != "when" and not is_last_step and not self.output.moves_door(bid.value):
                self.waiting.append(bid)
            return
        if self.output.moves_door(bid.value):
            stands = False
        elif self.output.is_held:
            stands = form == "at"
        else:
            stands = any(rule.first == bid.value for rule in self.leaders(borrowers=False))
        has_acted = self.act(bid, stands=stands or is_last_step or form == "week")
        if has_acted and form == "run" and not is_last_step and not self.output.moves_door(bid.value):
            self.running.append(bid)

    def act(self, bid: Bid, *, stands: bool) -> bool:
        """Carry out a value whose turn has come, or note it for the borrowers. Return False if it has no effect."""
        output = self.output
        if self._is_borrowed_from(bid.rule):
            if output.moves_door(bid.value) or (output.is_held and not stands):
                return False
        elif bid.rule.form == "hands" and self.are_hands_off:
            self.postponed = None if output.moves_door(bid.value) else bid
            return False
        elif stands:
            output.wish(bid)
        elif not output.command(bid.value):
            if bid.rule.form == "at" and not output.moves_door(bid.value):
                self.owed = bid
            return False
        elif bid.rule.form == "run":
            output.step = bid
        self._replace_older(bid)
        if self.lent is not None:
            self.lent = after(output.device, self.lent, bid.value)
        return True

    def _replace_older(self, bid: Bid) -> None:
        older = [old for old in self.waiting + self.running if self.output.conflict(old.value, bid.value)]
        self.running = [old for old in self.running if old not in older]
        self.waiting = [old for old in self.waiting if old not in older]
        self.waiting += [old for old in older if bid.rule in self.active and self._is_outranked(old)]
        if self.postponed and self.output.conflict(self.postponed.value, bid.value):
            self.postponed = None
        if self.owed and self.output.conflict(self.owed.value, bid.value):
            self.owed = None

    def pay(self) -> None:
        """Send what is owed, once the device is back."""
        if self.owed and self.output.is_reachable and self.owed.rule not in self.paused:
            self.trigger(self.owed)

    def resume(self) -> None:
        """Repeat the step of a run that has not ended, once the device that has lost it is back."""
        output, step = self.output, self.output.step
        if not output.has_lost_step or not output.is_reachable:
            return
        is_loss_known = output.is_loss_known
        output.has_lost_step = output.is_loss_known = False
        if not is_loss_known:
            output.step = None
            return
        is_mid_run = step is not None and (step in self.running or step.rule in self.active)
        if is_mid_run and not (output.is_held or output.moves_door(step.value) or output.has(step.value)):
            output.send(step.value)

    def recall(self) -> None:
        """A person has decided. When they let go, the active rules count, whatever a command had done to them."""
        output = self.output
        for rule in self.active:
            is_free = rule.is_state and self._has_turn(rule) and (rule.borrows or not self._is_borrowed_from(rule))
            is_replaced = any(output.conflict(wish.value, rule.first) for wish in output.wishes + output.overruled)
            if is_free and not is_replaced and self.postponed != Bid(rule, rule.first):
                output.overruled.append(Bid(rule, rule.first))


class Model:
    """The whole house, with its inputs and timers."""

    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        self.output = Output(setup.device)
        self.rules = Rules(self.output)
        self.now = STEP_S
        self.inputs = {rule.name: False for rule in setup.rules}
        self.is_lost = False
        self.is_unseen = False
        """True if a wall switch has been used while the agent is down."""
        self.is_tied = False
        """True if two timers have run out at nearly the same time. The manual gives them no order."""
        self.timers: dict[str, int] = {}
        if any(rule.form in CLOCK_FORMS for rule in setup.rules):
            self.timers["hour"] = HOUR_S
        for rule in setup.rules:
            if rule.form == "week":
                self._follow_week(rule)
        self.output.deliver()

    def can_take(self, event: Event) -> bool:
        """Return False for what is impossible now, and for the limits that the manual lists."""
        output, verb = self.output, event.verb
        if self.is_unseen:
            return verb == "agent"
        if verb in ("wall", "group", "unheard"):
            is_telling = output.has_agent or (verb == "wall" and not output.device.restore)
            return output.has_power and is_telling and not output.has(event.value)
        if verb == "wait":
            return bool(self.timers) and output.has_agent
        if verb in ("power", "blackout", "hold", "release") and not output.has_agent:
            return False
        if verb in ("set", "input") and output.device.restore and not output.is_reachable:
            return verb == "input" and self._rule(event.value).is_state
        if verb == "pause":
            return "a" not in self.timers and not self.is_lost
        return verb != "lose" or not self.rules.paused

    def take(self, event: Event) -> None:
        """Let an event happen, and then all timers run out that are due soon."""
        self.output.sent = []
        arguments = () if event.value is None else (event.value,)
        getattr(self, f"_on_{event.verb}")(*arguments)
        self._come_to_rest()
        expired = []
        while self.timers and min(self.timers.values()) < self.now + 2 * STEP_S:
            name = min(self.timers, key=self.timers.get)
            self.now = self.timers.pop(name)
            self.is_tied |= any(self.now - time < STEP_S for time in expired)
            expired.append(self.now)
            self._expire(name)
            self._come_to_rest()
        self.now += STEP_S

    def _come_to_rest(self) -> None:
        self.rules.resume()
        self.rules.pay()
        if self.rules.owed is None:
            self.timers.pop("late", None)
        else:
            self.timers.setdefault("late", self.now + LATE_S)
        self.output.deliver()
        self.output.is_edge = True
        self.rules.note_passed_over()
        borrowers = [rule for rule in self.setup.rules if rule.borrows]
        if not any(rule in self.rules.active or rule.name in self.timers for rule in borrowers):
            self.rules.lent = None

    def key(self) -> str:
        """Describe the state, with the order of the timers in place of their times."""
        output = vars(self.output) | {"sent": None, "device": None}
        rules = vars(self.rules) | {"output": None}
        timers = sorted(self.timers, key=self.timers.get)
        return repr((output, rules, timers, self.inputs, self.is_lost, self.is_unseen))

    def _rule(self, name: str) -> Rule:
        return next(rule for rule in self.setup.rules if rule.name == name)

    # -- people ------------------------------------------------------------------------------------------------------

    def _choose(self) -> None:
        self.output.choose()
        self.rules.waiting = []
        self.rules.owed = None
        self.rules.recall()
        self.timers.pop("hold", None)
        if any(rule.form == "hands" for rule in self.setup.rules):
            self.timers["hands"] = self.now + HANDS_S
            self.rules.are_hands_off = True

    def _on_set(self, value: Any) -> None:
        output = self.output
        if output.agrees(value) and output.has_agent:
            rest = output.rest
            self._choose()
            output.accept(value, rest)
        elif output.is_reachable and not output.has_danger:
            output.send(value)
            self._choose()

    def _on_unheard(self, value: Any) -> None:
        """A command that fails changes nothing."""

    def _on_hold(self, value: Any) -> None:
        output = self.output
        if output.has_danger and not output.agrees(value):
            return
        if output.has_danger:
            output.accept(value, output.rest)
        elif output.is_reachable:
            output.send(value)
        rest = output.rest
        self._choose()
        output.rest = rest
        output.hold = value
        self.timers["hold"] = self.now + HOLD_S

    def _on_wall(self, value: Any) -> None:
        output = self.output
        output.move(value)
        if output.has_danger:
            output.is_danger_due |= value != output.device.safe
        if not output.has_agent:
            self.is_unseen = output.has(value)
        elif not output.has_danger:
            self._choose()

    def _on_group(self, value: Any) -> None:
        if self.output.agrees(value) and self.output.hold is None:
            self._on_set(value)
        elif not self.output.is_held:
            self.output.move(value)
            self._choose()

    def _on_release(self) -> None:
        self.output.step = None
        self.rules.owed = None
        self.rules.recall()
        self._end_hold()
        self.timers.pop("hands", None)
        self._end_hands()

    def _end_hold(self) -> None:
        output = self.output
        self.timers.pop("hold", None)
        output.hold = None
        output.wishes = output.overruled + output.wishes
        output.overruled = []

    def _end_hands(self) -> None:
        self.rules.are_hands_off = False
        if self.rules.postponed is not None and self.rules.postponed.rule not in self.rules.paused:
            self.rules.act(self.rules.postponed, stands=True)

    # -- safety rules and outages ------------------------------------------------------------------------------------

    def _on_danger(self) -> None:
        output = self.output
        output.has_danger = output.is_danger_due = not output.has_danger
        output.is_owed_rest |= output.has_agent

    def _on_obstacle(self) -> None:
        self.output.has_obstacle = not self.output.has_obstacle

    def _on_power(self) -> None:
        self.output.has_power = not self.output.has_power
        self._lose_value()

    def _on_blackout(self) -> None:
        self.output.has_power = True
        self._lose_value()
        self.output.is_loss_known = self.output.has_lost_step

    def _lose_value(self) -> None:
        output, device = self.output, self.setup.device
        if device.after_power_cut is not None:
            output.move(device.after_power_cut)
            output.has_lost_step = output.step is not None and not device.restore
        output.is_owed_rest |= device.restore and output.was_set

    def _on_agent(self) -> None:
        output, fail_safe = self.output, self.setup.device.fail_safe
        if fail_safe is not None and output.is_reachable and not output.has_danger:
            output.send(fail_safe)
            output.has_lost_step = output.is_loss_known = output.step is not None
        output.has_agent = not output.has_agent
        output.is_owed_rest |= output.has_danger
        if self.is_unseen and not output.has_danger and not output.is_owed_rest:
            self._choose()
        self.is_unseen = False

    def _on_crash(self) -> None:
        """The rules go on as they were."""

    # -- rules -------------------------------------------------------------------------------------------------------

    def _on_input(self, name: str) -> None:
        rule = self._rule(name)
        self.inputs[name] = not self.inputs[name]
        is_finishing = rule.is_state and rule in self.rules.active
        if (rule in self.rules.paused and not is_finishing) or (name == "a" and self.is_lost):
            return
        if rule.is_state:
            self._follow_condition(rule)
        elif rule.form == "week":
            self._follow_week(rule)
        elif rule.form == "flash":
            self.rules.begin(rule)
        else:
            self.rules.trigger(Bid(rule, rule.first))
        if rule.form in ("run", "flash"):
            self.timers[name] = self.now + RUN_S

    def _follow_week(self, rule: Rule) -> None:
        self.rules.trigger(Bid(rule, rule.first if self.inputs[rule.name] else rule.second))

    def _follow_condition(self, rule: Rule) -> None:
        is_true = self.inputs[rule.name]
        delay_s = {("for", True): FOR_S, ("linger", False): LINGER_S}.get((rule.form, is_true))
        if is_true == (rule in self.rules.active):
            self.timers.pop(rule.name, None)
        elif delay_s:
            self.timers[rule.name] = self.now + delay_s
        else:
            self._flip(rule)

    def _flip(self, rule: Rule) -> None:
        if rule in self.rules.active:
            if rule in self.rules.paused:
                self.output.is_edge = False
                self.output.finished.append(rule)
            self.rules.end(rule)
        else:
            self.rules.begin(rule)

    def _on_pause(self, name: str) -> None:
        rule, rules = self._rule(name), self.rules
        if rule not in rules.paused:
            rules.paused.append(rule)
            return
        rules.paused.remove(rule)
        self.output.finished = [other for other in self.output.finished if other != rule]
        was_passed_over = rule in rules.passed_over
        if rule.is_state:
            self.output.is_edge = False
            self._follow_condition(rule)
        elif rule.form == "week":
            self._follow_week(rule)
        rules.passed_over = []
        if was_passed_over:
            rules.take_turn(rule)
        for bid in [bid for bid in rules.waiting if bid.rule == rule]:
            rules.trigger(bid)
        if not rules.are_hands_off:
            self._end_hands()

    def _on_lose(self, name: str) -> None:
        rule = self._rule(name)
        self.is_lost = not self.is_lost
        if self.is_lost and rule in self.rules.active:
            self.timers["lapse"] = self.now + LOST_FOR_S
        elif not self.is_lost:
            self.output.is_edge = False
            self._follow_condition(rule)

    def _lapse(self) -> None:
        """The rule ends with its sensor, which moves no door."""
        self.output.is_edge = False
        self.rules.end(self._rule("a"))

    # -- time --------------------------------------------------------------------------------------------------------

    def _on_wait(self) -> None:
        self.now = min(self.timers.values())

    def _expire(self, name: str) -> None:
        if name == "hold":
            self._end_hold()
        elif name == "hands":
            self._end_hands()
        elif name == "late":
            self.rules.owed = None
        elif name == "lapse":
            self._lapse()
        elif name == "hour":
            self.timers["hour"] = self.now + HOUR_S
            for rule in self.setup.rules:
                if rule.form in CLOCK_FORMS:
                    self._on_input(rule.name)
        elif (rule := self._rule(name)).form == "run":
            self.rules.trigger(Bid(rule, rule.second), is_last_step=True)
        elif rule.form == "flash":
            self.rules.end(rule)
        else:
            self._flip(rule)
