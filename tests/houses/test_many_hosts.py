"""Hosts without roaming agents write and send little when another restarts, and that changes no election."""

from __future__ import annotations

import json
import subprocess
import sys
from types import SimpleNamespace
from unittest.mock import patch

import anyio
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from bench.growth import hosts
from kvhouse.testing import House, run_house
from kvnode.building.election.candidate import Candidate
from kvnode.core.ticks import name_of
from kvnode.store.memory import MemoryDisk
from kvnode.testing.processes import environment
from tests.houses import elections
from tests.support.releases import LAST_RELEASE, environment_of, unpacked

NAMES = ("attic", "barn", "cellar", "shed")
ROAMING = st.sampled_from([["house"], [], ["house", "garden"], ["garden"]])
AGENTS = st.fixed_dictionaries({host: ROAMING.map(lambda names, host=host: names or [host]) for host in NAMES})
FAULT = st.tuples(st.sampled_from(["power off", "shut down", "cut off", "cut one link"]), st.sampled_from(NAMES))
FAULTS = st.lists(FAULT, min_size=1, max_size=3)
ONE_STANDBY = {"attic": ["house"], "barn": ["barn"], "cellar": ["house"], "shed": ["shed"]}


class VerboseCandidate(Candidate):
    """Lists every host in its entry, and sends a heartbeat to all for each new link, as 0.8.0 does."""

    def __init__(self, *args) -> None:
        super().__init__(*args)
        self._relevant = SimpleNamespace(on_offers=lambda *_: None, entry_for=lambda standing, _: standing)

    def _greet(self, link, now) -> None:
        self._send_heartbeat(now, self._election.heartbeat)


def elected_with(verbose, agents, faults) -> list[dict]:
    def candidate(driver, *args) -> Candidate:
        kind = VerboseCandidate if driver.replica.name in verbose else Candidate
        return kind(driver, *args)

    with patch("kvnode.building.service.Candidate", candidate):
        return elections.elected(agents, faults)


@pytest.mark.slow
@settings(max_examples=3)
@given(AGENTS, st.lists(FAULT, min_size=1, max_size=1), st.sets(st.sampled_from(NAMES), max_size=2))
@example(ONE_STANDBY, [("power off", "attic")], {"shed"})
def test_the_same_hosts_are_elected_however_many_are_verbose(agents, faults, verbose) -> None:
    assert elected_with(verbose, agents, faults) == elected_with(NAMES, agents, faults)


@pytest.mark.proof
@pytest.mark.needs("git:history")
@pytest.mark.timeout(900)
def test_the_same_hosts_are_elected_as_by_the_last_release(tmp_path) -> None:
    release = environment(environment_of(unpacked(LAST_RELEASE, tmp_path)))

    @settings(max_examples=8)
    @given(AGENTS, FAULTS)
    @example(ONE_STANDBY, [("shut down", "barn"), ("cut off", "attic"), ("power off", "attic")])
    def compare(agents, faults) -> None:
        command = [sys.executable, elections.__file__, json.dumps([agents, faults])]
        assert elections.elected(agents, faults) == json.loads(subprocess.check_output(command, env=release))

    compare()


@pytest.mark.slow
def test_a_restart_rewrites_one_entry_and_adds_few_heartbeats() -> None:
    count = 8
    links = count * (count - 1)

    async def story(house: House) -> None:
        await hosts.build(house, count)
        before = hosts.election_entries(house)
        with hosts.counting() as traffic:
            await hosts.restart(house, "n0003")
        assert {name_of(dot.inc) for dot in hosts.election_entries(house) - before} == {"n0003"}
        assert traffic.frames["Event"] <= links + 5 * count
        assert traffic.all_bytes < 2_000 * links

    run_house(story)


@pytest.mark.slow
def test_a_write_from_a_host_that_was_cut_off_does_not_pass_for_a_reading() -> None:
    async def story(house: House) -> None:
        await hosts.build(house, 2)
        house.cut("n0001")
        await house.add_device("bus", "modbus", "n0000")
        await house.wire("contact", "home.door", "bus")
        await anyio.sleep(30)
        async with house.client("n0001") as kv:
            await kv.set("home.door", True)
            await house.mend()
            await anyio.sleep(15)
            assert (await kv.get("home.door")).value is False

    run_house(story)


@pytest.mark.slow
@pytest.mark.parametrize("has_backup", [True, False])
def test_a_host_with_a_new_disk_leaves_no_conflict_with_its_former_entry(has_backup: bool) -> None:
    async def story(house: House) -> None:
        await house.add_host("attic")
        await house.add_host("cellar")
        await house.load({"agent.rules.house": {"zone": "UTC"}}, "cellar")
        await house.add_agent("rules", "house", "cellar")
        await anyio.sleep(30)
        node = house.nodes["cellar"]
        backup = node.disk.snapshot() if has_backup else None
        await hosts.restart(house, "cellar")
        house.power_off("cellar")
        node.disk = MemoryDisk(backup)
        house.cut("cellar")
        await house.power_on("cellar")
        await anyio.sleep(30)
        await house.mend()
        await anyio.sleep(90)
        async with house.client("attic") as kv:
            assert [conflict.path for conflict in await kv.conflicts()] == []

    run_house(story)
