"""The election, on hosts that exchange their heartbeats by function calls."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvnode.building.election.election import (
    FAILING_S,
    PREFERRED_S,
    RETURN_S,
    SETTLED_S,
    STARTING_S,
    UNCONFIRMED_S,
    Election,
    Facts,
)
from kvnode.building.election.fitness import Favour
from kvnode.building.election.reachability import BURST

STEP_S = 0.25
AGENTS = frozenset({"knx/house", "rules/house"})


class Hosts:
    """Hosts with the same agents. `sides` puts hosts and witnesses on separate networks; 0 is the usual one."""

    def __init__(self, *names: str, witnesses: tuple[str, ...] = ("router", "gateway")) -> None:
        self.now = 0.0
        self.names = names
        self.witnesses = witnesses
        self.sides: dict[str, int] = {}
        self.are_linked = True
        self.behind: set[str] = set()
        self.hung: set[str] = set()
        self.failing: set[str] = set()
        self.programs_failing: dict[str, frozenset[str]] = {}
        self.favours: dict[str, Favour] = {}
        self.cuts: set[tuple[str, str]] = set()
        self.lossy: set[str] = set()
        self.without_route: set[str] = set()
        self.old: set[str] = set()
        self.metered: frozenset[str] = frozenset()
        self.ignoring_meters: set[str] = set()
        self.ready = dict.fromkeys(names, AGENTS)
        self.needed_here: frozenset[str] = frozenset()
        self.up: dict[str, Election] = {}
        for name in names:
            self.start(name)
            self.run(2 * RETURN_S if witnesses else 2 * UNCONFIRMED_S)

    def start(self, name: str) -> None:
        self.up[name] = Election(name, self.now, int(self.now * 1000), self.witnesses)

    def reaches(self, one: str, other: str) -> bool:
        return self.sides.get(one, 0) == self.sides.get(other, 0) and (one, other) not in self.cuts

    def run(self, seconds: float) -> set[str]:
        """Return all hosts that have run an agent meanwhile."""
        busy: set[str] = set()
        for _ in range(round(seconds / STEP_S)):
            self.now += STEP_S
            awake = {name: election for name, election in self.up.items() if name not in self.hung}
            for name, election in awake.items():
                self.probe(name, election)
                election.step(self.facts(name), self.now, int(self.now * 1000))
                for other in awake.keys() - {name}:
                    if self.are_linked and self.reaches(name, other):
                        awake[other].on_heartbeat(name, self.heartbeat_of(name), self.now)
            busy |= self.running().keys()
        return busy

    def heartbeat_of(self, name: str):
        heartbeat = self.up[name].heartbeat
        return msgspec.structs.replace(heartbeat, fitness=None) if name in self.old else heartbeat

    def probe(self, name: str, election: Election) -> None:
        listed = () if name in self.without_route else self.witnesses
        reachability = election.reachability
        for witness in reachability.to_probe(listed, self.now, are_all_heard=not election.unheard(self.now)):
            reachability.probed(witness, self.reaches(name, witness), self.now)
        reachability.measured(BURST - 2 * (name in self.lossy), self.now)

    def facts(self, name: str) -> Facts:
        return Facts(
            dict.fromkeys(self.names, AGENTS),
            self.ready[name],
            name not in self.behind,
            {"knx/house": frozenset({"gateway"})},
            self.needed_here,
            name in self.failing,
            self.programs_failing.get(name, frozenset()),
            self.favours.get(name, Favour.NONE),
            metered=frozenset() if name in self.ignoring_meters else self.metered,
        )

    def running(self) -> dict[str, frozenset[str]]:
        return {
            name: one.heartbeat.runs for name, one in self.up.items() if one.heartbeat.runs and name not in self.hung
        }


def test_all_agents_move_together_three_seconds_after_the_lead_has_died():
    hosts = Hosts("attic", "cellar", "garage")
    assert hosts.running() == {"attic": AGENTS}
    del hosts.up["attic"]
    assert not hosts.run(2.75)
    assert hosts.run(0.75) == {"cellar"}
    assert hosts.running() == {"cellar": AGENTS}


def test_a_standby_whose_cable_is_out_runs_nothing_then_or_afterwards():
    hosts = Hosts("attic", "cellar")
    hosts.sides["cellar"] = 1
    assert hosts.run(10 * UNCONFIRMED_S) == {"attic"}
    hosts.sides.clear()
    hosts.are_linked = False  # the network is back, and the link follows a little later
    assert hosts.run(RETURN_S - 1) == {"attic"}
    hosts.are_linked = True
    assert hosts.run(UNCONFIRMED_S) == {"attic"}


def booted_with_a_slow_driver_on_the_lead() -> Hosts:
    hosts = Hosts("attic", "cellar")
    hosts.ready = dict.fromkeys(hosts.names, frozenset({"rules/house"}))
    hosts.favours["attic"] = Favour.CHOSEN
    for name in hosts.names:
        hosts.start(name)
    hosts.run(2 * STARTING_S)
    assert hosts.running() == {"attic": {"rules/house"}}
    hosts.ready["cellar"] = AGENTS
    return hosts


def test_after_a_boot_a_quicker_standby_waits_for_the_leads_instance():
    hosts = booted_with_a_slow_driver_on_the_lead()
    assert hosts.run(STARTING_S - 1) == {"attic"}
    hosts.ready["attic"] = AGENTS
    hosts.run(STEP_S)
    assert hosts.running() == {"attic": AGENTS}
    hosts.ready["attic"] = frozenset({"rules/house"})
    hosts.run(2 * STEP_S)
    assert hosts.running()["cellar"] == {"knx/house"}


def test_a_standby_runs_an_agent_that_does_not_come_up_on_the_lead():
    hosts = booted_with_a_slow_driver_on_the_lead()
    hosts.run(STARTING_S + 1)
    assert hosts.running() == {"attic": {"rules/house"}, "cellar": {"knx/house"}}


def test_a_standby_does_not_wait_for_the_instance_of_a_dead_lead():
    hosts = booted_with_a_slow_driver_on_the_lead()
    del hosts.up["attic"]
    hosts.run(4)
    assert hosts.running() == {"cellar": AGENTS}


def test_a_host_that_returns_displaces_nobody():
    hosts = Hosts("attic", "cellar")
    del hosts.up["attic"]
    hosts.run(60)
    hosts.start("attic")
    assert hosts.run(60) == {"cellar"}


def test_a_host_takes_over_only_once_it_has_caught_up():
    hosts = Hosts("attic", "cellar")
    del hosts.up["attic"]
    hosts.start("cellar")
    hosts.behind.add("cellar")
    assert not hosts.run(60)
    hosts.behind.clear()
    assert hosts.run(1) == {"cellar"}


def test_no_witness_is_indispensable():
    hosts = Hosts("attic", "cellar")
    hosts.sides["router"] = 1
    assert hosts.run(60) == {"attic"}
    del hosts.up["attic"]
    hosts.run(4)
    assert hosts.running() == {"cellar": AGENTS}


def test_a_lead_in_the_dark_rests_its_drivers_and_yields_to_the_one_that_reached_the_house():
    hosts = Hosts("attic", "cellar")
    hosts.sides["attic"] = 1
    hosts.run(60)
    assert hosts.running() == {"attic": {"rules/house"}, "cellar": AGENTS}
    hosts.sides.clear()
    hosts.run(2 * STEP_S)
    assert hosts.run(60) == {"cellar"}


def test_a_beat_that_was_stuck_in_a_pulled_cable_deposes_nobody():
    hosts = Hosts("attic", "cellar", "garage")
    stuck = hosts.up["attic"].heartbeat
    hosts.sides["attic"] = 1
    hosts.run(6)
    for name in ("cellar", "garage"):
        for _ in range(2):
            hosts.up[name].on_heartbeat("attic", stuck, hosts.now)
        assert hosts.up[name].lead(hosts.now) == "cellar"
    hosts.run(STEP_S)
    hosts.sides.clear()
    hosts.run(2 * STEP_S)
    assert hosts.run(60) == {"cellar"}


def test_after_a_split_the_host_that_has_led_longer_stays_though_it_started_later():
    hosts = Hosts("attic", "cellar")
    hosts.sides["attic"] = 1
    hosts.run(60)
    hosts.sides.clear()
    hosts.run(60)
    assert hosts.running() == {"cellar": AGENTS}
    hosts.are_linked = False
    assert hosts.run(6) == {"attic", "cellar"}
    hosts.are_linked = True
    hosts.run(1)
    assert hosts.running() == {"cellar": AGENTS}


def test_a_fresh_beat_of_the_older_lead_counts_at_once():
    hosts = Hosts("attic", "cellar")
    hosts.are_linked = False
    hosts.run(6)
    assert hosts.running().keys() == {"attic", "cellar"}
    hosts.up["cellar"].on_heartbeat("attic", hosts.up["attic"].heartbeat, hosts.now)
    assert hosts.up["cellar"].lead(hosts.now) == "attic"


def test_a_cut_that_is_over_does_not_count_against_a_host():
    hosts = Hosts("attic", "cellar")
    for victim in ("attic", "cellar"):
        hosts.sides[victim] = 1
        hosts.run(6)
        hosts.sides.clear()
        hosts.run(1)
        assert victim not in hosts.run(RETURN_S + 1)


def test_of_two_leads_that_reached_as_much_the_older_one_stays():
    hosts = Hosts("attic", "cellar")
    hosts.sides |= {"cellar": 1, "gateway": 1}
    hosts.run(60)
    assert hosts.running() == {"attic": {"rules/house"}, "cellar": AGENTS}
    hosts.sides.clear()
    hosts.run(1)
    assert hosts.running() == {"attic": AGENTS}


def test_a_lead_that_has_hung_runs_nothing_when_it_wakes():
    hosts = Hosts("attic", "cellar")
    hosts.hung.add("attic")
    hosts.run(10)
    hosts.hung.clear()
    assert hosts.run(60) == {"cellar"}


def test_an_agent_that_stops_on_the_lead_moves_at_once_and_comes_back():
    hosts = Hosts("attic", "cellar")
    hosts.ready["attic"] = frozenset({"knx/house"})
    hosts.run(STEP_S)
    assert hosts.running() == {"attic": {"knx/house"}, "cellar": {"rules/house"}}
    hosts.ready["attic"] = AGENTS
    hosts.run(2 * STEP_S)
    assert hosts.running() == {"attic": AGENTS}


def test_a_house_without_witnesses_waits_longer():
    hosts = Hosts("attic", "cellar", witnesses=())
    del hosts.up["attic"]
    assert not hosts.run(UNCONFIRMED_S - 1)
    assert hosts.run(2) == {"cellar"}


def test_a_host_that_is_cut_off_runs_the_controller_that_its_own_devices_need():
    hosts = Hosts("attic", "cellar")
    hosts.needed_here = frozenset({"rules/house"})
    hosts.sides["cellar"] = 1
    hosts.run(UNCONFIRMED_S + 1)
    assert hosts.running()["cellar"] == {"rules/house"}


def test_a_host_that_starts_alone_in_the_dark_runs_all_that_needs_no_network():
    hosts = Hosts("attic", "cellar")
    del hosts.up["attic"]
    hosts.sides["cellar"] = 1
    hosts.start("cellar")
    hosts.run(UNCONFIRMED_S + 1)
    assert hosts.running() == {"cellar": {"rules/house"}}


def test_a_lead_whose_store_fails_gives_way_and_does_not_come_back():
    hosts = Hosts("attic", "cellar", "garage")
    hosts.failing.add("attic")
    assert hosts.run(FAILING_S) == {"attic"}
    hosts.run(1)
    assert hosts.running() == {"cellar": AGENTS}
    hosts.failing.clear()
    assert hosts.run(60) == {"cellar"}


def test_a_host_whose_store_fails_is_the_last_resort():
    hosts = Hosts("attic", "cellar")
    hosts.failing.add("attic")
    hosts.run(10)
    assert hosts.up["cellar"].covered(hosts.now) == sorted(AGENTS), "its agents must notice their own hangs"
    del hosts.up["cellar"]
    hosts.run(4)
    assert hosts.running() == {"attic": AGENTS}
    hosts.start("cellar")
    assert hosts.run(SETTLED_S) == {"attic"}
    hosts.run(1)
    assert hosts.running() == {"cellar": AGENTS}


def test_if_all_stores_fail_the_lead_stays():
    hosts = Hosts("attic", "cellar")
    hosts.failing.add("cellar")
    hosts.run(10)
    hosts.failing.add("attic")
    assert hosts.run(60) == {"attic"}
    assert hosts.running() == {"attic": AGENTS}


def test_a_host_whose_store_fails_keeps_what_no_other_can_run():
    hosts = Hosts("attic", "cellar")
    hosts.ready["cellar"] = frozenset({"rules/house"})
    hosts.failing.add("attic")
    hosts.run(10)
    assert hosts.running() == {"attic": {"knx/house"}, "cellar": {"rules/house"}}


def test_a_lead_that_has_lost_a_device_gives_way_once():
    hosts = Hosts("attic", "cellar", "garage")
    hosts.cuts |= {("attic", "gateway"), ("cellar", "gateway")}
    hosts.run(FAILING_S + 2)
    assert hosts.running() == {"garage": AGENTS}
    hosts.cuts.clear()
    assert hosts.run(120) == {"garage"}


@pytest.mark.parametrize("off_s", [0.5, 3, 60])
def test_a_gateway_that_is_off_for_all_moves_nothing(off_s: float):
    hosts = Hosts("attic", "cellar")
    hosts.sides["gateway"] = 1
    assert hosts.run(off_s) == {"attic"}
    hosts.sides.clear()
    hosts.cuts.add(("attic", "gateway"))  # the lead notices the return a little later
    assert hosts.run(1) == {"attic"}
    hosts.cuts.clear()
    assert hosts.run(60) == {"attic"}


def test_a_lead_on_a_lossy_link_gives_way_unless_all_links_are_lossy():
    hosts = Hosts("attic", "cellar")
    hosts.lossy = {"attic", "cellar"}
    assert hosts.run(60) == {"attic"}
    hosts.lossy = {"attic"}
    hosts.run(FAILING_S + 3)
    assert hosts.running() == {"cellar": AGENTS}


def test_a_standby_on_a_lossy_link_expects_silences():
    hosts = Hosts("attic", "cellar")
    hosts.lossy.add("cellar")
    hosts.run(2)
    del hosts.up["attic"]
    assert not hosts.run(UNCONFIRMED_S - 1)
    assert hosts.run(2) == {"cellar"}


def test_of_two_leads_the_one_on_a_lossy_link_steps_down():
    hosts = Hosts("attic", "cellar")
    hosts.lossy.add("attic")
    hosts.are_linked = False
    hosts.run(6)
    hosts.are_linked = True
    hosts.run(1)
    assert hosts.running() == {"cellar": AGENTS}


def test_a_broker_that_keeps_failing_moves_the_lead_and_an_agent_only_itself():
    hosts = Hosts("attic", "cellar")
    hosts.programs_failing["attic"] = frozenset({"rules/house"})
    hosts.run(10)
    assert hosts.running() == {"attic": {"knx/house"}, "cellar": {"rules/house"}}
    hosts.programs_failing["attic"] = frozenset({"broker"})
    hosts.run(10)
    assert hosts.running() == {"cellar": AGENTS}


def test_an_agent_that_keeps_failing_everywhere_still_runs():
    hosts = Hosts("attic", "cellar")
    hosts.programs_failing = dict.fromkeys(hosts.names, frozenset({"rules/house"}))
    hosts.run(1)
    assert hosts.run(60) == {"attic"}
    assert hosts.running() == {"attic": AGENTS}


def test_a_preferred_host_leads_once_it_has_been_well_for_a_while():
    hosts = Hosts("attic", "cellar")
    hosts.favours["cellar"] = Favour.PREFERRED
    hosts.cuts.add(("cellar", "gateway"))
    assert hosts.run(2 * PREFERRED_S) == {"attic"}
    hosts.cuts.clear()
    assert hosts.run(PREFERRED_S) == {"attic"}
    hosts.run(2)
    assert hosts.running() == {"cellar": AGENTS}


def test_a_chosen_host_leads_before_a_preferred_one_unless_it_is_ill():
    hosts = Hosts("attic", "cellar")
    hosts.favours = {"attic": Favour.PREFERRED, "cellar": Favour.CHOSEN}
    hosts.run(FAILING_S + 1)
    assert hosts.run(2 * PREFERRED_S) == {"cellar"}
    hosts.failing.add("cellar")
    hosts.run(FAILING_S + 1)
    assert hosts.running() == {"attic": AGENTS}


@pytest.mark.parametrize("older", [(), ("cabin",), ("attic",), ("attic", "cellar"), ("cabin", "attic")])
def test_a_metered_host_gives_the_lead_back_once(older):
    hosts = Hosts("cabin", "attic", "cellar")
    hosts.metered = frozenset({"cabin"})
    hosts.ignoring_meters.update(older)
    hosts.run(SETTLED_S)
    assert hosts.run(2 * PREFERRED_S) in ({"attic"}, {"cellar"})
    del hosts.up["attic"], hosts.up["cellar"]
    assert hosts.run(10) == {"cabin"}


@pytest.mark.parametrize("older", [(), ("attic",)])
def test_a_metered_lead_steps_down_when_its_line_is_back_even_for_an_ill_host(older):
    hosts = Hosts("cabin", "attic")
    hosts.metered = frozenset({"cabin"})
    hosts.ignoring_meters.update(older)
    hosts.are_linked = False
    assert hosts.run(60) == {"cabin", "attic"}
    hosts.lossy.add("attic")
    hosts.failing.add("attic")
    hosts.run(60)
    hosts.are_linked = True
    hosts.run(2)
    assert hosts.run(60) == {"attic"}


@pytest.mark.parametrize("favour", [Favour.PREFERRED, Favour.CHOSEN])
def test_a_metered_host_leads_if_the_owner_says_so(favour):
    hosts = Hosts("attic", "cabin")
    hosts.metered = frozenset({"cabin"})
    hosts.favours["cabin"] = favour
    hosts.run(PREFERRED_S + 2)
    assert hosts.run(60) == {"cabin"}


def test_fitness_still_decides_if_all_hosts_are_metered():
    hosts = Hosts("north", "south")
    hosts.metered = frozenset(hosts.names)
    hosts.failing.add("north")
    hosts.run(SETTLED_S)
    assert hosts.running() == {"south": AGENTS}


def test_a_lead_does_not_resign_for_a_host_that_would_not_follow_it():
    hosts = Hosts("attic", "cellar")
    hosts.old.add("cellar")
    hosts.failing.add("attic")
    assert hosts.run(60) == {"attic"}
    assert hosts.up["attic"].heartbeat.leads


def test_a_standby_that_loses_its_route_with_its_cable_keeps_its_witnesses():
    hosts = Hosts("attic", "cellar")
    hosts.sides["cellar"] = 1
    hosts.without_route.add("cellar")
    assert hosts.run(10 * UNCONFIRMED_S) == {"attic"}
    assert hosts.up["cellar"].is_offline(hosts.now)


def test_after_a_restart_of_the_router_a_standby_waits_for_the_lead_to_get_its_address():
    hosts = Hosts("attic", "cellar")
    hosts.sides |= {"attic": 1, "cellar": 2}
    hosts.without_route |= {"attic", "cellar"}
    hosts.run(60)
    hosts.sides["cellar"] = 0
    hosts.without_route.remove("cellar")
    assert hosts.run(UNCONFIRMED_S - 1) == {"attic"}
    assert "cellar" in hosts.run(2)


def test_a_witness_that_the_house_no_longer_has_is_forgotten():
    hosts = Hosts("attic", "cellar")
    hosts.witnesses = ("router",)
    hosts.run(RETURN_S + 1)
    assert hosts.up["cellar"].reachability.names == ("router",)


NAMES = ("attic", "cellar", "garage")
FAULTS = st.tuples(
    st.sampled_from(("side", "hang", "die", "start", "store", "device", "lossy", "prefer")),
    st.sampled_from((*NAMES, "router", "gateway")),
    st.sampled_from((0.25, 2.0, 3.25, 6.0, 35.0)),
)


@pytest.mark.slow
@settings(max_examples=40, deadline=None)
@given(st.lists(FAULTS, max_size=6))
def test_after_any_faults_one_host_runs_everything_and_stays(faults: list[tuple[str, str, float]]):
    hosts = Hosts(*NAMES)
    for fault, name, seconds in faults:
        if fault == "side" or name not in NAMES:
            hosts.sides[name] = 1 - hosts.sides.get(name, 0)
        elif fault == "hang":
            hosts.hung ^= {name}
        elif fault == "store":
            hosts.failing ^= {name}
        elif fault == "device":
            hosts.cuts ^= {(name, "gateway")}
        elif fault == "lossy":
            hosts.lossy ^= {name}
        elif fault == "prefer":
            hosts.favours[name] = Favour.PREFERRED
        elif fault == "die":
            hosts.up.pop(name, None)
        else:
            hosts.start(name)
        hosts.run(seconds)
    hosts.sides.clear()
    hosts.hung.clear()
    for name in set(NAMES) - hosts.up.keys():
        hosts.start(name)
    is_even = not (hosts.failing or hosts.cuts or hosts.lossy or hosts.favours)
    hosts.run(2 if is_even else SETTLED_S + PREFERRED_S * bool(hosts.favours) + RETURN_S)
    assert list(hosts.running().values()) == [AGENTS]
    assert hosts.failing.isdisjoint(hosts.running()) or hosts.failing == set(NAMES)
    assert len(hosts.run(UNCONFIRMED_S + 1)) == 1
