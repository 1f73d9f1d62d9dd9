"""Follow the how-tos whose commands need files, devices or other programs."""

from __future__ import annotations

import json
import sys
import tempfile
import textwrap
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from anyio.from_thread import start_blocking_portal

from kvnode.testing.processes import free_port
from tests.agents.hass.fake_api import TOKEN, FakeApi
from tests.agents.modbus.counterparts import Unit, on_line
from tests.agents.modbus.lines import Line
from tests.agents.modbus.test_import import MOAT_GATEWAY, MOAT_METER
from tests.docs.test_files import PAGES, blocks
from tests.docs.unrun import to_run
from tests.docs.walk import TIMEOUT_S, Host, Walk
from tests.support.moat import packed
from tests.support.nodes import wait_for

pytestmark = [pytest.mark.proof, pytest.mark.timeout(600)]

Begin = Callable[[str], tuple[Walk, Host]]


@pytest.fixture
def open_page() -> Iterator[Callable[[str], Walk]]:
    """Open a page. In the end, each of its commands must have been used."""
    walks: list[Walk] = []
    with tempfile.TemporaryDirectory(prefix="kv") as folder, ExitStack() as stack:  # short enough for sockets

        def open_page(page: str) -> Walk:
            walks.append(stack.enter_context(Walk(page, Path(folder))))
            return walks[-1]

        yield open_page
    assert [command for walk in walks for command in walk.left_out()] == []


@pytest.fixture
def begin(open_page: Callable[[str], Walk]) -> Begin:
    """Open a page, and start one node."""

    def begin(page: str) -> tuple[Walk, Host]:
        walk = open_page(page)
        host = Host(walk, "cellar")
        host.node.start()
        return walk, host

    return begin


def house_host(walk: Walk, name: str) -> Host:
    """Return a host on which ``kv`` finds the node that ``kv up`` starts."""
    host = Host(walk, name)
    del host.env["KVNODE_LISTEN"], host.env["KVNODE_SOCKET"]
    host.env |= {"XDG_RUNTIME_DIR": str(host.home), "KV_NODE": f"unix:{host.home}/kvnode/house.sock"}
    return host


def running_house(walk: Walk) -> Host:
    """Start an empty house, as the reader of a page has one."""
    host = house_host(walk, "attic")
    (host.home / "house").mkdir()
    (host.home / "house/house.yaml").write_text("zone: Europe/Berlin\n")
    host.spawn("kv up house --free-ports").find("( up: )")
    return host


def save(host: Host, name: str, block: str) -> None:
    """Put a block of the page into a file of the house."""
    (host.home / f"house/{name}.yaml").write_text(host.walk.adapt(block))


def start_mosquitto(host: Host) -> int:
    """Start mosquitto with one retained message, and return its port."""
    port = free_port()
    (host.home / "mosquitto.conf").write_text(f"listener {port} 127.0.0.1\nallow_anonymous true\n")
    host.spawn("mosquitto -c mosquitto.conf").find("(running)")
    host.run(f"mosquitto_pub -h 127.0.0.1 -p {port} -q 1 -r -t tele/plug/LWT -m Online")
    return port


def test_house(open_page: Callable[[str], Walk]) -> None:
    walk = open_page("house")
    host = house_host(walk, "attic")
    host.type("kv init house")
    simulation = host.start("kv up house --simulate")
    simulation.find("( up: )")
    host.type("kv set --raw home.hall.motion true")
    host.until("kv get home.hall.lamp", "^true$")
    assert simulation.interrupt()[0] == 0
    host.start("kv up house", "--free-ports").find("( up: )")
    host.until(walk.adapt("kv plan house --since 7d"), "no changes")
    host.run("sed -i 's/linger: 5 s/linger: 9 s/' house/house.yaml")
    assert "~ agent.rules.house.hall" in host.type("kv apply house", "--yes")
    assert "agent.rules.house.hall" in host.type("kv uses home.hall.lamp")
    host.run("""kv set @.about.home.porch '{"name": "Veranda"}'""")
    host.type("kv export house")
    assert any("Veranda" in file.read_text() for file in (host.home / "house").glob("*.yaml"))
    host.type("kv rename home.hall.lamp home.hall.ceiling --dir house", "--yes")
    assert "home.hall.ceiling" in (host.home / "house/house.yaml").read_text()


def test_add_a_host(open_page: Callable[[str], Walk]) -> None:
    walk = open_page("add-a-host")
    attic, cellar, card = (house_host(walk, name) for name in ("attic", "cellar", "card"))
    for host, name in ((attic, "attic"), (cellar, "cellar"), (card, "attic")):
        host.env["KV_NODE"] = f"unix:{host.home}/kvnode/{name}.sock"
        (host.home / "house").mkdir()
        rule = "values: {home.a: {}, home.b: {}}\nrules: {copy: {in: home, when: a, do: {b: true}}}\n"
        _, hosts = walk.blocks("yaml")[0].split("\n", 1)  # the address needs a network, as in the package's walk
        (host.home / "house/house.yaml").write_text(f"{hosts}\n{rule}")
    first = attic.spawn("kv up house --host attic --free-ports")
    first.find("( up: )")
    assert "add shed to hosts" in attic.run("kv apply house --yes --invite shed 2>&1 || true")
    attic.type("kv apply house --invite cellar", "--yes")
    cellar.spawn("kv up house --host cellar --free-ports --invitation ../attic/cellar.invitation").find("( up: )")
    cellar.until("kv status", r"attic +lead .* rules/house[^$]*cellar +standby")
    first.interrupt()
    cellar.until("kv status", "cellar +lead .* rules/house")
    cellar.run("kv cluster recover", stdin=(attic.home / ".config/kvnode/admin/recovery-code").read_text())
    cellar.run("kv cluster remove attic")
    cellar.run("kv cluster invite attic --file attic.invitation")
    card.spawn("kv up house --host attic --free-ports --invitation ../cellar/attic.invitation").find("( up: )")
    card.until("kv status", r"attic +standby[^$]*cellar +lead .* rules/house")
    cellar.type("kv cluster lead attic --for 2h")
    card.until("kv status", r"attic +lead .* rules/house")
    cellar.run("sed -i /attic:/d house/house.yaml")
    cellar.type("kv apply house", "--yes")
    cellar.until("kv doctor || true", "attic is no longer in the house's file")
    cellar.until("kv status", "cellar +lead .* rules/house")
    cellar.type("kv cluster remove attic")
    card.until("kv doctor || true", "attic was removed from the cluster")
    assert "attic" not in cellar.run("kv errors")


def test_back_up(open_page: Callable[[str], Walk]) -> None:
    walk = open_page("back-up")
    attic, spare = house_host(walk, "attic"), house_host(walk, "spare")
    attic.run("kv init house")
    attic.spawn("kv up house --free-ports").find("( up: )")
    attic.run("kv set home.note kept")
    attic.type("kv backup attic.tar")
    attic.run("cp -r house attic.tar ../spare")
    spare.type("kv restore attic.tar")
    spare.spawn("kv up house --free-ports").find("( up: )")
    assert spare.run("kv get home.note") == "kept"
    attic.type("kv cluster secure --renew", "--yes")
    assert attic.run("kv get home.note") == "kept"


def test_automate(open_page: Callable[[str], Walk]) -> None:
    walk = open_page("automate")
    host = running_house(walk)
    values = "values: {home.hall.lux: {}, home.hall.motion: {}, home.hall.lamp: {}}\n"
    (host.home / "house/hall.yaml").write_text(f"{values}rules:\n{textwrap.indent(walk.blocks('yaml')[1], '  ')}")
    host.type("kv apply house", "--yes")
    host.run("kv set home.hall.lux 5; kv set home.hall.motion true")
    host.until("kv get home.hall.lamp", "^true$")
    host.until("kv why home.hall.lamp", "motion")
    host.until("kv rules trace hall", "motion")
    host.run("kv plan house --since 7d")


def test_home_assistant(open_page: Callable[[str], Walk]) -> None:
    walk = open_page("../agents/hass")
    api = FakeApi()
    api.others = {"area": [{"area_id": "k", "name": "Kitchen"}], "device": [{"id": "d", "name": "Front door"}]}
    for entity, more in {"light.hall": {}, "switch.plug": {"area_id": "k"}, "lock.door": {"device_id": "d"}}.items():
        api.add(entity, "locked" if entity == "lock.door" else "on")
        api.registry[entity] |= more
    portal = walk.enter_context(start_blocking_portal())
    walk.enter_context(portal.wrap_async_context_manager(api.serving()))
    walk.actual["http://homeassistant.local:8123"] = api.url

    host = running_house(walk)
    save(host, "hass", 'agents:\n  hass:\n    pattern: "home.#"')
    secrets = next(block for block in walk.blocks("text") if "token:" in block)
    (host.home / "house/secrets.yaml").write_text(walk.adapt(secrets).replace("TOKEN", TOKEN))
    (host.home / "house/secrets.yaml").chmod(0o600)
    host.type("kv apply", "house --yes")
    host.run("kv mqtt login homeassistant")
    for command in walk.commands("kv "):
        if command != "kv apply":
            host.type(command)
    host.until("kv get home.kitchen.plug", "^true$")


BURNER = (
    "kv watch flat.boiler.out -- sh -c"
    " 'if [ ${KV_VALUE%.*} -lt 30 ] && [ $(kv get flat.boiler.on) = true ]; then"
    " kv set --raw $KV_PATH $((30 + $(kv add warmth 3))); fi'"
)
"""Replaces each cold reading of the boiler's outlet by a rising one, while the relay is on."""


def test_heating(open_page: Callable[[str], Walk]) -> None:
    walk = open_page("heating")
    host, chip, bus = running_house(walk), free_port(), free_port()
    walk.actual |= {"pinctrl-rp1": f'"sim:127.0.0.1:{chip}"', "4304": str(bus), "line: 22": "line: 5", ": 23": ": 6"}
    host.spawn(f"kv agent simulate gpio --port {chip}").find("(simulated)")
    host.spawn(f"kv agent simulate onewire --port {bus}").find("(simulated)")
    relays, thermometers, plant, room = walk.blocks("yaml")
    save(host, "relays", relays)
    save(host, "thermometers", thermometers)
    host.type("kv apply house", "--yes")
    host.until("kv get flat.radiators.pump flat.boiler.on", "^true\nfalse$")
    host.spawn(BURNER)
    save(host, "plant", plant)
    host.type("kv set flat.heating.mode off --string")
    host.type("kv apply house", "--yes")
    host.until(f"{walk.adapt('kv heat test house boiler')} && echo succeeded || sleep 5", "(?m)^succeeded$")
    host.type("kv heat status house")
    (host.home / "house/plant.yaml").write_text(plant + textwrap.indent(room, "    "))  # the circuit comes last
    (host.home / "house/room.yaml").write_text("values: {flat.living.temp: {kind: temperature, initial: 19}}\n")
    host.type("kv apply house", "--yes")
    host.type("kv heat set house auto")
    host.until(walk.adapt("kv heat why house"), r"room 19.0, target (18|19|20|21)\b")


def use_curl_and_mosquitto_pub(walk: Walk) -> None:
    """Run the examples for these tools in a secured house."""
    host = house_host(walk, "attic")
    host.env["no_proxy"] = "*"
    (host.home / "house").mkdir()
    (host.home / "house/house.yaml").write_text("hosts: {house: {broker: {}, web: {}}}\n")
    house = host.spawn("kv up house --free-ports")
    walk.actual["1883"] = house.find(r" up: .*broker 127.0.0.1:(\d+)")
    walk.actual["27580"] = house.find(r" up: .*web http://127.0.0.1:(\d+)")
    *log_in, api, put, get, publish = map(walk.adapt, to_run(walk.page)[1:-2])
    host.run("\n".join(log_in))
    assert (host.home / ".kvlogin").stat().st_mode & 0o077 == 0
    host.until(f"{api}; {put} && echo written", "written$")
    assert json.loads(host.run(f"{api}; {get}"))["value"] == 21.5
    host.until(f"{publish}; kv get home.attic.target", "^19$")

    assert host.attempt(f"{api}; {put.replace('attic', 'hall')}")[0] == 22
    assert "Not authorized" in host.attempt(publish.replace("attic", "hall"))[1]
    host.run("truncate --size 0 ~/.kvlogin/*")
    assert "401" in host.attempt(f"{api}; {get}")[1]
    assert host.attempt(publish)[0] != 0


@pytest.mark.needs("curl", "mosquitto_pub")
def test_scripts(begin: Begin) -> None:
    walk, host = begin("scripts")
    use_curl_and_mosquitto_pub(walk)
    stream, *_, watch, wait = (block.strip() for block in walk.blocks("sh"))
    walk.actual |= {
        "while sleep 10": "for _ in 1 2",
        "logger --": "echo",
        "watch home.door": "watch home.door --initial",
    }
    host.type(stream)
    host.run("kv get host.attic.load; kv set home.door closed; kv set home.attic.temp 21.5")
    host.start(watch).find("(home.door is closed)")
    host.type(wait)
    host.type("kv move home.attic home.studio")
    assert host.run("kv get home.alarm.armed home.studio.temp") == "true\n21.5"


def test_types(begin: Begin) -> None:
    walk, host = begin("types")
    host.type(*walk.commands("kv type set"))
    host.run("kv set home.mode away")
    assert host.attempt("kv set home.mode out")[0] == 4
    assert "home.mode" in host.type("kv type list")
    host.type("kv type check")


@pytest.mark.parametrize(
    ("page", "number", "printed"),
    [
        ("follow", 0, "100"),
        ("follow", 1, "level=100"),
        ("follow", 2, "complete:"),
        ("history", 0, "home.attic.temp 20"),
    ],
)
def test_python_examples(begin: Begin, page: str, number: int, printed: str) -> None:
    walk, host = begin(page)
    host.run("""kv set home.attic.temp 20; kv set home.attic.lamp '{"on": true}'""")
    code = walk.blocks("python")[number]
    if "def main" not in code:  # continues the first example, inside its connection
        start = walk.blocks("python")[0].partition("        async with kv.mirror")[0]
        code = start + textwrap.indent(f"{code}print(room)\n", " " * 8)
    (host.home / "example.py").write_text(f"{code}\nimport asyncio\nasyncio.run(main())\n")
    host.spawn(f"{sys.executable} example.py").find(f"({printed})")


def test_partial_replica(begin: Begin) -> None:
    walk, cellar = begin("partial-replica")
    walk.actual["cellar.lan:27590"] = cellar.node.listen
    cellar.run("kv set home.attic.temp 21.5; kv set home.cellar.temp 12")
    attic = Host(walk, "attic")
    (command,) = walk.commands("kv node run")
    node = attic.start(command)
    attic.until("kv get home.attic.temp", "^21.5$")
    assert "home.attic.#" in attic.type("kv status")
    assert walk.adapt("this node holds only home.attic.#") in attic.attempt("kv get home.cellar.temp")[1]
    node.interrupt()
    attic.start(command, "--view home.cellar")
    attic.until("kv get home.cellar.temp", "^12$")


@pytest.mark.needs("socat", "openssl")
def test_serial(open_page: Callable[[str], Walk]) -> None:
    with open_page("serial") as walk:
        house, shed = Host(walk, "house"), Host(walk, "shed")
        walk.actual |= {"/dev/": f"{walk.folder}/", "baud=115200": "baud=115200&key=./line.key"}
        house.spawn("socat pty,rawer,link=../ttyUSB0 pty,rawer,link=../serial0")
        wait_for((walk.folder / "serial0").exists, "the cable")
        house.type(*walk.commands("(umask"))
        house.run("cp -p line.key ../shed")
        for host, command in zip((house, shed), walk.commands("kv node run"), strict=True):
            host.start(command, "--no-discover").find("(ready on)")
        house.run("kv set home.temp 21.5")
        shed.until("kv get home.temp", "^21.5$")
        assert "serial:" in shed.type("kv status")


@pytest.mark.needs("mosquitto", "mosquitto_pub")
def test_replace_mosquitto(open_page: Callable[[str], Walk]) -> None:
    walk = open_page("replace-mosquitto")
    host = running_house(walk)
    walk.actual |= {"/etc/mosquitto/": "", "1883": str(start_mosquitto(host))}
    assert "kv mqtt serve" in host.type(*walk.commands("kv mqtt import"))
    save(host, "move", *walk.blocks("yaml"))
    host.type("kv apply house", "--yes")
    host.until(walk.adapt("kv tree mqtt"), "Online")


@pytest.mark.needs("mosquitto", "mosquitto_pub")
def test_import_from_mosquitto(begin: Begin) -> None:
    walk, host = begin("../reference/import")
    walk.actual["old.lan"] = f"127.0.0.1 -p {start_mosquitto(host)}"
    host.start(*walk.commands("mosquitto_sub")).process.wait(TIMEOUT_S)
    host.type(*walk.commands("kv import mosquitto"))
    assert host.run("kv get mqtt.tele.plug.LWT") == "Online"


def test_move_from_moat(begin: Begin) -> None:
    walk, host = begin("move-from-moat")
    (host.home / "state.save").write_bytes(packed({"depth": 0, "path": ["home", "temp"], "value": 21.5, "tock": 1}))
    host.type("kv import moat state.save --dry-run")
    host.type("kv import moat state.save")
    assert host.run("kv get home.temp") == "21.5"

    (host.home / "meters").mkdir()
    for name in ("SDM630.yaml", "meters/small.yaml"):
        (host.home / name).write_text(MOAT_METER)
    (host.home / "gateway.yaml").write_text(MOAT_GATEWAY)
    walk.actual["meter.lan/1"] = "cellar.lan/7"
    for command in walk.commands("kv modbus import"):
        host.type(command)
        assert "power:" in (host.home / command.split()[-1]).read_text()


def test_connect_an_esp32(open_page: Callable[[str], Walk]) -> None:
    walk = open_page("connect-an-esp32")
    host = running_house(walk)
    walk.actual["/dev/ttyUSB0"] = str(host.home / "ttySIM")
    host.spawn("kv agent simulate satellite ttySIM").find("(ttySIM)")
    host.type(*walk.commands("kv satellite install"))
    (board,) = walk.blocks("yaml")
    tasmota = next(block for block in blocks(PAGES["docs/agents/mqtt.md"], "yaml") if "tele/plug/SENSOR" in block)
    save(host, "board", board)
    (host.home / "house/tasmota.yaml").write_text(tasmota)
    host.type("kv apply house", "--yes")
    host.until(walk.adapt("kv satellite show house.attic"), r"\brun\b")
    host.type("kv set home.attic.pump true")
    host.until("kv get home.attic.temp home.attic.pump", "^21.5\ntrue$")
    host.start("kv watch home.attic", "--initial").find("(21.5)")
    host.run("""kv set mqtt.tele.plug.SENSOR --string '{"DS18B20": {"Temperature": 18.5}}'""")
    host.until("kv get home.shed.temp", "^18.5$")


PUMP = """
import sys
from kvagents.modbus.simulated import Meter, main

registers = [300] * 200
async def write(self, table, address, values):
    registers[address : address + len(values)] = values
Meter.read = lambda self, table, address, count: registers[address : address + count]
Meter.write = write
registers[20] = 1
main(sys.argv[1:])
"""


def test_describe_a_modbus_device(begin: Begin) -> None:
    walk, host = begin("describe-a-modbus-device")
    port = free_port()
    walk.actual["pump.lan"] = f"127.0.0.1:{port}"
    (host.home / "pump.py").write_text(PUMP)
    (host.home / "my-pump.yaml").write_text(walk.blocks("yaml")[0])
    host.spawn(f"{sys.executable} pump.py --port {port}").find(f"({port})")
    with Line() as line, on_line(line.device_port, Unit(1)):
        walk.actual["/dev/ttyUSB0"] = line.port
        assert '{"unit_id": 1}' in host.type(*walk.commands("kv modbus scan"), "--units 1-3 --format jsonl")
    for verb in ("identify", "dump", "devices", "read", "write", "bind"):
        for command in walk.commands(f"kv modbus {verb}"):
            host.type(command)
    host.spawn("kv agent run modbus house")
    host.until("kv get home.pump.flow.target", "^35")
