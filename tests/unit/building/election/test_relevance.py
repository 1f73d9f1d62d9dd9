"""The hosts that an entry below ``@.hosts`` lists."""

from __future__ import annotations

from kvnode.building.election.relevance import RelevantHosts
from kvnode.model.hosts import Meeting, Standing


def listed(relevant: RelevantHosts, agent: str = "gpio/shed", rivals: tuple[str, ...] = (), met: str = "") -> set[str]:
    current = {"attic": Meeting(), "barn": Meeting(met)}
    standing = Standing((agent,), active={"rules/house": "attic"}, current=current, catching_up=("cellar",))
    entry = relevant.entry_for(standing, set(rivals))
    return {*entry.current, *entry.catching_up}


def test_a_host_with_a_roaming_agent_lists_all() -> None:
    assert listed(RelevantHosts(lambda _: False), "rules/house") == {"attic", "barn", "cellar"}


def test_other_hosts_list_present_and_former_candidates() -> None:
    relevant = RelevantHosts(lambda _: False)
    assert listed(relevant) == set()
    assert listed(relevant, rivals=("attic", "cellar")) == {"attic", "cellar"}
    assert listed(relevant) == {"attic", "cellar"}


def test_a_host_that_offers_the_same_agent_is_listed_before_its_entry_arrives() -> None:
    relevant = RelevantHosts(lambda _: False)
    relevant.on_offers("barn", {"gpio/barn"}, {"gpio/shed"})
    relevant.on_offers("cellar", {"gpio/shed"}, {"gpio/shed"})
    assert listed(relevant) == {"cellar"}


def test_a_conflict_lists_only_the_host_that_has_just_been_met() -> None:
    in_conflict = set()
    relevant = RelevantHosts(lambda agents: bool(agents & in_conflict))
    assert listed(relevant) == set()
    in_conflict.add("gpio/shed")
    assert listed(relevant, met="again") == {"barn"}
