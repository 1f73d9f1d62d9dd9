"""The state machine of an output: its next action and next deadline. Pure.

``output_policy`` says what a command means. This module gets the output there. It retries a failed command until
it is too old or is given up, and a fail-safe value until it succeeds. In addition:

* if an output was driven before but its command is gone or expired at startup, the lease ended while the agent was
  down, and the output is made safe. The same applies when a binding restarts after losing its device;
* a value that no writer backs any more is made safe even if the command that should replace it fails;
* with ``renew_within``, an output is made safe unless its command is renewed in time. This counts from the command's
  arrival, by the agent's own monotonic clock, so wrong clocks and late delivery do not matter;
* with ``repeat``, the last value is sent again periodically, for devices that revert to a default. The value of
  an expired lease is not repeated.

`now` is a monotonic clock in seconds, `wall` the time of day.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from typing import Any

from kvagents.framework.driving.output_policy import Apply, Command, Commands, OutputRules, Refuse
from kvagents.framework.supervision.retry import DEFAULT_POLICY, RetryPolicy


class Control:
    """The state machine of one output.

    Call :meth:`next` after each input and at :meth:`deadline`, perform the action, and report the outcome.
    """

    def __init__(
        self,
        rules: OutputRules,
        executed: datetime | None,
        *,
        random: Callable[[], float],
        policy: RetryPolicy = DEFAULT_POLICY,
        dot: str = "",
    ) -> None:
        self._rules = rules
        self._executed = executed
        self._commands = Commands(rules, executed, dot)
        self._random = random
        self._policy = policy
        self._connected = True
        self._lags = False
        self._wanted: Apply | None = None
        self._command: Command | None = None
        """The command that `_wanted` comes from."""
        self._give_up_at = math.inf
        self._due = math.inf
        self._failures = 0
        self._applied: Apply | None = None
        self._repeat_at = math.inf
        self._renew_by = math.inf
        self._restore_until = math.inf
        self._heard: Command | None = None
        self._is_abandoned = False
        """True if the output may hold a value that no writer backs."""
        self._refusal: Refuse | None = None
        self._heard_any = False
        self._heard_since_listen = False
        self._lease: Command | None = None
        """The current command, if it is a lease."""
        self._in_force: Apply | None = None
        """The last value applied, unless it has since expired or been superseded."""
        self._resume = False
        self._may_hold_lease = executed is not None
        """True if the output's value may come from a lease, including one that an earlier run applied."""

    @property
    def command(self) -> Command | None:
        """The command behind the action returned by :meth:`next`, if any."""
        return self._command

    @property
    def is_leased(self) -> bool:
        """True if the newest command is a lease that has not expired."""
        return self._lease is not None

    @property
    def has_failed(self) -> bool:
        """True if that action has already failed."""
        return self._failures > 0

    @property
    def is_idle(self) -> bool:
        """True if no value waits to be applied."""
        return self._wanted is None

    def has_taken(self, command: Command) -> bool:
        """Return True if the command has been accepted before."""
        return self._commands.has_taken(command)

    def has_executed(self, command: Command) -> bool:
        """Return True if an earlier run of the agent has carried out the command."""
        return self._commands.was_carried_out_before(command)

    # -- inputs ------------------------------------------------------------------------------------------------

    def listen(self, *, resume: bool = False) -> None:
        """Start accepting commands, beginning with those already in the tree: see :meth:`found_all`.

        With `resume`, the value still in force afterwards is applied again. The tree counts as reachable until
        :meth:`connection` says otherwise, because it may have come back while the binding was down.
        """
        self._resume = resume and not self._rules.is_action
        self._connected = True
        self._heard_since_listen = False

    def hear(
        self, command: Command, now: float, wall: datetime, *, leased: bool = False, ttl_s: float = math.inf
    ) -> None:
        """Handle a command that is new, was found at startup, or has expired. `ttl_s` is the length of its lease."""
        self._heard_any = self._heard_since_listen = True
        if self._lease is not None and not leased:
            self._is_abandoned = True
        self._lease = command if leased and not command.over else None
        if command.over and self._command is not None:
            self._wanted, self._command, self._due = None, None, math.inf
        if command.over and self._applied is not None and not self._applied.is_fail_safe:
            self._repeat_at = math.inf
            if self._wanted is self._applied:
                self._wanted, self._due = None, math.inf
        what = self._commands.command(command, wall)
        if command != self._heard:  # a binding that restarts hears its command again
            self._heard, self._restore_until = command, now + ttl_s
            self._renew(command, now, is_refused=isinstance(what, Refuse))
        if command.over or what is not None:
            self._in_force = None
        if isinstance(what, Refuse):
            self._refusal = replace(what, command=command)
            if self._is_abandoned or (command.over and self._may_hold_lease):  # it may have renewed that lease
                self.make_safe(now)
            return
        self._may_hold_lease = self._lease is not None
        if what is not None:
            left_s = math.inf if what.is_fail_safe or self._rules.restore else self._rules.command_age_s
            if math.isfinite(left_s):
                left_s -= max((wall - command.written).total_seconds(), 0.0)
            self._want(what, now, None if what.is_fail_safe else command, left_s)

    def _renew(self, command: Command, now: float, *, is_refused: bool) -> None:
        """Set the ``renew_within`` deadline. A refused command does not extend it."""
        if self._rules.renew_within_s is not None:
            renew_by = math.inf if command.over else now + self._rules.renew_within_s
            self._renew_by = min(self._renew_by, renew_by) if is_refused else renew_by

    def obey(self, value: Any, now: float, command: Command | None = None) -> None:
        """Request a value regardless of its age, because it answers a valid turn."""
        self._want(Apply(value), now, command, math.inf)

    def pass_over(self) -> None:
        """Note that the tree has a command, but one that is not to be carried out."""
        self._heard_any = self._heard_since_listen = True

    def stand(self, command: Command, now: float, *, is_needed: bool) -> None:
        """Take a wish or a hand hold, whatever its age. Unless it `is_needed`, the device has its value already."""
        self.pass_over()
        self._is_abandoned |= self._lease is not None
        self._lease, self._may_hold_lease = None, False
        if self._command is None or self._command.dot != command.dot:
            what = self._commands.stand(command)
            if is_needed or self._wanted is not None:
                self._want(what, now, command if command.dot else None, math.inf)
        self.keep_standing()

    def keep_standing(self) -> None:
        """Let the last command stand, without renewals."""
        self._commands.stands = True
        self._renew_by = self._restore_until = math.inf

    def end_standing(self, now: float) -> None:
        """Leave the output as it is, but no longer pursue the wish or hand hold."""
        if not self._commands.stands:
            return
        self._commands.withdraw()
        self._in_force = None
        if self._wanted is not None and not self._wanted.is_fail_safe:
            self.give_up(now)
        if self._rules.renew_within_s is not None:
            self._renew_by = now + self._rules.renew_within_s

    def give_up(self, now: float) -> None:
        """Stop trying to carry out the present command."""
        self._wanted, self._command, self._due, self._failures = None, None, math.inf, 0
        if self._is_abandoned:
            self.make_safe(now)

    def make_safe(self, now: float) -> None:
        """Request the fail-safe value, because no writer backs the current one."""
        self._commands.withdraw()
        what = self._commands.lost()
        if what is not None:
            self._want(what, now, None, math.inf)

    def found_all(self, now: float) -> None:
        """Mark the end of the initial snapshot."""
        if not self._heard_any and self._executed is not None:
            self.make_safe(now)
        elif not self._heard_since_listen and self._lease is not None:
            self.hear(replace(self._lease, over=True), now, self._lease.written)
        if self._resume and self._in_force is not None:
            self._want(self._in_force, now, None, math.inf)
        self._heard_any, self._resume = True, False

    def connection(self, is_up: bool) -> None:
        """Record whether the tree is reachable."""
        self._connected = is_up

    def lag(self, lags: bool) -> None:
        """Record whether missed commands may still arrive. Until they have, the last one is not restored."""
        self._lags = lags

    def stands(self, what: Apply, now: float) -> None:
        """Record that an action from :meth:`next` succeeded. A newer one may be pending by now."""
        self._applied = what
        if self._wanted is not what:
            return
        self._wanted, self._command, self._failures, self._due = None, None, 0, math.inf
        self._in_force, self._is_abandoned = what, False
        if self._rules.repeat_s is not None:
            self._repeat_at = now + self._rules.repeat_s

    def failed(self, what: Apply, now: float) -> None:
        """Record that the action failed."""
        if self._wanted is what:
            self._failures += 1
            self._due = now + self._policy.delay_s(self._failures, self._random)

    # -- actions -----------------------------------------------------------------------------------------------

    def next(self, now: float) -> Apply | Refuse | None:
        """Return the action to perform now."""
        if self._refusal is not None:
            refusal, self._refusal = self._refusal, None
            return refusal
        if now >= self._restore_until:  # after an outage, news of the expiry arrives later than the connection
            self._commands.withdraw()
        safe = self._commands.link(self._connected, now, may_restore=not self._lags)
        if safe is not None:
            self._want(safe, now, None, math.inf)
        if now >= self._renew_by:
            self._renew_by = math.inf
            self.make_safe(now)
        if self._wanted is None and now >= self._repeat_at:
            self._wanted, self._due = self._applied, now
            self._repeat_at = self._give_up_at = math.inf
        if self._wanted is None or now < self._due:
            return None
        if now >= self._give_up_at:
            message = f"the command could not be carried out within {self._rules.command_age_s:g} s: send it again"
            refusal = Refuse(message, self._command)
            self.give_up(now)
            return refusal
        return self._wanted

    def deadline(self) -> float:
        """Return when to call :meth:`next` again if no input arrives first."""
        due = self._due if self._wanted is not None else self._repeat_at
        return min(due, self._renew_by, self._commands.deadline())

    def lost(self) -> Apply | None:
        """Return the value, if any, to apply before the output is left unattended."""
        return self._commands.lost()

    def _want(self, what: Apply, now: float, command: Command | None, left_s: float) -> None:
        self._wanted, self._command, self._in_force = what, command, None
        self._due, self._failures, self._repeat_at = now, 0, math.inf
        self._give_up_at = now + left_s
        self._is_abandoned |= what.is_fail_safe
