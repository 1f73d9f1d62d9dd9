"""The rule engine. Pure: it takes values, events and the time, and returns the writes to make.

::

    engine.hear(path, fact, now)            # for every change
    for act in engine.step(now): ...        # afterwards, and at engine.due()

``replay`` runs recorded history through the same code.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.rules.facts import Fact, Facts, Undecided, Unknown
from kvagents.rules.language import AUTHOR, Aggregate, Rule, Send, Write
from kvagents.rules.outputs import Outputs
from kvagents.rules.running import Running, Trigger
from kvagents.rules.state import State
from kvagents.rules.steps import Act as Act
from kvagents.rules.steps import Steps
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.holds import SafetyHold

UNKNOWN_FOR: Final = timedelta(minutes=1)
"""The minimum time for which a rule stays active after its inputs become unknown."""
MAX_CHAIN: Final = 8
"""A longer chain of rules that trigger one another counts as a loop."""
MAX_RUNS_A_MINUTE: Final = 600
"""More runs on the word of another agent's rules count as a loop, since that chain cannot be followed."""
SUSPENSION: Final = timedelta(minutes=10)
"""How long a rule is suspended after a loop."""
MINUTE: Final = timedelta(minutes=1)
ON_TIME_S: Final = 5.0
"""A timer that fires within this time is not late."""


class Engine:
    """All rules of one agent."""

    def __init__(self) -> None:
        self.facts: Final = Facts()
        self._rules: dict[Path, Running] = {}
        self._dependents: dict[Path | Aggregate, dict[Path, None]] = {}
        """The rules that depend on each input."""
        self._known: dict[Path, Any] = {}
        self._outputs: Final = Outputs(self._rules, self.facts)
        self._steps: Final = Steps(self.facts, self._outputs)
        self._dirty: dict[Path, None] = {}
        """The rules to evaluate in the next step."""
        self._timers: Final[dict[Path, datetime]] = {}
        self._next_timer: datetime | None = None
        self._evaluated: set[Path] = set()
        """The rules evaluated since the last call of :meth:`changed`."""
        self._contested: dict[Path, None] = {}
        """The command paths at which a wish may have to be written again."""

    # -- rules -------------------------------------------------------------------------------------------------

    def add(self, rule: Rule, state: State | None, now: datetime) -> None:
        """Add a rule, after its inputs have been passed to :meth:`hear`. `state` is None for a new rule."""
        running = Running(rule, State(done=now) if state is None else state, is_new=state is None)
        running.adopt_schedule(now)
        self._rules[rule.path] = running
        for what in (*rule.inputs.values(), rule.when):
            if what is not None:
                self._dependents.setdefault(what, {})[rule.path] = None
            if isinstance(what, Aggregate):
                self.facts.track(what)
        self._dirty[rule.path] = None
        self._outputs.begin(running, self.facts)
        if state is not None:
            self._steps.resume(running, now)
            self._contested |= {write.command: None for write in rule.writes}
            self._outputs.repair(running, self.facts, now, self._steps.commands)
            self._outputs.redirect(running, self.facts, now, self._steps.commands)

    def remove(self, path: Path, now: datetime) -> list[Act]:
        """Remove a rule. Return its final writes, which undo what a run in progress has begun."""
        running = self._rules.get(path)
        if running is None:
            return []
        self._steps.undo(running, now)
        acts = self._steps.take()
        del self._rules[path]
        for users in self._dependents.values():
            users.pop(path, None)
        self._dirty.pop(path, None)
        self._set_timer(path, None)
        return acts

    def forget(self, state: State, now: datetime) -> None:
        """Restore the values that a deleted rule held back, given its last state. The next step returns the writes."""
        if state.active:
            for path, want in state.wants.items():
                if heir := self._outputs.restore(path, want, now, self._steps.commands):
                    self._evaluated.add(heir.rule.path)

    def give_up(self, path: Path, now: datetime) -> None:
        """Deactivate a rule as if its condition had ended, because this instance may no longer run it."""
        running = self._rules.get(path)
        if running is not None and running.state.active:
            self._flip(running, False, "this instance may no longer run it", now)

    def repair(self, path: Path, now: datetime) -> None:
        """Correct the commands that another instance of a state rule wrote during a partition."""
        running = self._rules[path]
        if running.rule.is_state:
            self._outputs.repair(running, self.facts, now, self._steps.commands, only_own=True)

    def holds(self, path: Path) -> list[SafetyHold]:
        """Return the safety holds that a rule wants to have in the tree."""
        return self._outputs.holds(self._rules[path])

    def is_ignored(self, hold: SafetyHold, rule: Rule) -> bool:
        """Return True if the hold is for a device, but no agent enforces it."""
        is_device = any(write.command == hold.src != write.path for write in rule.writes)
        return (is_device or hold.src in self._outputs.listeners) and not self._outputs.listeners.enforces(hold.src)

    def shift(self, step: timedelta, now: datetime) -> None:
        """Note that the clock has been stepped, to `now`. Delays keep their length."""
        self._outputs.shift(step)
        for path, running in self._rules.items():
            running.shift(step, now)
            self._dirty[path] = None

    @property
    def is_contested(self) -> bool:
        """True if the next step may have to write a wish again."""
        return bool(self._contested)

    def is_dirty(self, path: Path) -> bool:
        """Return whether an input of the rule has changed since its last evaluation."""
        return self._rules[path].is_dirty

    def __contains__(self, path: object) -> bool:
        return path in self._rules

    def state(self, path: Path) -> State:
        """Return a rule's persistent state."""
        return self._rules[path].state

    def troubles(self) -> dict[Path, tuple[str, str] | None]:
        """Return the error code and message of each rule, or None for a rule that works."""
        return {path: running.trouble for path, running in self._rules.items()}

    def explain(self, path: Path, now: datetime) -> dict[str, Any]:
        """Describe a rule's current status: why it is not running, or what it is waiting for."""
        running = self._rules[path]
        return {
            "active": running.state.active,
            "cause": running.cause,
            "says": running.reason,
            "inputs": running.record("", "", self.facts, now, {}).inputs,
            "trouble": None if running.trouble is None else running.trouble[1],
            "next": running.due(now),
            "skipped": None if running.skipped is None else running.skipped.value(),
        }

    # -- inputs ------------------------------------------------------------------------------------------------

    def hear(self, path: Path, fact: Fact, now: datetime, *, is_event: bool = False, is_quiet: bool = False) -> None:
        """Record the current value of a path.

        With `is_event`, it triggers rules even if it is unchanged. With `is_quiet`, it triggers none.
        """
        before = self.facts[path]
        self.facts.take(path, fact)
        if not fact.trouble:
            if not is_quiet and (is_event or self._known.get(path, fact.value) != fact.value):
                age_s = 0.0 if fact.time is None else (now - fact.time).total_seconds()
                self._trigger(path, Trigger(fact.value, self._known.get(path), age_s), now, fact.author)
            self._known[path] = fact.value
        elif fact.value is not None:
            self._known.setdefault(path, fact.value)
        self._outputs.heard(path, fact, before, self.facts, now)
        if before.dot != fact.dot and path in self._outputs.listeners:
            self._contested[path] = None
        if (before.value, before.trouble) != (fact.value, fact.trouble):
            chain = self._outputs.chain_to(path, now, fact.value)
            places: list[Path | Aggregate] = [path, *self.facts.aggregates(path)]
            for user in (user for place in places for user in self._dependents.get(place, ())):
                rule = self._rules[user].rule
                self._rules[user].mark_dirty(chain if rule.is_state or rule.computes else ())
                self._dirty[user] = None

    def hear_event(self, path: Path, value: Any, now: datetime, author: str = "") -> None:
        """Trigger the rules that wait for events at `path`."""
        self._trigger(path, Trigger(value, None), now, author)

    def hear_record(self, path: Path, value: Any) -> bool:
        """Note an entry below ``@.commands``. Returns True if a rule sets its output."""
        command = self._outputs.listeners.take(path, value)
        if not self._outputs.is_set(command):
            return False
        self._contested[command] = None
        return True

    def _trigger(self, path: Path, trigger: Trigger, now: datetime, author: str) -> None:
        chain = self._outputs.chain_to(path, now, trigger.value)
        trigger = trigger._replace(is_foreign=not chain and author.startswith(AUTHOR))
        for user in self._dependents.get(path, ()):
            running = self._rules[user]
            if running.rule.when == path and _has_fields(trigger.value, running.rule.match):
                running.triggers.append(trigger)
                running.mark_dirty(chain)
                self._dirty[user] = None

    # -- evaluation --------------------------------------------------------------------------------------------

    def due(self, now: datetime) -> datetime | None:
        """Return when :meth:`step` must be called next, unless an input changes first."""
        times = (now if self._dirty or self._contested else self._next_timer, self._outputs.due())
        return min((time for time in times if time is not None), default=None)

    def step(self, now: datetime) -> list[Act]:
        """Evaluate the rules that are due, and return their actions. Call :meth:`changed` for the states to save."""
        paths, self._dirty = self._dirty, {}
        if self._next_timer is not None and self._next_timer <= now:
            paths |= {path: None for path, time in self._timers.items() if time <= now}
        for path in sorted(paths, key=lambda path: path.key):
            running = self._rules[path]
            running.is_dirty = False
            self._evaluated.add(path)
            self._evaluate(running, now)
            if self.is_dirty(path):
                self._dirty[path] = None
            else:
                self._set_timer(path, running.due(now))
        self._outputs.release(now, self._steps.commands)
        contested, self._contested = self._contested, {}
        for command in contested:
            self._outputs.resend(command, now, self._steps.commands)
        acts = self._steps.take()
        self._evaluated.update(act.rule.path for act in acts)
        return acts

    def _set_timer(self, path: Path, time: datetime | None) -> None:
        before = self._timers.pop(path, None)
        if time is not None:
            self._timers[path] = time
        if time is not None and (self._next_timer is None or time <= self._next_timer):
            self._next_timer = time
        elif before == self._next_timer:
            self._next_timer = min(self._timers.values(), default=None)

    def changed(self) -> list[Path]:
        """Return the rules whose state has changed since the last call."""
        found = []
        evaluated, self._evaluated = {path for path in self._evaluated if path in self._rules}, set()
        outputs = {write.path for path in evaluated for write in self._rules[path].rule.writes}
        for path in evaluated | {rival.rule.path for output in outputs for rival in self._outputs.writers(output)}:
            running = self._rules[path]
            value = running.state.value()
            if value != running.saved:
                running.saved = value
                found.append(path)
        return found

    def _evaluate(self, running: Running, now: datetime) -> None:
        rule, state = running.rule, running.state
        triggers, running.triggers = running.triggers, []
        if suspended_until := running.suspended_until(now):
            # Wake at each time of `at` to skip it. Otherwise it would count as missed when the pause ends.
            running.schedule_at = min(suspended_until, running.next_time(now) or suspended_until)
            running.delay_ends_at = running.clock_at = None
            running.reason = "it is paused"
            if state.done is not None:
                state.done = now
            return
        running.schedule_at = None
        if state.stopped is not None:
            state.stopped = running.trouble = None
        if rule.is_state:
            self._evaluate_state(running, now)
        elif rule.at:
            self._evaluate_time(running, now)
        elif rule.computes:
            self._compute(running, now)
        for trigger in triggers:
            if not running.suspended_until(now):  # an earlier trigger may have hit a loop limit
                self._evaluate_change(running, trigger, now)
        self._steps.advance(running, now)
        running.chain = ()
        running.is_first_evaluation = False

    # -- states ------------------------------------------------------------------------------------------------

    def _evaluate_state(self, running: Running, now: datetime) -> None:
        rule, state = running.rule, running.state
        try:
            wanted, is_known = self._wanted(running, now), True
            if running.trouble is None or running.trouble[0] in ("input", "undecided"):
                running.trouble = self._dead_inputs(running)
        except Undecided as error:
            running.trouble, running.reason = ("undecided", str(error)), str(error)
            wanted, is_known = state.active, False
        except Unknown as error:
            running.trouble = ("input", str(error))
            running.reason = str(error)
            wanted, is_known = state.active and rule.keeps_when_stale, False
        running.delay_ends_at = None
        if rule.waits_for_change and is_known and state.since is None:
            state.active, state.since = wanted, now
        if state.lapsed and is_known:
            self._return(running, wanted, now)
        if wanted == state.active:
            state.waits = None
            return
        if state.waits is None:
            state.waits = running.condition_changed_at(self.facts, now)
        delay = timedelta(seconds=rule.for_s if wanted else rule.linger_s)
        if not is_known:
            delay = max(delay, UNKNOWN_FOR)
        if now < state.waits + delay:
            running.delay_ends_at = state.waits + delay
            return
        if not self._may_run(running, now):
            return
        state.lapsed = not is_known
        if is_known:
            self._flip(running, wanted, running.cause, now)
        else:
            self._flip(running, False, running.reason, now, lambda act: isinstance(act, Write))

    def _dead_inputs(self, running: Running) -> tuple[str, str] | None:
        """Report the inputs that a condition has had to do without."""
        rule = running.rule
        condition = rule.until if running.state.active and rule.until is not None else rule.condition
        is_idle = condition is None or running.cause.startswith("during")
        doubt = (
            None
            if condition is None or is_idle
            else self.facts.doubt(rule, self.facts.of_names(rule, sorted(condition.used)))
        )
        return None if doubt is None or isinstance(doubt, Undecided) else ("input", str(doubt))

    def _return(self, running: Running, wanted: bool, now: datetime) -> None:
        """Go on after the inputs were lost. If the condition still holds, only what the lapse undid is done again."""
        rule, state = running.rule, running.state
        state.lapsed = False
        if not wanted:
            if any(isinstance(act, Send) for step in rule.otherwise for act in step.acts):
                self._steps.start(running, "else", running.cause, now, {}, only=lambda act: isinstance(act, Send))
            return
        undone = {act.path for step in rule.otherwise for act in step.acts if isinstance(act, Write)}
        undone |= {write.path for write in rule.writes if len(self._outputs.writers(write.path)) > 1}
        self._flip(running, True, running.cause, now, lambda act: isinstance(act, Write) and act.path in undone)

    def _wanted(self, running: Running, now: datetime) -> bool:
        """Return whether the rule should be active. Raises Unknown."""
        rule, state = running.rule, running.state
        running.clock_at = None
        if rule.during is not None:
            is_inside, running.schedule_at = rule.during.look(now, rule.place)
            if not is_inside:
                running.reason, running.cause = f"it is not {rule.during_text}", f"during {rule.during_text}"
                return False
        running.watch_clock(now)
        is_running = state.active or state.lapsed
        if is_running and rule.until is not None:
            running.cause = f"until {rule.until.text}"
            is_over = bool(self.facts.evaluate(rule, rule.until, now, {}))
            running.reason = f"{rule.until.text} is {str(is_over).lower()}"
            return not is_over
        running.reason, running.cause = f"it is {rule.during_text}", f"during {rule.during_text}"
        for key, expression in (("while", rule.condition), ("if", None if is_running else rule.only_if)):
            if expression is not None:
                running.cause = f"{key} {expression.text}" if key == "while" else running.cause
                holds = bool(self.facts.evaluate(rule, expression, now, {}))
                running.reason = f"{expression.text} is {str(holds).lower()}"
                if not holds:
                    return False
        return True

    def _flip(
        self,
        running: Running,
        is_active: bool,
        why: str,
        now: datetime,
        only: Callable[[Write | Send], bool] | None = None,
    ) -> None:
        """Activate or deactivate a state rule, and start its ``do`` or ``else``."""
        state = running.state
        ended = None if is_active else self._outputs.end(running, now, self._steps.commands)
        state.active, state.since, state.waits = is_active, now, None
        running.is_dirty = True  # the opposite condition may already hold
        self._steps.start(running, "do" if is_active else "else", why, now, {}, ended or frozenset(), only=only)

    # -- computed values ---------------------------------------------------------------------------------------

    def _compute(self, running: Running, now: datetime) -> None:
        """Write the results that have changed. A value without a result is deleted, so that nothing trusts it."""
        running.watch_clock(now)
        running.trouble, running.cause, running.reason = None, "compute", "its values are current"
        for write in running.rule.writes:
            try:
                value = self.facts.evaluate(running.rule, write.value, now, {})
            except Undecided:
                continue
            except Unknown as error:
                value, running.trouble, running.reason = ABSENT, ("input", str(error)), str(error)
            present = self.facts[write.path]
            if value != running.computed.get(write.path, ABSENT if present.value is None else present.value):
                self._steps.commands(running)[write.path] = running.computed[write.path] = value
                self._outputs.caused(write.path, (*running.chain, running.rule.name), now)

    # -- changes and times -------------------------------------------------------------------------------------

    def _evaluate_change(self, running: Running, trigger: Trigger, now: datetime) -> None:
        given = {"value": trigger.value, "old": trigger.old}
        running.cause = f"when {running.rule.when}"
        if self._is_late(running, trigger, now) or not self._holds(running, given, now):
            return
        if self._may_run(running, now, is_counted=trigger.is_foreign):
            self._steps.start(running, "do", running.cause, now, given)

    def _is_late(self, running: Running, trigger: Trigger, now: datetime) -> bool:
        """A cut makes one change late. If the next is late too, a clock is probably wrong."""
        if trigger.age_s <= max(running.rule.late_s, ON_TIME_S):
            if running.trouble is not None and running.trouble[0] == "late":
                running.trouble = None
            running.late_changes = 0
            return False
        running.reason = f"the change of {running.rule.when} was {trigger.age_s:.0f} s old when it arrived"
        running.skipped = running.record("skipped", running.reason, self.facts, now, {"value": trigger.value})
        running.late_changes += 1
        if running.late_changes > 1:
            running.trouble = (
                "late",
                f"changes of {running.rule.when} arrive too late to act on: check links and clocks",
            )
        return True

    def _evaluate_time(self, running: Running, now: datetime) -> None:
        rule, state = running.rule, running.state
        times = [(time, text) for text, moment in rule.at if (time := moment.last(now, rule.place)) is not None]
        time, text = max(times, default=(None, ""))
        if time is not None and state.done is not None and time > state.done:
            state.done = now
            running.cause = f"at {text}"
            if now - time > timedelta(seconds=max(rule.late_s, ON_TIME_S)):
                local = rule.place.local(time).strftime("%Y-%m-%d %H:%M")
                running.trouble = ("missed", f"the run at {local} was missed")
            elif self._holds(running, {}, now) and self._may_run(running, now):
                running.trouble = None
                self._steps.start(running, "do", running.cause, now, {})
        running.schedule_at = running.next_time(now)

    def _holds(self, running: Running, given: Mapping[str, Any], now: datetime) -> bool:
        """Return whether a triggered rule runs. If not, record the reason for the trace."""
        expression = running.rule.only_if
        if running.trouble is not None and running.trouble[0] == "input":
            running.trouble = None
        holds, running.reason = True, "it ran"
        if running.steps and not running.rule.restarts:
            holds, running.reason = False, "the previous run was still in progress"
        elif expression is not None:
            try:
                holds = bool(self.facts.evaluate(running.rule, expression, now, given))
                running.reason = f"{expression.text} is {str(holds).lower()}"
            except Unknown as error:
                holds, running.reason, running.trouble = False, str(error), ("input", str(error))
        if not holds:
            running.skipped = running.record("skipped", running.reason, self.facts, now, given)
        return holds

    # -- runs --------------------------------------------------------------------------------------------------

    def _may_run(self, running: Running, now: datetime, *, is_counted: bool = False) -> bool:
        """Count a run against the loop limits. If it exceeds one, suspend the rule and return False."""
        if running.rule.is_safety:
            running.chain = (running.rule.name,)
            return True
        running.chain = (*running.chain, running.rule.name)
        recent = running.recent
        while recent and recent[0] <= now - MINUTE:
            recent.popleft()
        if len(running.chain) <= MAX_CHAIN and len(recent) < MAX_RUNS_A_MINUTE:
            if is_counted:
                recent.append(now)
            return True
        chain = " -> ".join(running.chain[-MAX_CHAIN:])
        is_chain = len(running.chain) > MAX_CHAIN
        what = f"{chain} triggered one another" if is_chain else f"it ran {len(recent)} times in a minute"
        running.trouble = ("loop", f"{what}: {running.rule.name} is suspended for 10 minutes")
        running.state.stopped = running.schedule_at = now + SUSPENSION
        running.delay_ends_at = running.clock_at = None
        self._steps.interrupt(running, now)
        running.chain = ()
        recent.clear()
        return False


def _has_fields(value: Any, wanted: Mapping[str, Any]) -> bool:
    """Return True if a map has these fields. A map inside it may have further ones, too."""
    return all(
        isinstance(value, dict)
        and key in value
        and (_has_fields(value[key], one) if isinstance(one, dict) else value[key] == one)
        for key, one in wanted.items()
    )
