"""The laws hold in random houses whose rules are edited, and catch planted bugs."""

from __future__ import annotations

import pytest

from kvhouse.testing import edit_laws, play
from kvhouse.testing.generate_edits import generate
from kvhouse.testing.mirrors import Side, mirror
from kvhouse.testing.search import breaches
from tests.houses.test_planted_bugs import Bug, plant, returns

RULES = "kvagents.rules"
BUGS = {
    "a dropped output stays on": Bug(
        3, "edits_take_effect", {f"{RULES}.arbitration.outputs.Outputs.release": returns(None)}
    ),
    "an edit undoes the run": Bug(
        115, "edits_change_nothing_else", {f"{RULES}.runtime.runner._can_take_run": returns(False)}
    ),
    "a door that never moved is said to stay": Bug(
        123,
        "edits_blame_only_unmoved_doors",
        {
            f"{RULES}.model.state.State.has_withheld": returns(False),
            "kvagents.framework.toolbox.partings._is_own": returns(True),
        },
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("seed", [2, *(pytest.param(seed, marks=pytest.mark.proof) for seed in (22, *range(100, 160)))])
def test_the_laws_hold(seed: int) -> None:
    assert play(generate(seed), seed=seed).versions


@pytest.mark.slow
def test_the_laws_hold_where_an_edit_drops_a_relay_that_was_kept_off() -> None:
    assert play(mirror(generate(3), Side.BOTH), seed=3).versions


def test_each_law_has_a_bug() -> None:
    assert {bug.law for bug in BUGS.values()} >= {law.__name__ for law in edit_laws.LAWS}


@pytest.mark.proof
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(generate(bug.seed), bug.seed)]
