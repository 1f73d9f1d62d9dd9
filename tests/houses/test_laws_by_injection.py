"""The laws notice wrong things that are put into the records of houses. ``make proof-laws`` prints the shares."""

from __future__ import annotations

import os
import random

import pytest

from kvhouse.testing import injection, play
from kvhouse.testing.__main__ import generate_in_turn
from kvhouse.testing.cause_laws import writes_have_causes
from kvhouse.testing.journal import Command, Fault, Journal, Rule
from kvhouse.testing.wiring import Channel, Move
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
    of_relays = {injection.FLIP, injection.UNDONE, injection.MISSING}
    assert shares.keys() == {*of_relays, injection.OPENED, injection.REPEATED, injection.LASTING}
    assert [kind for kind, share in shares.items() if share.caught < share.tried] == []


@pytest.mark.parametrize(
    ("car", "held_at", "opened_at", "has_cause"),
    [
        pytest.param({100: True}, None, 150, True, id="within the minute"),
        pytest.param({100: True}, None, 180, False, id="after the minute"),
        pytest.param({100: True, 110: False}, None, 150, False, id="after the rule has ended"),
        pytest.param({100: True}, 130, 150, False, id="during a hold"),
    ],
)
def test_faults_give_a_door_at_most_a_minute(car, held_at, opened_at, has_cause) -> None:
    edges = [Move(time, value, "hand") for time, value in car.items()]
    sensor = Channel("car", "contact", "box", 0, {}, [Move(0, False, "power"), *edges])
    door = Channel("garage", "door", "bus", 0, {}, [Move(0, 0, "power"), Move(opened_at, 100, "agent")])
    holds = [] if held_at is None else [Command(held_at, "hold", "garage", 0, 600, "attic")]
    journal = Journal(
        {"car": sensor, "garage": door},
        kinds={"box": "gpio", "bus": "mqtt"},
        hosts_of={"box": ("cellar",), "bus": ("attic",)},
        rule_hosts=("attic",),
        rules=[Rule("sets", "garage", "car", value=100)],
        commands=holds,
        acknowledged_holds=holds,
        faults=[Fault("clock", frozenset(["attic"]), 10, 120)],
    )
    assert any(writes_have_causes(journal)) != has_cause


@pytest.mark.proof
@pytest.mark.timeout(7200)
def test_the_shares_in_random_houses(capsys: pytest.CaptureFixture[str]) -> None:
    seeds = seed_range(os.environ.get("SEEDS", "1..70"))
    journals = [play(generate_in_turn(seed), seed=seed) for seed in seeds]
    shares = injection.shares(journals, random.Random(1))
    explanations = injection.false_explanations(journals)
    with capsys.disabled():
        say("".join(f"\n{kind}: {share}" for kind, share in shares.items()))
        say(f"an explanation names another cause: {explanations}")
    assert explanations.caught >= 0.7 * explanations.tried
    assert shares[injection.FLIP].caught >= 0.85 * shares[injection.FLIP].tried
    assert shares[injection.LASTING].caught >= 0.8 * shares[injection.LASTING].tried
    for kind in (injection.OPENED, injection.REPEATED):
        assert shares[kind].caught == shares[kind].tried
