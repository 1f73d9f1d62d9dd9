"""A house with KNX and ESPHome runs without Home Assistant, straight from ``kv init --from``."""

from __future__ import annotations

import base64
from contextlib import ExitStack

import pytest
from xknx.dpt.payload import DPTArray, DPTBinary

from kvagents.knx.datapoints import Datapoint, Payload, address_number
from kvagents.knx.simulated import Installation
from tests.agents.esphome.fake_board import FakeBoard
from tests.agents.knx.counterparts import Simulated
from tests.house.test_moved_in import automations, entity, on
from tests.house.test_moving_in import folder_of, stored
from tests.support.houses import RealHouse, end_trial, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(600)]

KEY = base64.b64encode(bytes(32)).decode()
DEVICES = """\
knx:
  event: [{address: 5/1/*}]
  binary_sensor:
    - {name: Key, state_address: 2/0/1, ignore_internal_state: true}
    - {name: Bell, state_address: 2/0/2, reset_after: 1}
  light: [{name: Plain, address: 1/0/2}, {name: Dim, address: 1/0/3, brightness_address: 1/2/3}]
  cover: {name: Blind, move_long_address: 3/0/1, stop_address: 3/0/2, travelling_time_down: 2, travelling_time_up: 4}
  climate:
    name: Den
    target_temperature_state_address: 4/0/1
    setpoint_shift_address: 4/0/2
    setpoint_shift_state_address: 4/0/3
"""


def action(service: str, target: object, **data: object) -> dict[str, object]:
    return {"action": service, "entity_id": target, "data": data}


AUTOMATIONS = automations(
    {
        "triggers": on("binary_sensor.key", to="on"),
        "actions": {"action": "knx.send", "data": {"address": "5/2/1", "payload": [3]}},
    },
    {
        "triggers": on("binary_sensor.bell", to="on"),
        "actions": [
            action("light.turn_on", ["light.plain", "light.dim"], brightness_pct=40),
            action("cover.close_cover", "cover.blind"),
            action("climate.set_temperature", "climate.den", temperature=22.5),
            action("number.set_value", "number.renamed", value=7),
        ],
    },
    {
        "triggers": {"trigger": "event", "event_type": "knx_event", "event_data": {"destination": "5/1/7", "data": 1}},
        "actions": action("cover.set_cover_position", "cover.blind", position=50),
    },
)


def test_each_automation_acts_on_the_bus_or_the_board(real_house: RealHouse) -> None:
    house, board = real_house, FakeBoard("porch", KEY)
    states = {
        address_number("4/0/1"): Datapoint("9.001").encode(21),
        address_number("4/0/3"): Datapoint("6.010").encode(0),
    }
    with ExitStack() as stack:
        bus = stack.enter_context(Simulated(Installation(states)))
        board.start()
        stack.callback(board.stop)

        def sent(address: str, payload: Payload, count: int = 1) -> None:
            telegram = (address_number(address), payload)
            wait_for(lambda: bus.house.telegrams.count(telegram) == count, f"{count} of {payload} at {address}")

        gateway = {"connection_type": "tunneling", "host": "127.0.0.1", "port": bus.port}
        porch = {"host": "127.0.0.1", "port": board.port, "device_name": "porch", "noise_psk": KEY}
        level = entity("number.renamed", platform="esphome", config_entry_id="e", original_name="Level")
        integrations = (
            {"domain": "knx", "data": gateway},
            {"domain": "esphome", "entry_id": "e", "title": "porch", "data": porch},
        )
        files = {
            "configuration.yaml": DEVICES + AUTOMATIONS,
            ".storage/core.config_entries": stored("entries", *integrations),
            ".storage/core.entity_registry": stored("entities", level),
        }
        assert "3 work now" in house.kv("init", ".", "--from", folder_of(house.root / "old", files), "--zone", "UTC")
        house.write("agents: {esphome: {discovery: false}}\n", "quiet.yaml")
        end_trial(house.folder)
        stack.enter_context(house.up("--free-ports"))
        house.until("home.climate.den.setpoint", 21)
        house.until("home.number.renamed", 1)
        house.until("home.binary_sensor.bell", False)
        house.until("@.rules.house.automation_1", bool)

        for count in (1, 2):
            bus.say("2/0/1", DPTBinary(1))
            sent("5/2/1", DPTArray(3), count)
        bus.say("2/0/2", DPTBinary(1))
        for address, payload in (
            ("1/0/2", DPTBinary(1)),
            ("1/2/3", DPTArray(102)),
            ("3/0/1", DPTBinary(1)),
            ("4/0/2", DPTArray(15)),
        ):
            sent(address, payload)
        bus.say("4/0/1", Datapoint("9.001").encode(22.5))
        wait_for(lambda: board.level == 7, "the board's command")
        house.until("home.cover.blind.position", 0)
        house.until("home.binary_sensor.bell", False)
        bus.say("5/1/7", DPTBinary(1))
        sent("3/0/1", DPTBinary(0))
        sent("3/0/2", DPTBinary(1))
        house.until("home.cover.blind.position", 50)
