"""The progress of a rule through the steps of its ``do`` or ``else``. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from kvagents.rules.parsing.rule import Step
from kvnode.core.path import Path


@dataclass(slots=True)
class CurrentRun:
    """The run in progress. If no `steps` are left, the other fields describe the last run."""

    steps: deque[Step] = field(default_factory=deque)
    """The remaining steps."""
    step_at: datetime | None = None
    """When the first of them is due."""
    awaits_time_server: bool = False
    """True if that time is from before a boot, and may have passed long ago."""
    predates_start: bool = False
    """True if an earlier instance of the agent has begun the run."""
    given: Mapping[str, Any] = field(default_factory=dict)
    """The run's variables, such as ``value`` and ``answer``."""
    done_elsewhere: frozenset[Path] = frozenset()
    """The actions of this run that the other side of a split has carried out."""
    late_by: timedelta = timedelta()
    """The time by which the run began too late, as after an outage."""
    scheduled_at: datetime | None = None
    """The time of ``at``, or the start of the week's slot, that it is for."""
    before: dict[Path, Any] = field(default_factory=dict)
    """The values that the run in progress has replaced; None where they were unknown."""
    is_delayed: bool = False
    """True once the run has waited for a step."""
    caused_at: datetime | None = None
    """The time of the change that has triggered the run. Its device may have said more before the run began."""
    did: str | None = None
    """``do`` or ``else``, unless the run has only some of their actions."""

    def begin(self, steps: Sequence[Step], now: datetime, given: Mapping[str, Any], done: frozenset[Path]) -> None:
        """Start a sequence of steps."""
        self.steps = deque(steps)
        self.given = given
        self.done_elsewhere = done
        self.before = {}
        self.is_delayed = False
        self.awaits_time_server = False
        self.step_at = now + timedelta(seconds=steps[0].wait_s) if steps else None
