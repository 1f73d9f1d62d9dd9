"""The rules and the output machine agree with the reference model, on all short orders of events."""

from __future__ import annotations

from pkgutil import resolve_name

import pytest

from tests.model.reference import Model
from tests.model.rig import Rig
from tests.model.search import disagreement, findings, pairs
from tests.model.setups import DEVICES, STATE_FORMS, TRIGGER_FORMS, Event, Setup

FORMS = (*STATE_FORMS, *TRIGGER_FORMS)
ALL = ()
RULES = ("input", "wait")
PEOPLE = ("input", "wait", "hold", "release", "danger")
AGREEING = ("input", "set", "hold", "group", "danger")
OUTAGES = ("input", "wait", "power", "agent", "blackout")
DANGERS = ("input", "danger", "power", "agent", "blackout")

IN_THE_GATE = [
    *((f"setpoint:{form}", 2, ALL) for form in FORMS),
    *((f"{device}:else", 2, ALL) for device in DEVICES),
    *((setup, 4, RULES) for setup in pairs("setpoint", ("else", "bare", "borrow", "run", "week"))),
    *((setup, 4, RULES) for device in ("dimmer", "door") for setup in pairs(device, ("else", "bare", "when"))),
    ("setpoint:borrow,at", 4, PEOPLE),
    ("door:bare", 4, PEOPLE),
    *((setup, 4, AGREEING) for setup in ("lamp:else", "dimmer:when", "lock:bare")),
    ("door:else", 4, DANGERS),
    ("valve:bare", 4, OUTAGES),
    ("valve:run", 4, OUTAGES),
    ("valve:flash", 4, OUTAGES),
    ("valve:run", 4, ("input", "agent", "hold", "release", "danger")),
    ("setpoint:at", 4, OUTAGES),
]
AS_A_PROOF = [
    *((f"setpoint:{form}", 3, ALL) for form in FORMS),
    *(
        (f"{device}:{form}", 3, ALL)
        for device in DEVICES
        for form in ("else", "bare", "borrow")
        if device != "setpoint"
    ),
    *((setup, 6, RULES) for setup in pairs("setpoint", FORMS)),
    *(
        (setup, 6, RULES)
        for device in ("dimmer", "door")
        for setup in pairs(device, ("else", "bare", "borrow", "when"))
    ),
    *((setup, 4, PEOPLE) for setup in pairs("setpoint", ("else", "borrow", "when", "at"))),
    *((f"{device}:bare", 5, OUTAGES) for device in ("lamp", "valve", "restored", "door")),
    *((f"{device}:else", 6, DANGERS) for device in DEVICES if device not in ("restored", "valve")),
    ("valve:else", 5, DANGERS),
    ("restored:else", 4, DANGERS),
    *((f"setpoint:borrow,else+1,{form}", 6, RULES) for form in ("bare", "borrow", "run", "week")),
]
SLICES = [
    pytest.param(*search, marks=mark, id=f"{search[0]}-{search[1]}-{len(search[2])}")
    for searches, mark in ((IN_THE_GATE, pytest.mark.slow), (AS_A_PROOF, pytest.mark.proof))
    for search in dict.fromkeys(searches)
]


@pytest.mark.parametrize(("setup", "depth", "verbs"), SLICES)
def test_the_product_agrees_with_the_model(setup, depth, verbs):
    assert next(findings(setup, depth, verbs), None) is None


@pytest.mark.parametrize(
    ("setup", "order", "value"),
    [
        ("lamp:else", "a blackout", True),
        ("lamp:else", "hold=True blackout", True),
        ("lamp:bare", "a a power power", False),
        ("lamp:else", "hold=True unheard=False a a", True),
        ("lamp:else", "power hold=True power", True),
        ("lamp:else", "a group=False release", True),
        ("dimmer:else,else", "b a a", False),
        ("levels:else,when", "a b release", True),
        ("door:bare", "hold=0 a a wait", 0),
        ("door:bare", "a danger danger", 0),
        ("door:bare", "power a power", 0),
        ("door:else", "a power danger blackout", 0),
        ("setpoint:else", "danger power danger power", 21),
        ("setpoint:else", "danger power danger blackout", 21),
        ("dimmer:else", "a danger power danger blackout", True),
        ("dimmer:else", "power a danger power danger", True),
        ("dimmer:else", "a danger a agent danger agent", False),
        ("door:when,bare+1", "b a b", 0),
        ("door:else+1,bare", "b a a", 0),
        ("door:when,borrow", "b a b", 0),
        ("gate:bare", "a hold=False wait", False),
        ("lock:bare", "a danger danger", True),
        ("setpoint:else,when", "a hold=25 b release", 8),
        ("setpoint:else+1,when", "a b a", 9),
        ("setpoint:else+1,at", "a wait a", 17),
        ("setpoint:else+1,run", "b a a", 17),
        ("setpoint:borrow,else+1,run", "a c a b b", 12),
        ("setpoint:at", "hold=25 wait wait", 8),
        ("setpoint:at", "power wait power", 8),
        ("setpoint:at", "power wait wait power", 20),
        ("setpoint:at", "power wait release power", 20),
        ("door:else", "lose=a a lose=a", 0),
        ("door:else", "a lose=a a lose=a", 100),
        ("door:else", "pause=a a pause=a", 0),
        ("setpoint:week", "pause=a set=25 pause=a", 9),
        ("setpoint:run", "a crash", 8),
        ("setpoint:flash", "a blackout", 8),
        ("setpoint:flash", "a power power", 20),
        ("setpoint:flash", "a power power wait", 21),
        ("setpoint:hands", "set=25 a crash wait", 8),
        ("setpoint:borrow", "danger a danger a", 21),
        ("setpoint:borrow", "danger set=25 a danger a", 21),
        ("setpoint:borrow", "power set=25 a power a", 21),
        ("setpoint:borrow", "a hold=25 a a wait a", 21),
        ("setpoint:borrow+1,borrow", "a b a b", 21),
        ("setpoint:borrow,flash", "a b wait a", 21),
        ("setpoint:borrow,flash", "a hold=25 b release", 8),
    ],
)
def test_the_answer_to_one_order(setup, order, value):
    assert played(setup, order).actual[""] == value


@pytest.mark.parametrize(
    ("setup", "order", "is_reported"),
    [
        ("door:bare", "a", False),
        ("door:bare", "a wall=0", False),
        ("door:bare", "hold=0 a", False),
        ("door:bare", "hold=0 a wait", True),
        ("door:bare", "hold=0 a wait set=100", False),
        ("door:bare", "hold=0 a wait a", False),
        ("door:bare", "a danger danger", True),
        ("door:bare", "power a power", True),
        ("door:bare", "agent a agent", True),
        ("door:bare", "lose=a a lose=a", True),
        ("door:bare", "pause=a a pause=a", True),
        ("door:bare,bare+1", "b a b", True),
        ("gate:bare", "a hold=False wait", False),
        ("gate:bare", "hold=False a wait", True),
        ("lock:bare", "hold=True a release", True),
    ],
)
def test_a_door_that_is_not_where_its_rule_wants_it_is_reported(setup, order, is_reported):
    codes = [error.code for error in played(setup, order).engine.errors().values() if error]
    assert codes == (["not_moved"] if is_reported else [])


@pytest.mark.parametrize("setup", ["setpoint:run", "setpoint:flash"])
def test_a_run_that_is_cut_short_is_reported(setup):
    codes = [error.code for error in played(setup, "a power power").engine.errors().values() if error]
    assert codes == ["missed"]


def played(text, order):
    setup = Setup.parse(text)
    model, rig = Model(setup), Rig(setup)
    for word in order.split():
        assert disagreement(model, rig, Event.parse(word)) is None, word
    return rig


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setup", "verbs", "target", "result"),
    [
        ("setpoint:borrow,else", RULES, "kvagents.rules.arbitration.outputs.Outputs._rebase", None),
        ("setpoint:else+1,when", RULES, "kvagents.rules.arbitration.arbiter._outranks", False),
        ("setpoint:else+1,else", RULES, "kvagents.rules.arbitration.arbiter.Arbiter.blocker", None),
        ("lamp:bare", OUTAGES, "kvagents.rules.arbitration.reconciler.Reconciler._withdraw", None),
        ("setpoint:at", OUTAGES, "kvagents.rules.arbitration.debts.Debts._can_pay", False),
        ("lamp:else", PEOPLE, "kvagents.rules.arbitration.reconciler.Reconciler._resend", None),
        ("door:bare", PEOPLE, "kvagents.framework.planning.profiles.Profile.needs_cause", False),
        ("lamp:else", OUTAGES, "kvagents.framework.driving.reconcile.restore", False),
    ],
)
def test_the_search_finds_a_planted_bug(setup, verbs, target, result, monkeypatch):
    assert callable(resolve_name(target))
    monkeypatch.setattr(target, lambda *_, **__: result)
    assert next(findings(setup, 4, verbs), None) is not None
