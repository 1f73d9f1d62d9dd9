"""Groups and computed values are fresh only while they are true, and each law of theirs catches a bug."""

from __future__ import annotations

import pytest

from kvhouse.testing import derived_laws
from kvhouse.testing.generate_derived import generate
from kvhouse.testing.search import breaches
from tests.houses.test_planted_bugs import DRIVING, Bug, plant, returns

READING = f"{DRIVING}.group_reading"
BUGS = {
    "a computed value outlives its rules": Bug(
        20, "derived_is_true", {"kvagents.rules.agent.Rules.computed": returns({})}
    ),
    "a lost lamp counts": Bug(5, "derived_has_grounds", {f"{READING}._doubt_about": returns(None)}),
    "a group misses its lamps": Bug(5, "derived_is_true", {f"{READING}._known_to_be_on": returns(set())}),
}


def test_each_law_has_a_bug() -> None:
    assert {bug.law for bug in BUGS.values()} == {law.__name__ for law in derived_laws.LAWS}


@pytest.mark.proof
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(generate(bug.seed), bug.seed)]


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(20, marks=pytest.mark.slow),  # its rules stop
        *(pytest.param(seed, marks=pytest.mark.proof) for seed in range(1, 13)),
    ],
)
def test_a_random_house_keeps_the_laws(seed: int) -> None:
    assert breaches(generate(seed), seed) == []
