"""Run the ``sh`` blocks of the pages that have no walk of their own, from top to bottom, against simulated devices."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from kvagents.satellite.simulated import SimulatedBoard
from kvnode.testing.processes import free_port
from tests.agents.modbus.counterparts import Server, Unit
from tests.agents.modbus.test_import import EVCC, HASS
from tests.docs.console import free_udp_port
from tests.docs.test_files import PAGES
from tests.docs.unrun import UNRUN, commands_of, to_run
from tests.docs.walk import Host, Walk

STAYS = re.compile(
    r"kv (up|watch|agent (run|simulate)|web --listen|mqtt serve|knx monitor|gpio watch|wago watch)\b|curl .*-N "
)
"""Commands that run until they are stopped."""
SILENT = re.compile(r"kv (knx monitor|(\w+ )?watch)")
"""Those of them that need not print anything when they start."""
ELSEWHERE = re.compile(r"\w\.lan\b|\.example\b|\.local\b|0\.0\.0\.0|\[::\]|/etc/|/var/|/dev/|/run/|^(sudo|ssh|docker)")
"""No command may reach beyond loopback and the test's folder."""
SECURE = ("kv cluster secure --yes",)


@dataclass(frozen=True)
class Setting:
    """What a page takes for granted. ``{port}``, ``{other}`` and ``{udp}`` stand for free ports."""

    before: tuple[str, ...] = ()
    actual: dict[str, str] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    prepare: Callable[[Walk, Host], None] | None = None
    """Starts a counterpart, or writes a file that the page shows."""
    patient: tuple[str, ...] = ()
    """The beginnings of commands that are repeated until an agent that has just started is ready for them."""


def modbus_device(walk: Walk, host: Host) -> None:
    address = walk.enter_context(Server(Unit(1))).address
    walk.actual |= dict.fromkeys(("inverter.lan", "meter.lan"), address)


def new_board(walk: Walk, host: Host) -> None:
    (host.home / "my-drivers").mkdir()
    (host.home / "my-drivers/tank.py").write_text(walk.blocks("python")[0])
    board = SimulatedBoard(walk.folder / "flash", host.home / "ttyNEW")
    (board.folder / "network.py").write_text("class WLAN: ...")  # kv satellite install looks for a radio
    walk.enter_context(board)
    host.env["KV_WIFI_PASSWORD"] = "long-enough-password"


GPIO = "kv agent simulate gpio --port {port}"
LAMP = """kv set agent.gpio.house.lamp '{"line": 2, "mode": "write", "state": "%s", "src": true}'"""
GPIO_AGENT = "kv agent run gpio house --chip sim:127.0.0.1:{port}"
KNX = "kv agent simulate knx --port {udp}"
GROUP_ADDRESSES = """\
"Group name";"Address";"DatapointType"
"Lamp";"1/0/1";"DPST-1-1"
"Consigne salon";"3/0/2";"DPST-9-1"
"""
ONEWIRE = "kv agent simulate onewire --port {other}"
NEIGHBOUR = {"name": "eth0", "chassis": [{"name": [{"value": "switch"}]}], "port": [{"id": [{"value": "p4"}]}]}
CHANNELS = {
    "": {"port": "ttyATTIC", "dest": "home.attic"},
    ".temp": {"driver": "ds18b20", "pin": 4},
    ".dry": {"driver": "input", "pin": 5},
    ".pump": {"driver": "relay", "pin": 26},
}
ANNOUNCEMENT = (
    '{"name": null, "unique_id": "l", "command_topic": "zigbee2mqtt/l/set",'
    ' "brightness_command_topic": "zigbee2mqtt/l/b", "device": {"name": "Hall lamp", "identifiers": ["l"]}}'
)
SETTINGS = {
    "how-to/trial": Setting(
        (
            "kv set @.trial true",
            """kv set agent.rules.house.hall '{"when": "home.motion", "do": {"home.lamp": true}}'""",
            "mkdir house",
        ),
        {"--dir house": "--dir house --yes"},
    ),
    "agents/gpio": Setting(
        (GPIO,),
        {
            "pinctrl-rp1": "sim:127.0.0.1:{port}",
            "17 27": "1 3",
            " 22 ": " 2 ",
            "gpio list": "gpio list sim:127.0.0.1:{port}",
        },
    ),
    "agents/inv": Setting(
        (
            "kv inv net add lan 192.0.2.0/24",
            "kv inv host add printer --net lan",
            """kv set inv.seen.02::00::00::00::00::09 '{"address": "192.0.2.143"}'""",
            "kv inv host add server",
            "kv inv port add server.eth0",
            "mkdir dnsmasq.kv",
        ),
        {"ssh server lldpctl -f json0": "cat lldp.json", "/etc/": "", "/run/dnsmasq/": "", "/var/lib/misc/": ""},
        {"lldp.json": json.dumps({"lldp": [{"interface": [NEIGHBOUR]}]}), "dnsmasq.leases": ""},
    ),
    **dict.fromkeys(
        ("agents/knx", "reference/knx"),
        Setting(
            ("""kv set agent.knx.house '{"host": "127.0.0.1:{udp}", "dest": "home"}'""",),
            {"house.knxproj": "house.csv"},
            {"house.csv": GROUP_ADDRESSES},
        ),
    ),
    "agents/modbus": Setting(
        (),
        {},
        {"deye-hybrid-3p.yaml": EVCC, "configuration.yaml": HASS},
        modbus_device,
    ),
    "agents/mqtt": Setting(
        (
            *SECURE,
            f"kv set --string mqtt.homeassistant.light.l.config '{ANNOUNCEMENT}'",
        ),
        {
            "/etc/kvnode/": "",
            "/var/lib/kvagents/": "",
            "0.0.0.0:1883": "127.0.0.1:0",
        },
    ),
    "agents/onewire": Setting((ONEWIRE,), {"scan": "scan --server 127.0.0.1:{other}"}),
    "agents/pid": Setting(),
    "agents/satellite": Setting(
        (
            "kv agent simulate satellite ttyATTIC --name house.attic",
            *(f"kv set agent.satellite.house.attic{name} '{json.dumps(entry)}'" for name, entry in CHANNELS.items()),
            "kv agent run satellite house",
        ),
        {
            "/dev/ttyUSB0": "ttyNEW",
            "192.168.1.10": "127.0.0.1:{port}",
        },
        prepare=new_board,
        patient=("kv satellite push",),
    ),
    "agents/wago": Setting(("kv agent simulate wago --port {port}",), {"wago.lan": "127.0.0.1:{port}"}),
    "agents/web": Setting(SECURE, {"[::]:27580": "127.0.0.1:{port}", "/var/lib/kvagents/": ""}),
    "explanation/who-decides": Setting((GPIO, GPIO_AGENT, LAMP % "home.bath.heater", "kv wait home.bath.heater")),
    "how-to/real-hardware": Setting(
        (KNX, ONEWIRE, GPIO),
        {
            "gateway.lan": "127.0.0.1:{udp}",
            "scan": "scan --server 127.0.0.1:{other}",
            "gpio list": "gpio list sim:127.0.0.1:{port}",
        },
        prepare=modbus_device,
    ),
    "how-to/move-from-home-assistant": Setting(
        actual={"/srv/homeassistant": "."},
        files={
            "configuration.yaml": "homeassistant: {time_zone: UTC}\ninput_boolean: {guests: {name: Guests}}\n",
            "automations.yaml": "[]",
        },
    ),
    "how-to/upgrade": Setting(),
    "install": Setting(),
    "internals/debug-a-seed": Setting(("python -m tests.harness.sim --seed 3 --no-shrink | sed '$d' > lost.txt",)),
    "reference/http": Setting(
        ("kv set home.attic.temp 21.5", "kv web --listen 127.0.0.1:{port}"),
        {"27580": "{port}", "curl ": "curl --noproxy '*' --fail --retry 20 --retry-connrefused ", "-u eva:TOKEN": ""},
    ),
    "reference/performance": Setting(actual={"--node 127.0.0.1:27590 --far 127.0.0.1:27591": "--far $KV_NODE --quick"}),
    "reference/points": Setting((GPIO, GPIO_AGENT), {": 22": ": 2", "kv set home": "kv wait home.lamp && kv set home"}),
}
GUIDES = (
    "add-a-host automate back-up connect-an-esp32 describe-a-modbus-device heating house move-from-moat partial-replica"
    " replace-mosquitto scripts serial types"
)
"""test_walk_guides.py follows these how-tos, and fails if it leaves out a command."""
CLUSTERS = "secure store"
"""test_walk_cluster.py spreads the commands of these over several tests."""


def test_every_page_with_commands_is_walked() -> None:
    names = [page[len("docs/") : -len(".md")] for page in PAGES if page.startswith("docs/")]
    written = [name for name in names if not name.startswith(("reference/agents", "reference/cli", "reference/config"))]
    others = {f"how-to/{name}" for name in f"{GUIDES} {CLUSTERS}".split()} | {"agents/hass", "reference/import"}
    others |= {"how-to/containers", "how-to/three-hosts", "how-to/replace-a-disk"}  # in tests/package
    assert {name for name in written if to_run(name)} == SETTINGS.keys() | others


def test_three_hosts_take_at_most_twelve_commands() -> None:
    assert 3 < len(commands_of("how-to/three-hosts")) <= 12


def test_each_exception_is_on_its_page() -> None:
    assert [one for page, commands in UNRUN.items() for one in commands if one not in commands_of(page)] == []


@pytest.mark.parametrize("page", CLUSTERS.split())
def test_the_walks_of_clusters_have_every_command(page: str) -> None:
    source = Path(__file__).with_name("test_walk_cluster.py").read_text(encoding="utf-8")
    typed = re.findall(r'\.(?:type|start)\("([^"]+)"', source)
    assert [command for command in to_run(f"how-to/{page}") if command not in typed] == []


@pytest.mark.proof
@pytest.mark.needs("curl", "openssl")
@pytest.mark.timeout(600)
@pytest.mark.parametrize("page", SETTINGS)
def test_blocks(page: str, tmp_path: Path) -> None:
    setting = SETTINGS[page]
    ports = {"port": free_port(), "other": free_port(), "udp": free_udp_port()}

    def with_ports(text: str) -> str:
        return re.sub(r"\{(port|other|udp)\}", lambda found: str(ports[found[1]]), text)

    with Walk(f"../{page}", tmp_path) as walk:
        walk.actual |= setting.actual
        host = Host(walk, "attic")
        host.node.start()
        for name, text in setting.files.items():
            (host.home / name).write_text(text, encoding="utf-8")
        if setting.prepare is not None:
            setting.prepare(walk, host)
        steps = [*setting.before, *map(walk.adapt, to_run(page))]
        programs = {}
        for command in map(with_ports, steps):
            assert not ELSEWHERE.search(command), command
            if STAYS.match(command):
                programs[command] = host.spawn(command)
                if not SILENT.match(command):
                    programs[command].find(r"(.)")
            elif command.startswith(setting.patient):
                host.until(f"{command} && echo succeeded || sleep 5", "(?m)^succeeded$")
            else:
                host.run(command, stdin="long-enough-password\n")
        assert [command for command, program in programs.items() if program.process.poll() is not None] == []
