"""Two real nodes, each with an instance of the agent."""

from datetime import UTC, datetime

import anyio
import pytest

from kvagents.cal.agent import Cal
from kvagents.cal.compose import compose
from kvagents.framework.claims.process import Process
from kvnode.testing.processes import NodeProcess
from tests.support.live_agent import live_agent


@pytest.mark.proof
@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
@pytest.mark.parametrize("second_survives", [True, False])
async def test_both_sides_ring_and_one_acknowledgement_silences_both(tmp_path, anyio_backend, second_survives):
    now, steps = datetime.now(UTC), [{"set": "bell", "state": "rang", "timeout": 1}, {"set": "siren"}]
    pills, entries = compose("a", "Pills", now, now, alarms_s=[0]), {"family": {"zone": "UTC", "steps": steps}}

    async def heal():
        b.kill()
        b.peers = (a.listen,)
        await anyio.to_thread.run_sync(b.start)
        await one.until("siren", False)
        await one.until("bell", False)

    with NodeProcess("a", tmp_path) as a, NodeProcess("b", tmp_path) as b:
        async with live_agent(Cal(), a, entries, name="house", process=Process("a", 1)) as one:
            await one.kv.set("rang", True)
            await one.kv.set("home.cal.family.source.a", pills)
            await one.until("bell", True)
            await one.kv.set("home.cal.family.ack.all", True)
            await one.until("bell", False)
            async with live_agent(Cal(), b, entries, name="house", process=Process("b", 1)) as two:
                await two.kv.set("home.cal.family.source.a", pills)
                await two.until("siren", True)  # later than anything on the first side, so it would win
                if second_survives:
                    await heal()
                    await two.until("siren", False)
            if not second_survives:
                await heal()
