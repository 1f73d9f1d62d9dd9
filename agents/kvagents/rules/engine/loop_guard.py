"""Suspends rules that trigger one another without end. Pure.

Each run carries the *chain* of its causing rules. If rule a switches a lamp on at "off", and rule b switches the lamp
off at "on", the chain grows: a, b, a, b. Once the chain is longer than `MAX_CHAIN`, the rule that was edited last
is suspended. A chain cannot be followed through another agent, so such runs are limited by their rate.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from itertools import takewhile
from typing import Final

from kvagents.rules.engine.steps import Steps
from kvagents.rules.model.running import Running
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
        """Count a run against the loop limits. Beyond a limit, suspend the rule and return False."""
        if running.rule.is_safety:
            begin_chain(running)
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
        running.status.report("loop", f"{why}: {running.rule.name} is suspended for 10 minutes")
        running.state.suspended_until = now + SUSPENSION
        running.sleep_until(now + SUSPENSION)
        self._steps.interrupt(running, now)
        running.chain = ()
        running.foreign_runs.clear()

    def _loops_with_newer_rule(self, running: Running) -> bool:
        """Return True if the loop has a newer rule, which will be suspended instead."""
        *earlier, name = running.chain
        written = running.rule.written
        if written is None or name not in earlier or len(earlier) >= 2 * MAX_CHAIN:
            return False
        loop = set(takewhile(lambda other: other != name, reversed(earlier)))
        others = (other.rule for other in self._rules.values() if other.rule.name in loop)
        return any(other.written is not None and other.written > written for other in others)


def on_cause(running: Running, chain: tuple[str, ...]) -> None:
    """Note the rules behind a change of an input. The longest chain counts for the next evaluation."""
    running.chain = max(running.chain, chain, key=len)


def begin_chain(running: Running) -> None:
    """Make a run the first of its chain, because the run is exempt from the limits."""
    running.chain = (running.rule.name,)


def begin_evaluation(running: Running) -> None:
    """End a suspension that is over, with its error."""
    if running.state.suspended_until is not None:
        running.state.suspended_until = None
        running.status.resolve()


def end_evaluation(running: Running) -> None:
    """Forget the chain, so that a later timer does not continue the chain."""
    running.chain = ()


def forget_runs(running: Running) -> None:
    """Start counting runs anew, after a step of the clock."""
    running.foreign_runs.clear()
