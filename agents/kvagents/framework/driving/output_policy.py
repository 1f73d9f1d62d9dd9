"""Chooses an output's target from commands, their age, and the fail-safe value. Pure.

An old command must not be executed after an outage of the agent or its node. An output must not stay as it is
when it can no longer be controlled. And neither situation may go unnoticed.

* A command older than ``command_age`` seconds when it arrives is refused, and that is reported. One that was carried
  out before the agent started (see ``outputs``) is neither repeated nor reported.
* A command may be a lease (see docs/how-to/leases.md). Once it expires, it is not executed, even with
  ``restore``, and an output that it has set takes the value ``fail_safe``, if there is one.
* A wish or a hand hold *stands*: it has no age, and is applied again when the fail-safe value is over.
* An action that is dated more than ``command_age`` ahead is refused too, since its true age is unknown.
* With ``restore`` the last command is applied again at the start and after a loss, whatever its age.
* Without a node for ``fail_safe_after`` seconds, the output takes the value ``fail_safe``, if there is one.

Ages compare the writer's clock with ours: where clocks differ by more than ``command_age``, commands are refused,
and the message states the computed age. Monotonic times are in seconds.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S as DEFAULT_COMMAND_AGE_S
from kvagents.framework.planning.output_rules import DEFAULT_FAIL_SAFE_AFTER_S as DEFAULT_FAIL_SAFE_AFTER_S
from kvagents.framework.planning.output_rules import NOTHING as NOTHING
from kvagents.framework.planning.output_rules import Nothing as Nothing
from kvagents.framework.planning.output_rules import OutputRules as OutputRules


@dataclass(frozen=True, slots=True)
class Command:
    """A value for an output, with its time by the writer's clock. `over` marks an expired lease."""

    value: Any
    written: datetime
    over: bool = False
    dot: str = field(default="", compare=False)
    """The ID of the write, under which its outcome is recorded."""


@dataclass(frozen=True, slots=True)
class Apply:
    """Set the output to this value."""

    value: Any
    is_fail_safe: bool = False


@dataclass(frozen=True, slots=True)
class Refuse:
    """Reject this command and report it."""

    message: str
    command: Command | None = field(default=None, compare=False)


class Commands:
    """The command state of one output. `executed` is the time of the last command that an earlier run executed.

    `dot` is its ID. Records of release 0.2 lack it, so that the times have to be compared.
    """

    def __init__(self, rules: OutputRules, executed: datetime | None = None, dot: str = "") -> None:
        self._dot = dot
        self.stands = False
        """True if the last command is a wish or a hand hold."""
        self._rules = rules
        self._executed = executed
        self._last: Command | None = None
        self._carried_out: Command | None = None
        self._over_already: Command | None = None
        self._away_since: float | None = None
        self._is_safe = False

    def command(self, command: Command, wall: datetime) -> Apply | Refuse | None:
        """Handle a command that is new, was found at startup, or has expired."""
        if command.over:
            return self._over(command)
        if command == self._carried_out:
            return None  # delivered again after the watch restarted
        if self.was_carried_out_before(command) and not self._rules.restore:
            self._last = self._last if self.stands else command
            return None
        if self.was_carried_out_before(command):
            self._last, self.stands = command, False
            return self._apply(command)
        age_s = (wall - command.written).total_seconds()
        if age_s > self._rules.command_age_s and not self._rules.restore:
            limit_s = self._rules.command_age_s
            return Refuse(f"a command {age_s:.0f} s old is not carried out, {limit_s:g} s is the limit: send it again")
        if self._rules.is_action and -age_s > self._rules.command_age_s:
            return Refuse(f"an action dated {-age_s:.0f} s ahead is not carried out: check the clocks")
        self._last, self.stands = command, False
        return self._apply(command)

    def stand(self, command: Command) -> Apply:
        """Handle a wish or a hand hold."""
        self._last, self.stands = command, True
        return self._apply(command)

    def has_taken(self, command: Command) -> bool:
        """Return whether this run or an earlier one has accepted the command."""
        return command == self._carried_out or self.was_carried_out_before(command)

    def _over(self, command: Command) -> Apply | Refuse | None:
        """Handle an expired command, which must not be restored either."""
        self.withdraw()
        if command == self._over_already:
            return None
        self._over_already = command
        if self.was_carried_out_before(command) or replace(command, over=False) == self._carried_out:
            return None if self._is_safe else self.lost()
        return Refuse("a command whose lease has ended is not carried out")

    def withdraw(self) -> None:
        """Keep the last command from being restored."""
        self._last, self.stands = None, False

    def was_carried_out_before(self, command: Command) -> bool:
        """Return whether an earlier run of the agent executed the command."""
        if self._dot and command.dot:
            return command.dot == self._dot
        return self._executed is not None and command.written <= self._executed

    def link(self, connected: bool, now: float, *, may_restore: bool = True) -> Apply | None:
        """Update the connection state. Must be called at least at every :meth:`deadline`."""
        if connected:
            self._away_since = None
            again = may_restore and self._is_safe and (self._rules.restore or self.stands)
            return self._apply(self._last) if again and self._last is not None else None
        if self._away_since is None:
            self._away_since = now
        return self.lost() if now >= self.deadline() else None

    def lost(self) -> Apply | None:
        """Return the value, if any, to apply when control of the output is lost."""
        if self._rules.fail_safe is NOTHING:
            return None
        self._is_safe = True
        return Apply(self._rules.fail_safe, is_fail_safe=True)

    def deadline(self) -> float:
        """When the output is to be made safe unless the connection comes back."""
        if self._away_since is None or self._is_safe or self._rules.fail_safe is NOTHING:
            return math.inf
        return self._away_since + self._rules.fail_safe_after_s

    def _apply(self, command: Command) -> Apply:
        self._is_safe = False
        self._carried_out = command
        return Apply(command.value)
