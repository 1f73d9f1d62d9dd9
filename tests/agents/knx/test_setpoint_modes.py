"""Setting a thermostat makes nothing worse, whatever its mode does meanwhile. In virtual time."""

from __future__ import annotations

import random

import anyio
import pytest

from kvagents.knx.setpoint_search import RESOLUTION_K
from kvagents.knx.simulated_thermostat import Thermostat
from kvagents.rules.agent import Rules
from kvnode.client import ABSENT
from tests.agents.knx.test_points import wire
from tests.agents.knx.test_setpoints import RESTORE, SCHEDULE, SHIFTS, Room, every_control, every_shift, room_with
from tests.support.virtual_node import anyio_backend, running

__all__ = ["anyio_backend", "wire"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]


@every_control
@pytest.mark.parametrize(("delay_s", "is_mode_first"), [(0.1, True), (0.3, False), (4, True)])
async def test_a_setpoint_waits_for_its_mode(wire, dpt, has_status, delay_s, is_mode_first):
    async with Room(wire, Thermostat(dpt, reports_shift=has_status, mode="night")).with_mode().served() as room:
        room.delay_s = delay_s
        if is_mode_first:
            room.kv.put("set_mode", "comfort")
        await room.ask(20, SCHEDULE, wait_s=0.01)
        if not is_mode_first:
            room.kv.put("set_mode", "comfort")
        await anyio.sleep(40)
        assert (room.thermostat.setpoint, room.outcome, room.kv.errors()) == (20, "done", [])
        assert dpt != "9.001" or room.writes == [20]


@every_shift
async def test_restore_undoes_a_loan_across_a_change_of_mode_and_a_restart(wire, dpt, has_status):
    room = Room(wire, Thermostat(dpt, reports_shift=has_status, shift_k=1))
    async with room.served():
        await room.ask(18, SCHEDULE)
        await room.change_mode("night")
    async with room.served():
        assert await room.ask(22, RESTORE) == (19, "sent")
        await room.ask(16, SCHEDULE)
        assert await room.ask(22, RESTORE) == (19, "sent")
        await room.change_mode("comfort")
        assert (room.thermostat.setpoint, room.kv.errors()) == (22, [])


@every_shift
async def test_nested_loans_are_undone_one_by_one(wire, dpt, has_status):
    async with room_with(wire, dpt, has_status) as room:
        await room.ask(19, SCHEDULE)
        await room.ask(12, SCHEDULE)
        assert await room.ask(19, RESTORE) == (19, "done")
        await room.change_mode("night")
        assert await room.ask(21, RESTORE) == (18, "sent")
        assert room.kv.errors() == []


@every_shift
@pytest.mark.parametrize("keeps_shift", [True, False])
async def test_a_loan_from_the_night_is_undone_by_day_or_reported(wire, dpt, has_status, keeps_shift):
    async with room_with(wire, dpt, has_status, mode="night", keeps_shift=keeps_shift) as room:
        await room.ask(16, SCHEDULE)
        await room.change_mode("comfort")
        await room.ask(18, RESTORE)
        is_unknowable = dpt == "1.007"  # nothing shows whether the mode has cleared the steps
        assert room.thermostat.setpoint == (19 if is_unknowable and keeps_shift else 21)
        assert len(room.kv.errors()) == is_unknowable


@every_control
async def test_the_end_of_a_safety_hold_undoes_it(wire, dpt, has_status):
    async with room_with(wire, dpt, has_status) as room:
        room.kv.put("@.holds.set.window", {"value": 17})
        await anyio.sleep(20)
        assert room.thermostat.setpoint == 17
        await room.change_mode("night")
        room.kv.put("@.holds.set.window", ABSENT)
        await anyio.sleep(30)
        await room.change_mode("comfort")
        assert (room.thermostat.setpoint, room.kv.errors()) == (21, [])


@every_control
@pytest.mark.parametrize("borrowed", [8, 12])
@pytest.mark.parametrize("after_s", [0.02, 0.5, 20])
async def test_a_loan_is_undone_if_the_thermostat_sees_the_window_too(wire, dpt, has_status, borrowed, after_s):
    async with room_with(wire, dpt, has_status) as room:
        await room.ask(borrowed, SCHEDULE, wait_s=after_s)
        await room.change_mode("frost")
        await anyio.sleep(60)
        await room.ask(21, RESTORE, wait_s=after_s)
        await room.change_mode("comfort")
        await anyio.sleep(30)
        assert (room.thermostat.setpoint, room.kv.errors()) == (21, [])


@pytest.mark.parametrize(("is_replaced", "comfort"), [(False, 21), (True, 16)])
async def test_a_rule_restores_what_it_has_found_or_what_another_has_set(wire, is_replaced, comfort):
    async with room_with(wire, "9.001", False) as room:
        kv = room.kv
        kv.put("agent.knx.t.x", kv.at("agent.knx.t.x") | {"dest": "home.setpoint", "src": True})
        await anyio.sleep(10)
        kv.put("home.window", True)
        kv.put("home.bedtime", False)
        kv.put(
            "agent.rules.house.airing",
            {"while": "home.window", "do": {"home.setpoint": 12}, "else": {"restore": "home.setpoint"}},
        )
        kv.put("agent.rules.house.sleep", {"when": "home.bedtime", "do": {"home.setpoint": 16}})
        async with running(Rules(), kv):
            await anyio.sleep(20)
            assert (room.thermostat.setpoint, kv.errors()) == (12, [])
            kv.put("home.bedtime", is_replaced)
            await room.change_mode("night")
            kv.put("home.window", False)
            await anyio.sleep(30)
            await room.change_mode("comfort")
            assert (room.thermostat.setpoint, kv.errors()) == (comfort, [])


@pytest.mark.parametrize(
    ("written", "mode", "dial", "comfort", "has_error"),
    [
        (22, "night", 0, 22, False),
        (22, "comfort", 1, 23, False),
        (None, "comfort", 0, 21, False),
        (None, "night", 0, 18, True),
    ],
)
@pytest.mark.parametrize("level", ["normal", "safety"])
async def test_without_a_shift_restore_sends_what_was_last_written(
    wire, written, mode, dial, comfort, has_error, level
):
    async with Room(wire, Thermostat("9.001")).served() as room:
        kv = room.kv
        kv.put("agent.knx.t.x", kv.at("agent.knx.t.x") | {"dest": "home.setpoint", "src": True})
        await anyio.sleep(10)
        if written is not None:
            kv.put("home.setpoint.set", written)
            await anyio.sleep(10)
        room.thermostat.comfort += dial
        await room.change_mode(mode)
        airing = {"while": "home.window", "do": {"home.setpoint": 12}, "else": {"restore": "home.setpoint"}}
        kv.put("agent.rules.house.airing", airing | {"level": level})
        async with running(Rules(), kv):
            for is_open in (False, True, False):
                kv.put("home.window", is_open)
                await anyio.sleep(60)
            await room.change_mode("comfort")
            await anyio.sleep(10)
            assert room.thermostat.setpoint == comfort
            assert ["check its comfort setpoint" in message for message in kv.errors()] == [True] * has_error


async def test_a_step_that_ends_the_night_is_taken_back_and_reported(wire):
    async with room_with(wire, "1.007", False, mode="night", wakes=True) as room:
        assert await room.ask(17, SCHEDULE, wait_s=150) == (21, "failed")
        assert room.writes == [False, True]
        assert ["left its mode" in message for message in room.kv.errors()] == [True]


@pytest.mark.parametrize("wishes", [(21, 23, 22.7, 18), (50, 60, 45, 20, 55), (4, 8, 15, -18)], ids=str)
@pytest.mark.parametrize("is_periodic", [True, False])
async def test_a_plain_setpoint_is_sent_once_whatever_it_heats(wire, wishes, is_periodic):
    room = Room(wire, Thermostat("9.001", comfort=wishes[0], range_celsius=(-30, 90), sends_changes=not is_periodic))
    async with room.served(), anyio.create_task_group() as tasks:
        if is_periodic:
            room.is_readable = False
            tasks.start_soon(room.report_every, 30)
            await anyio.sleep(1)
        for wish in wishes[1:]:
            assert await room.ask(wish, SCHEDULE, wait_s=60) in ((wish, "done"), (22.7, "sent"))
        assert (room.writes, room.kv.errors()) == (list(wishes[1:]), [])
        tasks.cancel_scope.cancel()


async def test_a_setpoint_can_be_taken_back_before_it_is_reported(wire):
    async with room_with(wire, "9.001", False, sends_changes=False) as room:
        room.is_readable = False
        await room.ask(25, wait_s=2)
        assert await room.ask(21, wait_s=15) == (21, "done")
        assert room.writes == [25, 21]


@pytest.mark.parametrize("author", [None, SCHEDULE])
@pytest.mark.parametrize("habits", [{}, {"sends_changes": False}, {"night_reduction_k": -3}], ids=str)
@pytest.mark.parametrize("wish", [21, 22, 18.5])
async def test_a_temperature_that_is_sent_at_night_is_not_corrected(wire, author, habits, wish):
    async with room_with(wire, "9.001", False, mode="night", **habits) as room:
        shown, outcome = await room.ask(wish, author, wait_s=120)
        assert (set(room.writes), room.kv.at("v")) == ({wish}, shown)
        assert outcome in ("adjusted", "failed")
        message = room.kv.at("@.commands.knx.t.set")["last"]["message"]
        assert f"reports {shown}; its mode or its limit may be the reason" in message
        await room.change_mode("comfort")
        room.say(room.thermostat.states())
        await anyio.sleep(60)
        assert (room.thermostat.setpoint, room.kv.errors()) == (wish, [])


@pytest.mark.parametrize("author", [None, SCHEDULE])
async def test_a_temperature_that_is_sent_during_frost_protection_applies_after_it(wire, author):
    async with room_with(wire, "9.001", False) as room:
        await room.change_mode("frost")
        assert await room.ask(22, author, wait_s=120) == (7, "adjusted")
        await room.change_mode("comfort")
        assert (room.thermostat.setpoint, set(room.writes), room.kv.errors()) == (22, {22}, [])


@pytest.mark.parametrize(("limit", "wish"), [(24, 27), (24, 24.8), (18, 15)])
async def test_a_plain_thermostat_that_is_found_at_its_limit_gets_only_the_wish(wire, limit, wish):
    async with room_with(wire, "9.001", False, comfort=limit, range_celsius=(18, 24)) as room:
        assert await room.ask(wish, wait_s=120) == (limit, "adjusted")
        assert room.writes == [wish, wish]


@pytest.mark.parametrize("period_s", [50, 300])
async def test_a_plain_thermostat_that_rarely_reports_ends_at_the_wish(wire, period_s):
    async with room_with(wire, "9.001", False, sends_changes=False) as room, anyio.create_task_group() as tasks:
        room.is_readable = False
        tasks.start_soon(room.report_every, period_s)
        await anyio.sleep(1)
        assert await room.ask(24, SCHEDULE, wait_s=400) == (24, "done")
        assert (set(room.writes), room.kv.errors()) == ({24}, [])
        tasks.cancel_scope.cancel()


def random_room(wire, dice: random.Random) -> Room:
    dpt, has_status = dice.choice([*SHIFTS, ("9.001", False), ("9.001", False)])
    thermostat = Thermostat(
        dpt,
        step_k=dice.choice([0.1, 0.5, 1]),
        limit_k=dice.choice([2, 3, 5]),
        night_reduction_k=dice.choice([1, 2, 4]),
        reports_shift=has_status,
        sends_changes=dice.random() < 0.7,
        keeps_shift=dice.random() < 0.6,
        night_celsius=dice.choice([None, None, None, 17]),
        wakes=dice.random() < 0.25,
        range_celsius=dice.choice([(7, 35), (18, 24)]),
        shift_k=dice.choice([0, 0, -2, 1]),
        mode=dice.choice(["comfort", "night"]),
    )
    room = Room(wire, thermostat).with_mode()
    room.delay_s = dice.choice([0.02, 0.1, 0.3, 1, 2.5, 4, 8]) * dice.uniform(0.8, 1.2)
    room.lost = {dice.randrange(1, 30)}
    return room


@pytest.mark.parametrize(
    "seed", [*range(20), *(pytest.param(seed, marks=pytest.mark.proof) for seed in range(20, 500))]
)
async def test_a_shift_ends_no_further_from_the_wish_or_opens_an_error_and_a_temperature_is_never_altered(wire, seed):
    dice = random.Random(seed)
    async with random_room(wire, dice).served() as room, anyio.create_task_group() as tasks:
        thermostat = room.thermostat
        if dice.random() < 0.3:
            room.is_readable = dice.random() < 0.5
            tasks.start_soon(room.report_every, dice.choice([10, 30]))
        asked = set()
        for _ in range(3):
            wish = dice.randrange(160, 250, dice.choice([1, 5, 10])) / 10
            asked.add(wish)
            if dice.random() < 0.3:
                await room.change_mode(dice.choice(["comfort", "night", "frost"]))
                await anyio.sleep(dice.uniform(10, 40))
            untouched = Thermostat(**vars(thermostat))
            if dice.random() < 0.4:
                untouched.change_mode(dice.choice(["comfort", "night"]))
                room.kv.put("set_mode", "comfort" if untouched.mode == "comfort" else "economy")
                await anyio.sleep(dice.choice([0, 0.1, 1]))
            await room.ask(wish, dice.choice([SCHEDULE, None]), wait_s=0)
            writes = None
            while writes != len(room.writes) and len(room.writes) < 400:
                writes = len(room.writes)
                await anyio.sleep(55)
            story = f"{untouched} was set to {wish}, and went through {room.setpoints} after {room.writes}"
            is_no_further = abs(thermostat.setpoint - wish) <= abs(untouched.setpoint - wish) + RESOLUTION_K
            if thermostat.dpt == "9.001":
                assert set(room.writes) <= asked, story
                assert abs(thermostat.setpoint - wish) <= 1 or room.outcome != "done", story
            else:
                assert is_no_further or room.kv.errors(), story
            assert room.outcome != "overruled", story
        tasks.cancel_scope.cancel()
