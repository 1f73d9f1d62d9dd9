"""The example under "From Python" on the agent's page."""

from __future__ import annotations

from anyio.from_thread import start_blocking_portal

from tests.agents.gpio.counterparts import SimulatedBoard
from tests.support.from_python import example


def test_the_lamp_goes_on_when_the_door_opens() -> None:
    with SimulatedBoard() as board, start_blocking_portal() as portal:
        running = portal.start_task_soon(example("gpio", "light_when_open"), board.name)
        board.pull(1, True)
        running.result()
        assert board.level(2)
