"""The memories of two hosts merge."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.energy.ems.accounts import added
from kvagents.energy.ems.memory import NEED, PERIOD
from kvagents.energy.heat import saved
from kvagents.energy.heat.controller import HeatController
from kvagents.framework.toolbox.memory import Memory, dated_by, greatest
from tests.agents.energy.heat.rigs import DAY, HOUR, Desk

RUNS = Memory(facts={"time": greatest, "result": dated_by("time")}, decisions=("next",))
ENTRIES = st.fixed_dictionaries({"time": st.none() | st.integers(0, 5), "result": st.text("ab"), "next": st.integers()})


@given(ENTRIES, ENTRIES)
def test_both_hosts_get_the_same_facts_and_keep_their_decisions(own, other):
    merged = RUNS.merged(own, other)
    assert merged["next"] == own["next"]
    assert RUNS.merged(merged, other) == merged
    if own["time"] != other["time"]:
        assert RUNS.merged(other, own) == merged | {"next": other["next"]}


@pytest.mark.parametrize("other", [None, "text", {}, {"time": "noon"}])
def test_a_malformed_entry_changes_nothing(other):
    own = {"time": 1, "result": "a", "next": 2}
    assert RUNS.merged(own, other) == own


def test_an_item_must_be_declared():
    with pytest.raises(LookupError, match="'colour' as a fact or as a decision"):
        RUNS.check({"time": 1, "colour": "red"})


def period(since, until, base, total):
    run = {"since": since, "until": until, "base": {"pv": added(None, {"energy": base})}}
    return {"accounts": {"pv": added(None, {"energy": total})}, "run": run}


@pytest.mark.parametrize(
    ("second", "total"),
    [(period(11, 15, 2, 6), 14), (period(11, 15, 10, 14), 14), (period(5, 12, 5, 12), 12)],
    ids=["outdated", "takeover", "split"],
)
def test_energy_is_booked_once(second, total):
    first = period(0, 10, 0, 10)
    for own, other in ((first, second), (second, first)):
        merged = PERIOD.merged(own, other)
        assert merged["accounts"]["pv"]["energy"] == total
        assert PERIOD.merged(PERIOD.merged(merged, other), own) == merged


def test_a_load_runs_once_for_its_deadline():
    waiting = {"by": 100, "energy": 0, "started": None}
    assert NEED.merged(waiting, waiting | {"started": 50})["started"] == 50
    assert NEED.merged(waiting, waiting | {"started": 5, "by": 10}) == waiting


def test_a_hygiene_cycle_on_the_other_host_counts():
    own = Desk().run().controller
    other = saved.save(own)
    own.water.disinfected -= 6 * DAY
    saved.take_facts(own, saved.MEMORY.merged(saved.save(own), other))
    assert own.water.disinfected == other["disinfected"]


@pytest.mark.parametrize("is_unset", [False, True])
def test_the_time_of_the_last_hygiene_cycle_is_not_shifted_by_a_wrong_boot(is_unset):
    before = Desk().run().controller
    before.water.disinfected -= DAY
    stored = saved.save(before)
    after = HeatController(before.plant, now=0, local=HOUR if is_unset else before.local)
    saved.restore(after, stored)
    right = before.local + 3 * DAY
    saved.count_outage(after, stored, 0, right - after.local)
    after.notice_clock_step(0, right)
    assert after.water.disinfected == before.water.disinfected
