"""A new user's way through store.md, secure.md and upgrade.md, under systemd in a Debian without a network.

The three nodes share one guest, so two of them listen on other ports.
"""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path

import paho.mqtt
import pytest

from distribution.commands import BuildError
from tests.package.podman import BASE, PROOF, Podman, eventually
from tests.package.test_deb import copy_packages

pytestmark = PROOF

Shell = Callable[[str], str]
PYTHON = "/opt/kvnode/bin/python"
SENSOR = "home.temp.28:.67452301EF00"
SIMULATOR = f"""[Service]
ExecStart={PYTHON} -m kvagents.onewire.simulated --port 4304
[Install]
WantedBy=multi-user.target
"""
DISCOVER = """import sys
from paho.mqtt.subscribe import simple
login = {"username": "homeassistant", "password": sys.argv[1]}
print(simple("homeassistant/device/kv_home_hall/config", hostname="127.0.0.1", auth=login).payload)
"""
BROWSE = """import base64, ssl, sys, urllib.request as web
login = {"Authorization": "Basic " + base64.b64encode(sys.argv[1].encode()).decode()}
request = web.Request("https://127.0.0.1:27580/api/v1/entries/home.greeting", headers=login)
print(web.urlopen(request, context=ssl._create_unverified_context()).read())
"""
FILES = {"bus.service": SIMULATOR, "discover.py": DISCOVER, "browse.py": BROWSE, "greet": '#!/bin/sh\necho "Hello"\n'}


def at(node: str) -> str:
    return f"--node unix:/run/kvnode/{node}.sock"


def install_nodes(sh: Shell) -> None:
    sh("kv node install --name attic --secure --invite cellar --invite garage --yes >/run/printed 2>&1 &")
    line = eventually(sh, "grep -o 'kv node install.*--join.*' /run/printed")
    for name, port in (("cellar", 27592), ("garage", 27593)):
        sh(f"{line.replace('NAME', name, 1)} --listen '[::]:{port}'")
    eventually(sh, f"kv set home.hello 1 --ack all {at('garage')}")
    assert eventually(sh, f"kv get home.hello {at('cellar')}") == "1"
    assert "ports" not in sh("kv doctor || true")


def install_agents(sh: Shell) -> None:
    sh("cp /mnt/bus.service /etc/systemd/system; systemctl enable --now bus; install -D /mnt/greet /srv/jobs/greet")
    sh("""kv set agent.rules.house.hall '{"in": "home.hall", "while": "motion", "do": {"lamp": true}}'""")
    sh("""kv set agent.job.house.hello '{"program": "greet", "interval": "10s", "result": "home.greeting"}'""")
    sh("kv set home.hall.motion true")
    sh("kv agent install onewire house --server localhost:4304 --dest home.temp")
    sh("kv agent install series house; kv agent install rules house; kv agent install job house --programs /srv/jobs")


def check_that_no_grant_is_needed(sh: Shell) -> None:
    eventually(sh, f"kv series list | grep -F {SENSOR}")
    assert eventually(sh, "kv get home.hall.lamp") == "true"


def check_house(sh: Shell, password: str) -> None:
    sh(f"kv delete {SENSOR}")
    eventually(sh, f"kv get {SENSOR} {at('garage')}")
    eventually(sh, f"kv series query {SENSOR} | grep -F {SENSOR}")
    eventually(sh, "kv job run hello")
    assert "Lamp" in eventually(sh, f"timeout 20 {PYTHON} /mnt/discover.py {password}")
    assert "Hello" in eventually(sh, f"{PYTHON} /mnt/browse.py eva:long-enough-password")
    eventually(sh, "kv node find | grep 'attic.*:27590'")
    eventually(sh, 'errors=$(kv errors --format jsonl); echo "$errors"; test -z "$errors"')


def test_a_secured_house_survives_a_power_cut_and_an_upgrade(podman: Podman, dist: Path, tmp_path: Path) -> None:
    copy_packages(dist, tmp_path)
    shutil.copytree(Path(paho.mqtt.__file__).parents[1], tmp_path / "paho")
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    options = ("--detach", "--network=none", "--systemd=always", "--cap-add=SYS_ADMIN", f"--volume={tmp_path}:/mnt")
    guest = podman("run", *options, "--hostname=attic", BASE, "/lib/systemd/systemd")
    sh = partial(podman, "exec", "--env=KV_NODE=unix:/run/kvnode/attic.sock", guest, "sh", "-ec")
    eventually(sh, "systemctl is-active multi-user.target")
    sh("apt-get install -y /mnt/first.deb")

    install_nodes(sh)
    install_agents(sh)
    check_that_no_grant_is_needed(sh)
    password = re.search(r"Password +(\S+)", sh("kv hass setup"))[1]
    sh("kv hass expose home.hall.lamp --kind light")
    sh("kv user add eva; kv grant eva read 'home.#'; echo long-enough-password | kv user password eva")
    sh("kv web install --listen '[::]:27580'")
    check_house(sh, password)
    with pytest.raises(BuildError, match="401"):
        sh(f"{PYTHON} /mnt/browse.py eva:mistyped")

    podman("restart", "--time=0", guest)
    eventually(sh, f"kv get {SENSOR}")
    check_house(sh, password)

    sh("apt-get install -y /mnt/later.deb")
    rows = json.loads(sh("kv cluster upgrade --format json"))
    assert [(row["after"], row["state"]) for row in rows] == [("99.0.0", "restarted")] * 3
    check_house(sh, password)
