"""Controllers allow for the time without power, and keep what another host has seen. The house starts at 12:00 UTC."""

from __future__ import annotations

import json
from datetime import timedelta

import anyio
import pytest

from kvagents.job import runner
from kvagents.job.record import RunEnd
from kvhouse.testing import House, play, run_house
from kvhouse.testing.house import NOON
from kvhouse.testing.observe import look_at

pytestmark = pytest.mark.slow

CLOCKS_AT_BOOT = ["3 h behind", "1970-01-01"]
SITE = """
    device plc modbus on pi
    sensor grid.power on plc {heartbeat: 3}
    relay washer.on on plc
    entry agent.ems.home {dest: energy, zone: UTC}
    entry agent.ems.home.grid {type: grid, at: grid}
    entry agent.ems.home.washer {type: load, at: washer, profile: [500], by: "12:10", paths: {set.on: washer.on}}
"""


def power_cut(clock: str) -> str:
    return f"power off pi\nrun 3 h\nclock of pi is {clock}\npower on pi\nrun 20 s\nclock of pi is right"


@pytest.mark.parametrize("clock", CLOCKS_AT_BOOT)
def test_an_event_that_ended_without_power_is_over(clock: str) -> None:
    event = "UID:a DTSTART:20270301T110000Z DURATION:PT2H SUMMARY:Sauna"
    source = "\r\n".join(["BEGIN:VCALENDAR", "BEGIN:VEVENT", *event.split(), "END:VEVENT", "END:VCALENDAR"])
    play(f"""
        hosts pi
        entry agent.cal.house.family {{dest: home.cal, zone: UTC}}
        entry agent.cal.house.family.sauna {{match: Sauna, dest: home.sauna, value: true, else: false}}
        entry home.cal.local.a {json.dumps(source)}
        agent cal house on pi
        within 5 s expect home.sauna = true
        {power_cut(clock)}
        within 35 s expect home.sauna = false
    """)


@pytest.mark.parametrize("clock", CLOCKS_AT_BOOT)
def test_the_run_of_a_load_is_over_after_a_long_power_cut(clock: str) -> None:
    play(f"""
        hosts pi
        {SITE}
        entry washer.request true
        agent ems home on pi
        within 30 s expect real washer.on = true
        run 10.5 min
        {power_cut(clock)}
        within 15 s expect real washer.on = false
    """)


@pytest.mark.parametrize("clock", CLOCKS_AT_BOOT)
def test_a_pump_that_was_switched_by_hand_is_left_alone_for_two_hours(clock: str) -> None:
    play(f"""
        date 2027-01-11T09:00+00:00
        hosts pi
        entry flat.outside -5
        entry flat.boiler.out 22
        entry flat.rooms.pump false
        entry agent.heat.flat {{dest: flat.heating, outside: flat.outside, zone: UTC}}
        entry agent.heat.flat.rooms {{type: circuit, at: flat.rooms, max_age: 1d}}
        entry agent.heat.flat.boiler {{type: boiler, at: flat.boiler, max_age: 1d}}
        agent heat flat on pi
        within 99 s expect error heating at heat.flat.rooms
        restart heat/flat
        run 25 s
        expect error heating at heat.flat.rooms
        entry flat.rooms.set.pump false
        {power_cut(clock)}
        within 20 s expect flat.rooms.set.pump = true
    """)


@pytest.fixture
def starts(tmp_path, monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """The times at which the program ``task`` has run."""
    times = []
    (tmp_path / "task").touch(0o755)

    async def run_program(*_, **__) -> RunEnd:
        times.append(anyio.current_time())
        return RunEnd(None, 0)

    monkeypatch.setattr(runner, "run_program", run_program)
    return times


@pytest.mark.parametrize("clock_error_s", [0, -3000, -NOON.timestamp()])
def test_the_interval_of_a_job_includes_the_time_without_power(starts, tmp_path, clock_error_s) -> None:
    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.load({"agent.job.house.one": {"program": "task", "interval": 3200}})
        await house.add_agent("job", "house", "pi", programs=tmp_path)
        await anyio.sleep(10)
        house.power_off("pi")
        await anyio.sleep(3000)
        house.place("pi").clock_error_s = clock_error_s
        await house.power_on("pi")
        await anyio.sleep(90)
        house.place("pi").clock_error_s = 0
        await anyio.sleep(120)

    run_house(story)
    assert starts == pytest.approx([0, 3200], abs=1)


async def two_hosts(house: House, kind: str, entries: dict, **options) -> None:
    house.add_router()
    for host in ("attic", "cellar"):
        await house.add_host(host)
    await house.load(entries)
    for host in ("attic", "cellar"):
        await house.add_agent(kind, "house", host, **options)


async def standby_starts_first(house: House) -> None:
    """The lead runs alone from 20 s to 200 s, and the standby until 320 s."""
    await anyio.sleep_until(20)
    house.power_off("cellar")
    await anyio.sleep_until(200)
    house.power_off("attic")
    await house.power_on("cellar")
    await anyio.sleep_until(320)
    await house.power_on("attic")
    await anyio.sleep_until(410)


def test_a_job_that_ran_while_the_standby_was_off_is_not_missed(starts, tmp_path) -> None:
    async def story(house: House):
        job = {"program": "task", "zone": "UTC", "at": "12:01", "late": 0}
        await two_hosts(house, "job", {"agent.job.house.one": job}, programs=tmp_path)
        await standby_starts_first(house)
        async with house.client() as kv:
            return (await kv.get("@.jobs.house.one")).value, (await look_at(house, "cellar")).errors

    record, errors = run_house(story)
    assert (len(starts), record["runs"], errors) == (1, 1, {})
    assert record["started"] - NOON < timedelta(seconds=61)


def test_the_energy_that_two_hosts_have_booked_in_turn_adds_up() -> None:
    async def story(house: House) -> float:
        site = {
            "agent.ems.house": {"dest": "energy", "zone": "UTC"},
            "agent.ems.house.grid": {"type": "grid", "at": "grid", "max_age": {"power": None}},
            "grid.power": 3600,
        }
        await two_hosts(house, "ems", site)
        await standby_starts_first(house)
        async with house.client() as kv:
            return (await kv.get("energy.accounts.today")).value["accounts"]["import"]["energy"]

    booked_s = run_house(story) * 1000
    assert 320 < booked_s <= 410


def test_a_message_that_waited_on_the_lead_outlives_a_standby_that_starts_first() -> None:
    play("""
        hosts attic cellar
        router
        device phone notify on attic
        agent notify phone on cellar
        inbox home.notify on phone {quiet: "11:00..12:02", zone: UTC, errors: false}
        run 16 s
        power off cellar
        send home.notify The washing is done
        run 5 s
        power off attic
        power on cellar
        run 40 s
        power on attic
        run 80 s
        expect 1 write to home.notify
    """)


def test_two_rules_keep_their_own_delays_across_a_boot_in_1970() -> None:
    play("""
        hosts pi
        set home.hall.motion true
        set home.bath.motion true
        entry agent.rules.house.a {in: home.hall, while: motion, linger: 5 min, do: {lamp: true}, else: {lamp: false}}
        entry agent.rules.house.b {in: home.bath, while: motion, linger: 5 min, do: {lamp: true}, else: {lamp: false}}
        agent rules house on pi
        run 10 s
        set home.hall.motion false
        run 3 min
        set home.bath.motion false
        run 10 s
        power off pi
        run 10 s
        clock of pi is 1970-01-01
        power on pi
        run 20 s
        clock of pi is right
        run 70 s
        expect home.hall.lamp = true
        within 20 s expect home.hall.lamp = false
        run 170 s
        expect home.bath.lamp = true
        within 20 s expect home.bath.lamp = false
    """)
