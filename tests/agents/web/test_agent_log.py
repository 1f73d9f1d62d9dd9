"""An agent's log on its page."""

import logging
import subprocess
import sys
import time

import anyio
import pytest

from kvagents.framework.running.recent_log import MAX_LINES, recent_log
from kvnode.data.system.redact import REDACTED

log = logging.getLogger("kvagents.example")


@pytest.mark.anyio
async def test_agents_in_one_process_each_keep_their_own_last_lines_without_secrets():
    found = {}

    async def agent(name):
        with recent_log(name) as tell:
            for number in range(MAX_LINES + 1):
                log.warning("%s %d", name, number, extra={"password": "open sesame"})
                await anyio.lowlevel.checkpoint()
            found[name] = [(line["message"], line["password"]) async for line in tell({})]

    async with anyio.create_task_group() as tasks:
        for name in "ab":
            tasks.start_soon(agent, name)
    assert found == {name: [(f"{name} {n}", REDACTED) for n in range(1, MAX_LINES + 1)] for name in "ab"}


@pytest.mark.integration
def test_a_running_agent_tells_its_log(node, web):
    web.write({"agent.rules.house.hall": {"while": "(", "do": {"home.lamp": True}}})
    with subprocess.Popen(
        [sys.executable, "-m", "kvnode", "agent", "run", "rules", "house", "--node", node.address]
    ) as agent:
        try:
            while web.read("@.errors.rules.house.hall") is None:
                assert agent.poll() is None
                time.sleep(0.05)
            while (answer := web.ask("GET", "log/rules/house")).status == 504:  # it is not listening yet
                assert agent.poll() is None
        finally:
            agent.kill()
    lines = [(line["level"], line.get("path") or line["message"]) for line in answer.data["rows"]]
    assert ("info", "driving") in lines
    assert ("warning", "agent.rules.house.hall") in lines
