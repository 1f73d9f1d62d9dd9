"""The example under "From Python" on the agent's page."""

from __future__ import annotations

import anyio

from kvagents.knx.datapoints import Datapoint, address_number
from tests.agents.knx.counterparts import Simulated
from tests.support.from_python import example


def test_it_sets_a_lamp_and_a_setpoint() -> None:
    with Simulated() as bus:
        anyio.run(example("knx", "come_home"), "127.0.0.1", bus.port)
    assert Datapoint("1.001").decode(bus.house.values[address_number("1/0/1")]) is True
    assert Datapoint("9.001").decode(bus.house.values[address_number("3/0/1")]) == 21.5
