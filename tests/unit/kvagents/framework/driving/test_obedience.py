"""A plug-in's polled device that obeys late, in virtual time."""

from typing import ClassVar

import anyio
import pytest

from kvagents.framework.driving.pending_writes import OBEY_S
from kvagents.framework.toolbox.polled import PolledDriver
from kvnode.core.path import Path
from kvnode.model.holds import SafetyHold
from kvnode.model.outcomes import Last, Outcome
from tests.agents.energy.conftest import anyio_backend
from tests.agents.energy.world import open_world

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

ENTRIES = {"agent.valve.home": {"dest": "valve", "src": "set", "interval": 600}}


class Valve(PolledDriver):
    kind = "valve"
    summary = "a slow valve"
    attributes: ClassVar = {}

    def __init__(self, delay_s):
        self.delay_s = delay_s
        self.writes = []

    async def read(self, point):
        shown = [value for due, value in self.writes if due <= anyio.current_time()]
        return shown[-1] if shown else False

    async def write(self, point, value):
        self.writes.append((anyio.current_time() + self.delay_s, value))


@pytest.mark.parametrize(("delay_s", "outcome"), [(OBEY_S - 0.2, Outcome.DONE), (100, Outcome.FAILED)])
async def test_a_device_is_judged_when_its_time_is_up(delay_s, outcome):
    async with open_world(ENTRIES) as world:
        world.start(Valve(delay_s))
        await anyio.sleep(8)
        world.kv.put("set", True)
        await anyio.sleep(OBEY_S + 0.5)
        assert Last.from_record(world.kv.at("@.commands.valve.home.set")).result.outcome is outcome
        assert world.kv.at("valve") is (outcome is Outcome.DONE)


async def test_a_safety_hold_does_not_wait_for_the_write_before_it():
    valve = Valve(3)
    hold = SafetyHold(Path.parse("set"), "rules/home.leak", False, 0)
    async with open_world(ENTRIES) as world:
        world.start(valve)
        await anyio.sleep(8)
        world.kv.put("set", True)
        await anyio.sleep(1)
        world.kv.put(str(hold.path), hold.entry())
        await anyio.sleep(0.2)
        assert [value for _, value in valve.writes] == [True, False]
        await anyio.sleep(10)
        assert (world.kv.at("valve"), world.kv.errors()) == (False, [])
