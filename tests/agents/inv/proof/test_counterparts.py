"""Kea, Ansible, Graphviz and lldpd; a real conflict; a secured cluster."""

from __future__ import annotations

import json
import subprocess
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from kvagents.inv.agent import Inv
from kvagents.inv.sightings import read_leases
from kvnode.testing.processes import NodeProcess
from tests.agents.inv.house import HOUSE, MAC
from tests.agents.inv.proof.namespaces import cabled, eventually
from tests.support.live_agent import live_agent, secured_node

pytestmark = [pytest.mark.proof, pytest.mark.timeout(180)]


def output(*command: str, given: str = "") -> str:
    return subprocess.run(command, input=given, capture_output=True, text=True, check=True).stdout


@pytest.mark.needs("kea-dhcp4", "busybox")
def test_kea_serves_the_export(inv, tmp_path):
    file, leases = tmp_path / "kea.json", tmp_path / "leases"
    inv(f"export kea -o {file}")
    kea = f"env KEA_PIDFILE_DIR={tmp_path} KEA_LOCKFILE_DIR={tmp_path} kea-dhcp4"
    with ExitStack() as stack:
        server, printer = cabled(stack)
        server.run(f"{kea} -t {file}")
        local = {
            "interfaces-config": {"interfaces": ["p3"]},
            "lease-database": {"type": "memfile", "name": str(leases)},
        }
        file.write_text(json.dumps({"Dhcp4": json.loads(file.read_text())["Dhcp4"] | local}))
        eventually(lambda: "state UP" in server.run("ip link show dev p3"))
        server.start(f"{kea} -c {file}")
        assert "lease of 192.0.2.7 " in printer.run("busybox udhcpc -i eth0 -f -q -n -t 25 -T 1 -s /bin/true")
    assert read_leases(leases.read_text(), now=0)[MAC]["address"] == "192.0.2.7"


@pytest.mark.needs("ansible", "ansible-inventory")
def test_ansible_reads_the_export_and_runs_no_template_from_it(inv, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("LC_ALL", "C.UTF-8")
    inv(f"export ansible -o {tmp_path}/json")
    (script := tmp_path / "script").write_text(f"#!/bin/sh\ncat {tmp_path}/json\n")
    script.chmod(0o755)
    found = json.loads(output("ansible-inventory", "-i", str(script), "--list"))
    assert (found["printers"]["hosts"], found["ungrouped"]["hosts"]) == (["printer"], ["router"])
    assert found["_meta"]["hostvars"]["printer"]["inv_ports"]["eth0"]["peer"] == "switch.p3"
    assert "6 * 7" in output("ansible", "printer", "-clocal", "-i", str(script), "-mdebug", "-amsg={{inv_area}}")


@pytest.mark.needs("dot")
def test_graphviz_draws_the_export(inv):
    assert output("dot", "-Tplain", given=inv("export dot").out).count("\nedge ") == 4


@pytest.mark.needs("lldpd", "lldpctl")
def test_lldpd_reveals_a_wrong_cable(inv):
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        folder.chmod(0o755)  # lldpd drops its privileges
        (folder / "lldpd.conf").write_text("configure lldp tx-interval 1\n")
        switch, printer = cabled(stack)
        for one in (switch, printer):
            one.start(f"lldpd -d -u {folder}/{one.pid} -O {folder}/lldpd.conf")
        ask = f"lldpctl -u {folder}/{switch.pid} -f json0"
        eventually(lambda: MAC in switch.run(ask, check=False))
        (folder / "json").write_text(switch.run(ask))
        assert inv(f"check --lldp switch={folder}/json --format json").json == []
        inv("unlink switch.p3")
        inv("link switch.p3 panel.a4")
        assert "the cable leads to camera.eth0" in inv(f"check --lldp switch={folder}/json", 1).out


def test_an_address_assigned_on_two_nodes_is_reported_and_fixed(tmp_path):
    with NodeProcess("attic", tmp_path) as attic, NodeProcess("cellar", tmp_path, peers=[attic.address]) as cellar:
        attic.kv("inv", "net", "add", "lan", "192.0.2.0/24", "--gateway", "1")
        cellar.kv("wait", "inv.net.lan")
        cellar.kill()
        attic.kv("inv", "host", "add", "printer", "--net", "lan")
        attic.kill()
        cellar.start()
        cellar.kv("inv", "host", "add", "camera", "--net", "lan")
        attic.start()
        cellar.kv("wait", "inv.host.printer.eth0")
        eventually(lambda: "assigned to both" in cellar.kv("inv", "check", check=False).stdout)
        cellar.kv("inv", "port", "set", "camera.eth0", "--net", "lan")
        assert cellar.kv("inv", "export", "hosts").stdout.splitlines() == ["192.0.2.2 printer", "192.0.2.3 camera"]
        assert "assigned to both" not in cellar.kv("inv", "check").stdout


@pytest.mark.anyio
async def test_the_agent_needs_no_grant(tmp_path_factory):
    folder = tmp_path_factory.mktemp("s")
    (folder / "leases").write_text(f"0 {MAC} 192.0.2.7 * *\n")
    options, config = {"leases": str(folder / "leases")}, {"": {"neighbours": False}}
    with secured_node(folder, "inv/cellar") as (node, address):
        async with live_agent(Inv(), node, config, options, name="cellar", address=address) as agent:
            await agent.kv.set("inv.host.printer.eth0", HOUSE["inv.host.printer.eth0"])
            assert "no host 'panel'" in (await agent.error("check", "inventory"))["message"]
            await agent.until(f"inv.seen.{MAC.replace(':', '::')}", bool)
            async with agent.kv.tree("@.volatile.inv.cellar") as rows:
                assert [row.value async for row in rows] == [{"pattern": "inv.seen.#"}]
