"""Run the ``sh`` blocks of the pages that have no walk of their own, from top to bottom, against simulated devices."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from kvnode.testing.processes import free_port
from tests.agents.modbus.test_import import EVCC, HASS
from tests.docs.console import free_udp_port
from tests.docs.test_files import PAGES, blocks
from tests.docs.walk import Host, Walk

STAYS = re.compile(
    r"kv (up|watch|agent run|web --listen|mqtt serve|knx monitor|gpio watch|wago watch)\b|curl .*-N |python -m kvagents"
)
"""Commands that run until they are stopped."""
SILENT = re.compile(r"kv (knx monitor|\w+ watch)")
"""Those of them that need not print anything when they start."""
ELSEWHERE = re.compile(r"\w\.lan\b|\.example\b|\.local\b|0\.0\.0\.0|\[::\]|/etc/|/var/|/dev/|/run/|^(sudo|ssh|docker)")
"""No command may reach beyond loopback and the test's folder."""
SECURE = ("kv cluster secure --yes", "kv cluster lock")


@dataclass(frozen=True)
class Setting:
    """What a page takes for granted. ``{port}``, ``{other}`` and ``{udp}`` stand for free ports."""

    before: tuple[str, ...] = ()
    actual: dict[str, str] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    left_out: tuple[str, ...] = ()
    """The beginnings of commands that need root, or a counterpart that only their agent's own tests start."""


GPIO = "python -m kvagents.gpio.simulated --port {port}"
LAMP = """kv set agent.gpio.house.lamp '{"line": 2, "mode": "write", "state": "%s", "src": true}'"""
GPIO_AGENT = "kv agent run gpio house --chip sim:127.0.0.1:{port}"
KNX = "python -m kvagents.knx.simulated --port {udp}"
MODBUS = "python -m kvagents.modbus.simulated --port {port}"
ANNOUNCEMENT = (
    '{"name": null, "unique_id": "l", "command_topic": "zigbee2mqtt/l/set",'
    ' "brightness_command_topic": "zigbee2mqtt/l/b", "device": {"name": "Hall lamp", "identifiers": ["l"]}}'
)
SETTINGS = {
    "agents/cal": Setting(
        actual={
            "https://dav.lan": "https://127.0.0.1:{port}",
            "dav.lan": "127.0.0.1:{port}",
            "town.example": "127.0.0.1:{other}",
        },
        left_out=("kv cal scan",),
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
    "agents/hass": Setting(files={"secrets.yaml": "{}"}, left_out=("kv hass adopt",)),
    "agents/inv": Setting(
        (
            "kv inv net add lan 192.0.2.0/24",
            "kv inv host add printer --net lan",
            """kv set inv.seen.02::00::00::00::00::09 '{"address": "192.0.2.143"}'""",
        ),
        left_out=("sudo", "ssh"),
    ),
    "agents/knx": Setting(
        (KNX,),
        {"gateway.lan": "127.0.0.1:{udp}", "house.knxproj": "house.csv"},
        {"house.csv": '"Group name";"Address";"DatapointType"\n"Lamp";"1/0/1";"DPST-1-1"\n'},
    ),
    "agents/modbus": Setting(
        (MODBUS,),
        {
            "rs485.lan": "127.0.0.1:{other}",
            "inverter.lan": "127.0.0.1:{port}",
            "/dev/": "$PWD/",
            "192.0.2.5:1502": "127.0.0.1:0",
        },
        {"deye-hybrid-3p.yaml": EVCC, "configuration.yaml": HASS},
        left_out=("kv modbus read",),
    ),
    "agents/mqtt": Setting(
        (
            *SECURE,
            f"kv set --string mqtt.homeassistant.light.l.config '{ANNOUNCEMENT}'",
            "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=attic -out attic.pem -keyout attic.key",
        ),
        {
            "/etc/kvnode/": "",
            "/var/lib/kvagents/": "",
            "0.0.0.0:1883": "127.0.0.1:0",
            "0.0.0.0:8883": "127.0.0.1:0 --name tls",
            "0.0.0.0:9001": "127.0.0.1:0 --name websocket",
            "garden.lan:1883": "127.0.0.1:{port}",
        },
    ),
    "agents/onewire": Setting(
        ("python -m kvagents.onewire.simulated --port {port}",),
        {"scan": "scan --server 127.0.0.1:{port}"},
        left_out=("sudo",),
    ),
    "agents/pid": Setting(),
    "agents/rules": Setting(SECURE, files={"automations.yaml": "[]"}),
    "agents/satellite": Setting(actual={"0.0.0.0": "127.0.0.1:{port}"}, left_out=("kv satellite",)),
    "agents/wago": Setting(("python -m kvagents.wago.simulated --port {port}",), {"wago.lan": "127.0.0.1:{port}"}),
    "agents/web": Setting(SECURE, {"[::]:27580": "127.0.0.1:{port}", "/var/lib/kvagents/": ""}),
    "explanation/who-decides": Setting((GPIO, GPIO_AGENT, LAMP % "home.bath.heater", "kv wait home.bath.heater")),
    "how-to/real-hardware": Setting(
        (KNX, "python -m kvagents.onewire.simulated --port {other}", GPIO),
        {
            "gateway.lan": "127.0.0.1:{udp}",
            "scan": "scan --server 127.0.0.1:{other}",
            "gpio list": "gpio list sim:127.0.0.1:{port}",
        },
        left_out=("kv modbus read",),
    ),
    "reference/http": Setting(
        ("kv set home.attic.temp 21.5", "kv web --listen 127.0.0.1:{port}"),
        {"27580": "{port}", "curl ": "curl --noproxy '*' --fail --retry 20 --retry-connrefused ", "-u eva:TOKEN": ""},
    ),
    "reference/performance": Setting(actual={"--node 127.0.0.1:27590 --far 127.0.0.1:27591": "--far $KV_NODE --quick"}),
    "reference/points": Setting((GPIO, GPIO_AGENT), {": 22": ": 2", "kv set home": "kv wait home.lamp && kv set home"}),
}
HAVE_THEIR_OWN = {
    "tests/docs/test_walk_guides.py": "automate connect-an-esp32 describe-a-modbus-device"
    " import move-from-moat partial-replica replace-mosquitto scripts serial types",
    "tests/docs/test_walk_cluster.py": "secure three-hosts",
    "tests/agents/energy/heat/test_guide.py": "heating",
    "tests/package": "back-up house install service upgrade",
    "tests/agents/dimmer": "README",
    "tests/sim": "debug-a-seed",
}
"""The first three take their commands from the pages. The others run the same commands with arguments of their own."""


def commands_of(page: str) -> list[str]:
    """The commands in blocks without a title. An indented line continues the one before it."""
    text = "".join(block for language in ("sh", "") for block in blocks(PAGES[page], language, titled=False))
    return re.findall(r"(?m)^[^#\s].*(?:\n  .*)*", text)


def test_every_page_with_commands_is_walked() -> None:
    others = {name for names in HAVE_THEIR_OWN.values() for name in names.split()}
    written = [page for page in PAGES if "reference/agents" not in page and Path(page).stem not in ("cli", "config")]
    left = {page for page in written if commands_of(page) and Path(page).stem not in others}
    assert left == {f"docs/{name}.md" for name in SETTINGS}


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
        on_page = [one for one in commands_of(f"docs/{page}.md") if not one.startswith(setting.left_out)]
        programs = {}
        for command in map(with_ports, (*setting.before, *map(walk.adapt, on_page))):
            assert not ELSEWHERE.search(command), command
            if STAYS.match(command):
                programs[command] = host.spawn(command)
                if not SILENT.match(command):
                    programs[command].find(r"(.)")
            else:
                host.run(command, stdin="long-enough-password\n")
        assert [command for command, program in programs.items() if program.process.poll() is not None] == []
