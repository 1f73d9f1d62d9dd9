"""A GX device on a private dbus-daemon, and behind mosquitto."""

import signal
import subprocess
from contextlib import asynccontextmanager

import aiomqtt
import anyio
import pytest
from dbus_fast import Message, Variant

from kvagents.dbus.access import Address
from kvagents.dbus.agent import Dbus, open_venus
from kvagents.dbus.bus import MAX_OVERDUE, connect
from kvagents.dbus.export import BUS_ITEM, Export
from kvagents.dbus.simulated import OVERRIDE, SETPOINT, Driver, private_daemon
from kvagents.dbus.venus_mqtt import MqttVenus
from kvagents.framework.errors import Failed
from kvagents.framework.supervision.connection import Lost
from kvnode.testing.processes import free_port
from tests.agents.dbus.counterparts import PORTAL, mosquitto
from tests.harness.inprocess import eventually
from tests.support.live_agent import live_agent, secured_node

pytestmark = [pytest.mark.anyio, pytest.mark.integration, pytest.mark.needs("dbus-daemon", "dbus-send", "mosquitto")]


@pytest.fixture(params=["dbus", "mqtt"])
def bus(request, gx, tmp_path):
    return gx.bus if request.param == "dbus" else gx.start_broker(tmp_path, free_port())


@asynccontextmanager
async def tank(gx, values, driver=Export, name="a"):
    async with connect(Address.parse(gx.bus)) as connection:
        made = driver(connection, {"/DeviceInstance": 20, **values})
        await made.register(f"com.victronenergy.tank.{name}")
        yield made


def send(gx, service, path, method, *arguments):
    """A call by libdbus, which is what Venus OS uses."""
    command = ["dbus-send", f"--bus={gx.bus}", "--print-reply=literal", f"--dest={service}", path, method, *arguments]
    return " ".join(subprocess.run(command, capture_output=True, text=True, timeout=30).stdout.split())


async def published(gx, name, path, wanted, method="GetValue", *arguments):
    def read():
        names = send(gx, "org.freedesktop.DBus", "/", "org.freedesktop.DBus.ListNames").split()
        return [send(gx, found, path, f"{BUS_ITEM}.{method}", *arguments) for found in names if f"_{name}_" in found]

    with anyio.fail_after(30):
        while not any(wanted in reply for reply in await anyio.to_thread.run_sync(read)):
            pass


async def test_items_follow_the_devices(gx, bus):
    async with open_venus(Address.parse(bus)) as venus:
        assert (venus.items["battery/512/Soc"], venus.items["battery/512/TimeToGo"]) == (62, None)
        assert [item for item in venus.items if "Settings" in item] == ["settings/0/Settings/CGwacs/Hub4Mode"]
        async with tank(gx, {"/Level": 40}) as driver:
            await eventually(lambda: venus.items.get("tank/20/Level") == 40)
            driver.update({"/Level": None})
            await eventually(lambda: venus.items["tank/20/Level"] is None)
        await eventually(lambda: "tank/20/Level" not in venus.items)


async def test_a_driver_that_has_lost_its_device_has_no_readings(gx, bus):
    async with open_venus(Address.parse(bus)) as venus:
        seen = []
        with venus.listening(lambda _, value: seen.append(value), "tank/20/Level"):
            async with tank(gx, {"/Connected": 0, "/ProductName": "Tank", "/Level": 40}) as driver:
                await eventually(lambda: seen and venus.items.get("tank/20/ProductName") == "Tank")
                driver.update({"/Level": 41})
                driver.update({"/Connected": 1})
                await eventually(lambda: seen[-1] == 41)
                driver.update({"/Connected": 0})
                await eventually(lambda: seen[-1] is None)
                seen.clear()
            await eventually(lambda: "tank/20/Level" not in venus.items)
        assert set(seen) == {None}


async def test_the_state_of_an_output_follows_another_master(node, gx):
    entries = {"": {"bus": gx.bus}, "mode": {"item": "vebus/276/Mode", "src": "three.set", "state": "three.mode"}}
    async with live_agent(Dbus(), node, entries, name="state") as agent:
        await agent.until("three.mode", 3)
        gx.update("vebus", {"/Mode": 1})
        await agent.until("three.mode", 1)
        gx.lose_device("vebus")
        await agent.until("@.status.agent.dbus.state", lambda status: status["down"])


async def test_an_invalid_item_is_an_error_only_while_its_device_is_gone(node, gx):
    entries = {"": {"bus": gx.bus}, "left": {"item": "battery/512/TimeToGo", "dest": "four.left"}}
    async with live_agent(Dbus(), node, entries, name="invalid") as agent:
        await agent.until("@.status.agent.dbus.invalid", lambda status: "not available" in str(status))
        await agent.until("@.errors.dbus.invalid.left", None)
        gx.lose_device("battery")
        await agent.until("@.errors.dbus.invalid.left", lambda error: error and "disconnected" in error["message"])
        gx.update("battery", {"/Connected": 1})
        await agent.until("@.errors.dbus.invalid.left", lambda error: error["resolved"])


async def test_a_hung_driver_has_no_values_though_another_client_has_the_cache_repeated(gx, tmp_path, monkeypatch):
    monkeypatch.setattr("kvagents.dbus.venus_mqtt.PROBE_S", 0.1)
    address = Address.parse(gx.start_broker(tmp_path, free_port()))
    async with open_venus(address) as venus, aiomqtt.Client(address.host, address.port) as display:
        await display.subscribe(f"N/{PORTAL}/full_publish_completed")
        gx.hung.add("battery")
        with anyio.fail_after(30):
            while venus.items["battery/512/Soc"] is not None:
                await display.publish(f"R/{PORTAL}/keepalive")
                await anext(display.messages)
        assert venus.trouble("battery/512/Soc").endswith("the driver of battery/512 does not answer")
        await eventually(lambda: venus.items["vebus/276/Mode"] == 3)
        gx.hung.clear()
        await eventually(lambda: venus.items["battery/512/Soc"] == 62)


@pytest.mark.parametrize("has_news", [True, False])
async def test_the_broker_gets_few_reads_and_no_command_for_a_driver_until_it_recovers(
    gx, tmp_path, monkeypatch, has_news
):
    monkeypatch.setattr("kvagents.dbus.venus_mqtt.PROBE_S", 0.05)
    monkeypatch.setattr("kvagents.dbus.venus_mqtt.FIRST_PROBE_S", 0.1)
    monkeypatch.setattr("kvagents.dbus.driver_probe.ASK_AGAIN_AT", 1_000_000)
    address = Address.parse(gx.start_broker(tmp_path, free_port()))
    gx.hung.add("vebus")
    async with aiomqtt.Client(address.host, address.port) as observer:
        await observer.subscribe([(f"R/{PORTAL}/#", 0), (f"W/{PORTAL}/#", 0)])
        async with open_venus(address) as venus:
            with pytest.raises(Failed, match="the driver of vebus/276 does not answer"):
                await venus.set("vebus/276/Mode", 4)
            asked = []
            while asked.count("battery") < 10:
                asked.append((await anext(observer.messages)).topic.value.split("/")[2])
            assert asked.count("vebus") == 4, "one round at the start, and one for the command"
            gx.hung.clear()
            if has_news:
                gx.update("vebus", {"/Mode": 1})
                await eventually(lambda: venus.items["vebus/276/Mode"] == 1)
            await venus.set("vebus/276/Mode", 4)
            assert gx.drivers["vebus"].values["/Mode"] == 4


async def test_calls_to_a_hung_service_do_not_pile_up_and_go_on_after_its_answer(gx, monkeypatch):
    held = []

    def hold(message):
        if message.member == "GetItems":
            held.append(message)
        return message.member == "GetItems"

    async with connect(Address.parse(gx.bus)) as caller, connect(Address.parse(gx.bus)) as service:
        service.raw.add_message_handler(hold)
        call = service.raw.unique_name, "/", f"{BUS_ITEM}.GetItems"
        with monkeypatch.context() as impatient:
            impatient.setattr("kvagents.dbus.bus.TIMEOUT_S", 0.02)
            for _ in range(10):
                with pytest.raises(Failed, match="answer"):
                    await caller.call(*call)
        await eventually(lambda: len(held) == MAX_OVERDUE)
        service.raw.remove_message_handler(hold)
        await service.raw.send(Message.new_method_return(held[0]))
        for connection in (service, caller):  # the daemon keeps the order, so the answer has arrived after this
            await connection.daemon("GetId")
        with pytest.raises(Failed, match="UnknownMethod"):
            await caller.call(*call)


async def test_writes_use_the_type_of_the_item_and_refusals_are_errors(gx, bus, monkeypatch):
    async with open_venus(Address.parse(bus)) as venus:
        for _ in range(2):  # the second write changes nothing, so no signal confirms it
            await venus.set(f"vebus/276{SETPOINT}", -120.4)
        assert gx.drivers["vebus"].values[SETPOINT] == -120
        monkeypatch.setattr("kvagents.dbus.venus_mqtt.CONFIRM_S", 0.1)
        for item, value, words in (("Mode", 9, "the value 9"), ("Mode", "on", "does not fit"), ("Mod", 1, "no item")):
            with pytest.raises(Failed, match=words):
                await venus.set(f"vebus/276/{item}", value)


async def test_null_releases_an_override(gx, bus):
    item = f"tank/20{OVERRIDE}"
    async with open_venus(Address.parse(bus)) as venus, tank(gx, {OVERRIDE: None}, Driver) as driver:
        await eventually(lambda: item in venus.items)
        for value in (3000, None, None, 200):
            await venus.set(item, value)
            assert driver.values[OVERRIDE] == value


async def test_an_old_driver_and_a_duplicate_instance(gx):
    class Old(Export):
        def answer(self, call):
            return None if call.member == "GetItems" else super().answer(call)

    async with tank(gx, {"/Level": 1}, Old) as old, open_venus(Address.parse(gx.bus)) as venus:
        seen = [venus.items["tank/20/Level"]]
        with venus.listening(lambda _, value: seen.append(value), "tank/20/Level"):
            async with tank(gx, {"/Level": 99}, name="b") as twin:
                await venus.set("vebus/276/Mode", 1)
                twin.update({"/Level": 98})
            change = [{"Value": Variant("i", 2)}]
            await old.bus.raw.send(Message.new_signal("/Level", BUS_ITEM, "PropertiesChanged", "a{sv}", change))
            await eventually(lambda: 2 in seen)
    assert set(seen) == {1, 2}


async def test_topics_cannot_choose_a_path_and_bad_payloads_are_invalid(gx, tmp_path):
    address = Address.parse(gx.start_broker(tmp_path, free_port()))
    async with open_venus(address) as venus, aiomqtt.Client(address.host, address.port) as client:
        before = set(venus.items)
        for item in ("a/0/../@", "a/0/x.y", "a/0//b", "a/0" + "/b" * 70):
            await client.publish(f"N/{PORTAL}/{item}", '{"value": 1}')
        await client.publish(f"N/{PORTAL}/battery/512/Soc", b"\xff")
        await eventually(lambda: venus.items["battery/512/Soc"] is None)
        assert set(venus.items) == before


async def test_a_frozen_bus_is_noticed(monkeypatch):
    monkeypatch.setattr("kvagents.dbus.bus.PING_S", 0.05)
    address = f"tcp:host=127.0.0.1,port={free_port()}"
    with private_daemon(address) as daemon, pytest.RaisesGroup(Lost):
        async with connect(Address.parse(address)):
            monkeypatch.setattr("kvagents.dbus.bus.TIMEOUT_S", 0.05)
            daemon.send_signal(signal.SIGSTOP)
            await anyio.sleep_forever()


async def test_a_broker_whose_gx_has_gone_silent_is_noticed(monkeypatch, tmp_path):
    monkeypatch.setattr("kvagents.dbus.venus_mqtt.KEEPALIVE_S", 0.05)
    port = free_port()
    with mosquitto(tmp_path, port), pytest.RaisesGroup(Lost):
        async with aiomqtt.Client("127.0.0.1", port) as client:
            await client.publish("N/p/full_publish_completed", "1", qos=1, retain=True)
        async with open_venus(Address.parse(f"mqtt:host=127.0.0.1,port={port},portal=p")):
            await anyio.sleep_forever()


@pytest.fixture
def tls_broker(gx, tmp_path):
    for command in (
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=venus.local -keyout key -out cert",
        "mosquitto_passwd -b -c users kvnode right",
    ):
        subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    port, files = free_port(), f"certfile {tmp_path}/cert\nkeyfile {tmp_path}/key\npassword_file {tmp_path}/users\n"
    gx.start_broker(tmp_path, free_port(), f"listener {port} 127.0.0.1\n{files}")
    return Address("mqtts", "127.0.0.1", port)


@pytest.mark.needs("openssl", "mosquitto_passwd")
async def test_tls_and_password(tls_broker, tmp_path):
    secret = {"password": "right", "ca": str(tmp_path / "cert"), "check_hostname": False}
    async with MqttVenus.open(tls_broker, secret) as venus:
        assert venus.items["battery/512/Soc"] == 62
    with pytest.raises(Failed, match="Check the password in the secrets file"):
        await MqttVenus.open(tls_broker, secret | {"password": "wrong"}).__aenter__()


async def test_the_mirror_deletes_only_what_it_wrote(node, gx):
    entries = {"": {"bus": gx.bus, "dest": "one.gx"}}
    async with tank(gx, {"/Level": 40}), live_agent(Dbus(), node, entries, name="mirror") as agent:
        await agent.until("one.gx.tank.20.Level", 40)
        assert (await agent.until("@.sources.one.gx.solarcharger.288.Dc.0.Voltage", bool))["unit"] == "V"
        await agent.kv.set("one.gx.tank.20.Note", "mine")
        gx.update("battery", {"/Soc": None})
        await agent.until("one.gx.battery.512.Soc", None)
    async with live_agent(Dbus(), node, entries, name="mirror") as agent:
        await agent.until("one.gx.tank.20.Level", None)
        await agent.until("one.gx.tank.20.Note", "mine")


async def test_the_mirror_shows_a_total_that_reads_zero(node, gx):
    entries = {"": {"bus": gx.bus, "dest": "total.gx"}}
    async with live_agent(Dbus(), node, entries, name="total") as agent:
        await agent.until("total.gx.battery.512.Soc", bool)
        for total, soc in ((900.0, 11), (0.0, 12), (0.0, 13)):
            gx.update("battery", {"/Ac/Energy/Forward": total, "/Soc": soc})
            await agent.until("total.gx.battery.512.Soc", soc)
        assert (await agent.kv.get("total.gx.battery.512.Ac.Energy.Forward")).value == 0


async def test_losing_the_node(node, gx):
    entries = {
        "": {"bus": gx.bus, "dest": "two.gx"},
        "grid": {
            "item": f"vebus/276{SETPOINT}",
            "src": "two.set",
            "fail_safe": 0,
            "fail_safe_after": 0.1,
            "repeat": 0.1,
        },
        "meter": {"publish": "grid", "values": {"/Ac/Power": "two.set"}},
    }
    inverter = gx.drivers["vebus"].values
    async with live_agent(Dbus(), node, entries) as agent:
        await agent.kv.set("two.set", 700)
        await published(gx, "meter", "/Ac/Power", "int32 700")
        await eventually(lambda: inverter[SETPOINT] == 700)
        gx.update("vebus", {SETPOINT: 5, "/Mode": 4})  # the inverter forgets its set-point
        await eventually(lambda: inverter[SETPOINT] == 700)
        await agent.until("two.gx.vebus.276.Mode", 4)
        node.kill()
        await eventually(lambda: inverter[SETPOINT] == 0)
        await published(gx, "meter", "/Ac/Power", "array [ ]")
        node.start()
        await agent.until("two.gx.vebus.276.Mode", 4)
        await published(gx, "meter", "/Ac/Power", "int32 700")


async def test_published_devices(node, gx):
    device = {"bus": gx.bus, "publish": "temperature", "values": {"/Temperature": "three.temp"}}
    async with live_agent(Dbus(), node, {"attic": device}) as agent:
        await published(gx, "attic", "/Connected", "int32 0")
        await agent.kv.set("three.temp", 21.5)
        await published(gx, "attic", "/", "double 21.5", "GetItems")
        await published(gx, "attic", "/Temperature", "int32 1", "SetValue", "variant:double:5")
        await agent.kv.set(f"agent.{agent.place}.cellar", device)
        await published(gx, "cellar", "/DeviceInstance", "int32 101")
        async with open_venus(Address.parse(gx.bus)) as venus:
            assert not any(item.startswith("temperature/") for item in venus.items)
        gx.close()
        gx.boot()
        await published(gx, "attic", "/Temperature", "21.5", "GetText")


def test_scan(kv_here, gx, bus):
    assert "MultiPlus-II" in kv_here("dbus", "scan", "--bus", bus).out
    found = kv_here("dbus", "scan", "--bus", bus, "*/soc", "--format", "jsonl").lines
    assert found == [{"item": "battery/512/Soc", "value": 62}]
    gx.close()
    assert kv_here("dbus", "scan", "--bus", bus).code == 3


@pytest.mark.proof
async def test_in_a_secured_cluster(tmp_path, gx):
    entries = {
        "": {"bus": gx.bus, "dest": "home.gx"},
        "mode": {"item": "vebus/276/Mode", "src": "home.mode"},
        "attic": {"publish": "temperature", "values": {"/Temperature": "home.gx.vebus.276.Mode"}},
    }
    with secured_node(tmp_path, "dbus/gx", ("read", "home.#"), ("write", "home.gx.#")) as (node, address):
        async with live_agent(Dbus(), node, entries, name="gx", address=address) as agent:
            await agent.kv.set("home.mode", 4)
            await published(gx, "attic", "/Temperature", "int32 4")
            async with agent.kv.tree("@.errors") as rows:
                assert [row.value async for row in rows] == []


@pytest.mark.proof
@pytest.mark.parametrize("count", [2000, 20_000])
async def test_a_large_installation(node, gx, count):
    async with (
        tank(gx, {f"/Cell/{n}/Voltage": 3.3 for n in range(count)}),
        live_agent(Dbus(), node, {"": {"bus": gx.bus, "dest": f"large.n{count}"}}) as agent,
    ):
        await agent.until(f"large.n{count}.tank.20.Cell.{count - 1}.Voltage", 3.3)
