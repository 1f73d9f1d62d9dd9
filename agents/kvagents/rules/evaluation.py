"""Decides whether one rule starts, ends or waits, and stops rules that run in a loop. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from itertools import takewhile
from typing import Any, Final

from kvagents.rules.edges import reached_edges
from kvagents.rules.facts import INPUT_CODES, NOT_SET, Explained, Facts, Undecided, Unknown
from kvagents.rules.outputs import Outputs
from kvagents.rules.rule import CAUSE, Earlier, Edge, Rule, Send, Write
from kvagents.rules.running import SUSPENSION, Running, Trigger, Trouble
from kvagents.rules.state import Heard, PendingSteps, State
from kvagents.rules.steps import Steps
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.clock import CLOCK
from kvnode.data.literals import MISFIT, Misfit, time_of_day
from kvnode.data.text.times import aware_time

UNKNOWN_FOR: Final = timedelta(minutes=1)
"""The minimum time for which a rule stays active after its inputs become unknown."""
MAX_CHAIN: Final = 8
"""A longer chain of rules that trigger one another counts as a loop."""
MAX_RUNS_A_MINUTE: Final = 600
"""More runs on the word of another agent's rules count as a loop, since that chain cannot be followed."""
MINUTE: Final = timedelta(minutes=1)
LOOK_BACK: Final = timedelta(minutes=2)
"""An edge that is this old is too old for any door."""
ON_TIME_S: Final = 5.0
"""A timer that fires within this time is not late."""
WAITS_FOR_CLOCK: Final = Trouble(CLOCK, f"{NOT_SET}, so the rule waits")


class Evaluator:
    """Evaluates the rules of one engine. Their actions collect in `steps`."""

    def __init__(self, rules: Mapping[Path, Running], facts: Facts, outputs: Outputs, steps: Steps) -> None:
        self._rules: Final = rules
        self._facts: Final = facts
        self._outputs: Final = outputs
        self._steps: Final = steps

    def evaluate(self, running: Running, now: datetime) -> None:
        """Handle a rule's triggers, conditions and timers."""
        rule, state = running.rule, running.state
        triggers, running.triggers = running.triggers, []
        if suspended_until := running.suspended_until(now):
            # Wake at each time of `at` to skip it. Otherwise it would count as missed when the pause ends.
            running.schedule_at = min(suspended_until, running.next_time(now) or suspended_until)
            running.delay_ends_at = running.clock_at = running.repeat_at = running.inputs_at = None
            running.edge_at = None
            running.reason = "it is paused"
            if state.done is not None:
                state.done = now
            running.is_paused = True
            state.forget_slots(rule.weeks)
            return
        running.schedule_at = None
        running.clock_at = None
        running.is_in_doubt = False
        if state.stopped is not None:
            state.stopped = running.trouble = None
        running.resolve(CLOCK)
        if rule.is_state:
            self._evaluate_state(running, now)
        elif rule.at:
            self._evaluate_time(running, now)
        elif rule.computes:
            self._compute(running, now)
        for trigger in (*self._follow_weeks(running, now), *self._first_values(running, now), *triggers):
            if not running.suspended_until(now):  # an earlier trigger may have hit a loop limit
                self._evaluate_change(running, trigger, now)
        for edge in reached_edges(running, self._facts, now) if rule.edges else ():
            if not running.suspended_until(now):
                self._evaluate_edge(running, edge, now)
        self._steps.advance(running, now)
        self._repeat(running, now)
        self._keep_past(running, now)
        if running.trouble == Trouble("input", NOT_SET):
            running.trouble = WAITS_FOR_CLOCK
        if running.is_paused:
            running.is_paused = False
            self._outputs.reconsider(running)
        running.chain = ()
        running.is_first_evaluation = False
        running.has_new_clock = False

    # -- states ------------------------------------------------------------------------------------------------

    def _evaluate_state(self, running: Running, now: datetime) -> None:
        rule, state = running.rule, running.state
        running.delay_ends_at = None
        try:
            wanted = self._wanted(running, now)
        except Unknown as error:
            self._do_without_inputs(running, error, now)
            return
        state.lost = None
        if running.trouble is None or running.trouble.code in INPUT_CODES:
            running.trouble = self._dead_inputs(running, now)
        if rule.waits_for_change and state.since is None:
            state.active, state.since = wanted, now
        if state.lapsed:
            self._return(running, wanted, now)
        if wanted == state.active:
            state.waits = None
            return
        if state.waits is None:
            state.waits = running.condition_changed_at(self._facts, now)
        ends_at = state.waits + timedelta(seconds=rule.for_s if wanted else rule.linger_s)
        if now < ends_at:
            running.delay_ends_at = ends_at
        elif self._may_run(running, now):
            self.flip(running, wanted, running.cause, now, late_by=self._lateness(running, ends_at - state.waits, now))

    def _lateness(self, running: Running, delay: timedelta, now: datetime) -> timedelta:
        """Return at least how long ago a rule that moves doors should have begun or ended, as after an outage."""
        rule = running.rule
        if not rule.moves_doors or (running.is_new and running.state.since is None):
            return timedelta()
        if unknown_age := running.unknown_age(now - delay):
            return unknown_age
        follows_clock = running.clock_at is not None or bool(rule.recent)
        if follows_clock and not running.was_away:
            return timedelta()
        horizon = now - delay - LOOK_BACK
        changes = [fact.time for fact in self._facts.of_names(rule, running.names(), now).values()]
        for span in rule.during:
            edge = span.look(horizon, rule.place)[1]
            while edge is not None and edge <= now:
                changes.append(edge)
                edge = span.look(edge, rule.place)[1]
        changed_at = max(filter(None, (horizon, rule.written, *changes)))
        return max(now - delay - changed_at, timedelta())

    def _do_without_inputs(self, running: Running, error: Unknown, now: datetime) -> None:
        """Let ``for`` and ``linger`` run on, but start nothing. An active rule lapses if its inputs stay away."""
        rule, state = running.rule, running.state
        running.is_in_doubt = True
        running.reason = str(error)
        running.trouble = Trouble(error.code, str(error))
        if isinstance(error, Undecided):
            state.lost = None  # an agent that is starting has not lost its devices
        if isinstance(error, Undecided) or not state.active or rule.keeps_when_stale:
            return
        if state.lost is None:
            state.lost = running.condition_changed_at(self._facts, now)
        ends_at = (state.waits or state.lost) + max(timedelta(seconds=rule.linger_s), UNKNOWN_FOR)
        if now < ends_at:
            running.delay_ends_at = ends_at
        elif self._may_run(running, now):
            state.lapsed = True
            given_up = self._given_up(rule)
            self._outputs.end(running, given_up)
            self.flip(running, False, running.reason, now, lambda act: not _waits_for_inputs(state, act))

    def _given_up(self, rule: Rule) -> set[Path]:
        """Return the devices that a rule gives up with its inputs: those that its ``else`` or another rule sets."""
        devices = {act.device for step in rule.otherwise for act in step.acts if isinstance(act, Write)}
        return devices | {device for device in rule.devices if len(self._outputs.writers(device)) > 1}

    def _dead_inputs(self, running: Running, now: datetime) -> Trouble | None:
        """Report the inputs that a condition has had to do without."""
        rule = running.rule
        condition = rule.until if running.state.active and rule.until is not None else rule.condition
        if condition is None or running.cause.startswith("during"):
            return None
        doubt = self._facts.doubt(rule, self._facts.of_names(rule, sorted(condition.used), now))
        return None if doubt is None or isinstance(doubt, Undecided) else Trouble(doubt.code, str(doubt))

    def _return(self, running: Running, wanted: bool, now: datetime) -> None:
        """Go on after the inputs were lost. If the condition still holds, only what the lapse undid is done again."""
        rule, state = running.rule, running.state
        state.lapsed = False
        given_up = self._given_up(rule)
        if wanted:
            self.flip(running, True, running.cause, now, partial(_is_set_again, rule, given_up), late_by=LOOK_BACK)
            return
        self._outputs.end(running, rule.devices.keys() - given_up)
        if any(_waits_for_inputs(state, act) for step in rule.otherwise for act in step.acts):
            self._steps.start(running, "else", running.cause, now, {}, only=partial(_waits_for_inputs, state))

    def _wanted(self, running: Running, now: datetime) -> bool:
        """Return whether the rule should be active. Raises Unknown."""
        rule, state = running.rule, running.state
        if rule.during:
            if now < self._facts.first_date:
                raise Unknown(NOT_SET)
            looks = [span.look(now, rule.place) for span in rule.during]
            running.schedule_at = min((edge for _, edge in looks if edge is not None), default=None)
            if not any(is_inside for is_inside, _ in looks):
                running.reason, running.cause = f"it is not {rule.during_text}", f"during {rule.during_text}"
                return False
        running.watch_clock(now)
        is_running = state.active or state.lapsed
        if is_running and rule.until is not None:
            running.cause = f"until {rule.until.text}"
            is_over = self._facts.is_reached(rule, rule.until, state.since or now, now, {})
            running.reason = f"{rule.until.text} is {str(is_over).lower()}"
            return not is_over
        running.reason, running.cause = f"it is {rule.during_text}", f"during {rule.during_text}"
        for key, expression in (("while", rule.condition), ("if", None if is_running else rule.only_if)):
            if expression is not None:
                running.cause = f"{key} {expression.text}" if key == "while" else running.cause
                if key == "while" and rule.until is not None and state.since is not None:
                    holds = self._facts.begins_again(rule, expression, state.since, now)
                else:
                    holds = self._facts.holds(rule, expression, now, {})
                running.reason = f"{expression.text} is {str(holds).lower()}"
                if not holds:
                    return False
        return True

    def flip(
        self,
        running: Running,
        is_active: bool,
        why: str,
        now: datetime,
        only: Callable[[Write | Send], bool] | None = None,
        *,
        late_by: timedelta = timedelta(),
    ) -> None:
        """Activate or deactivate a state rule, and start its ``do`` or ``else``."""
        state = running.state
        state.repeat = None
        if is_active:
            self._prepare(running, now, {})
        elif not state.lapsed:
            self._outputs.end(running, running.rule.devices)
        state.active = is_active
        state.since = now
        state.waits = None
        running.is_dirty = running.rule.until is not None  # the opposite condition may already hold
        self._steps.start(running, "do" if is_active else "else", why, now, {}, only=only, late_by=late_by)

    # -- computed values ---------------------------------------------------------------------------------------

    def _compute(self, running: Running, now: datetime) -> None:
        """Write the results that have changed. A value without a result is deleted, so that nothing trusts it."""
        running.watch_clock(now)
        running.trouble = None
        running.cause = "compute"
        running.reason = "its values are current"
        for write in running.rule.writes:
            try:
                value = write.domain.fit(self._facts.evaluate(running.rule, write.value, now, {}))
            except Undecided:
                continue
            except Unknown as error:
                value = ABSENT
                running.trouble = Trouble(error.code, str(error))
                running.reason = str(error)
            except Misfit as error:
                value = ABSENT
                running.trouble = Trouble(MISFIT, f"{write.path}: {error}")
                running.reason = str(error)
            if value is ABSENT and running.trouble is not None and running.trouble.code == Explained.code:
                self._facts.explained.add(write.path)
            elif value is ABSENT:
                self._facts.explained.discard(write.path)
            present = self._facts[write.path]
            if value != running.computed.get(write.path, ABSENT if present.value is None else present.value):
                running.computed[write.path] = value
                self._outputs.write(running, write.path, value, running.rule.author)
                self._outputs.chains.note(write.path, (*running.chain, running.rule.name), now)

    # -- changes and times -------------------------------------------------------------------------------------

    def _follow_weeks(self, running: Running, now: datetime) -> list[Trigger]:
        """Wake at the next slot. Return a trigger for each week of ``when`` that has a new slot or value."""
        rule, state = running.rule, running.state
        triggers, ends = [], []
        running.resolve("week")
        for path in rule.weeks:
            fact, slot = self._facts.week(rule, path, now)
            if slot is not None:
                ends.append(slot.until)
            if path not in rule.when.values():
                continue
            heard = state.heard.get(path)
            if slot is None:
                running.trouble = Trouble("week", f"{path} is {fact.complaint}")
            elif heard is None or heard.value != slot.value or not slot.since <= heard.time < slot.until:
                state.heard[path] = Heard(slot.value, now)
                old = None if heard is None else heard.value
                triggers.append(Trigger(slot.value, old, path=path, late_by=now - (fact.time or now)))
        running.inputs_at = min(ends, default=None)
        return triggers

    def _keep_past(self, running: Running, now: datetime) -> None:
        """Store the records that the rule reads, and wake each minute, because their results change with the time."""
        recents = running.rule.recent.values()
        running.state.past = {recent.key: self._facts.record(recent, now).entry() for recent in recents}
        if recents:
            running.inputs_at = now.replace(second=0, microsecond=0) + MINUTE

    def _first_values(self, running: Running, now: datetime) -> list[Trigger]:
        """Return a trigger for each path of ``when`` that has its first value, if the rule asks for those."""
        triggers = []
        for path in running.rule.when.values() if running.rule.takes_first else ():
            fact = self._facts[path]
            is_first = path not in running.state.heard and path not in running.rule.weeks
            if is_first and not fact.trouble and fact.at_rest is None:
                running.state.heard[path] = Heard(fact.value, now)
                triggers.append(Trigger(fact.value, None, path=path))
        return [trigger for trigger in triggers if running.rule.matches(trigger.value)]

    def _evaluate_change(self, running: Running, trigger: Trigger, now: datetime) -> None:
        name = next(name for name, path in running.rule.when.items() if path == trigger.path)
        given = {"value": trigger.value, "old": trigger.old, **running.rule.naming(name)}
        running.cause = f"when {trigger.path}"
        if self._is_late(running, trigger, given, now) or not self._holds(running, given, now):
            return
        if self._may_run(running, now, is_counted=trigger.is_foreign):
            running.caused_at = now - timedelta(seconds=trigger.age_s)
            self._prepare(running, now, given)
            done = self._outputs.done_elsewhere(running.rule, trigger.written_elsewhere)
            late_by = trigger.late_by if trigger.is_event else trigger.late_by + running.unknown_age(now)
            self._steps.start(running, "do", running.cause, now, given, done, late_by=late_by)

    def _evaluate_edge(self, running: Running, edge: Edge, now: datetime) -> None:
        given = running.rule.naming(edge.name)
        running.cause = f"when {edge.condition.text}"
        if self._holds(running, given, now) and self._may_run(running, now):
            running.caused_at = now
            self._prepare(running, now, given)
            self._steps.start(running, "do", running.cause, now, given, late_by=running.unknown_age(now))

    def _is_late(self, running: Running, trigger: Trigger, given: Mapping[str, Any], now: datetime) -> bool:
        """A cut makes one change late. If the next is late too, a clock is probably wrong."""
        if trigger.age_s <= max(running.rule.fresh_s, ON_TIME_S):
            running.resolve("late")
            running.late_changes = 0
            return False
        running.reason = f"the change of {trigger.path} was {trigger.age_s:.0f} s old when it arrived"
        running.skipped = running.record("skipped", running.reason, self._facts, now, given)
        running.late_changes += 1
        if running.late_changes > 1:
            running.trouble = Trouble(
                "late",
                f"changes of {trigger.path} arrive too late to act on: check links and clocks",
            )
        return True

    def _evaluate_time(self, running: Running, now: datetime) -> None:
        rule, state = running.rule, running.state
        if now < self._facts.first_date:
            running.trouble = WAITS_FOR_CLOCK
            running.reason = NOT_SET
            return
        if state.done is not None and state.done < self._facts.first_date:
            state.done = now  # nothing is known to have been missed
        if rule.time_inputs:
            self._follow_time_inputs(running, now)
        times = [(time, text) for text, moment in running.times if (time := moment.last(now, rule.place)) is not None]
        time, text = max(times, default=(None, ""))
        if time is not None and state.done is not None and time > state.done:
            # Times that coincide make one run, unless the rule tells its causes apart.
            for due in [name for at, name in times if at == time] if CAUSE in running.names() else [text]:
                running.cause = f"at {due}"
                written = next(one for one, _ in rule.at if due == one or due.startswith(f"{one} ("))
                self._run_at(running, time, rule.naming(written), now)
        running.schedule_at = running.next_time(now)

    def _follow_time_inputs(self, running: Running, now: datetime) -> None:
        running.read_times(self._facts, now)
        running.resolve("no_time")
        for path in running.rule.time_inputs:
            value = self._facts[path].value
            if time_of_day(value) is None and aware_time(value) is None:
                running.trouble = Trouble("no_time", f"{path} has no time, such as 06:30")

    def _run_at(self, running: Running, time: datetime, given: Mapping[str, Any], now: datetime) -> None:
        """Handle a time that has come. While ``if`` is unknown, the time stays due."""
        rule, state = running.rule, running.state
        if now - time > timedelta(seconds=max(rule.late_s, ON_TIME_S)):
            local = rule.place.local(time).strftime("%Y-%m-%d %H:%M")
            if not self._facts.is_recording(rule, now):
                running.trouble = Trouble("missed", f"the run at {local} was missed")
        elif (holds := self._holds(running, given, now)) is None:
            running.is_in_doubt = True
            return
        elif holds and self._may_run(running, now):
            running.trouble = None
            running.caused_at = now
            self._prepare(running, now, given)
            self._steps.start(running, "do", running.cause, now, given, late_by=now - time + running.unknown_age(time))
        state.done = now

    def _holds(self, running: Running, given: Mapping[str, Any], now: datetime) -> bool | None:
        """Return whether a triggered rule runs, or None if that is unknown. Record for the trace why it does not."""
        expression = running.rule.only_if
        running.resolve(*INPUT_CODES)
        holds: bool | None = True
        running.reason = "it ran"
        if (running.steps or running.state.repeat) and not running.rule.restarts:
            holds = False
            running.reason = "the previous run was still in progress"
        elif expression is not None:
            try:
                holds = self._facts.holds(running.rule, expression, now, given)
                running.reason = f"{expression.text} is {str(holds).lower()}"
            except Unknown as error:
                holds = None
                running.reason = str(error)
                running.trouble = Trouble(error.code, str(error))
        if not holds:
            running.skipped = running.record("skipped", running.reason, self._facts, now, given)
        return holds

    # -- runs --------------------------------------------------------------------------------------------------

    def _prepare(self, running: Running, now: datetime, given: Mapping[str, Any]) -> None:
        """Note what ``restore`` and ``repeat`` need, before ``do`` begins."""
        self._steps.remember(running, now)
        if running.rule.repeat_s:
            running.state.repeat = PendingSteps("do", (), now + timedelta(seconds=running.rule.repeat_s), given)

    def _repeat(self, running: Running, now: datetime) -> None:
        """Run ``do`` again when that is due. It waits while the condition is in doubt, or a run is in progress."""
        rule, state = running.rule, running.state
        running.repeat_at = None
        if state.repeat is None and state.active and rule.repeat_s:  # an edit has added repeat
            state.repeat = PendingSteps("do", (), now + timedelta(seconds=rule.repeat_s))
        if state.repeat is not None and not self._repeats_on(running, state.repeat, now):
            state.repeat = None
        if state.repeat is None or running.is_in_doubt or state.waits is not None or running.steps:
            return
        if state.repeat.due <= now:
            running.chain = (rule.name,)
            self._steps.start(running, "do", "repeat", now, state.repeat.given)
            interval = timedelta(seconds=rule.repeat_s)
            due = state.repeat.due + interval
            state.repeat = replace(state.repeat, due=due if due > now + interval / 2 else now + interval)
        running.repeat_at = state.repeat.due

    def _repeats_on(self, running: Running, repeat: PendingSteps, now: datetime) -> bool:
        """Check ``until`` of a rule with ``when`` or ``at``. A long outage ends its repetitions, too."""
        rule, state = running.rule, running.state
        if rule.is_state or rule.until is None:
            return rule.is_state and bool(rule.repeat_s)
        running.watch_clock(now)
        try:
            is_over = self._facts.is_reached(rule, rule.until, running.began_at(now), now, repeat.given)
        except Unknown as error:
            running.trouble = Trouble(error.code, str(error))
            running.is_in_doubt = True
            state.lost = state.lost or now
            return True
        if state.lost is not None:
            is_over |= now - state.lost > UNKNOWN_FOR
            state.lost = running.trouble = None
        was_down = running.was_away and (now - repeat.due).total_seconds() > rule.late_s
        return not is_over and not was_down

    def _loops_with_newer_rule(self, running: Running) -> bool:
        """Return True if a newer rule is in the loop that has come back to this one. That one will be suspended."""
        *earlier, name = running.chain
        written = running.rule.written
        if written is None or name not in earlier or len(earlier) >= 2 * MAX_CHAIN:
            return False
        loop = set(takewhile(lambda other: other != name, reversed(earlier)))
        others = (other.rule for other in self._rules.values() if other.rule.name in loop)
        return any(other.written is not None and other.written > written for other in others)

    def _may_run(self, running: Running, now: datetime, *, is_counted: bool = False) -> bool:
        """Count a run against the loop limits. If it exceeds one, suspend the rule and return False."""
        if running.rule.is_safety:
            running.chain = (running.rule.name,)
            return True
        running.chain = (*running.chain, running.rule.name)
        recent = running.recent
        while recent and recent[0] <= now - MINUTE:
            recent.popleft()
        is_chain = len(running.chain) > MAX_CHAIN and not self._loops_with_newer_rule(running)
        if not is_chain and len(recent) < MAX_RUNS_A_MINUTE:
            if is_counted:
                recent.append(now)
            return True
        chain = " -> ".join(running.chain[-MAX_CHAIN:])
        what = f"{chain} triggered one another" if is_chain else f"it ran {len(recent)} times in a minute"
        running.trouble = Trouble("loop", f"{what}: {running.rule.name} is suspended for 10 minutes")
        running.state.stopped = running.schedule_at = now + SUSPENSION
        running.delay_ends_at = running.clock_at = running.edge_at = running.state.repeat = None
        self._steps.interrupt(running, now)
        running.chain = ()
        recent.clear()
        return False


def _waits_for_inputs(state: State, act: Write | Send) -> bool:
    """Return True for an action of ``else`` that a lost sensor does not justify: an event, or a door's value."""
    if isinstance(act, Send):
        return True
    return act.habits.needs_cause(state.earlier.get(act.path) if isinstance(act.value, Earlier) else act.value)


def _is_set_again(rule: Rule, devices: set[Path], act: Write | Send) -> bool:
    """Return True for an action of ``do`` that counts again when a sensor is back. The pulse of a gate does not."""
    if isinstance(act, Send) or act.device not in devices:
        return False
    is_pulse = act.needs_cause(act.value) and act.habits.kind not in ("cover", "lock")
    return rule.is_safety or not is_pulse
