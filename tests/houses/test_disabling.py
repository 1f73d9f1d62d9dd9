"""Disabling or deleting an output, and bringing it back, sends nothing old. A disabled one keeps its facts."""

from __future__ import annotations

import pytest

from kvhouse.testing import play
from kvhouse.testing.scenario import ScenarioError

pytestmark = pytest.mark.slow

EACH_BUS = pytest.mark.parametrize("bus", ["gpio", "knx", "mqtt", "modbus"])
EACH_ENTRY = pytest.mark.parametrize("entry", ["agent.{bus}.bus", "agent.{bus}.bus.home_oven"])


def house(bus: str) -> str:
    return f"""
        hosts attic
        device bus {bus} on attic
        relay home.oven on bus {{kind: switch}}
        run 20 s
    """


def switched(entry: str, bus: str, *, on: bool) -> str:
    return f"change {entry.format(bus=bus)} {{enabled: {str(on).lower()}}}\nrun 3 s"


@EACH_BUS
@EACH_ENTRY
@pytest.mark.parametrize("meanwhile", ["", "restart {bus}/bus\nrun 15 s", "run 5 min"])
def test_a_finished_command_is_not_repeated(bus, entry, meanwhile):
    play(f"""
        {house(bus)}
        set home.oven true
        {switched(entry, bus, on=False)}
        {meanwhile.format(bus=bus)}
        {switched(entry, bus, on=True)}
        run 30 s
        expect 1 write to home.oven
        expect no errors
        set home.oven false
        expect real home.oven = false
        expect home.oven is fresh
    """)


@EACH_BUS
@EACH_ENTRY
@pytest.mark.parametrize("meanwhile", ["", "restart {bus}/bus\nrun 15 s"])
def test_a_disabled_output_stays_a_device(bus, entry, meanwhile):
    disabled = f"""
        {house(bus)}
        set home.oven true
        run 5 s
        {switched(entry, bus, on=False)}
        {meanwhile.format(bus=bus)}
        expect home.oven is missing
        expect @.sources.home.oven has {{kind: switch}}
    """
    with pytest.raises(ScenarioError, match=f"home.oven is disabled in the agent {bus}/bus"):
        play(f"{disabled}\nset home.oven false")
    play(f"{disabled}\ntry set home.oven false\ntry hold home.oven false for 1 h\nexpect home.oven = true")


@EACH_BUS
@pytest.mark.parametrize(("before", "after"), [("", ""), ("stop {bus}/bus", "start {bus}/bus")])
@pytest.mark.parametrize("pause", ["1 s", "5 min"])
def test_a_write_to_the_command_path_of_a_disabled_output_never_acts(bus, before, after, pause):
    play(f"""
        {house(bus)}
        {switched("agent.{bus}.bus", bus, on=False)}
        entry home.oven.set true
        run {pause}
        {before.format(bus=bus)}
        {switched("agent.{bus}.bus", bus, on=True)}
        {after.format(bus=bus)}
        run 30 s
        expect 0 writes to home.oven
        expect outcome of home.oven is overruled
        expect no errors
    """)


@EACH_BUS
def test_a_command_right_after_enabling_works(bus):
    play(f"""
        {house(bus)}
        {switched("agent.{bus}.bus", bus, on=False)}
        slow {bus}/bus@attic by 200 ms
        change agent.{bus}.bus {{enabled: true}}
        set home.oven true
        within 10 s expect real home.oven = true
    """)


@EACH_BUS
def test_a_hold_outlasts_disabling_and_a_rule_gets_its_way_afterwards(bus):
    play(f"""
        {house(bus)}
        agent rules house on attic
        entry home.cold false
        entry agent.rules.house.heat {{while: home.cold, do: {{home.oven: true}}}}
        run 15 s
        hold home.oven false for 10 min
        {switched("agent.{bus}.bus", bus, on=False)}
        entry home.cold true
        {switched("agent.{bus}.bus", bus, on=True)}
        run 5 min
        expect real home.oven = false
        within 6 min expect real home.oven = true
    """)


def test_groups_and_selections_go_on_without_a_disabled_member():
    journal = play("""
        hosts attic
        device bus mqtt on attic
        contact home.den.left on bus {kind: open}
        contact home.den.right on bus {kind: open}
        relay home.den.lamp on bus {kind: light}
        relay home.den.spot on bus {kind: light}
        entry @.about.home.lights {members: [home.den.lamp, home.den.spot]}
        agent rules house on attic
        entry agent.rules.house.a {use: {w: any open in home.den}, while: w, do: {light in home.den: true}}
        run 20 s
        change agent.mqtt.bus.home_den_right {enabled: false}
        change agent.mqtt.bus.home_den_spot {enabled: false}
        run 5 s
        turn home.den.left true
        within 5 s expect real home.den.lamp = true
        set home.lights false
        expect real home.den.lamp = false
        run 3 min
        expect no errors
    """)
    assert [outcome for _, outcome in journal.answers] == ["done"]


@pytest.mark.parametrize("bus", ["gpio", "modbus"])
def test_a_switch_does_not_command_a_disabled_device_when_its_agent_restarts(bus):
    play(f"""
        hosts attic
        device box gpio on attic
        relay home.fan on box {{src: orders.fan}}
        device wall {bus} on attic
        contact key on wall {{dest: orders.fan, kind: switch}}
        run 10 s
        turn key true
        run 3 s
        set home.fan false
        {switched("agent.gpio.box", "gpio", on=False)}
        restart {bus}/wall
        run 15 s
        {switched("agent.gpio.box", "gpio", on=True)}
        run 30 s
        expect real home.fan = false
    """)
