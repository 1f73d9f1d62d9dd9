"""Programs that are told to stop at once take turns. tests/package/test_life.py checks the result at devices."""

from __future__ import annotations

import math
import os
import subprocess
import sys

import anyio
import pytest

from kvnode.service import stop_order
from kvnode.service.stages import Stage
from kvnode.service.stop_order import GROUP_VARIABLE, Turn, wait_for_turn
from kvnode.testing.processes import environment, free_port

pytestmark = [pytest.mark.integration, pytest.mark.anyio]


@pytest.fixture(autouse=True)
def _group_without_limits(monkeypatch):
    monkeypatch.setenv(GROUP_VARIABLE, os.urandom(8).hex())
    monkeypatch.setattr(stop_order, "SPREAD_S", math.inf)
    monkeypatch.setattr(stop_order, "STAGE_S", math.inf)


async def test_programs_end_by_stage_although_the_node_is_told_first():
    signals = {stage: anyio.Event() for stage in Stage}
    ended = []

    async def program(stage, task_status):
        turn = Turn(stage)
        async with turn.held():
            task_status.started()
            await signals[stage].wait()
            await turn.wait()
            ended.append(stage)

    async with anyio.create_task_group() as tasks:
        for stage in Stage:
            await tasks.start(program, stage)
        for stage in Stage:
            signals[stage].set()
            await anyio.wait_all_tasks_blocked()
    assert ended == [Stage.RULES, Stage.AGENT, Stage.SERVER, Stage.NODE]


@pytest.mark.parametrize("is_stopping", [False, True])
async def test_only_a_stopping_program_is_waited_for_and_not_for_ever(monkeypatch, caplog, is_stopping):
    monkeypatch.setattr(stop_order, "SPREAD_S", 0)
    rules = Turn(Stage.RULES)
    async with rules.held():
        if is_stopping:
            monkeypatch.setattr(stop_order, "STAGE_S", 0.1)
            await rules.wait()
        await wait_for_turn(Stage.AGENT)
    assert ("has not ended" in caplog.text) == is_stopping


@pytest.mark.slow
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
@pytest.mark.parametrize("command", ["node run --name attic --data .", "mqtt serve --node unix:none"])
async def test_the_node_and_a_server_ask_the_agents_before_they_stop(command, tmp_path, monkeypatch):
    askers = []

    async def hang_up(self, connection):
        askers.append(connection)
        connection.close()

    monkeypatch.setattr(Turn, "_keep_waiting", hang_up)
    env = environment({GROUP_VARIABLE: os.environ[GROUP_VARIABLE], "KV_NOTIFY_FD": "1", "KV_SANDBOX": str(tmp_path)})
    words = [sys.executable, "-m", "kvnode", *command.split(), "--listen", f"127.0.0.1:{free_port()}"]
    async with Turn(Stage.AGENT).held(), await anyio.open_process(words, env=env, cwd=tmp_path, stderr=None) as program:
        printed = b""
        while b"READY=1" not in printed:
            printed += await program.stdout.receive()
        program.terminate()
        assert await program.wait() == 0
    assert len(askers) == 1


@pytest.mark.slow
@pytest.mark.needs("unshare")
def test_the_last_call_stops_an_agent_whose_process_waits_for_its_manager(tmp_path):
    """The call reaches every agent in its network, so this has one of its own."""
    env = environment({GROUP_VARIABLE: "own", "KV_SANDBOX": str(tmp_path)})
    done = subprocess.run(["unshare", "-rn", sys.executable, "-c", LAST_CALL], env=env, capture_output=True, text=True)
    assert done.stdout.split() == ["stopped", "called", "ended"], done.stderr


LAST_CALL = """
import os, signal, anyio
from kvagents.framework.running.process import until_signal
from kvnode.service.stages import Stage
from kvnode.service.stop_order import Turn, give_last_call

async def program():
    try:
        await anyio.sleep_forever()
    finally:
        print("stopped")

async def agent(task_status):
    async with until_signal(Turn(Stage.AGENT)) as tasks:
        tasks.start_soon(program)
        task_status.started()
    print("ended")

async def main():
    async with anyio.create_task_group() as tasks:
        await tasks.start(agent)
        await give_last_call()
        await anyio.wait_all_tasks_blocked()
        print("called")
        os.kill(os.getpid(), signal.SIGTERM)

anyio.run(main)
"""
