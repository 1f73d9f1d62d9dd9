"""The laws notice wrong things that are put into the records of houses. ``make proof-laws`` prints the shares."""

from __future__ import annotations

import os
import random

import pytest

from kvhouse.testing import injection, play
from kvhouse.testing.__main__ import generate_any
from kvnode.testing.console import say, seed_range

HOUSE = """
hosts pi
device bus mqtt on pi
contact home.motion on bus
relay home.lamp on bus
door home.garage on bus
rule home.lamp follows home.motion
rule home.garage closes while home.motion
agent rules house on pi
run 16 s
turn home.motion true
run 30 s
turn home.lamp false
run 60 s
check laws
"""


@pytest.mark.slow
def test_nothing_wrong_passes_in_a_sound_house() -> None:
    shares = injection.shares([play(HOUSE)], random.Random(1))
    assert shares.keys() == {injection.FLIP, injection.UNDONE, injection.OPENED, injection.REPEATED, injection.MISSING}
    assert [kind for kind, share in shares.items() if share.caught < share.tried] == []


@pytest.mark.proof
@pytest.mark.timeout(7200)
def test_the_shares_in_random_houses(capsys: pytest.CaptureFixture[str]) -> None:
    seeds = seed_range(os.environ.get("SEEDS", "1..70"))
    shares = injection.shares((play(generate_any(seed), seed=seed) for seed in seeds), random.Random(1))
    with capsys.disabled():
        say("".join(f"\n{kind}: {share}" for kind, share in shares.items()))
    assert shares[injection.FLIP].caught >= 0.85 * shares[injection.FLIP].tried
    for kind in (injection.OPENED, injection.REPEATED):
        assert shares[kind].caught == shares[kind].tried
