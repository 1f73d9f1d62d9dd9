"""A law that knows no feature: a house with a fault ends where its twin without faults does.

A scenario on one host is the story. It is played once as it is, and again for each fault, which strikes in each gap
between its inputs. docs/how-to/test-a-house.md shows how to use it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import lru_cache

from kvhouse.testing.scenario import play

from .faults import FAULTS
from .law import differences
from .story import Story

__all__ = ["FAULTS", "Story", "findings"]

_play_twin = lru_cache(maxsize=4)(play)


def findings(
    story: Story, faults: Collection[str] = tuple(FAULTS), gaps: Collection[int] | None = None
) -> Iterator[str]:
    """Yield the differences that faults make to a scenario. Gap 0 is the one before the first input.

    Raises ScenarioError if a step fails or the twin ends with an error, since rules that cannot act would always agree.
    """
    for name in faults:
        trial = story.trial(FAULTS[name], gaps)
        if not trial.periods:
            continue
        for difference in differences(_play_twin(trial.twin), play(trial.faulty), trial.periods, story.exceptions):
            yield f"{name}: {difference}"
