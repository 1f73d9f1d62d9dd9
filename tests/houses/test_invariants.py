"""The invariants of rules and devices catch faults that no device shows yet."""

import pytest

from kvagents.framework.driving.part.presence import Presence
from kvagents.rules.model.current_run import CurrentRun
from kvhouse.testing import play
from kvhouse.testing.invariants import BrokenInvariant

HOUSE = """
hosts attic
device plug mqtt on attic
relay home.lamp on plug
alarm home.bell on plug
entry agent.rules.house.hall {while: home.bell, do: [{home.lamp: true}, 30 s, {home.lamp: false}]}
agent rules house on attic
run 20 s
turn home.bell true
run 40 s
restart mqtt/plug@attic
run 20 s
expect real home.lamp = false
"""


def save_only_while_steps_remain(run, value_of, save=CurrentRun.save):
    if run.steps:
        save(run, value_of)


def wait_on_without_a_deadline(presence):
    presence.reads_until = float("inf")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "event", "fault", "invariant"),
    [
        (CurrentRun, "save", save_only_while_steps_remain, "only a run in progress is stored"),
        (Presence, "stop_waiting", wait_on_without_a_deadline, "a reading is classified within its event"),
    ],
)
def test_a_planted_fault_breaks_an_invariant(monkeypatch, owner, event, fault, invariant):
    play(HOUSE)
    monkeypatch.setattr(owner, event, fault)
    with pytest.raises(BrokenInvariant, match=invariant):
        play(HOUSE)
