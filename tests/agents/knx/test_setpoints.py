"""The agent sets the simulated thermostat, with each of its habits, in virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import anyio
import pytest
from xknx.telegram import GroupAddress, Telegram
from xknx.telegram.apci import GroupValueRead, GroupValueResponse, GroupValueWrite

from kvagents.knx.datapoints import Datapoint, address_number
from kvagents.knx.simulated_thermostat import COMMAND, Thermostat
from kvnode.model.holds import RESTORES, Decision, Intent, Mark
from tests.agents.knx.test_points import Wire, point, running, wire
from tests.support.virtual_node import anyio_backend

__all__ = ["anyio_backend", "wire"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]
SCHEDULE = "rules/house.week"
RESTORE = "rules/house.airing"
MODE = address_number("3/0/5")
SHIFTS = [("1.007", False), ("6.010", True), ("6.010", False), ("9.002", True), ("9.002", False)]
every_shift = pytest.mark.parametrize(("dpt", "has_status"), SHIFTS)
every_control = pytest.mark.parametrize(("dpt", "has_status"), [*SHIFTS, ("9.001", False)])


class Room:
    """A thermostat on the wire. It obeys after `delay_s`, and misses the writes whose numbers are in `lost`."""

    def __init__(self, wire: Wire, thermostat: Thermostat, **shift: Any) -> None:
        self.thermostat = thermostat
        self.delay_s = 0.05
        self.lost: set[int] = set()
        self.is_readable = True
        self.writes: list[Any] = []
        self.setpoints: list[float] = []
        self._wire = wire
        entry: dict[str, Any] = {"address": "3/0/3", "state_address": "3/0/2", "kind": "setpoint"}
        if thermostat.dpt != "9.001":
            entry["shift"] = {"dpt": thermostat.dpt, **shift}
            if thermostat.reports_shift:
                entry["shift"]["state_address"] = "3/0/4"
        self.kv = point("9.001", dest="v", src="set", **entry)

    def with_mode(self) -> Room:
        self.kv.put(
            "agent.knx.t.mode", {"address": "3/0/5", "dpt": "20.102", "dest": "mode", "src": "set_mode", "read": False}
        )
        return self

    async def report_every(self, period_s: float) -> None:
        while True:
            self.say(self.thermostat.states())
            await anyio.sleep(period_s)

    @asynccontextmanager
    async def served(self) -> AsyncIterator[Room]:
        async def receive(telegram: Telegram) -> None:
            tasks.start_soon(self._answer, telegram.destination_address.raw, telegram.payload)

        self._wire.send_telegram = receive
        async with anyio.create_task_group() as tasks, running(self.kv):
            await anyio.sleep(6)
            yield self

    async def _answer(self, address: int, request: Any) -> None:
        if isinstance(request, GroupValueRead):
            await anyio.sleep(0.02)
            if self.is_readable and address in self.thermostat.states():
                self.say({address: self.thermostat.states()[address]}, GroupValueResponse)
            return
        if address == MODE:
            await anyio.sleep(self.delay_s)
            await self.change_mode("comfort" if request.value.value == (1,) else "night")
            return
        assert address == COMMAND
        self.writes.append(Datapoint(self.thermostat.dpt).decode(request.value))
        if len(self.writes) not in self.lost:
            await anyio.sleep(self.delay_s)
            self.say(self.thermostat.obey(request.value))
            self.setpoints.append(self.thermostat.setpoint)

    def say(self, values: dict[int, Any], service: Any = GroupValueWrite) -> None:
        for address, value in values.items():
            self._wire.connection.take(Telegram(GroupAddress(address), payload=service(value)))

    def press(self, value: Any) -> None:
        payload = Datapoint(self.thermostat.dpt).encode(value)
        self.say({COMMAND: payload} | self.thermostat.obey(payload))

    async def change_mode(self, mode: str) -> None:
        self.thermostat.change_mode(mode)
        if self.thermostat.sends_changes:
            self.say(self.thermostat.states())
        await anyio.sleep(20)

    async def ask(self, celsius: float, author: str | None = None, wait_s: float = 45) -> tuple[float, str]:
        if author in (SCHEDULE, RESTORE):
            decision = Decision.from_record(self.kv.at("@.commands.knx.t.set"))
            known_manual_change_ids = (decision.manual_change_id,) if decision and decision.manual_change_id else ()
            if author == RESTORE:
                known_manual_change_ids += (RESTORES,)
            author = Mark(Intent.WISH, known_manual_change_ids).on(author)
        self.kv.put("set", celsius, author=author)
        await anyio.sleep(wait_s)
        return self.thermostat.setpoint, self.outcome

    @property
    def outcome(self) -> str:
        return (self.kv.at("@.commands.knx.t.set") or {}).get("last", {}).get("outcome")


def room_with(wire: Wire, dpt: str, has_status: bool, **habits: Any) -> Any:
    return Room(wire, Thermostat(dpt, reports_shift=has_status, **habits)).served()


@every_shift
@pytest.mark.parametrize("habits", [{}, {"step_k": 0.1, "keeps_shift": False}, {"sends_changes": False}], ids=str)
async def test_a_room_gets_its_temperature_by_day_and_night(wire, dpt, has_status, habits):
    async with room_with(wire, dpt, has_status, shift_k=-1, **habits) as room:
        assert await room.ask(22) == (22, "done")
        assert await room.ask(22) == (22, "done")
        assert max(room.setpoints) == 22
        await room.change_mode("night")
        assert await room.ask(18.5) == (18.5, "done")
        await room.change_mode("comfort")
        assert room.thermostat.setpoint in (21, 21.5)
        assert await room.ask(20, SCHEDULE) == (20, "done")
        assert (room.kv.at("v"), room.kv.errors()) == (20, [])


async def test_a_thermostat_that_takes_the_temperature_gets_one_telegram(wire):
    async with room_with(wire, "9.001", False, comfort=7) as room:
        for celsius in (22, 19.3, 7, 21):
            assert await room.ask(celsius) == (celsius, "done")
        assert room.writes == [22, 19.3, 7, 21]


async def test_a_thermostat_that_takes_the_temperature_may_round_and_limit_it(wire):
    class Coarse(Thermostat):
        @property
        def setpoint(self) -> float:
            return min(max(int(self.comfort + 0.5), 16), 26)

    async with Room(wire, Coarse("9.001")).served() as room:
        for wanted, taken in ((21.2, 21), (22.4, 22), (30, 26), (28, 26), (12, 16), (19.7, 20)):
            assert await room.ask(wanted) == (taken, "adjusted")
            assert room.thermostat.comfort == wanted
        assert await room.ask(22.5) in ((22, "adjusted"), (23, "adjusted"))
        assert room.kv.errors() == []


@every_shift
@pytest.mark.parametrize("shift_k", [0, 3])
async def test_a_limit_is_an_adjustment(wire, dpt, has_status, shift_k):
    async with room_with(wire, dpt, has_status, limit_k=3, shift_k=shift_k) as room:
        assert await room.ask(26) == (24, "adjusted")
        assert await room.ask(27) == (24, "adjusted")
        assert room.kv.errors() == []
        assert await room.ask(21) == (21, "done")


@pytest.mark.parametrize("dpt", ["1.007", "6.010"])
async def test_the_nearest_step_is_an_adjustment(wire, dpt):
    async with room_with(wire, dpt, True) as room:
        assert await room.ask(21.1) == (21, "adjusted")
        assert await room.ask(22.4) == (22.5, "adjusted")
        room.writes.clear()
        assert await room.ask(22.4) == (22.5, "adjusted")
        assert (room.writes, room.kv.errors()) == ([], [])


@pytest.mark.parametrize(("given", "real"), [(0.1, 0.5), (0.5, 0.1)])
@pytest.mark.parametrize("has_status", [True, False])
async def test_a_wrong_step_is_corrected(wire, given, real, has_status):
    async with Room(wire, Thermostat(step_k=real, reports_shift=has_status), step=given).served() as room:
        assert await room.ask(23) == (23, "done")
        assert await room.ask(20) == (20, "done")


@every_shift
@pytest.mark.parametrize("author", [SCHEDULE, None])
async def test_a_temperature_waits_for_the_window(wire, dpt, has_status, author):
    async with room_with(wire, dpt, has_status) as room:
        await room.change_mode("frost")
        assert await room.ask(22, author, wait_s=150 if author else 20) == (7, "failed")
        assert room.writes == []
        assert ["frost protection" in message for message in room.kv.errors()] == [True]
        await room.change_mode("comfort")
        assert (room.thermostat.setpoint, room.outcome, room.kv.errors()) == (22, "done", [])


@every_shift
async def test_a_cold_room_can_be_set(wire, dpt, has_status):
    async with room_with(wire, dpt, has_status, comfort=9) as room:
        for celsius in (7, 13):
            assert await room.ask(celsius) == (celsius, "done")


@every_shift
@pytest.mark.parametrize("mode", ["night", "frost"])
async def test_a_control_without_effect_is_put_back(wire, dpt, has_status, mode):
    async with room_with(wire, dpt, has_status, night_celsius=12, frost_celsius=12) as room:
        await room.ask(22)
        await room.change_mode(mode)
        assert await room.ask(18.5, SCHEDULE, wait_s=55) == (12, "failed")
        assert ["does not follow" in message for message in room.kv.errors()] == [True]
        await room.change_mode("comfort")
        assert room.thermostat.setpoint == 22


@pytest.mark.parametrize("dpt", ["1.007", "6.010"])
async def test_a_thermostat_that_moves_the_wrong_way_is_put_back(wire, dpt):
    async with room_with(wire, dpt, True, step_k=-0.5, shift_k=1) as room:
        assert await room.ask(24, SCHEDULE, wait_s=150) == (22, "failed")
        assert ["wrong way" in message for message in room.kv.errors()] == [True]
        assert len(room.writes) <= 4


@every_control
@pytest.mark.parametrize("lost", [1, 2])
async def test_a_lost_telegram_is_made_up_for(wire, dpt, has_status, lost):
    async with room_with(wire, dpt, has_status, shift_k=1) as room:
        room.lost = {lost}
        assert await room.ask(23) == (23, "done")


@every_control
@pytest.mark.parametrize(("delay_s", "shift_k"), [(4, 2), (8, -1)])
async def test_a_slow_thermostat_arrives(wire, dpt, has_status, delay_s, shift_k):
    async with room_with(wire, dpt, has_status, shift_k=shift_k) as room:
        room.delay_s = delay_s
        assert await room.ask(22, wait_s=80) == (22, "done")


@every_control
async def test_a_dead_thermostat_is_an_error(wire, dpt, has_status):
    async with room_with(wire, dpt, has_status) as room:
        room.lost = set(range(100))
        room.is_readable = False
        assert await room.ask(23, wait_s=65) == (21, "failed")
        assert room.kv.at("@.errors.knx.t.x.command")["code"] == "no_answer"


@pytest.mark.parametrize("author", [SCHEDULE, None])
@pytest.mark.parametrize("is_on_the_bus", [True, False])
@pytest.mark.parametrize("after_s", [0.5, 0.62, 0.7])
async def test_a_person_at_the_dial_ends_the_search(wire, author, is_on_the_bus, after_s):
    async with room_with(wire, "1.007", False) as room:
        await room.ask(26, author, wait_s=after_s)
        if is_on_the_bus:
            room.press(False)
        else:
            room.thermostat.shift_k = -2
            room.say(room.thermostat.states())
        writes = len(room.writes)
        await anyio.sleep(120)
        assert (len(room.writes), room.outcome) == (writes, "overruled" if is_on_the_bus else "failed")
        assert ["something else" in message for message in room.kv.errors()] == ([] if is_on_the_bus else [True])
        assert room.kv.at("v") == room.thermostat.setpoint


async def test_a_window_that_opens_during_a_search_only_delays_it(wire):
    async with room_with(wire, "1.007", False) as room:
        await room.ask(25, SCHEDULE, wait_s=0.6)
        await room.change_mode("frost")
        await room.change_mode("comfort")
        assert (room.thermostat.setpoint, max(room.setpoints), room.kv.errors()) == (25, 25, [])


async def test_a_newer_command_turns_a_search_round(wire):
    async with room_with(wire, "1.007", False) as room:
        await room.ask(26, wait_s=0.5)
        assert await room.ask(20) == (20, "done")
        assert max(room.setpoints) < 24


@pytest.mark.parametrize("author", [SCHEDULE, None])
async def test_a_search_is_finished_after_a_restart(wire, author):
    room = Room(wire, Thermostat("1.007", reports_shift=False, mode="night"))
    async with room.served():
        await room.ask(20, author, wait_s=0)
        while not room.setpoints:  # noqa: ASYNC110  # the time is virtual
            await anyio.sleep(0.01)
    assert room.thermostat.setpoint not in (18, 20)
    async with room.served():
        await anyio.sleep(45)
        assert (room.thermostat.setpoint, room.kv.errors()) == (20, [])
