"""One command admits an agent: its key, the rights of its configuration, and never more by its own doing."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from contextlib import ExitStack

import anyio
import pytest

from kvnode.cli.connecting import members
from kvnode.cli.errors import Exit
from kvnode.client import KvError, connect
from kvnode.security.identity import Identity
from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.integration.test_trust_admin import attic, kv, kv_here
from tests.support.nodes import wait_for

__all__ = ["attic", "kv", "kv_here"]
pytestmark = pytest.mark.integration

METER = '{"host": "127.0.0.1:1", "register": 0, "dest": "home.meter.power"}'
INSTALL = "agent install modbus meters --user --no-start"
USER = "modbus-meters-attic"


@pytest.fixture
def start(tmp_path):
    """Start ``kv agent run``, and return a function that waits for a text in its output."""
    with ExitStack() as stack:

        def run(line, **env):
            log = tmp_path / f"{len(list(tmp_path.glob('*.out')))}.out"
            command = [sys.executable, "-m", "kvnode", "agent", "run", *line.split()]
            streams = {"stdout": stack.enter_context(log.open("w")), "stderr": subprocess.STDOUT}
            process = subprocess.Popen(command, env=environment() | env, stdin=subprocess.DEVNULL, **streams)
            stack.callback(process.wait)
            stack.callback(process.kill)

            def says(text):
                wait_for(lambda: text in log.read_text() or process.poll() is not None, text)
                assert text in log.read_text()
                return log.read_text()

            return says

        yield run


def writer_of(node, path):
    """Wait for a value, and return the user that has written it."""

    async def read():
        async with connect(node.address) as client, client.watch(path) as items:
            with anyio.fail_after(60):
                async for item in items:
                    if hasattr(item, "principal"):
                        return item.principal

    return anyio.run(read)


def write_as_agent(node, folder, entries, author="kv"):
    async def write():
        async with connect(node.listen, identity=Identity.load(folder), author=author) as agent:
            for path, value in entries.items():
                await agent.set(path, value)

    anyio.run(write)


@pytest.mark.parametrize("way", ["address", "listen"], ids=["the admin's socket", "the node's port"])
def test_an_admin_starts_an_agent_with_its_own_key_and_rights(kv, attic, start, way):
    kv("cluster lock")
    kv("set agent.modbus.meters.power", METER)
    says = start(f"modbus meters --node {getattr(attic, way)}", KV_NODE=attic.address)
    assert "  write  home.meter.power\n" in says(f"modbus/meters is admitted as {USER}") + says("write")
    assert writer_of(attic, "@.status.agent.modbus.meters") == USER
    assert kv(f"may {USER} write home.meter.power").startswith("yes")
    assert kv(f"may {USER} write home.door", expect=1).startswith("no")


def test_an_admin_needs_no_socket_until_the_cluster_is_locked(kv, tmp_path, start):
    with NodeProcess("shed", tmp_path, socket=tmp_path / "s.sock") as shed:
        write_as_agent(shed, tmp_path, {"@.status.agent.series.past": {"state": "stopped"}}, author="series/past")
        assert "the agent series/past on shed" in kv("cluster secure --yes --node", shed.address)
        start(f"series past --node {shed.listen}")("series/past is admitted as series-past-shed")
        wait_for(lambda: '"locked": true' in kv("status --format json --node", shed.address), "the lock")


def test_an_agent_is_refused_where_only_the_socket_would_take_it(kv, tmp_path, monkeypatch):
    closed_port = free_port()
    monkeypatch.setattr(members, "DEFAULT_PORT", closed_port)
    hidden = ["--advertise", f"127.0.0.1:{closed_port}"]
    with NodeProcess("shed", tmp_path, socket=tmp_path / "s.sock", args=hidden) as shed:
        monkeypatch.setenv("KV_NODE", shed.address)
        kv("cluster secure --yes --node", shed.address)
        assert "would have all rights" in kv(f"{INSTALL} --node {shed.address}", expect=Exit.REFUSED)
        assert not list(tmp_path.rglob("*.service"))
        assert "is admitted" in kv(f"{INSTALL} --node {shed.listen}")


def test_an_agent_on_another_host_waits_for_an_admin(kv, attic, start, tmp_path):
    kv("cluster lock")
    kv("cluster invite shed --file", tmp_path / "invitation")
    shed = NodeProcess("shed", tmp_path, peers=[attic.listen], socket=tmp_path / "s.sock")
    shed.data.mkdir(mode=0o700)
    shutil.move(tmp_path / "invitation", shed.data)
    with shed:
        line = f"onewire shed --server 127.0.0.1:1 --dest home.shed --node {shed.listen}"
        start(line, KV_NODE=shed.address, XDG_CONFIG_HOME=str(tmp_path / "none"))("run: kv agent admit onewire shed")
        assert writer_of(attic, "@.newcomers.onewire.shed.shed") is None
        assert "write  home.shed.#" in kv("agent admit onewire shed")
        assert writer_of(attic, "@.status.agent.onewire.shed") == "onewire-shed-shed"
        kv("get @.newcomers.onewire.shed.shed", expect=1)

        def install_there():
            with pytest.MonkeyPatch.context() as patch:
                patch.setenv("XDG_CONFIG_HOME", str(tmp_path / "none"))
                patch.setenv("KV_NODE", shed.address)
                return kv("agent install series far --user --no-start --node", shed.address)

        assert "kv agent admit series far; then repeat" in install_there()
        writer_of(attic, "@.newcomers.series.far.shed")
        kv("agent admit series far")
        wait_for(lambda: "series-far-shed" in kv("user list --node", shed.address), "the admission to arrive")
        assert "series/far is admitted as series-far-shed" in install_there()
        assert f"--node {shed.listen}" in (tmp_path / "none/systemd/user/kvagent-series-far.service").read_text()
    assert "removed the user onewire-shed-shed" in kv("cluster remove shed")


def test_rights_follow_the_configuration_and_grants_by_hand_stay(kv, attic):
    kv("set agent.modbus.meters.power", METER)
    answer = json.loads(kv(f"{INSTALL} --format json"))
    assert {"mode": "write", "patterns": ["home.meter.power"], "except": ["agent.#"]} in answer["rights"]
    kv("grant modbus-meters write home.extra")
    kv("set agent.modbus.meters.power", METER.replace('"register": 0', '"register": "none"'))
    assert "home.meter.power" in kv("agent admit modbus meters"), "a mistake takes no rights away"
    kv("set agent.modbus.meters.power", METER.replace("home.meter", "home.grid"))
    said = kv("agent admit modbus meters")
    assert ("home.grid.power" in said, "home.extra" in said, "home.meter" in said) == (True, True, False)
    kv(f"may {USER} write home.meter.power", expect=1)
    assert "no agent modbus/metres has a key" in kv("agent admit modbus metres", expect=2)


def test_an_agent_never_widens_its_own_rights(kv, attic, tmp_path):
    kv(f"{INSTALL} --host 127.0.0.1:1 --dest home.meters")
    folder = tmp_path / "xdg_state_home/kvagents/modbus-meters"
    with pytest.raises(KvError, match="may not"):
        write_as_agent(attic, folder, {"@.newcomers.modbus.meters.attic": b"key"})
    root = {"host": "127.0.0.1:1", "dest": "home.locks"}
    below = {"agent.modbus.meters.a": {"register": 0, "dest": "home.door"}}
    found = {"agent.modbus.meters.b": {"register": 1, "dest": "home.meters.found"}}
    write_as_agent(attic, folder, {"agent.modbus.meters": root, **below, **found})
    for command in ("agent admit modbus meters", f"{INSTALL} --host 127.0.0.1:2", INSTALL):
        assert "if that is right, run: kv grant modbus-meters write home.door" in kv(command)
        kv(f"may {USER} write home.door", expect=1)
        kv(f"may {USER} write home.locks.front", expect=1)
        kv(f"may {USER} write home.meters.found")
    kv(f"{INSTALL} --dest home.moved")
    kv(f"may {USER} write home.moved.power")
    kv(f"may {USER} write home.door", expect=1)


def test_a_service_does_not_admit_itself_and_a_user_made_by_hand_keeps_its_rights(kv, attic, start, tmp_path):
    kv("set agent.modbus.meters.power", METER)
    kv("user add meters --agent modbus/meters")
    (tmp_path / "own").mkdir()
    kv("user invite meters --file", tmp_path / "own/invitation")
    start(f"modbus meters --data {tmp_path / 'own'} --node {attic.listen}", KV_NODE=attic.address)
    assert writer_of(attic, "@.status.agent.modbus.meters") == "meters"
    kv("may meters write home.meter.power", expect=1)
    assert "is admitted as meters" in kv("agent admit modbus meters")
    kv("may meters write home.meter.power")

    start(f"series past --node {attic.listen}", KV_NODE=attic.address, NOTIFY_SOCKET=str(tmp_path / "none"))("started")
    assert "series" not in kv("user list")
