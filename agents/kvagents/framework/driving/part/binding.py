"""The binding that drives a part, and its connection to a node. Pure."""

from __future__ import annotations

import math
from dataclasses import dataclass
from enum import Enum, auto


class BindingPhase(Enum):
    """The state of a binding. A binding goes through these in order, and can stop at any time."""

    STOPPED = auto()
    STARTING = auto()
    CAUGHT_UP = auto()
    """The command that the tree had at the start has arrived, if there is one."""


@dataclass(eq=False, slots=True)
class Binding:
    """The present run of a part's binding, which restarts with each connection to the bus."""

    phase: BindingPhase = BindingPhase.STOPPED
    started_at: float = -math.inf
    has_command: bool = False
    """True if this run has received a command."""
    was_ever_caught_up: bool = False
    """True if any run has caught up since this state began."""
    disconnected_since: float | None = None
    lags: bool = False
    """True after a reconnect, while commands that were missed may still arrive."""

    @property
    def is_running(self) -> bool:
        """True from a start until the next stop."""
        return self.phase is not BindingPhase.STOPPED

    @property
    def is_caught_up(self) -> bool:
        """True if this run knows the command that the tree had at its start."""
        return self.phase is BindingPhase.CAUGHT_UP

    @property
    def is_up_to_date(self) -> bool:
        """True if no command can have been missed."""
        return self.is_caught_up and self.disconnected_since is None and not self.lags

    def start(self, now: float) -> None:
        """Begin a run."""
        self.phase = BindingPhase.STARTING
        self.started_at = now
        self.has_command = False

    def note_command(self) -> None:
        """Note that a command has arrived."""
        self.has_command = True

    def catch_up(self) -> None:
        """Note that the tree has nothing more from before the start."""
        self.phase = BindingPhase.CAUGHT_UP
        self.was_ever_caught_up = True

    def stop(self) -> None:
        """End the run."""
        self.phase = BindingPhase.STOPPED

    def note_connection(self, is_up: bool, now: float) -> None:
        """Note that a node is reachable, or that none is."""
        if is_up:
            self.disconnected_since = None
        elif self.disconnected_since is None:
            self.disconnected_since = now

    def note_lag(self, lags: bool) -> None:
        """Note that missed commands may still arrive, or that all have."""
        self.lags = lags
