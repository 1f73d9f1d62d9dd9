"""A law that knows no feature: a house with a fault ends where its twin without faults does.

A scenario on one host is the story. It is played once as it is, and again with each fault in each gap between its
inputs. docs/how-to/test-a-house.md shows how to use it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import cache

from kvhouse.testing.scenario import play

from .faults import FAULTS
from .law import differences
from .story import Story

__all__ = ["FAULTS", "findings"]


def findings(text: str, faults: Collection[str] = tuple(FAULTS), gaps: Collection[int] | None = None) -> Iterator[str]:
    """Yield the differences that faults make to a scenario. Gap 0 is the one before the first input.

    Raises ScenarioError if a step fails or the twin ends with an error, since rules that cannot act would always agree.
    Raises ValueError unless the scenario has one host.
    """
    story = Story.parse(text)
    play_twin = cache(play)
    for gap in range(len(story.beats)) if gaps is None else gaps:
        for name in faults:
            trial = story.trial(FAULTS[name], gap)
            for difference in differences(play_twin(trial.twin), play(trial.faulty), trial.period, story.may_rest):
                yield f"{name} in gap {gap}: {difference}"
