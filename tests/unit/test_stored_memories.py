"""Stored locks, counters and memories of agents open with today's code."""

import pytest

from kvagents.energy.ems.accounts import added
from kvagents.energy.ems.memory import PERIOD
from kvagents.energy.heat.controller import HeatController
from kvagents.energy.heat.saved import restore
from kvnode.client import Refused
from kvnode.model.outcomes import Last
from tests.agents.energy.heat.rigs import Desk
from tests.harness.served import served_client
from tests.unit.test_house_entries import at, values_in

DAY, SAVED, RECORD = values_in("memories.jsonl").values()


def test_an_account_merges_with_an_earlier_one() -> None:
    earlier = {"accounts": {"pv": added(None, {"energy": 10})}, "run": {"since": at("08:00"), "until": at("11:00")}}
    assert PERIOD.merged(DAY, earlier)["accounts"]["pv"]["energy"] == 14


def test_a_pump_is_still_left_alone() -> None:
    controller = HeatController(Desk().controller.plant, now=0, local=SAVED["local"])
    restore(controller, SAVED)
    assert controller.circuits[0].manual.until == 3600


def test_a_retried_command_is_open() -> None:
    assert Last.from_record(RECORD).result.is_open


@pytest.mark.anyio
async def test_a_lock_and_a_counter_go_on() -> None:
    async with served_client() as (_, kv):
        for path, value in values_in("locks.jsonl").items():
            await kv.set(path, value)
        assert await kv.counter("visits") == 5
        with pytest.raises(Refused, match="locked by pi:812"):
            async with kv.lock("locks.backup", wait=0):
                pass
        await kv.delete("locks.backup")
        async with kv.lock("locks.backup") as lock:
            assert lock.token == 9798577331000001


@pytest.mark.anyio
async def test_a_counter_with_shares_of_runs_goes_on() -> None:
    async with served_client() as (_, kv):
        for path, value in values_in("counter-runs.jsonl").items():
            await kv.set(path, value)
        assert await kv.increment("visits") == 3.3
