"""The agent against wallboxes with the bad habits of real ones, in virtual time."""

from contextlib import asynccontextmanager
from dataclasses import make_dataclass
from datetime import timedelta
from functools import wraps

import anyio
import pytest
from ocpp.charge_point import snake_to_camel_case
from ocpp.messages import get_validator
from ocpp.v16 import call

from kvagents.ocpp.messages import lasting_profile, time_text, transaction_use
from kvagents.ocpp.rpc import NoAnswer
from kvagents.ocpp.simulated import HABITS, Wallbox
from kvhouse.testing import run_house
from kvhouse.testing.observe import open_errors
from kvnode.cli.processes.ports import free_port
from kvnode.data.clock import SYSTEM

pytestmark = pytest.mark.slow

OPTIONAL = ("GetConfiguration", "ChangeConfiguration", "ClearChargingProfile", "TriggerMessage")


class Box(Wallbox):
    """Checks each request against OCPP's schemas, and records it with the limit that it found."""

    def __init__(self, *habits, ignores=(), refuses=(), every_s=10):
        super().__init__("garage", "secret", every_s, habits)
        self.ignores, self.refuses, self.asked, self.limits = ignores, refuses, [], []

    def answer(self, action, given):
        get_validator(2, action, "1.6").validate(snake_to_camel_case(given))
        self.asked.append(action)
        self.limits.append(self.limit(SYSTEM.now()))
        if action in self.ignores:
            raise NoAnswer
        return {"status": "Rejected"} if action in self.refuses else super().answer(action, given)

    async def report(self, peer):
        self.peer = peer
        await super().report(peer)


class Garage:
    def __init__(self, house, kv, tasks, box, port):
        self.house, self.kv, self._tasks, self._box, self._port = house, kv, tasks, box, port

    def cut(self):
        if hasattr(self, "_line"):
            self._line.cancel()

    async def dial(self):
        """Cut the box's connection, if it has one, and let it dial."""
        self.cut()
        self._line = anyio.CancelScope()
        self._tasks.start_soon(self._run, self._line)
        await anyio.sleep(3)

    async def _run(self, line):
        with line:
            await self._box.run("127.0.0.1", self._port)

    async def limit(self, current):
        return (await self.kv.command("car.limit", current, timeout=30)).is_carried_out

    async def get(self, part):
        return (await self.kv.get(f"car.{part}")).value

    async def errors(self):
        return {path.rpartition(".")[2]: record.message for path, record in (await open_errors(self.kv)).items()}


@asynccontextmanager
async def garage_with(house, box, **attributes):
    await house.add_host("pi")
    port = free_port()
    await house.load({"agent.ocpp.cars": {"listen": f"127.0.0.1:{port}", "id": "garage", "dest": "car", **attributes}})
    secrets = (await house.add_agent("ocpp", "cars", "pi")).data / "secrets.yaml"
    secrets.parent.mkdir(parents=True, exist_ok=True)
    secrets.write_text("garage: {password: secret}")
    secrets.chmod(0o600)
    await anyio.sleep(5)
    async with anyio.create_task_group() as tasks, house.client() as kv:
        garage = Garage(house, kv, tasks, box, port)
        await garage.dial()
        yield garage
        tasks.cancel_scope.cancel()


def in_a_house(story):
    @wraps(story)
    def test(**arguments):
        run_house(lambda house: story(**arguments | {"house": house}))

    return test


@pytest.fixture
def house():
    """Stands for the house that `in_a_house` makes."""


def power(watts, age_s):
    sample = {"measurand": "Power.Active.Import", "value": str(watts)}
    return {"timestamp": time_text(SYSTEM.now() - timedelta(seconds=age_s)), "sampled_value": [sample]}


@pytest.mark.parametrize(
    "habits",
    [
        *([habit] for habit in HABITS if habit != "disobeys"),
        ["old-profile", "level-zero"],
        ["wrong-clock", "no-interval"],
    ],
    ids="+".join,
)
@in_a_house
async def test_the_limit_holds(house, habits):
    box = Box(*habits)
    async with garage_with(house, box, remote_start=True) as garage:
        assert box.asked[0] == "SetChargingProfile"
        assert await garage.limit(8)
        await anyio.sleep(90)
        assert (box.current, await garage.get("power")) == (8, 8 * 690)
        is_lasting = "no-absolute" in habits or "wrong-clock" in habits
        assert set(await garage.errors()) == ({"safe_current"} if is_lasting else set())
        assert await garage.limit(10)
        assert box.current == 10
        house.program("ocpp/cars").kill()
        await anyio.sleep(181)
        assert box.current == (10 if is_lasting else 6)


@pytest.mark.parametrize("how", [{}, {"ignores": ["ClearChargingProfile"]}, {"refuses": ["GetConfiguration"]}])
@in_a_house
async def test_an_old_profile_gives_way_without_any_reading(house, how):
    box = Box("old-profile", every_s=1000, **how)
    async with garage_with(house, box):
        await anyio.sleep(5)
        assert box.current == 6


@in_a_house
async def test_a_box_that_ignores_everything_optional_is_limited_at_once(house):
    box = Box(ignores=OPTIONAL)
    async with garage_with(house, box) as garage:
        assert box.current == 6
        for current in range(7, 17):
            assert (await garage.kv.command("car.limit", current, timeout=8)).is_carried_out
            await anyio.sleep(7)
        assert await garage.errors() == {}


@in_a_house
async def test_a_paused_car_stays_paused_across_a_reconnection(house):
    box = Box()
    async with garage_with(house, box) as garage:
        assert await garage.limit(0)
        box.limits.clear()
        await garage.dial()
        await anyio.sleep(30)
        assert "GetConfiguration" in box.asked[-len(box.limits) :]
        assert set(box.limits) == {0}


@in_a_house
async def test_a_profile_that_appears_later_is_cleared(house):
    box = Box()
    async with garage_with(house, box) as garage:
        box.store(lasting_profile(16, "A") | transaction_use(8, None) | {"charging_profile_id": 3001})
        assert box.current == 16
        await anyio.sleep(40)
        assert (box.current, await garage.errors()) == (6, {})


@in_a_house
async def test_a_box_that_disobeys_is_stopped_until_the_car_is_unplugged(house):
    box = Box("disobeys")
    async with garage_with(house, box, remote_start=True) as garage:
        await anyio.sleep(25)
        assert await garage.errors() == {"obedience": "garage gives 16 A at a limit of 6 A"}
        await anyio.sleep(40)
        assert box.current == 0
        box.state = "Preparing"
        await garage.dial()
        assert not await garage.limit(8)
        await anyio.sleep(60)
        assert box.current == 0
        assert "stopped until the car is unplugged" in (await garage.errors())["obedience"]
        box.state = "Available"
        await anyio.sleep(15)
        assert "obedience" not in await garage.errors()
        box.state = "Preparing"
        await anyio.sleep(15)
        assert box.state == "Charging"


@in_a_house
async def test_a_box_that_does_not_even_stop_is_an_error(house):
    box = Box("disobeys", refuses=["RemoteStopTransaction"])
    async with garage_with(house, box) as garage:
        await anyio.sleep(90)
        assert "switch it off" in (await garage.errors())["obedience"]


@in_a_house
async def test_the_stop_names_the_transaction(house):
    class Strict(Box):
        def answer(self, action, given):
            if given.get("transaction_id", started["transaction_id"]) != started["transaction_id"]:
                return {"status": "Rejected"}
            return super().answer(action, given)

    box, started = Strict("disobeys"), {"transaction_id": None}
    async with garage_with(house, box):
        started = await box.peer.demand(call.StartTransaction(1, "card", 0, time_text(SYSTEM.now())))
        await anyio.sleep(70)
        assert box.state == "Finishing"


@in_a_house
async def test_watts_are_converted_anew_for_a_car_with_one_phase(house):
    class Watts(Box):
        phases = 1

        def answer(self, action, given):
            schedule = given.get("cs_charging_profiles", {}).get("charging_schedule")
            if schedule and schedule["charging_rate_unit"] != "W":
                return {"status": "Rejected"}
            for period in schedule["charging_schedule_period"] if schedule else ():
                period["limit"] //= 230
            return super().answer(action, given)

    box = Watts()
    async with garage_with(house, box) as garage:
        await anyio.sleep(40)
        assert (box.current, await garage.errors()) == (6, {})


@in_a_house
async def test_a_phase_switch_without_effect_is_an_error(house):
    class Fixed(Box):
        phases = 3

    async with garage_with(house, Fixed(), switch_phases=True) as garage:
        await garage.kv.command("car.phases", 1)
        await anyio.sleep(200)
        assert set(await garage.errors()) == {"phase_switch"}


@in_a_house
async def test_a_start_needs_a_limit_and_is_repeated(house):
    box = Box("needs-start", refuses=["SetChargingProfile", "RemoteStartTransaction"])
    async with garage_with(house, box, remote_start=True) as garage:
        await anyio.sleep(40)
        assert "RemoteStartTransaction" not in box.asked
        assert "turn on smart charging" in (await garage.errors())["safe_current"]
        box.refuses.remove("SetChargingProfile")
        await anyio.sleep(15)
        assert "does not start" in (await garage.errors())["start"]
        box.refuses.clear()
        await anyio.sleep(45)
        assert box.current == 6
        assert "start" not in await garage.errors()


@in_a_house
async def test_a_box_without_readings_gets_a_warning(house):
    async with garage_with(house, Box("no-interval", "ignores-triggers")) as garage:
        await anyio.sleep(100)
        assert "its limit cannot be checked" in (await garage.errors())["readings"]


@in_a_house
async def test_without_a_timeout_all_profiles_last(house):
    box = Box("no-absolute")
    async with garage_with(house, box, timeout=0) as garage:
        assert (box.current, await garage.errors()) == (6, {})


@in_a_house
async def test_a_box_that_reboots_on_the_same_connection_gets_its_limit_again(house):
    box = Box()
    async with garage_with(house, box):
        box.profiles, box.schedule = [], None
        await box.peer.demand(call.BootNotification("model", ""))
        await anyio.sleep(1)
        assert (box.current, box.asked.count("ChangeConfiguration")) == (6, 4)


@in_a_house
async def test_a_fault_of_the_whole_box_is_an_error(house):
    box = Box()
    async with garage_with(house, box) as garage:
        await box.peer.demand(call.StatusNotification(0, "GroundFailure", "Faulted"))
        await box.peer.demand(call.StatusNotification(1, "NoError", "SuspendedEV"))
        await anyio.sleep(3)
        assert "GroundFailure" in (await garage.errors())["fault"]
        await box.peer.demand(call.StatusNotification(0, "NoError", "Available"))
        await anyio.sleep(3)
        assert (await garage.errors(), await garage.get("connected")) == ({}, True)


@in_a_house
async def test_queued_readings_are_not_present_ones(house):
    box = Box("no-interval", "ignores-triggers")
    async with garage_with(house, box) as garage:
        await box.peer.demand(call.MeterValues(1, [power(4000, 0), power(11000, 600)]))
        for age_s in range(600, 40, -10):
            await box.peer.demand(call.MeterValues(1, [power(11000, age_s)]))
            await anyio.sleep(0.5)
            assert await garage.get("power") == 4000
        assert await garage.errors() == {}


@pytest.mark.parametrize("habits", [(), ("ignores-triggers",)], ids=str)
@in_a_house
async def test_a_total_from_before_an_outage_is_not_fresh(house, habits):
    box = Box(*habits)
    async with garage_with(house, box) as garage:
        await anyio.sleep(30)
        garage.cut()
        await anyio.sleep(60)
        box.energy_wh = 20_000
        box.state = "Finishing"
        await garage.dial()
        await anyio.sleep(30)
        energy = await garage.kv.point("car.energy")
        assert energy.verdict.is_fresh == (not habits)
        assert habits or energy.reading.value == 20


@in_a_house
async def test_the_total_is_read_once_more_when_the_car_stops(house):
    box = Box()
    async with garage_with(house, box) as garage:
        await anyio.sleep(30)
        box.energy_wh = 20_000
        box.state = "Finishing"
        await anyio.sleep(30)
        assert await garage.get("energy") == 20


@in_a_house
async def test_routine_messages_get_valid_answers(house):
    box = Box()
    async with garage_with(house, box):
        for action in (
            *("Heartbeat", "Authorize", "DataTransfer", "StartTransaction", "StopTransaction", "MeterValues"),
            *("FirmwareStatusNotification", "DiagnosticsStatusNotification", "SecurityEventNotification"),
            *("LogStatusNotification", "SignedFirmwareStatusNotification", "SignCertificate", "StatusNotification"),
        ):
            replies = []
            handle = box.peer._handle

            async def record(message, handle=handle, replies=replies):
                replies.append(message)
                await handle(message)

            box.peer._handle = record
            await box.peer.demand(make_dataclass(action, ["vendor_field"])(1))
            [result] = [message for message in replies if message.message_type_id == 3]
            get_validator(3, action, "1.6").validate(result.payload)


@in_a_house
async def test_a_clock_that_is_ahead_does_not_hold_the_car_at_the_safe_current(house):
    box = Box()
    box.behind = timedelta(hours=-2)
    async with garage_with(house, box) as garage:
        assert await garage.limit(10)
        await anyio.sleep(15)
        assert box.current == 10
        assert "has a wrong clock" in (await garage.errors())["safe_current"]


@pytest.mark.parametrize(
    ("sign", "words"),
    [("queue", "gave 16 A"), ("total", "charged 1.8 kWh"), ("status", "charged"), ("none", None)],
)
@in_a_house
async def test_an_excess_after_a_power_cut_is_reported(house, sign, words):
    box = Box(every_s=5)

    async def restart(sign):
        garage.cut()
        await anyio.sleep(10)
        profiles = box.profiles
        box.power_on()
        if sign == "queue":
            box._queued.append(power(16 * 690, 300))
        if sign == "total":
            box.energy_wh += 1800
        if sign == "status":
            box.has_meter = False
        else:
            box._keep(profiles)
        await garage.dial()
        await anyio.sleep(40)

    async with garage_with(house, box, fail_safe=0) as garage:
        assert await garage.limit(0)
        await anyio.sleep(10)
        assert await garage.errors() == {}
        await restart(sign)
        assert box.current == 0
        if words:
            assert (await garage.errors())["restart"].startswith(f"garage {words} at a limit of 0 A after a restart")
            await restart("none")
        assert await garage.errors() == {}
