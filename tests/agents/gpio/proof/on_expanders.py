"""Runs in the guest of ``test_kernel.py``: the agent on the kernel's PCF8574 driver, without an interrupt."""

from __future__ import annotations

from functools import partial
from operator import eq
from pathlib import Path as FilePath

import anyio
import pytest

from kvagents.framework.testing.contract import until
from kvnode.core.path import Path
from tests.agents.gpio.test_board import PATIENCE_S, agent, anyio_backend, nodes

__all__ = ["anyio_backend", "nodes"]
pytestmark = [pytest.mark.anyio, pytest.mark.integration]

PARAMETERS = FilePath("/sys/module/expanders/parameters")
LINES = {
    "door": {"line": 0, "dest": "home.door", "active_low": True, "debounce": 0.02},
    "pump": {"line": 7, "mode": "write", "dest": "home.pump", "src": True, "active_low": True, "fail_safe": False},
}


@pytest.fixture(scope="module")
def expanders() -> None:
    buses = FilePath("/sys/bus/i2c/devices").glob("i2c-*")
    (bus,) = (bus for bus in buses if (bus / "name").read_text().strip() == "expanders")
    for address in ("0x20", "0x21"):
        (bus / "new_device").write_text(f"pcf8574 {address}")


def set_parameter(name: str, value: str) -> None:
    (PARAMETERS / name).write_text(value)


def is_pumping() -> bool:
    return not int((PARAMETERS / "latch").read_text().split(",")[0]) & 0x80


async def test_an_input_is_polled_and_the_output_beside_it_works(expanders, nodes):
    door, errors = Path.parse("home.door"), Path.parse("@.errors.gpio.pcf")
    async with agent(nodes[0], "pcf", chip="pcf8574", **LINES) as kv:
        wait = partial(until, kv, patience_s=PATIENCE_S)
        await wait(door, partial(eq, False))
        set_parameter("outside", "254,255")
        await wait(door, partial(eq, True))
        await kv.command("home.pump", True, timeout=PATIENCE_S)
        assert is_pumping()
        async with kv.tree(errors) as rows:
            [warning] = [row.value async for row in rows]
        assert (warning["code"], warning["severity"]) == ("same_label", "warning")

        set_parameter("silent", "1")
        with anyio.fail_after(PATIENCE_S):
            await wait(Path.parse("@.status.agent.gpio.pcf"), lambda status: bool(status and status.get("down")))
        set_parameter("outside", "255,255")
        set_parameter("silent", "0")
        await wait(door, partial(eq, False))
        await kv.command("home.pump", True, timeout=PATIENCE_S)
        assert is_pumping()
    assert not is_pumping()
