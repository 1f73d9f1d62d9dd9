"""The laws of holds, in generated histories of a lamp whose radio loses messages, and whose agent crashes."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.unit.kvagents.framework.driving.bench import RULE, lamp

HOLD_S = 1000
CALM_S = 40
"""The time in which a value gets through, although two messages are lost."""

VALUES = st.sampled_from([{"on": True}, {"on": False}, {"brightness": 20}, {"brightness": 70}, {"brightness": 0}])
STEPS = st.one_of(
    st.tuples(st.sampled_from(["wish", "wish", "command", "hold", "wall", "impose"]), VALUES),
    st.tuples(st.sampled_from(["release", "lift", "lose", "crash", "takeover", "blackout", "wait"]), st.none()),
)
MISHAPS = st.tuples(st.sampled_from(["refuse", "slow", "off", "cut", "fade", "old fade", "lease", "end"]), VALUES)


def is_on(values):
    return bool(*values.values())


def take(hall, step, values):
    match step:
        case "wish":
            hall.wish(**values)
        case "command" | "hold":
            hall.command("eva" if step == "command" else f"eva [hold {HOLD_S}]", **values)
        case "release":
            hall.command("eva [release]", on=hall.state["on"])
        case "wall":
            hall.at_the_wall(on=not hall.state["on"])
        case "impose" | "lift":
            for name in ("on", "brightness"):
                if name in (values or ()) or hall.holds.get(name):
                    hall.impose(name, (values or {}).get(name))
        case "lose":
            hall.to_lose = 2
        case "crash" | "takeover":
            hall.start(is_silent=step == "takeover")
        case "blackout" | "off":
            hall.power(False)
            hall.run(10)
            hall.power(step == "blackout")
        case "wait":
            hall.run(HOLD_S)
        case _:
            suffer(hall, step, values)


def suffer(hall, step, values):
    match step:
        case "refuse":
            hall.refuses = not hall.refuses
        case "slow":
            hall.delay_s = 7
        case "cut":
            hall.connect(is_on(values))
        case "fade" | "old fade":
            hall.command(RULE, fade={"seconds": 1, "brightness": 33, "switch": True}, age_s=100 * (step != "fade"))
        case "lease":
            hall.command("pid/house", lease_s=30, **values)
        case "end" if "on" in hall.tree and hall.tree["on"].lease_s:
            hall.end_lease()


class Household:
    """Knows whether the lamp should be on, as the manual says it. None stands for either."""

    def __init__(self):
        self.wish = self.safety = None
        self.is_on = False
        self.is_manual = False
        self.held_until = 0.0

    def take(self, step, values, now, is_lit):
        is_held = now < self.held_until
        if step == "wish":
            self.wish = is_on(values)
            if not is_held:
                self.is_on, self.is_manual = self.wish, False
        elif step in ("command", "hold", "wall") and self.safety is None:
            self.is_on, self.is_manual = not is_lit if step == "wall" else is_on(values), True
            self.held_until = now + HOLD_S if step == "hold" else 0.0
        elif step == "release":
            self.release()
        elif step in ("impose", "lift"):
            self.safety = values and is_on(values)
        elif step == "blackout" and not is_held and (self.is_manual or self.wish is None):
            self.is_on = False if self.safety is None else None

    def release(self):
        self.is_on = self.is_on if self.wish is None else self.wish
        self.is_manual, self.held_until = False, 0.0

    def expects(self, now):
        if 0 < self.held_until <= now:
            self.release()
        return self.is_on if self.safety is None else self.safety


@pytest.mark.slow
@given(st.lists(STEPS, max_size=14))
def test_the_lamp_is_as_the_safety_hold_or_the_newest_manual_change_or_wish_says(steps):
    """Nothing moves a safety hold, a wish is reached, and nothing older undoes a manual change."""
    hall, household = lamp(), Household()
    for step, values in steps:
        household.take(step, values, hall.now, hall.state["on"])
        take(hall, step, values)
        hall.run(CALM_S)
        if 0 <= hall.now - household.held_until < CALM_S:
            hall.run(CALM_S)
        assert household.expects(hall.now) in (hall.state["on"], None)
        assert hall.errors == {}


@pytest.mark.slow
@given(
    st.lists(st.tuples(STEPS | MISHAPS, st.sampled_from([0, 0, 2, 6, 70])), max_size=20),
    st.fixed_dictionaries({}, optional={"restore": st.booleans(), "fail_safe": st.just(0), "joins": st.booleans()}),
)
def test_whatever_happens_holds_hold_actions_run_once_writes_end_and_commands_get_an_outcome(steps, rules):
    hall, fades = lamp(**rules), []
    for (step, values), pause_s in steps:
        fades += [hall.now] * (step == "fade")
        holds, since = dict(hall.holds), len(hall.sent)
        take(hall, step, values)
        hall.run(pause_s)
        if holds == hall.holds and any(holds.values()) and step != "impose":
            assert all(holds[name].value == value for _, sent in hall.sent[since:] for name, value in sent.items())
    hall.refuses, hall.to_lose = False, 0
    hall.power(True)
    hall.connect(True)
    hall.run(3 * HOLD_S + 3600)
    writes = len(hall.sent)
    hall.run(10_000)
    assert len(hall.sent) == writes
    for name, hold in hall.holds.items():
        assert hold is None or hall.state["on"] == is_on({name: hold.value})
    for time in [time for time, sent in hall.sent if "fade" in sent]:
        fades.remove(next(given for given in fades if 0 <= time - given <= 60))
    assert all(hall.outcome(name) != "pending" for name, order in hall.tree.items() if order.lease_s is None)
