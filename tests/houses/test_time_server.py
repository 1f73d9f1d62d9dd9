"""The power fails just before 12:01, and the host boots hours later with that time. Its time server answers late."""

from __future__ import annotations

import json

import anyio
import pytest

from kvagents.job import runner
from kvagents.job.record import RunEnd
from kvhouse.testing import House, play, run_house

pytestmark = pytest.mark.slow

BOOT_WITH_THE_OLD_TIME = """
    run 15 s
    power off pi
    run 3 h
    clock of pi is 3 h behind
    power on pi
    run 70 s
"""
TIMES_OF_DAY = [
    'during: "12:01-13:00"',
    "while: hour > 12.016 and hour < 13",
    "when: [{becomes: hour > 12.016 and hour < 13}]",
    "while: hour > 12.016 and hour < 13, for: 2 s",
    "when: [{becomes: hour > 12.016 and hour < 13, for: 2 s}]",
    "while: week",
    "when: week, if: value",
]


def house_with_rule(rule: str) -> str:
    return f"""
        hosts pi
        device bus mqtt on pi
        door home.garage on bus
        relay home.lamp on bus
        entry @.about.home.week {{kind: week}}
        set home.week mon-sun 12:01 on, 13:00 off
        entry agent.rules.house.noon {{in: home, zone: UTC, {rule}}}
        agent rules house on pi
    """


@pytest.mark.parametrize("time", TIMES_OF_DAY)
def test_the_old_time_moves_no_door(time: str) -> None:
    play(f"""
        {house_with_rule(time + ", do: {garage: 0}")}
        {BOOT_WITH_THE_OLD_TIME}
        expect 0 writes to home.garage
        clock of pi is right
        run 15 s
        expect 0 writes to home.garage
        expect no errors
    """)


@pytest.mark.parametrize("time", TIMES_OF_DAY)
def test_a_door_moves_on_time_once_the_clock_is_set(time: str) -> None:
    play(f"""
        date 2027-03-01T11:59:00Z
        {house_with_rule(time + ", do: {garage: 0}")}
        run 15 s
        power off pi
        run 60 s
        clock of pi is 60 s behind
        power on pi
        run 20 s
        clock of pi is right
        run 20 s
        expect 0 writes to home.garage
        run 10 s
        expect 1 writes to home.garage
    """)


@pytest.mark.parametrize("behind", ["1 s", "30 min"])
@pytest.mark.parametrize("time", TIMES_OF_DAY)
def test_a_door_is_not_moved_late_when_the_wait_ends(time: str, behind: str) -> None:
    error = "missed" if time.startswith("when") else "not_moved"
    play(f"""
        {house_with_rule(time + ", do: {garage: 0}")}
        run 15 s
        power off pi
        run 30 min
        clock of pi is {behind} behind
        power on pi
        run 20 s
        clock of pi is right
        run 20 s
        expect 0 writes to home.garage
        expect error {error} at rules.house
    """)


def test_a_lamp_does_not_wait_for_the_time_server() -> None:
    play(f"""
        {house_with_rule('during: "12:01-16:00", do: {lamp: true}')}
        {BOOT_WITH_THE_OLD_TIME}
        expect real home.lamp = true
    """)


@pytest.mark.parametrize("time", ['during: "12:01-16:00"', "while: hour > 12.016 and hour < 16"])
def test_a_safety_rule_on_a_door_does_not_wait_for_the_time_server(time: str) -> None:
    play(f"""
        {house_with_rule(time + ", level: safety, do: {garage: 100}")}
        {BOOT_WITH_THE_OLD_TIME}
        expect 1 writes to home.garage
    """)


def test_the_old_time_starts_no_event() -> None:
    event = "UID:a DTSTART:20270301T120100Z DURATION:PT1H SUMMARY:Sauna"
    source = "\r\n".join(["BEGIN:VCALENDAR", "BEGIN:VEVENT", *event.split(), "END:VEVENT", "END:VCALENDAR"])
    play(f"""
        hosts pi
        entry agent.cal.house.family {{dest: home.cal, zone: UTC}}
        entry agent.cal.house.family.sauna {{match: Sauna, dest: home.sauna, value: true, else: false}}
        entry home.cal.local.a {json.dumps(source)}
        agent cal house on pi
        {BOOT_WITH_THE_OLD_TIME}
        expect home.sauna = false
        clock of pi is right
        run 35 s
        expect home.sauna = false
        expect no errors
    """)


def test_the_old_time_starts_no_job(tmp_path, monkeypatch) -> None:
    starts = []
    (tmp_path / "task").touch(0o755)

    async def run_program(*args, **options) -> RunEnd:
        starts.append(round(anyio.current_time() / 60))
        return RunEnd(None, 0)

    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.load({"agent.job.house.one": {"program": "task", "zone": "UTC", "at": ["12:01", "15:03"]}})
        await house.add_agent("job", "house", "pi", programs=tmp_path)
        await anyio.sleep(15)
        house.power_off("pi")
        await anyio.sleep(3 * 3600)
        house.place("pi").clock_error_s = -3 * 3600
        await house.power_on("pi")
        await anyio.sleep(70)
        house.place("pi").clock_error_s = 0
        await anyio.sleep(120)

    monkeypatch.setattr(runner, "run_program", run_program)
    run_house(story)
    assert starts == [183]
