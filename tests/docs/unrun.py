"""The commands of the written pages, and the only ones that no test runs as the page has them.

The walks run all others from the page's text, without ``sudo``, and with addresses and files of their own.
"""

from __future__ import annotations

import re
from typing import Final

from tests.docs.console import unwrapped
from tests.docs.test_files import PAGES, blocks

SERVICES: Final = "installs system services; tests/package does so in containers, with arguments of its own"
PACKAGES: Final = "installs software; tests/package does so in containers or new environments"
COMPOSE: Final = "needs a container engine; tests/package/test_containers.py takes the same steps with Podman"
IMAGE: Final = "needs a container engine; tests/package/test_containers.py runs it from the page, with Podman"
DOCKER: Final = "needs a container engine; tests/package/test_machines.py runs it from the page, with Docker"
DOWNLOADS: Final = "needs the files of a release, which only tests/package builds"
OWSERVER: Final = "changes the system's owserver; tests/agents/onewire starts one of its own"
ESPTOOL: Final = "flashes MicroPython, which needs a real board"
PLUG_IN: Final = "needs the example to be installed; tests/agents/dimmer installs it in a folder of its own"
OWN_AGENT: Final = "needs services or containers; tests/package/test_own_agent.py runs it from the page"
MOVE: Final = "replaces a system service; tests/package/test_mosquitto_move.py runs it from the page, in a container"
RUN_NODE: Final = "docker run --detach --name attic --env KVNODE_NAME=attic --volume attic:/var/lib/kvnode"

UNRUN: Final = {
    "agents/onewire": dict.fromkeys(
        (
            "apt-get install owserver",
            "sudoedit /etc/owfs.conf",
            "systemctl disable --now owserver.socket",
            "systemctl restart owserver",
        ),
        OWSERVER,
    ),
    "agents/inv": {"install -d -o dnsmasq /etc/dnsmasq.kv": "needs root, and the user dnsmasq"},
    "examples/kvnode-agent-dimmer/README": dict.fromkeys(("pip install --editable '.[test]'", "pytest"), PLUG_IN),
    "how-to/add-a-host": {
        "kv doctor": SERVICES,
        "kv up house --install --invitation cellar.invitation": SERVICES,
        "kv up --uninstall": SERVICES,
    },
    "how-to/connect-an-esp32": {
        "pip install esptool": ESPTOOL,
        "esptool --port /dev/ttyUSB0 erase-flash": ESPTOOL,
        "esptool --port /dev/ttyUSB0 write-flash 0x1000 ESP32_GENERIC-*.bin": ESPTOOL,
    },
    "how-to/house": {
        "kv up house --install": SERVICES,
        "docker build --target house --tag kvnode-house .": IMAGE,
        "docker run --detach --name house --restart unless-stopped --log-driver json-file --log-opt max-size=10m"
        " --stop-timeout 60 --network host"
        ' --user "$(stat -c %u:%g house)" --volume ./house:/house:ro --volume kvnode:/var/lib/house'
        " kvnode-house": IMAGE,
    },
    "how-to/replace-mosquitto": {
        "kv hass setup --from /etc/mosquitto/mosquitto.conf --login hass": MOVE,
        "kv hass setup --undo": MOVE,
    },
    "how-to/write-an-agent": {
        "kv set agent.valves.house.bath"
        """ '{"host": "box.lan", "channel": 3, "dest": "home.bath.valve", "src": true}'""": OWN_AGENT,
        "kv agent admit valves house": OWN_AGENT,
    },
    "how-to/three-hosts": {"apt install ./kvnode_*.deb": PACKAGES},
    "how-to/try-containers": {
        "docker compose up --build --detach": COMPOSE,
        "docker compose exec attic kv watch home": COMPOSE,
        "docker compose --profile knx --profile mqtt --profile hass up --build --detach": COMPOSE,
        "docker build --tag kvnode .": IMAGE,
        f"{RUN_NODE} --env KVNODE_LISTEN=127.0.0.1:27590 kvnode": IMAGE,
        "docker exec attic kv cluster provision /run/kvnode/attic.sock --timeout 60": IMAGE,
        "docker rm --force attic": IMAGE,
        f"{RUN_NODE} --publish 27590:27590 --restart unless-stopped kvnode": IMAGE,
        "docker compose ps": COMPOSE,
        "docker compose --profile '*' config --format json"
        " | python3 compose/secure.py docker-compose.override.yml": COMPOSE,
        "docker compose run --rm admin grant knx write 'garden.#'": COMPOSE,
        "docker compose run --rm --entrypoint cat admin /admin/kvnode/admin/recovery-code": COMPOSE,
        "docker compose run --rm --entrypoint rm admin /admin/kvnode/admin/recovery-code": COMPOSE,
        "alias kv='docker compose run --rm --volume ~/ets:/ets admin'": DOCKER,
        "kv delete agent.knx.house.lamp": DOCKER,
        "kv delete agent.knx.house.outside": DOCKER,
        "kv edit agent.knx.house host=knx.lan dest=home.knx": DOCKER,
        "kv knx import /ets/house.knxproj house --src home.set": DOCKER,
        "(umask 077; docker compose run --rm -T admin backup - > ~/attic.tar)": DOCKER,
        "docker compose run --rm -T admin restore - < ~/attic.tar": DOCKER,
    },
    "how-to/upgrade": {
        "kv cluster upgrade --run 'ssh root@$NODE apt-get install -y ./kvnode.deb'": "logs in to other hosts as root",
        "git pull": DOCKER,
        "docker compose build": DOCKER,
        "for node in attic cellar garage; do\n  docker compose up --detach --no-deps --wait $node\ndone": DOCKER,
        "docker compose up --detach": DOCKER,
    },
    "install": {
        "apt install git make python3-venv": PACKAGES,
        "make dist": "builds every package; tests/package calls the same code",
        "apt install ./kvnode_*-deb13_arm64.deb": PACKAGES,
        "kv up house --install": SERVICES,
        "python3 -m venv /opt/kvnode": PACKAGES,
        '/opt/kvnode/bin/pip install -c requirements.lock "$(ls *.whl)[all]"': PACKAGES,
        "sha256sum --check --ignore-missing SHA256SUMS": DOWNLOADS,
        'docker pull "$(grep /house: images.txt)"': DOWNLOADS,
        'docker tag "$(grep /house: images.txt)" kvnode-house': DOWNLOADS,
        "ln -s /opt/kvnode/bin/kv /usr/local/bin/kv": PACKAGES,
        "pip install 'kvnode[all] @ git+file://localhost/srv/kvnode'": PACKAGES,
        "kv plugins add valves.py": PACKAGES,
    },
    "internals/debug-a-seed": {"make sim SEEDS=1..5000": "takes too long; tests/sim runs the same simulator"},
}
"""The reason for each command, by page."""

_PROMPT: Final = re.compile(r"(?m)^\w+\$ (.*)")


def commands_of(page: str) -> list[str]:
    """The commands in blocks without a title, less prompts, ``sudo`` and comments. Indented lines continue one."""
    found = []
    for language in ("sh", ""):
        for block in blocks(unwrapped(PAGES[f"docs/{page}.md"]), language, titled=False):
            found += _PROMPT.findall(block) or re.findall(r"(?m)^[^#\s].*(?:\n(?:  |done\b).*)*", block)
    return [re.sub(r"^sudo (-u \w+ )?| +# [^'\"]*$", "", command) for command in found]


def to_run(page: str) -> list[str]:
    """The commands of a page that its walk must run."""
    return [command for command in commands_of(page) if command not in UNRUN.get(page, ())]
