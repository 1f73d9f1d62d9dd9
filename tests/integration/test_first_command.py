"""The first command for a new device either switches it, or says that it has not. It is never a plain write.

A paused agent stands for one that is a moment slower than the next command.
"""

from __future__ import annotations

import signal
import subprocess
import sys
from contextlib import ExitStack

import pytest

from kvagents.framework.cli import declared_outputs
from kvnode.client import Outcome, Refused, undeclared
from kvnode.client.sync import connect
from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.integration.test_trust_admin import attic, kv, kv_here
from tests.support.nodes import wait_for

__all__ = ["attic", "kv", "kv_here"]
pytestmark = pytest.mark.integration

ENTRY = "agent.modbus.house.relay"
RELAY = '{"register": 0, "register_type": "coil", "dest": "home.relay", "src": true}'


class Site:
    """A simulated Modbus device, and the means to start its agent."""

    def __init__(self, stack: ExitStack, kv) -> None:
        self._stack = stack
        self._kv = kv
        port = free_port()
        self._host = f"127.0.0.1:{port}"
        self._start("agent", "simulate", "modbus", "--port", str(port))

    def _start(self, *words: str) -> subprocess.Popen:
        quiet = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.DEVNULL)
        process = subprocess.Popen([sys.executable, "-m", "kvnode", *words], env=environment(), **quiet)
        self._stack.callback(process.wait)
        self._stack.callback(process.kill)
        return process

    def start_agent(self, node: NodeProcess) -> subprocess.Popen:
        agent = self._start("agent", "run", "modbus", "house", "--host", self._host, "--node", node.address)
        with connect(node.address) as client:
            client.wait_for("@.status.agent.modbus.house", lambda status: status["state"] == "running", timeout=60)
        return agent

    def relay_is_on(self) -> bool:
        return "true" in self._kv(f"modbus read {self._host} 0 -t coil --format=json")


@pytest.fixture
def site(kv):
    with ExitStack() as stack:
        yield Site(stack, kv)


@pytest.fixture
def plain(tmp_path, monkeypatch):
    with NodeProcess("attic", tmp_path) as node:
        monkeypatch.setenv("KV_NODE", node.address)
        yield node


def resume_in(monkeypatch, module, name, agent):
    """Let the paused agent go on only once a function has been called."""
    function = getattr(module, name)

    async def call_and_resume(*arguments):
        result = await function(*arguments)
        agent.send_signal(signal.SIGCONT)
        return result

    monkeypatch.setattr(module, name, call_and_resume)


def test_admit_ends_once_the_device_takes_commands(kv, attic, site, monkeypatch):
    agent = site.start_agent(attic)
    assert "run: kv agent admit modbus house" in kv(f"set {ENTRY}", RELAY)
    agent.send_signal(signal.SIGSTOP)
    resume_in(monkeypatch, declared_outputs, "_permitted_outputs", agent)
    kv("agent admit modbus house")
    assert "home.relay.set" in kv("get @.sources.home.relay")
    assert "(done)" in kv("set home.relay true --timeout 60")
    assert site.relay_is_on()


def test_a_silent_agent_is_reported_by_each_command_and_nothing_is_written(kv, plain, site, monkeypatch):
    agent = site.start_agent(plain)
    agent.send_signal(signal.SIGSTOP)
    with monkeypatch.context() as patch:
        patch.setattr(declared_outputs, "PATIENCE_S", 0.0)
        patch.setattr(undeclared, "time_left", lambda most_s: 0.0)
        assert "home.relay takes no commands yet" in kv(f"set {ENTRY}", RELAY)
        assert "nothing was switched" in kv("set home.relay true", expect=4)
        with connect(plain.address) as client, pytest.raises(Refused, match="nothing was switched"):
            client.command("home.relay", True)
    kv("get home.relay", expect=1)
    kv("set home.note true")

    def resume_while_waiting(most_s):
        agent.send_signal(signal.SIGCONT)
        return most_s

    monkeypatch.setattr(undeclared, "time_left", resume_while_waiting)
    with connect(plain.address) as client:
        assert client.command("home.relay", True, timeout=60).outcome is Outcome.DONE
    wait_for(site.relay_is_on, "the relay")


def test_a_simulator_that_calls_a_node_does_not_choose_a_real_house_by_itself(kv, attic):
    assert "name its target with --node" in kv("agent simulate ems home", expect=2)
