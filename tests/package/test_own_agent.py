"""A user's own agent and scripts, in a house, as services and in containers. systemd and Docker Engine are real.

The engine has the containerd image store. The agent is the one that ``kv agent new`` writes, and its box is a script.
"""

from __future__ import annotations

import re
import shlex
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest

from distribution.commands import BuildError
from tests.docs.test_files import PAGES, blocks
from tests.docs.unrun import commands_of
from tests.package import hosts, podman
from tests.package.docker_files import wheels
from tests.package.docker_machines import NEXT_VERSION, PUBLISH_NEXT, Switch, booted_builder
from tests.package.podman import eventually, image_with

pytestmark = [pytest.mark.proof, pytest.mark.timeout(1800)]

BOX = """
import socketserver

class Box(socketserver.StreamRequestHandler):
    def handle(self):
        self.rfile.readline()
        self.wfile.write(b"12\\n")

socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer(("127.0.0.1", 7000), Box).serve_forever()
"""
HOUSE = blocks(PAGES["docs/how-to/write-an-agent.md"], "text")[0].replace("box.lan", "127.0.0.1")
LIBRARY = "pathspec"
"""The machines' wheels have it, and kvnode does not."""
ADD = "kv plugins add valves.py"
CLEAR_ENGINE = """
docker ps --all --quiet | xargs -r docker rm --force
docker image prune --force
docker images --format '{{.Repository}}:{{.Tag}}' 'kvnode-*' | xargs -r docker rmi
docker volume prune --all --force
"""
"""The engine keeps the cache of its builds from one run to the next, and nothing else."""


@dataclass
class Owner:
    """The administrator of a host, in a folder of their own. `python` is kvnode's."""

    run: Callable[[str], str]
    python: str
    plugins: str

    def sh(self, script: str) -> str:
        sys.stdout.write(f"$ {script[:200]}\n")
        return self.run(script)

    def fails(self, line: str) -> str:
        return self.sh(f"if {line} 2>&1; then false; fi")

    def put(self, name: str, text: str) -> None:
        self.run(f"mkdir -p $(dirname {name}); printf %s {shlex.quote(text)} > {name}")

    def edit(self, old: str, new: str, file: str = "valves.py") -> None:
        text = self.run(f"cat {file}")
        assert old in text
        self.put(file, text.replace(old, new, 1) + "\n")

    def reads(self, value: float) -> None:
        eventually(self.sh, f"kv wait home.bath.valve --equals {value} --timeout 10")

    def run_of_agent(self) -> str:
        status = self.sh("kv get @.status.agent.valves.house --format json")
        return " ".join(re.findall(r'"(?:pid|since|started)": ?[^,]*', status))

    def files(self) -> str:
        return self.sh(f"find {self.plugins} -type f ! -name '*.pyc' -exec sha256sum {{}} + | sort")

    def install_agent(self) -> None:
        self.sh("kv agent install valves house")
        for line in commands_of("how-to/write-an-agent"):
            self.sh(line.replace("box.lan", "127.0.0.1"))


def replace_the_agent(owner: Owner) -> None:
    """It ends with a library, and reads twice the box's value."""
    owner.reads(12)
    owner.edit("dependencies = []", f'dependencies = ["{LIBRARY}"]')
    owner.edit("import anyio", f"import anyio, {LIBRARY}")
    owner.edit("return float(", "return 2 * float(")
    owner.sh(ADD)
    owner.reads(24)

    before = (owner.files(), owner.run_of_agent())
    assert all(before)
    for good, bad, says in (
        ("-> float:", "-> float", r"valves\.py: line 31: expected ':'; nothing was changed"),
        (f'["{LIBRARY}"]', '["no-such-library"]', "pip could not install its libraries"),
    ):
        owner.edit(good, bad)
        assert re.search(says, owner.fails(ADD))
        owner.edit(bad, good)
    assert (owner.files(), owner.run_of_agent()) == before


def follow_the_guides(owner: Owner) -> None:
    """Run each example of the guides to Python and to scripts. The two that never end are cut short."""
    code = "\n".join(blocks(PAGES["docs/how-to/python.md"], "python"))
    owner.put("page.py", code)
    owner.sh("kv delete --recursive --yes home || true")
    assert owner.sh(f"{owner.python} page.py").splitlines() == re.findall(r"# prints: (.*)", code)

    page = PAGES["docs/how-to/scripts.md"]
    owner.sh("\n".join(re.findall(r"(?m)^\$ (.*)", page)))
    stream, login, curl, mosquitto, watch, wait = blocks(page, "sh")
    owner.sh(stream.replace("while sleep 10", "for _ in 1 2") + "kv get host.attic.load")
    owner.sh(login)
    assert '"value":21.5' in owner.sh(curl).replace(" ", "")
    owner.sh(mosquitto + "kv wait home.attic.target --equals 19 --timeout 60")
    owner.sh("kv set home.door closed")
    watch = watch.replace("home.door", "home.door --initial --snapshot").replace(
        "logger --", "logger --no-act --stderr --socket-errors=off --"
    )
    assert "home.door is closed" in owner.sh(f"exec 2>&1; {watch}")
    assert owner.sh(f"{wait}kv get home.alarm.armed").endswith("true")


def follow_restore(owner: Owner, said: str) -> None:
    for step in re.findall(r"(?m)^next: (.*)", said):
        owner.sh(step)


@pytest.fixture
def root(podman, new_host, tmp_path: Path) -> Callable[[], Owner]:
    """Return a function that gives attic a new disk, with the Debian package. /mnt stays."""
    image = image_with(podman, tmp_path, "curl", "mosquitto-clients", "sudo")
    (tmp_path / "box.py").write_text(BOX)
    shutil.copy(next(wheels().glob(f"{LIBRARY}-*")), tmp_path)
    made: list[hosts.Host] = []

    def make() -> Owner:
        for old in made:
            old.destroy()
        made[:] = [host := new_host("attic", image)]
        host(f"systemd-run {hosts.PYTHON} /mnt/box.py; printf '[global]\\nno-index=1\\nfind-links=/mnt' >/etc/pip.conf")
        return Owner(lambda script: host(f"cd; {script}"), hosts.PYTHON, "/var/lib/kvplugins")

    return make


@pytest.mark.needs(*podman.NEEDED)
def test_as_services(root: Callable[[], Owner]) -> None:
    owner = root()
    owner.sh("kv node install --secure --yes; kv web install; kv mqtt install --cluster-users")
    follow_the_guides(owner)
    owner.sh("useradd --create-home eva; sudo -iu eva kv agent new valves.py | grep 'next: sudo kv plugins add'")
    assert "sudo kv plugins add valves.py" in owner.fails(f"sudo -iu eva {ADD}")
    owner.sh(f"cp ~eva/valves.py .; {ADD}")
    owner.install_agent()
    replace_the_agent(owner)
    assert "kv agent uninstall valves house" in owner.fails("kv plugins remove valves.py")
    owner.sh("kv backup /mnt/attic.tar")

    owner = root()
    follow_restore(owner, owner.sh("kv restore /mnt/attic.tar"))
    owner.sh("kv edit agent.valves.house.bath scale=10")
    owner.reads(240)
    owner.sh("kv agent uninstall valves house; kv plugins remove valves.py; test ! -e /var/lib/kvplugins")


@pytest.mark.needs(*podman.NEEDED)
def test_in_a_house(root: Callable[[], Owner]) -> None:
    owner = root()
    owner.put("house/house.yaml", "zone: UTC\n")
    owner.sh("kv up house --install")
    follow_the_guides(owner)
    owner.put("house/house.yaml", HOUSE)
    owner.sh(f"kv agent new valves.py; {ADD}; kv apply house --yes")
    replace_the_agent(owner)
    owner.sh("kv backup /mnt/attic.tar")

    owner = root()
    follow_restore(owner, owner.sh("kv restore /mnt/attic.tar"))
    owner.sh("kv export house")
    owner.edit("channel: 3", "channel: 3\n      scale: 10", "house/house.yaml")
    owner.sh("kv apply house --yes")
    owner.reads(240)


@pytest.fixture
def eva() -> Iterator[Owner]:
    """The user of a machine with Docker, a clone, and the box."""
    with ExitStack() as stack:
        switch = Switch(stack)
        machine = booted_builder(switch, has_containerd_store=True)
        stack.callback(machine.stop_engine)
        machine.sh(f"{CLEAR_ENGINE} make compose-kv")
        machine.allow_sudo()
        switch.start(sys.executable, "-c", BOX, enter=machine.network)

        def run(script: str) -> str:
            try:
                return machine.sh(f"cd; {script}", input="")
            except AssertionError as error:
                raise BuildError(str(error)) from None

        yield Owner(run, "~/kvnode/.venv/bin/python", "~/kvdata/kvplugins")


def refuse_what_the_image_cannot_load(eva: Owner) -> None:
    """Only the clone's environment has hatchling's helper for editable packages."""
    eva.sh("~/kvnode/.venv/bin/pip install --quiet editables; kv agent new pump.py; echo 'import editables' >> pump.py")
    before = (eva.files(), eva.sh("docker ps --all --quiet"))
    assert re.search(r"in the containers' image: line \d+: ModuleNotFoundError", eva.fails("kv plugins add pump.py"))
    assert "kv plugins add" in eva.fails("kv agent install pump house")
    assert (eva.files(), eva.sh("docker ps --all --quiet")) == before


def run_a_package(eva: Owner) -> None:
    eva.sh("kv agent new dimmer; kv plugins add ./kvnode-agent-dimmer; kv agent install dimmer house")
    eventually(eva.sh, "kv plugins --cluster | grep 'dimmer/house *running.*kvnode-agent-dimmer'")


def upgrade(eva: Owner) -> None:
    eva.sh(f"cd kvnode; {PUBLISH_NEXT} echo 'raise ImportError' >> agents/kvagents/framework/toolbox/polled.py")
    before = eva.sh("docker ps --quiet; docker images --quiet")
    assert re.search(r"valves\.py: in the containers' image: .*nothing was stopped", eva.fails("kv cluster upgrade"))
    assert eva.sh("docker ps --quiet; docker images --quiet") == before

    eva.sh(
        f"cd kvnode; git checkout .; make compose-kv; rm -r {eva.plugins}/libraries/*/*-image"
    )  # as for a new Python
    said = eva.sh("kv cluster upgrade 2>&1")
    assert NEXT_VERSION in eva.sh("kv status --format json")
    assert "current" in eva.sh("kv cluster upgrade")
    assert eva.sh("docker images --format '{{.Tag}}' kvnode-all | sort").split() == ["local", "previous"]
    eva.sh("kv edit agent.valves.house.bath scale=10")
    eva.reads(240)

    (setting,) = re.findall(r"to go back, set (KV_IMAGE=\S+)", said)
    eva.sh(f"sed -i 's/^KV_IMAGE=.*/{setting}/' kvnode/compose/host/.env; kv cluster upgrade --force")
    assert NEXT_VERSION not in eva.sh("docker exec kvhost-node-1 kv version")


def lose_the_disk(eva: Owner) -> None:
    eva.sh("kv backup attic.tar; kv plugins remove kvnode-agent-dimmer")
    eva.sh("cd kvnode/compose/host; docker compose --profile '*' down --volumes; rm .env compose.override.yml")
    said = eva.sh("rm -r kvdata .config/kvnode; kv restore attic.tar --compose kvnode/compose/host 2>&1")
    assert "the plug-in kvnode-agent-dimmer" in said
    assert "dimmer" not in eva.sh("docker ps --all")
    eva.sh("kv edit agent.valves.house.bath scale=100")
    eva.reads(2400)
    follow_restore(eva, said)
    assert "dimmer" in eva.sh("docker ps --filter health=healthy")


def run_a_house_in_a_container(eva: Owner) -> None:
    manual = commands_of("how-to/house")
    build, start = (next(line for line in manual if line.startswith(f"docker {verb}")) for verb in ("build", "run"))
    eva.put("house/house.yaml", "zone: UTC\n")
    eva.sh(f"cp valves.py house; (cd kvnode; {build}); {start}; docker exec house {ADD}")
    eva.put("house/house.yaml", HOUSE)
    eva.sh(f"docker rm --force house; {start}")
    eventually(eva.sh, "docker exec house sh -c 'kv apply --yes . && kv wait home.bath.valve --equals 24 --timeout 9'")


@pytest.mark.needs("unshare", "runc", "iptables", "mmdebstrap", "curl", "mosquitto_pub", "sudo", "git:checkout")
def test_in_containers(eva: Owner) -> None:
    eva.sh("kv node install --secure --yes --compose kvnode/compose/host")
    eva.sh("kv web install; kv mqtt install --cluster-users")
    follow_the_guides(eva)
    eva.sh(f"kv agent new valves.py; sudo {ADD}")
    eva.install_agent()
    replace_the_agent(eva)
    eva.fails(f"docker exec kvhost-valves-house-1 touch {eva.plugins}/valves.py")
    refuse_what_the_image_cannot_load(eva)
    run_a_package(eva)
    upgrade(eva)
    lose_the_disk(eva)
    eva.sh("kv agent uninstall dimmer house; kv agent uninstall valves house; kv plugins remove valves.py")
    assert eva.sh(f"ls -A {eva.plugins}; find ~ -user root") == ""
    eva.sh("kv node uninstall builder")
    run_a_house_in_a_container(eva)
