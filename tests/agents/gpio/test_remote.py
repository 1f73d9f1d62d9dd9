"""The client of a simulated chip."""

import anyio
import pytest

from kvagents.gpio.chip import Settings
from kvagents.gpio.remote import open_remote
from kvagents.gpio.simulated import SimulatedChip, serving


@pytest.mark.anyio
async def test_it_can_be_cancelled_while_it_holds_a_line() -> None:
    async with serving(SimulatedChip(), "127.0.0.1", 0) as port:
        with anyio.CancelScope() as scope:
            async with open_remote(f"127.0.0.1:{port}") as chip, chip.request(1, Settings(), "test"):
                scope.cancel()
                await anyio.sleep_forever()
        assert scope.cancelled_caught
