"""An output gets another address, and so another device."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

HEAT = "entry agent.rules.house.heat {in: home, while: cold, do: {heater: true}, else: {heater: false}}"
FROST = "entry agent.rules.house.frost {in: home, level: safety, while: cold, do: {heater: true}}"
REPLACE = "replace home.heater"


def shed(bus: str, *steps: str) -> None:
    building = [
        "hosts pi",
        f"device bus {bus} on pi",
        "relay home.heater on bus",
        "contact home.cold on bus",
        "agent rules house on pi",
        "turn home.cold true",
    ]
    play("\nrun 15 s\n".join(["\n".join(building), *steps]))


@pytest.mark.parametrize("bus", ["mqtt", "modbus", "knx", "gpio"])
@pytest.mark.parametrize("edit", [REPLACE, f"stop BUS/bus\n{REPLACE}\nstart BUS/bus"], ids=["running", "stopped"])
def test_the_new_device_follows_the_rule(bus: str, edit: str) -> None:
    shed(
        bus,
        HEAT,
        edit.replace("BUS", bus),
        "expect real home.heater = true\nexpect home.heater = true\nturn home.cold false",
        f"expect real home.heater = false\nexpect {2 if edit == REPLACE else 1} writes to former.home.heater",
        "expect no errors",
    )


@pytest.mark.parametrize(
    ("steps", "value"),
    [
        ([FROST], "true"),
        (["hold home.heater true for 1 h"], "true"),
        ([HEAT, "turn home.heater false"], "true"),
        ([HEAT, "set home.heater false"], "false"),
        (["set home.heater true"], "false"),
    ],
    ids=["safety hold", "hand hold", "switch of the old device", "manual change", "old command"],
)
def test_what_passes_to_the_new_device(steps: list[str], value: str) -> None:
    shed("mqtt", *steps, REPLACE, f"expect real home.heater = {value}\nexpect home.heater = {value}")


def test_a_silent_address_does_not_show_the_old_reading() -> None:
    typo = "entry agent.mqtt.bus.home_heater {topic: typo, command_topic: typo/set, dest: home.heater, src: true}"
    shed("mqtt", HEAT, typo, "expect home.heater is missing\nexpect error no_answer at mqtt.bus")


def test_a_new_door_is_not_moved() -> None:
    door = "home.garage_door.position"
    shed(
        "mqtt",
        f"door {door} on bus\nturn home.cold false",
        f"rule {door} closes while home.cold",
        "turn home.cold true\nrun 20 s",
        f"expect real {door} = 0\nreplace {door}",
        f"expect 1 write to {door}",
    )
