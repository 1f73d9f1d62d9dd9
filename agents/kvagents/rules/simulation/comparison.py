"""Pairs what rules would have done with what the house did. Pure. The replay and the trial share it.

Both come in the order of time, and either may be first. Each change of the house answers at most one expectation.
"""

from __future__ import annotations

import operator
from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final

from kvnode.core.path import Path

RACE: Final = timedelta(seconds=1)
"""The effect of the old controller's reaction may arrive this long before a rule reacts to the same cause."""
MOST_RECENT: Final = 100
"""The observations and the open expectations that are kept for one path."""


@dataclass(slots=True, eq=False)
class Observation:
    """A change or an event in the house. `before` is the value that it has replaced."""

    time: datetime
    path: Path
    value: Any
    before: Any = None
    is_paired: bool = False


@dataclass(slots=True, eq=False)
class Expectation:
    """A value that a rule would have set. The house agrees if it gets a close one `within` this time."""

    time: datetime
    path: Path
    value: Any
    within: timedelta
    is_close: Callable[[Any, Any], bool] = operator.eq
    answer: Observation | None = None

    def pair(self, observation: Observation) -> bool:
        """Take an observation as the answer, if it fits."""
        is_in_time = abs(observation.time - self.time) <= self.within
        if observation.is_paired or not is_in_time or not self.is_close(self.value, observation.value):
            return False
        self.answer = observation
        observation.is_paired = True
        return True


class Comparison:
    """Pairs expectations and observations as they arrive."""

    def __init__(self) -> None:
        self.recent: Final[dict[Path, deque[Observation]]] = defaultdict(partial(deque, maxlen=MOST_RECENT))
        self._open: Final[dict[Path, deque[Expectation]]] = defaultdict(partial(deque, maxlen=MOST_RECENT))

    def observe(self, observation: Observation) -> None:
        """Note what the house did. Of two expectations that fit, it answers the newer one."""
        self.recent[observation.path].append(observation)
        waiting = self._open[observation.path]
        for expectation in reversed(waiting):
            if expectation.pair(observation):
                waiting.remove(expectation)
                return

    def expect(self, expectation: Expectation) -> None:
        """Note what a rule would have done. An earlier change does not count if the house has undone it since."""
        recent = self.recent[expectation.path]
        for observation in recent:
            is_current = observation is recent[-1] or expectation.time - observation.time <= RACE
            if is_current and expectation.pair(observation):
                return
        self._open[expectation.path].append(expectation)

    def before_race(self, path: Path, now: datetime) -> Any:
        """Return the value from before a change that has just happened, and that no rule accounts for; or None."""
        recent = self.recent.get(path)
        if not recent or recent[-1].is_paired or now - recent[-1].time > RACE:
            return None
        return recent[-1].before
