"""The example under "From Python" on the agent's page."""

from __future__ import annotations

import anyio

from tests.agents.modbus.counterparts import Server, Unit
from tests.support.from_python import example


def test_it_sets_a_coil_and_reads_the_power() -> None:
    unit = Unit(input={2: 0xFFFF, 3: 0xFFFE})
    with Server(unit) as server:
        assert anyio.run(example("modbus", "heat_and_measure"), "127.0.0.1", server.port) == -2
    assert unit.coil[0]
