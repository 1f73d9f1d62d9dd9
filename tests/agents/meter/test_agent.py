"""The running agent, on TCP and on a pseudo-terminal."""

import os
from contextlib import asynccontextmanager

import anyio
import pytest

from kvagents.meter.agent import Meter
from kvagents.meter.simulated import dsmr_frame, serve, sml_frame
from tests.support.live_agent import live_agent

pytestmark = [pytest.mark.anyio, pytest.mark.integration]


@pytest.fixture
def anyio_backend():
    return "asyncio"


@asynccontextmanager
async def reading(node, dest, frames):
    """The meter repeats the last of `frames`."""
    async with anyio.create_task_group() as tasks:
        port = await tasks.start(serve, "127.0.0.1", 0, lambda: frames[-1], 0.05)
        async with live_agent(Meter(), node, {"": {"port": f"127.0.0.1:{port}", "dest": dest, "timeout": 1}}) as agent:
            yield agent
        tasks.cancel_scope.cancel()


async def test_a_meter_without_its_pin_is_refused_until_it_gives_power(node):
    frames = [sml_frame({(1, 8, 0): 2000})]
    async with reading(node, "locked", frames) as agent:
        assert "PIN" in (await agent.error("power", "no_power"))["message"]
        await agent.until("locked.energy", 2)
        assert (await agent.kv.point("locked.energy")).verdict.is_fresh
        frames.append(sml_frame({(1, 8, 0): 2000, (16, 7, 0): -300}))
        await agent.until("locked.power", -300)
        await agent.error("power", None)
        assert (await agent.until("@.sources.locked.power", bool))["device"]["type"] == "meter"


async def test_garbage_is_one_error_that_ends_with_the_next_telegram(node):
    frames = [dsmr_frame(1, 1).replace(b"00.001", b"00.002")]
    async with reading(node, "noisy", frames) as agent:
        assert "wrong CRC" in (await agent.error("", "bad_reply"))["message"]
        frames.append(dsmr_frame(500, 1))
        await agent.until("noisy.power", 500)
        await agent.error("", None)


async def test_a_serial_port_is_read(node):
    meter, port = os.openpty()

    async def send():
        while True:
            os.write(meter, dsmr_frame(700, 1))
            await anyio.sleep(0.1)

    entries = {"": {"port": os.ttyname(port), "dest": "wired"}}
    try:
        async with live_agent(Meter(), node, entries) as agent, anyio.create_task_group() as tasks:
            tasks.start_soon(send)
            await agent.until("wired.power", 700)
            tasks.cancel_scope.cancel()
    finally:
        os.close(meter)
        os.close(port)
