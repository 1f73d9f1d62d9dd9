"""Agents that are started one by one, locks and counters, on secured hosts with a simulated network."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from unittest.mock import patch

import anyio
import pytest

from kvagents.framework.cli.overview import read_status
from kvagents.framework.running.run import serve
from kvhouse.testing import House, run_house
from kvnode.building.election.entries import is_house_in
from kvnode.client import ABSENT, LockLost, Outcome, Path, Refused
from kvnode.client.counters import counter_shares
from tests.houses.test_house import Diarist

pytestmark = pytest.mark.slow


def run_bare(story: Callable[[House], Awaitable[None]], hosts: tuple[str, ...] = ("attic", "cellar")) -> None:
    async def bare(house: House) -> None:
        with patch("kvnode.building.election.candidate.is_house_in", is_house_in):
            for host in hosts:
                await house.add_host(host)
                await anyio.sleep(1)
            await story(house)

    run_house(bare)


async def claim_of(house: House, agent: str) -> tuple[str, int]:
    async with house.client() as kv:
        claim = await kv.get(f"@.claims.{agent}")
    return claim.node, claim.value["token"]


async def standbys(house: House) -> dict[str, tuple[str, ...]]:
    async with house.client() as kv:
        return {agent.name: agent.standby for agent in (await read_status(kv)).agents}


@pytest.mark.parametrize("spare", ["attic", "new"])
def test_a_standby_waits_and_is_listed(spare: str, caplog: pytest.LogCaptureFixture) -> None:
    async def story(house: House) -> None:
        house.add_router()
        await house.add_device("bus", "modbus", "cellar")
        await house.wire("relay", "home.pump", "bus")
        await anyio.sleep(40)
        if spare == "new":
            await house.add_host(spare)
        await house.add_agent("modbus", "bus", spare)
        await anyio.sleep(15)
        assert await claim_of(house, "modbus.bus") == ("cellar", 1)
        assert await standbys(house) == {"modbus/bus": (spare,)}
        assert "standby: waiting" in caplog.text
        assert "no longer driving" not in caplog.text
        await house.program("modbus/bus@cellar").stop()
        await anyio.sleep(5)
        assert await claim_of(house, "modbus.bus") == (spare, 2)

    caplog.set_level(logging.INFO)
    run_bare(story)


def test_a_standby_on_the_lead_waits_too_and_stopped_agents_are_not_listed() -> None:
    async def story(house: House) -> None:
        for name, host in ("one", "attic"), ("one", "cellar"), ("two", "cellar"), ("two", "attic"), ("solo", "attic"):
            await house.add_agent(Diarist, name, host)
            await anyio.sleep(7)
        assert await claim_of(house, "diarist.two") == ("cellar", 1)
        await house.program("diarist/solo").stop()
        house.program("diarist/two@attic").kill()
        await anyio.sleep(35)
        assert await standbys(house) == {"diarist/one": ("cellar",), "diarist/two": (), "diarist/solo": ()}
        async with house.client() as kv:
            assert (await kv.status())["hosts"]["attic"]["runs"] == ["diarist/one"]
            await kv.set("@.lead.chosen", "attic")
        await anyio.sleep(5)
        assert await claim_of(house, "diarist.two") == ("cellar", 1)
        await house.start("diarist/two@attic")
        await anyio.sleep(10)
        assert await claim_of(house, "diarist.two") == ("attic", 2)

    run_bare(story)


def test_an_agent_on_its_fallback_node_is_not_shown_as_lost() -> None:
    async def story(house: House) -> None:
        def with_fallback(kind, name, nodes, **options):
            return serve(kind, name, [*nodes, house.place("cellar").address], **options)

        await house.add_agent(Diarist, "one", "cellar")
        with patch("kvhouse.testing.programs.serve", with_fallback):
            await house.add_device("bus", "modbus", "attic")
            await house.wire("relay", "home.pump", "bus")
            await anyio.sleep(15)
        await house.program("node@attic").stop()
        await anyio.sleep(40)
        async with house.client("cellar") as kv:
            assert (await kv.command("home.pump", True)).outcome is Outcome.DONE
            assert (await kv.point("home.pump")).verdict.is_fresh
            assert "modbus/bus" not in str((await kv.status())["reports"])

    run_bare(story)


@pytest.mark.parametrize(("cut", "outcome"), [("cellar", Outcome.PENDING), ("bus", Outcome.FAILED)])
def test_a_command_that_a_cut_delays_is_reported_as_open(cut: str, outcome: Outcome) -> None:
    async def story(house: House) -> None:
        await house.add_agent(Diarist, "one", "attic")
        await house.add_device("bus", "modbus", "cellar")
        await house.wire("relay", "home.pump", "bus", {"command_age": 120})
        await anyio.sleep(15)
        house.cut(cut, loudly=True)
        await anyio.sleep(40 if cut == "cellar" else 0)
        async with house.client("attic") as kv:
            result = await kv.command("home.pump", True, timeout=20)
            assert (result.outcome, result.is_open) == (outcome, True)
            assert (await kv.point("home.pump")).result.outcome == outcome
            house.network.heal()
            await anyio.sleep(40)
            assert (await kv.get("home.pump")).value is True
            assert not (await kv.command("home.pump", {"no": "value"})).is_open

    run_bare(story)


def test_additions_on_both_sides_of_a_cut_all_count() -> None:
    async def story(house: House) -> None:
        async with house.client("attic") as attic, house.client("cellar") as cellar:
            await attic.set("visits", 100, ack="all")
            house.cut("cellar")
            async with anyio.create_task_group() as tasks:
                for _ in range(5):
                    tasks.start_soon(attic.increment, "visits", 2)
                    tasks.start_soon(cellar.increment, "visits", -0.1)
            assert await attic.counter("visits") == 110
            house.network.heal()
            await anyio.sleep(30)
            assert await attic.counter("visits") == await cellar.counter("visits") == 109.5
            assert await attic.conflicts() == []

    run_bare(story)


async def restart(house: House, host: str) -> None:
    house.power_off(host)
    await house.power_on(host)


async def add_one(house: House, host: str, ack: str = "disk") -> None:
    async with house.client(host) as kv:
        await kv.increment("visits", ack=ack)


async def totals_and_entries(house: House) -> tuple[float, float, int]:
    await anyio.sleep(60)
    async with house.client("attic") as attic, house.client("cellar") as cellar:
        assert await attic.conflicts() == []
        shares = await counter_shares(attic, Path.parse("visits"))
        return await attic.counter("visits"), (await cellar.get("visits")).value, len(shares)


@pytest.mark.parametrize("loses", ["the last write", "its card"])
def test_a_node_that_counts_before_it_has_met_its_peer_loses_no_addition(loses: str) -> None:
    async def story(house: House) -> None:
        await add_one(house, "attic")
        house.fill_disk("attic")
        await add_one(house, "attic", "peer:1")
        house.cut("cellar")
        house.power_off("attic")
        house.fill_disk("attic", is_full=False)
        await (house.replace_card("attic") if loses == "its card" else house.power_on("attic"))
        for _ in range(4):
            await anyio.sleep(20)
            await add_one(house, "attic")
            await restart(house, "attic")
        house.network.heal()
        total, at_peer, entries = await totals_and_entries(house)
        assert total == at_peer == 6
        assert entries == 2

    run_bare(story)


def test_a_counter_does_not_grow_with_restarts_and_a_reset_holds_for_a_node_that_was_off() -> None:
    async def story(house: House) -> None:
        for _ in range(8):
            await restart(house, "attic")
            await add_one(house, "attic")
        assert await totals_and_entries(house) == (8, 8, 3)
        house.power_off("attic")
        async with house.client("cellar") as kv:
            await kv.delete("visits")
        await house.power_on("attic")
        await add_one(house, "attic")
        assert await totals_and_entries(house) == (1, 1, 1)

    run_bare(story)


def test_shares_that_only_an_absent_member_holds_are_folded_when_it_is_back() -> None:
    async def story(house: House) -> None:
        await anyio.sleep(20)
        house.power_off("garage")
        for _ in range(3):
            await restart(house, "attic")
            await anyio.sleep(20)
            await add_one(house, "attic", "peer:1")
        house.power_off("cellar")
        house.power_off("attic")
        await house.power_on("garage")
        await house.replace_card("attic")
        await anyio.sleep(60)
        await restart(house, "attic")
        await anyio.sleep(60)
        await house.power_on("cellar")
        assert await totals_and_entries(house) == (3, 3, 2)

    run_bare(story, ("attic", "cellar", "garage"))


def test_an_update_and_a_lock_on_a_node_with_a_new_card_build_on_what_its_peer_has() -> None:
    async def story(house: House) -> None:
        async with house.client("cellar") as cellar, cellar.lock("job"):
            await cellar.set("scene", {"level": 40}, ack="all")
            house.cut("cellar")
            await house.replace_card("attic")
            house.network.heal()
            async with house.client("attic") as attic:
                assert attic.behind is None
                assert (await attic.update("scene", {"warm": True}, timeout=10))[0] == {"level": 40, "warm": True}
                with pytest.raises(Refused, match="is locked"):
                    async with attic.lock("job", wait=0):
                        pass

    run_bare(story)


@pytest.mark.parametrize("is_cut", [True, False])
def test_the_lower_token_loses_when_two_claims_meet(is_cut: bool) -> None:
    async def story(house: House) -> None:
        tokens, lost = {}, []

        async def hold(host: str) -> None:
            async with house.client(host) as kv:
                try:
                    async with kv.lock("job") as lock:
                        tokens[host] = lock.token
                        await anyio.sleep(60)
                except LockLost:
                    lost.append(host)

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(hold, "attic")
            await anyio.sleep(1)
            if is_cut:
                house.cut("cellar")
            tasks.start_soon(hold, "cellar")
            await anyio.sleep(20)
            assert len(tokens) == 1 + is_cut
            house.network.heal()
        assert lost == (["attic"] if is_cut else [])
        assert tokens["attic"] < tokens["cellar"]
        async with house.client("cellar") as kv:
            assert await kv.conflicts("job") == []

    run_bare(story)


def test_a_lock_survives_a_short_restart_of_its_node_and_is_given_up_before_its_lease_ends() -> None:
    async def story(house: House) -> None:
        async def hold() -> None:
            async with house.client() as kv, kv.lock("job", ttl=20):
                await house.program("node@attic").stop()
                await house.start("node@attic")
                await anyio.sleep(32)
                ends.append((await kv.get("job")).until)
                house.program("node@attic").kill()
                await anyio.sleep_forever()

        ends = []
        with pytest.raises(LockLost, match="could not be renewed"):
            await hold()
        assert house.now < ends[0]

    run_bare(story, ("attic",))


def test_a_kept_lease_outlasts_its_time_and_an_outage() -> None:
    async def story(house: House) -> None:
        async with house.client("attic") as attic, house.client("cellar") as cellar:
            async with attic.lease("printer", "ready", ttl=5):
                await anyio.sleep(20)
                assert not (await cellar.get("printer")).expired
                house.power_off("attic")
                await anyio.sleep(40)
                assert (await cellar.get("printer")).expired
                await house.power_on("attic")
                await cellar.wait_for("printer", "ready", timeout=60)
            await cellar.wait_for("printer", ABSENT, timeout=1)

    run_bare(story)


def test_in_a_cluster_the_token_of_an_ended_lock_expires() -> None:
    async def story(house: House) -> None:
        await anyio.sleep(20)
        async with house.client("attic") as attic, house.client("cellar") as cellar:
            async with attic.lock("job") as lock:
                pass
            last = await cellar.wait_for("job.token", lock.token, timeout=5)
            assert last.expiry / 1000 - last.time.timestamp() == pytest.approx(86_400, abs=1)
            assert (await cellar.get("@.locks.attic")).value == lock.token

    run_bare(story)


def test_a_mirror_follows_a_total_through_folds_and_an_empty_node() -> None:
    async def story(house: House) -> None:
        async with house.client("attic") as attic, attic.mirror("visits") as mirror:
            for host in ("attic", "cellar", "attic", "attic"):
                await restart(house, host)
                await add_one(house, host)
            await anyio.sleep(60)
            assert list(mirror.items()) == [(("visits",), 4)]
            house.cut("cellar")
            await house.replace_card("attic")
            await anyio.sleep(60)
            await add_one(house, "attic")
            await anyio.sleep(5)
            assert mirror["visits"] == 5
            house.network.heal()
            await anyio.sleep(60)
            assert list(mirror.items()) == [(("visits",), 5)]

    run_bare(story)
