"""Suspends rules that trigger one another without end. Pure.

Each run carries the *chain* of rules that led to it. If rule a switches a lamp on when it goes off, and rule b switches
it off when it goes on, the chain grows: a, b, a, b. Once it is longer than `MAX_CHAIN`, the rule that was edited last
is suspended. A chain cannot be followed through another agent, so such runs are limited by their rate.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from itertools import takewhile
from typing import Final

from kvagents.rules.engine.steps import Steps
from kvagents.rules.model.running import RuleError, Running
from kvagents.rules.model.state import SUSPENSION
from kvnode.core.path import Path

MAX_CHAIN: Final = 8
"""A longer chain of rules that trigger one another counts as a loop."""
MAX_RUNS_A_MINUTE: Final = 600
"""The limit for runs that the rules of another agent have triggered."""
MINUTE: Final = timedelta(minutes=1)


class LoopGuard:
    """Applies the loop limits to all rules but safety rules."""

    def __init__(self, rules: Mapping[Path, Running], steps: Steps) -> None:
        self._rules: Final = rules
        self._steps: Final = steps

    def may_run(self, running: Running, now: datetime, *, is_counted: bool = False) -> bool:
        """Count a run against the loop limits. If it exceeds one, suspend the rule and return False."""
        if running.rule.is_safety:
            running.chain = (running.rule.name,)
            return True
        running.chain = (*running.chain, running.rule.name)
        recent = running.foreign_runs
        while recent and recent[0] <= now - MINUTE:
            recent.popleft()
        is_loop = len(running.chain) > MAX_CHAIN and not self._loops_with_newer_rule(running)
        if not is_loop and len(recent) < MAX_RUNS_A_MINUTE:
            if is_counted:
                recent.append(now)
            return True
        if is_loop:
            chain = " -> ".join(running.chain[-MAX_CHAIN:])
            self._suspend(running, f"{chain} triggered one another", now)
        else:
            self._suspend(running, f"it ran {len(recent)} times in a minute", now)
        return False

    def _suspend(self, running: Running, why: str, now: datetime) -> None:
        running.error = RuleError("loop", f"{why}: {running.rule.name} is suspended for 10 minutes")
        running.state.suspended_until = now + SUSPENSION
        running.timers.schedule_at = running.state.suspended_until
        running.timers.delay_ends_at = None
        running.timers.clock_at = None
        running.timers.edge_at = None
        running.state.repeat = None
        self._steps.interrupt(running, now)
        running.chain = ()
        running.foreign_runs.clear()

    def _loops_with_newer_rule(self, running: Running) -> bool:
        """Return True if a newer rule is in the loop that has come back to this one. That one will be suspended."""
        *earlier, name = running.chain
        written = running.rule.written
        if written is None or name not in earlier or len(earlier) >= 2 * MAX_CHAIN:
            return False
        loop = set(takewhile(lambda other: other != name, reversed(earlier)))
        others = (other.rule for other in self._rules.values() if other.rule.name in loop)
        return any(other.written is not None and other.written > written for other in others)
