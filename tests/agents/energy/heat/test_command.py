"""``kv heat`` against a real node. The test plays the agent, so that a start takes no time."""

from concurrent.futures import ThreadPoolExecutor

import anyio
import pytest

from kvagents.energy.heat.report import verdict
from kvagents.energy.heat.simulated.house import home_entries
from kvnode.client import Change, Put, connect
from tests.agents.energy.heat.rigs import DIRECT, Desk

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def write(node):
    async def put(values):
        async with connect(node.address) as client:
            await client.batch([Put(path, value) for path, value in values.items()])

    node.start()
    anyio.run(put, home_entries(agent={"zone": "UTC", "cycle": 0.1}))
    return lambda why: anyio.run(put, {"home.heating.why": why})


@pytest.fixture
def kv(kv_here, node, write):
    return lambda line: kv_here("--node", node.address, "--format", "human", *line.split())


def test_why_and_status(kv, write):
    desk = Desk().buffer(39.5).run(60)
    write(desk.why())
    assert kv("heat why home").out.startswith("12:01:00  pump is set to run at 45 %: rooms want 39.2 °C, buffer 39.5\n")
    status = kv("heat status home")
    assert status.code == 0
    assert "Mon 12:01  out 40.0 °C, in 35.0 °C, 1 start today" in status.out
    desk.inputs.outside = None
    write(desk.run().why())
    assert kv("heat status home").code == 1


def test_set_writes_a_lease(kv):
    assert kv("heat set home Away --for 3d").out.startswith("away until ")
    assert "ends in" in kv("get home.heating.mode --details").out
    assert kv("heat set home auto").out == "auto\n"
    assert "ends in" not in kv("get home.heating.mode --details").out


def test_mistakes_say_what_to_do(kv, write):
    write(Desk().run().why())
    assert "home has: pellet, pump" in kv("heat test home rooms").err
    assert "no heating is named 'hom'" in kv("heat why hom").err
    assert "between 1s and 366d" in kv("heat set home day --for 0").err
    write(None)
    assert "kv agent run heat home" in kv("heat status home").err


@pytest.mark.parametrize(
    ("readings", "code", "text"),
    [
        ({}, 0, "flow 1.0 m³/h after 20 s, fire after 30 s, 70 °C after 40 s: good"),
        ({"flow": 0}, 1, "failed, no flow"),
        ({"out": None}, 1, "cannot start, outlet temperature unknown"),
    ],
)
def test_a_test_run(kv, write, node, readings, code, text):
    desk = Desk().run()
    write(desk.why())
    desk.read["pellet"] |= readings

    async def play_agent():
        with anyio.fail_after(60):
            async with connect(node.address) as client, client.watch("home.heating.test") as items:
                async for item in items:
                    if isinstance(item, Change):
                        if item.deleted:
                            return
                        desk.inputs.test = item.value
                        await client.set("home.heating.why", desk.run(40).why())

    with ThreadPoolExecutor() as threads:
        agent = threads.submit(anyio.run, play_agent)
        result = kv("heat test home pellet")
        agent.result()
    assert (result.code, result.out.strip()) == (code, text)


def test_a_source_with_only_an_outlet_sensor_must_warm_up_to_pass():
    desk = Desk(**DIRECT)
    desk.inputs.test = "gas"
    for seconds, out, expected in ((60, 40, None), (600, 41, "failed, the outlet did not warm up"), (10, 42, "good")):
        desk.read["gas"]["out"] = out
        assert verdict(desk.run(seconds).why() | desk.why("gas"), 0) == expected
