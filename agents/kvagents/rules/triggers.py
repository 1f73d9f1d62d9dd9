"""The changes and events that wait for their rules to run, in the order of their arrival. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from kvagents.rules.outputs import Outputs
from kvagents.rules.running import Running, Trigger


class Firing(NamedTuple):
    """A trigger with the rules that it starts."""

    trigger: Trigger
    rules: Sequence[Running]
    chain: tuple[str, ...]
    """The rules that have caused it."""
    deadline: datetime
    """Until then, a record may still arrive that the other side of a split has acted on it."""


class Triggers:
    """Hands out each firing once. One that could repeat an action, such as a press, waits until its deadline."""

    def __init__(self, outputs: Outputs) -> None:
        self._outputs: Final = outputs
        self._waiting: list[Firing] = []

    def __len__(self) -> int:
        return len(self._waiting)

    def add(self, firing: Firing) -> None:
        """Queue a firing."""
        self._waiting.append(firing)

    def take(self, now: datetime) -> list[Firing]:
        """Remove and return the firings that need not wait."""
        firings, self._waiting = self._waiting, []
        ready = []
        for firing in firings:
            if now < firing.deadline and self._could_repeat(firing):
                self._waiting.append(firing)
            else:
                ready.append(firing)
        return ready

    def due(self) -> datetime | None:
        """Return the next deadline, or None if nothing waits."""
        return min((firing.deadline for firing in self._waiting), default=None)

    def shift(self, step: timedelta) -> None:
        """Keep the waits across a step of the clock."""
        self._waiting = [firing._replace(deadline=firing.deadline + step) for firing in self._waiting]

    def _could_repeat(self, firing: Firing) -> bool:
        for running in firing.rules:
            actions = {write.path for write in running.rule.writes if write.is_action}
            if actions - self._outputs.done_elsewhere(running.rule, firing.trigger.written_elsewhere):
                return True
        return False
