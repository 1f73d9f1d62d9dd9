"""Follows the remedies for what a house of the last release may have, as test_advice_with_processes.py does."""

from __future__ import annotations

import pytest

from kvnode.cli.processes.ports import free_port
from tests.houses.advice.reader import Reader, owner
from tests.houses.test_advice_with_processes import HELPER, running
from tests.support.houses import RealHouse, real_house

__all__ = ["owner", "real_house"]
pytestmark = [pytest.mark.proof, pytest.mark.integration]


def test_a_person_and_a_gateway_get_an_account_each(real_house: RealHouse, owner: Reader) -> None:
    real_house.write(HELPER)
    with real_house.up():
        owner.types("kv web invite eva")
        owner.types("kv mqtt login owntracks --user eva")
        owner.types("kv mqtt login shelly")
        assert "a gateway" not in real_house.kv("doctor", code=None)
        owner.types("kv user add shelly --group family")
        owner.types(owner.reads("run (kv user remove shelly), repeat kv mqtt login", "doctor")[1])
        owner.types("kv mqtt login shelly")
        owner.types("kv web invite michelle")
        owner.misses("a gateway", "doctor")


def test_a_text_with_swapped_letters_gets_its_own_order(real_house: RealHouse, owner: Reader) -> None:
    port = free_port()
    meter = f'agents: {{modbus: {{host: "127.0.0.1:{port}", order: dcba}}}}\n'
    serial = "values:\n  home.serial:\n    modbus:\n      register: 0\n      type: text\n"
    real_house.write(meter + serial)
    with running(real_house, "agent", "simulate", "modbus", "--port", port), real_house.up():
        owner.types(f"kv modbus write 127.0.0.1:{port} 0 AB --type text --order badc")
        real_house.until("home.serial", "BA")
        order = owner.reads(r"give it (\w+) if its letters are swapped, or else abcd", "doctor")[1]
        real_house.write(f"{meter}{serial}      order: {order}\n")
        assert "warning" not in real_house.kv("apply", "--yes", code=None)
        real_house.until("home.serial", "AB")


def test_an_agent_gets_the_right_that_it_lacks(real_house: RealHouse, owner: Reader) -> None:
    real_house.write("values:\n  home.fan: {kind: switch, mqtt: {topic: fan}}\n")
    with real_house.up():
        assert "may not" not in real_house.kv("doctor", code=None)
        owner.types("kv revoke house-mqtt-house write home.fan")
        owner.types(owner.reads("mqtt/house may not write home.fan.*\n.*run (kv apply)", "doctor")[1], "--yes")
        owner.misses("may not", "doctor")


def test_an_output_takes_the_position_of_its_switch(real_house: RealHouse, owner: Reader) -> None:
    port = free_port()
    house = f"""
agents:
  gpio: {{chip: "sim:127.0.0.1:{port}"}}
  gpio.house.switch: {{line: button, active_low: true, dest: home.switch, KIND}}
  gpio.house.lamp: {{line: relay, mode: write, dest: home.lamp, src: home.switch}}
"""
    real_house.write(house.replace("KIND", "kind: switch"))
    with running(real_house, "agent", "simulate", "gpio", "--port", port), real_house.up():
        kind = owner.reads(r"give agent.gpio.house.switch the kind (\w+) or open", "doctor")[1]
        real_house.write(house.replace("KIND", f"kind: {kind}"))
        real_house.apply()
        real_house.until("home.lamp", True)
        owner.misses("position at a start", "doctor")
