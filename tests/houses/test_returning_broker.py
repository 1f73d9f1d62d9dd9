"""A host that returns does not send devices the retained commands that it had when it left."""

from __future__ import annotations

import anyio
import pytest

from kvhouse.testing import House, run_house

pytestmark = pytest.mark.slow

COMMAND = "mqtt.bus.0.set"
OPEN, CLOSE = b"100", b"0"


@pytest.mark.parametrize(("is_peer_up", "writes"), [(True, [0]), (False, [100])])
def test_a_broker_lets_its_node_catch_up_but_does_not_depend_on_a_peer(is_peer_up: bool, writes: list[int]) -> None:
    async def story(house: House) -> None:
        await house.add_host("attic")
        await house.add_host("cellar")
        await house.add_device("bus", "mqtt", "attic")
        gate = await house.wire("door", "home.gate", "bus")
        house.device("bus").redial_s = 0.05
        await house.load({COMMAND: OPEN})
        await anyio.sleep(60)
        house.power_off("attic")
        await house.load({COMMAND: CLOSE}, "cellar")
        await anyio.sleep(60)
        earlier = len(gate.writes)
        house.network.delay_s["cellar"] = 0.5
        if not is_peer_up:
            house.power_off("cellar")
        await house.power_on("attic")
        await anyio.sleep(10)
        assert [write.value for write in gate.writes[earlier:]] == writes

    run_house(story)
