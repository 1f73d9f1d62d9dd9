"""An input that writes to a command path moves its device at each press, and at no other time."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

BUSES = ["gpio", "knx", "mqtt", "modbus"]
PATHS = ["home.fan.set", "home.set.fan", "orders.fan"]


def house(bus: str, path: str = "home.fan.set") -> str:
    return f"""
        hosts pi attic
        device box gpio on attic
        relay home.fan on box {{src: {path}}}
        device wall {bus} on pi
        contact key on wall {{dest: {path}, kind: switch}}
        run 10 s
    """


def pressed_and_undone(bus: str, path: str = "home.fan.set") -> str:
    return f"""
        {house(bus, path)}
        expect 0 writes to home.fan
        turn key true
        within 5 s expect real home.fan = true
        set home.fan false
        run 2 s
        expect real home.fan = false
    """


WORKS_AGAIN = """
    expect 2 writes to home.fan
    set home.fan true
    turn key false
    within 5 s expect real home.fan = false
"""


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("bus", BUSES)
def test_a_later_command_lasts(bus, path):
    play(pressed_and_undone(bus, path) + "run 11 min" + WORKS_AGAIN + "expect no errors")


@pytest.mark.parametrize(
    "fault",
    [
        "restart wall",
        "kill wall\nstart wall",
        "restart node@pi",
        "power off wall\nrun 2 min\npower on wall",
        "power off pi\nrun 2 min\npower on pi",
        "cut pi from attic\nrun 2 min\nheal",
    ],
    ids=["restart", "crash", "node", "device", "host", "split"],
)
@pytest.mark.parametrize("bus", BUSES)
def test_a_fault_repeats_no_press(bus, fault):
    fault = "\n".join(line if "power" in line else line.replace("wall", f"{bus}/wall") for line in fault.split("\n"))
    play(pressed_and_undone(bus) + fault + "\nrun 70 s" + WORKS_AGAIN)


@pytest.mark.parametrize("entry", ["agent.{bus}.wall.key", "agent.gpio.box.home_fan"], ids=["switch", "device"])
@pytest.mark.parametrize("path", ["home.fan.set", "orders.fan"])
@pytest.mark.parametrize("bus", BUSES)
def test_disabling_and_enabling_repeats_no_press(bus, path, entry):
    entry = entry.format(bus=bus)
    play(f"""
        {pressed_and_undone(bus, path)}
        run 90 s
        change {entry} {{enabled: false}}
        run 20 s
        change {entry} {{enabled: true}}
        run 70 s
        expect real home.fan = false
        set home.fan true
        turn key false
        within 5 s expect real home.fan = false
    """)


@pytest.mark.parametrize("bus", BUSES)
def test_a_switch_that_has_moved_while_its_agent_was_away_commands_nothing(bus):
    play(f"""
        {house(bus)}
        stop {bus}/wall
        turn key true
        run 2 min
        start {bus}/wall
        run 70 s
        expect 0 writes to home.fan
    """)


@pytest.mark.parametrize("bus", BUSES)
def test_a_device_that_is_added_later_ignores_the_position_of_its_switch(bus):
    play(f"""
        hosts pi
        device wall {bus} on pi
        contact key on wall {{dest: home.fan.set, kind: switch}}
        run 5 s
        turn key true
        run 2 min
        restart {bus}/wall
        run 5 s
        expect home.fan.set = true
        device box gpio on pi
        relay home.fan on box
        run 11 min
        expect 0 writes to home.fan
        set home.fan true
        turn key false
        within 5 s expect real home.fan = false
    """)


@pytest.mark.parametrize("path", PATHS)
def test_a_command_is_not_rated_as_a_reading_of_the_switch(path):
    play(pressed_and_undone("knx", path) + f"stop knx/wall\nexpect {path} is fresh")


def test_a_knx_button_that_repeats_its_value_acts_again():
    play(pressed_and_undone("knx") + "turn key true\nexpect real home.fan = true")


def test_a_button_of_the_same_agent_and_a_second_one_share_a_device():
    play("""
        hosts pi
        device box gpio on pi
        relay home.fan on box
        contact one on box {dest: home.fan.set}
        contact two on box {dest: home.fan.set}
        run 10 s
        turn one true
        expect real home.fan = true
        turn two true
        turn two false
        restart gpio/box
        run 10 s
        expect real home.fan = false
        expect no errors
    """)


def test_a_table_may_leave_out_the_release():
    play("""
        hosts pi
        device box gpio on pi
        relay home.fan on box
        device wall modbus on pi
        contact key on wall {dest: home.fan.set, table: {"true": true}}
        run 2 min
        press key
        run 5 s
        expect real home.fan = true
        set home.fan false
        run 2 min
        press key
        run 5 s
        expect real home.fan = true
    """)


@pytest.mark.parametrize("bus", BUSES)
def test_a_reading_that_is_only_named_like_a_command_path_stays_one(bus):
    play(f"""
        hosts pi
        device panel {bus} on pi
        contact home.alarm.set on panel {{kind: switch}}
        run 10 s
        expect home.alarm.set = false
        expect home.alarm.set is fresh
        expect @.sources.home.alarm.set has {{agent: {bus}/panel}}
        turn home.alarm.set true
        within 5 s expect home.alarm.set = true
    """)


def test_a_sensor_that_an_output_follows_stays_a_reading():
    play("""
        hosts pi
        device box gpio on pi
        device panel knx on pi
        contact home.door on panel {kind: open}
        turn home.door true
        relay home.signal on box {src: home.door}
        run 10 s
        expect real home.signal = true
        expect @.sources.home.door has {agent: knx/panel}
    """)


def test_a_switch_is_a_reading_again_when_no_device_takes_its_commands():
    play("""
        hosts pi
        device box gpio on pi
        relay home.fan on box {src: home.key}
        contact home.key on box
        run 10 s
        turn home.key true
        set home.fan false
        change agent.gpio.box.home_fan {src: true}
        run 10 s
        expect @.sources.home.key has {agent: gpio/box}
        expect home.key = true
        expect real home.fan = false
    """)
