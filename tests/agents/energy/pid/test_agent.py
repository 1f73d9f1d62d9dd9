"""The pid agent in virtual time."""

import anyio
import pytest

from kvagents.energy.pid.agent import Pid
from kvagents.framework.running.agent import Agent
from kvagents.mqtt.agent import Mqtt
from kvnode.client import ABSENT
from tests.agents.energy.world import START, open_world

pytestmark = pytest.mark.anyio

LOOP = {"input": "temp", "goal": "goal", "output": "valve", "kp": 10, "ki": 0.05}
STEP = 0.5  # what the integral adds in one interval


def bath(**changes):
    return open_world({"agent.pid.home.bath": LOOP | changes, "temp": 20, "goal": 22})


@pytest.mark.parametrize(("end", "after_s"), [("stop", 62), ("kill", 297)])
async def test_state_survives_a_restart(end, after_s):
    async with bath() as world:
        agent = world.start(Pid())
        await anyio.sleep(after_s)
        before = world.kv.at("valve")
        assert before > 25
        await getattr(agent, end)()
        await anyio.sleep(32)
        assert world.kv.at("valve") is None
        world.kv.writes.clear()
        world.start(Pid())
        await anyio.sleep(60)
        assert next(value for path, value in world.kv.writes if path == ("valve",)) == before + STEP


async def test_manual_control_and_new_gains_cause_no_jump():
    async with bath() as world:
        world.start(Pid())
        await anyio.sleep(12)
        for manual, expected in ((True, world.kv.at("valve")), (70, 70), (ABSENT, 70 + STEP)):
            world.kv.put("pid.home.bath.manual", manual)
            await anyio.sleep(5)
            assert world.kv.at("valve") == expected
        world.kv.put("agent.pid.home.bath", LOOP | {"kp": 1})
        await anyio.sleep(2)
        assert world.kv.at("valve") == 70 + 2 * STEP


@pytest.mark.slow
@pytest.mark.parametrize("event", ["restart", "hold", "retune"])
@pytest.mark.parametrize(("far", "nearer", "output"), [(30, 24, 0), (12, 18, 100)])
async def test_resuming_at_a_limit_does_not_wind_up_the_integral(event, far, nearer, output):
    async with bath(kp=40) as world:
        world.kv.put("temp", far)
        agent = world.start(Pid())
        await anyio.sleep(12)
        if event == "restart":
            await agent.stop()
            world.start(Pid())
        elif event == "hold":
            world.kv.put("pid.home.bath.manual", True)
            await anyio.sleep(10)
            world.kv.put("pid.home.bath.manual", False)
        else:
            world.kv.put("agent.pid.home.bath", LOOP | {"kp": 80})
        await anyio.sleep(12)
        world.kv.put("temp", nearer)
        await anyio.sleep(12)
        assert world.kv.at("valve") == output


async def test_an_edited_goal_acts_at_once():
    async with bath(goal=20) as world:
        world.start(Pid())
        await anyio.sleep(12)
        world.kv.put("agent.pid.home.bath", LOOP | {"goal": 22})
        await anyio.sleep(2)
        assert world.kv.at("valve") == 20 + STEP


async def test_a_stale_input_releases_the_output_even_if_its_clock_was_ahead():
    async with bath(max_age="20s") as world:
        world.clock_offset_s -= 3600
        world.start(Pid())
        await anyio.sleep(28)
        assert world.kv.at("valve") is None
        assert world.kv.errors() == ["temp is stale; the output is released"]
        world.kv.put("temp", 20)
        await anyio.sleep(15)
        assert world.kv.at("valve") > 20
        assert not world.kv.errors()


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"ki": -1}, "same sign"),
        ({"goal": "21.5"}, "without quotes"),
        ({"max": 0}, "above min"),
        ({"output": "temp"}, "also an input"),
        ({"interval": 0}, "0.1 s"),
    ],
)
async def test_mistakes_are_reported(changes, message):
    async with bath(**changes) as world:
        world.start(Pid())
        await anyio.sleep(16)
        assert message in world.kv.errors()[0]


async def test_loops_that_share_an_output_are_reported_but_can_take_turns():
    async with bath(goal="winter") as world:
        world.kv.put("agent.pid.home.copy", LOOP)
        world.start(Pid())
        await anyio.sleep(20)
        assert "agent.pid.home.copy.output: valve is also the output of agent.pid.home.bath" in world.kv.errors()
        assert world.kv.at("valve") > 20


async def test_a_goal_can_be_at_a_path_that_looks_like_a_number():
    async with bath(goal="1.2") as world:
        world.kv.put("1.2", 22)
        world.start(Pid())
        await anyio.sleep(2)
        assert (world.kv.at("valve"), world.kv.errors()) == (20 + STEP, [])


async def test_after_a_takeover_a_silent_thermometer_counts_for_a_while(monkeypatch):
    monkeypatch.setattr(Agent, "_taken_over", lambda self: START)
    entity = {"platform": "sensor", "state_topic": "z/temp"}
    async with bath() as world:
        world.kv.put("agent.mqtt.home.temp", {"dest": "temp", "part": "state", "entity": entity})
        world.start(Mqtt())
        world.start(Pid())
        await anyio.sleep(80)
        assert world.kv.at("valve") > 20
        await anyio.sleep(30)
        assert world.kv.at("valve") is None


async def test_the_integral_waits_while_a_trial_holds_the_output_back():
    async with bath() as world:
        world.kv.put("@.trial", True)
        world.start(Pid())
        await anyio.sleep(600)
        assert world.kv.at("valve") == 20 + STEP
        world.kv.put("@.trial", False)
        await anyio.sleep(12)
        assert 20 + STEP < world.kv.at("valve") <= 20 + 3 * STEP
