"""The laws hold in random houses whose outputs change their owner, and catch the bugs that they have found."""

from __future__ import annotations

import pytest

from kvhouse.testing import play, trial_laws
from kvhouse.testing.generate_trials import generate
from kvhouse.testing.mirrors import Side, mirror
from kvhouse.testing.search import breaches
from tests.houses.test_planted_bugs import DRIVING, Bug, plant, returns

BUGS = {
    "a trial holds nothing back": Bug(
        2, "trials_switch_nothing", {"kvnode.model.trial.HouseTrial.holds_back": returns(False)}
    ),
    "a run is left on": Bug(2, "nothing_is_abandoned", {f"{DRIVING}.held_back._ends_a_run": returns(False)}),
    "a hand-over ends a run": Bug(
        3, "deadlines_survive", {"kvagents.rules.model.current_run.are_levels": returns(False)}
    ),
    "a refused lease waits": Bug(17, "writes_have_causes", {f"{DRIVING}.admission._is_answered": returns(False)}),
}


@pytest.mark.slow
@pytest.mark.parametrize("seed", [2, 17])
def test_the_laws_hold(seed: int) -> None:
    assert play(generate(seed), seed=seed).trials


@pytest.mark.slow
def test_the_laws_hold_in_a_mirror_image() -> None:
    assert play(mirror(generate(54), Side.BOTH), seed=54).trials


def test_each_law_has_a_bug() -> None:
    assert {bug.law for bug in BUGS.values()} >= {law.__name__ for law in trial_laws.LAWS}


@pytest.mark.proof
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(generate(bug.seed), bug.seed)]
