"""systemd and NetworkManager as python-dbusmock provides them, on a private bus."""

import subprocess
from contextlib import asynccontextmanager

import anyio
import pytest
from dbus_fast import Message

from kvagents.dbus.access import Address
from kvagents.dbus.agent import Dbus
from kvagents.dbus.bus import connect
from kvagents.dbus.config import SYSTEMD, default_object
from kvagents.dbus.scan import scan
from kvagents.dbus.simulated import private_daemon
from kvagents.dbus.values import from_dbus, to_arguments
from tests.support.live_agent import live_agent

pytestmark = [pytest.mark.anyio, pytest.mark.integration, pytest.mark.needs("dbus-daemon")]

NM = "org.freedesktop.NetworkManager"


@pytest.fixture(autouse=True)
def daemon(local_bus):
    with private_daemon(local_bus):
        yield


@asynccontextmanager
async def mocked(template, service):
    async def control(method, signature="", *arguments, path=None):
        member, body = f"org.freedesktop.DBus.Mock.{method}", to_arguments(signature, list(arguments))
        return from_dbus(await bus.call(service, path or default_object(service), member, signature, body))

    command = ["/usr/bin/python3", "-m", "dbusmock", "--system", "--template", template]
    async with connect(Address("system")) as bus:
        appeared = anyio.Event()
        await bus.match(member="NameOwnerChanged", arg0=service)
        with bus.signals(lambda message: message.body[0] == service and message.body[2] and appeared.set()):
            async with await anyio.open_process(command, stdout=subprocess.DEVNULL, stderr=None) as process:
                try:
                    with anyio.fail_after(30):
                        await appeared.wait()
                    yield control
                finally:
                    process.kill()


@pytest.mark.needs("deb:python3-dbusmock")
async def test_systemd(node):
    entries = {
        "": {"bus": "system", "dest": "pi", "src": "set"},
        "web": {"systemd": "web"},
        "ssh": {"systemd": "ssh.service"},
        "raw": {"service": SYSTEMD, "interface": f"{SYSTEMD}.Manager", "call": "StopUnit", "args": ["ssh.service", ""]},
    }
    options = {"allow": f"{SYSTEMD}:web.service"}
    async with mocked("systemd", SYSTEMD) as mock:
        await mock("AddMockUnit", "s", "web.service")
        missing = [["Subscribe", "", "", ""], ["LoadUnit", "s", "o", "ret = self.units[args[0]]"]]
        missing.append(["RestartUnit", "ss", "o", "ret = self.StartUnit(*args)"])
        await mock("AddMethods", "sa(ssss)", f"{SYSTEMD}.Manager", missing)
        async with live_agent(Dbus(), node, entries, options, name="pi") as agent:
            await agent.until("pi.web", "inactive")
            await agent.error("ssh", "not_allowed")
            await agent.error("raw", "not_allowed")
            await agent.kv.set("set.web", "Kill")
            await agent.error("web.command", "conversion")
            for command, state in (("start", "active"), (False, "inactive"), ("restart", "active")):
                await agent.kv.set("set.web", command)
                await agent.until("pi.web", state)
            given = (await agent.kv.get("set.web")).time
            await agent.until("@.commands.dbus.pi.set.web", lambda done: done and done["time"] == given)
            await agent.kv.delete("pi.web")
        async with live_agent(Dbus(), node, entries, options, name="pi") as agent:
            await agent.until("pi.web", "active")
        calls = [call[1] for call in (await mock("GetCalls"))[0]]
        assert "Subscribe" in calls
        assert calls.count("RestartUnit") == 1, "a restart of the agent does not repeat the command"


@pytest.mark.needs("deb:python3-dbusmock")
async def test_the_state_of_a_property_follows_another_program(node, monkeypatch):
    monkeypatch.setattr("kvagents.dbus.members.READ_BACK_S", 0.1)
    wwan = {"property": "WwanEnabled", "src": "wwan.set", "state": "wwan"}
    entries = {"": {"bus": "system", "service": NM}, "wwan": wwan}
    async with mocked("networkmanager", NM) as mock, live_agent(Dbus(), node, entries, {"allow": NM}) as agent:
        for is_on in (True, False):
            await mock("UpdateProperties", "sa{sv}", NM, {"WwanEnabled": is_on})
            await agent.until("wwan", is_on)


@pytest.mark.needs("deb:python3-dbusmock")
async def test_network_manager(node):
    entries = {
        "": {"bus": "system", "service": NM, "dest": "net"},
        "online": {"property": "Connectivity"},
        "wifi": {"property": "WirelessEnabled", "src": "wifi"},
        "polled": {"call": "CheckConnectivity", "interval": 0.2},
        "echo": {"call": "Echo", "args": ["$value", 7], "src": "echo"},
        "state": {"signal": "StateChanged"},
    }
    async with live_agent(Dbus(), node, entries, {"allow": NM}) as agent:
        await agent.error("online", "no_service")
        await agent.until("@.sources.net.state", bool)
        async with mocked("networkmanager", NM) as mock:
            await agent.until("net.online", 4)
            await mock("SetConnectivity", "u", 2, path="/org/freedesktop")
            await agent.until("net.online", 2)
            await agent.until("net.polled", 2)
            await agent.kv.set("wifi", False)
            await agent.until("net.wifi", False)

            await mock("AddMethod", "sssss", NM, "Echo", "sq", "sq", "ret = tuple(args)")
            await agent.kv.set("echo", "a', member='Sleep\n$value")
            await agent.until("net.echo", ["a', member='Sleep\n$value", 7])

            async with agent.kv.events("net.state") as events, connect(Address("system")) as other:
                for name in [name for name in await other.daemon("ListNames") if name.startswith(":")]:
                    forged = Message.new_signal(default_object(NM), NM, "StateChanged", "u", [99])
                    forged.destination = name
                    await other.raw.send(forged)
                for _ in range(2):
                    await mock("EmitSignal", "sssav", NM, "StateChanged", "u", [20])
                    assert (await anext(events)).value == 20

            members = await scan(Address("system"), NM, None, None)
            assert [(row["role"], row["value"]) for row in members if row["name"] == "Connectivity"] == [
                ("property", 2)
            ]
        await agent.error("online", "no_service")


@pytest.mark.parametrize(
    ("entry", "allow"),
    [
        ({"service": NM, "property": "State"}, SYSTEMD),
        ({"service": NM, "property": "State", "src": "x"}, f"{NM}:read"),
        ({"service": NM, "call": "read"}, f"{NM}:read"),
        ({"item": "vebus/276/Mode"}, NM),
        ({"item": "vebus/276/Mode", "src": "x"}, "com.victronenergy:read"),
        ({"publish": "tank", "values": {"Level": "x"}}, "com.victronenergy:read"),
    ],
)
async def test_only_what_the_command_line_allows(node, entry, allow):
    async with live_agent(Dbus(), node, {"": {"bus": "system", "dest": "y", **entry}}, {"allow": allow}) as agent:
        assert "--allow" in (await agent.error("", "not_allowed"))["message"]
