"""``kv rename`` and edits of controllers, in a house that is busy."""

from __future__ import annotations

from itertools import groupby

import pytest

from kvhouse.testing import play, twin
from tests.houses.test_planted_bugs import Bug, plant, returns

pytestmark = pytest.mark.slow

BATH = """
    hosts pi
    device bus BUS on pi
    contact home.bath.window on bus
    setpoint home.bath.goal on bus
    relay home.bath.main on bus
    relay home.bath.lamp on bus
    relay home.bath.fan on bus
    relay home.bath.valve on bus
    relay home.bath.heater on bus {fail_safe: false}
    entry agent.rules.house.airing {in: home.bath, while: window, do: {goal: 12}, else: {restore: goal}}
    entry agent.rules.house.leak {in: home.bath, while: window, level: safety, do: {main: false}}
    entry agent.rules.house.light {in: home.bath, while: window, do: {lamp: true, fan: true}}
    entry agent.rules.house.rinse {in: home.bath, when: window, if: value, do: [{valve: true}, 60 s, {valve: false}]}
    agent rules house on pi
    run 10 s
    set home.bath.goal 21
    set home.bath.main true
    turn home.bath.window true
    run 10 s
    set home.bath.lamp false
    hold home.bath.fan false for 50 s
    set home.bath.heater true for 50 s
    run 5 s
    RENAME
    run until 62 s
    expect real home.bath.goal = 12
    expect real home.bath.main = false
    expect real home.bath.fan = false
    expect real home.bath.heater = true
    run 50 s
    turn home.bath.window false
    run 20 s
    expect real home.bath.goal = 21
    expect no errors
"""
CONTROLLED = """
    hosts pi
    device plc modbus on pi
    sensor home.grid.power on plc {heartbeat: 3}
    sensor home.bath.temp on plc
    relay home.washer.on on plc {fail_safe: false}
    relay home.boiler.fire on plc {fail_safe: false}
    relay home.battery.closed on plc {fail_safe: false, src: home.battery.set.relay}
    setpoint home.bath.valve on plc {fail_safe: 0, flash: false}
    entry home.outside 0
    entry home.boiler.out 25
    entry home.pack.current 0
    entry home.pack.cell.1 3.3
    entry home.pack.temperature.1 20
    entry agent.ems.house {dest: home.energy, zone: UTC}
    entry agent.ems.house.grid {type: grid, at: home.grid}
    entry agent.ems.house.wash {type: load, at: home.washer, profile: [9], by: "12:10", paths: {set.on: home.washer.on}}
    entry agent.schedule.house {buy: 0.3}
    entry agent.heat.house {dest: home.heating, outside: home.outside, zone: UTC}
    entry agent.heat.house.boiler {type: boiler, at: home.boiler, rest: 60, paths: {set.on: home.boiler.fire}}
    entry agent.heat.house.rooms {type: circuit, at: home.radiators}
    entry agent.battery.house {at: home.battery, sensors: home.pack, cells: 1, amp_hours: 200, max_age: 1h}
    entry agent.pid.house.bath {input: home.bath.temp, goal: 22, output: home.bath.valve, kp: 20}
    agent ems house on pi
    agent schedule house on pi
    agent heat house on pi
    agent battery house on pi
    agent pid house on pi
    set home.washer.request true
    turn home.bath.temp 20
"""
RENAMES = {
    "once": "rename all rooms\nexpect home.bath_.goal = 12",
    "twice": "rename all rooms\nrename all rooms",
    "without the rules": "kill rules/house\nrename all rooms\nrename all rooms\nstart rules/house",
    "before a crash": "rename all rooms\nrun 4 s\nkill rules/house\nstart rules/house",
}


def changes(text: str) -> dict[str, list]:
    channels = play(text).channels
    return {path: [value for value, _ in groupby(move.value for move in channels[path].moves)] for path in channels}


@pytest.mark.parametrize("how", RENAMES)
@pytest.mark.parametrize("bus", ["mqtt", "modbus"])
def test_a_room_is_renamed_with_its_loans_holds_and_runs(bus: str, how: str) -> None:
    story = BATH.replace("BUS", bus)
    assert changes(story.replace("RENAME", RENAMES[how])) == changes(story.replace("RENAME", ""))


def test_without_a_safety_hold_the_rules_of_a_room_are_only_suspended() -> None:
    lines = BATH.replace("BUS", "mqtt").splitlines()
    story = "\n".join(line for line in lines if "level: safety" not in line and "main = false" not in line)
    assert changes(story.replace("RENAME", RENAMES["once"])) == changes(story.replace("RENAME", ""))


def test_the_last_press_of_a_button_without_a_driver_is_not_repeated() -> None:
    play("""
        hosts pi
        device bus mqtt on pi
        action home.den.feeder on bus
        entry @.about.home.den.button {kind: button}
        entry agent.rules.house.feed {in: home.den, when: button, do: {feeder: true}}
        agent rules house on pi
        run 10 s
        set home.den.button single
        run 10 s
        stop rules/house
        rename all rooms
        start rules/house
        run 10 s
        expect 1 write to home.den.feeder
    """)


def test_an_edit_of_each_controller_changes_nothing() -> None:
    assert list(twin.findings(twin.Story.parse(CONTROLLED), ["controllers-edited"])) == []


@pytest.mark.proof
def test_the_twin_catches_a_controller_that_hands_nothing_on(monkeypatch: pytest.MonkeyPatch) -> None:
    plant(Bug(0, "", {"kvagents.energy.kind.EnergyKind.hand_on": returns(False)}), monkeypatch)
    assert "home.boiler.fire" in str(list(twin.findings(twin.Story.parse(CONTROLLED), ["controllers-edited"])))


def test_controllers_drive_on_through_a_rename_and_a_boiler_starts_again() -> None:
    before = changes(f"{CONTROLLED}\nrun 60 s")
    after = changes(f"{CONTROLLED}\nrun 41 s\nrename all rooms\nrun 150 s\nexpect no errors")
    assert after == before | {"home.boiler.fire": [False, True, False, True, False]}
