"""The images for arm64, built by the workflow's command in QEMU, beside a machine that has only what `make dist` makes.

attic is amd64, and builds its image from the Compose archive. shed pulls the arm64 image, so all its containers are
emulated. Its Docker Engine and its ``kv`` are native.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from distribution.commands import ROOT, run
from distribution.dist import pack, write_pulling_compose
from distribution.images import STAGES, Image
from distribution.shards import latest_release
from tests.failover.lan import until
from tests.package.docker_downloads import Downloads, install_downloads, later_downloads, new_machine, switch
from tests.package.docker_files import arm64_emulator
from tests.package.docker_machines import (
    DEVICES,
    REGISTRY_HOST,
    Switch,
    booted_builder,
    start_registry,
)
from tests.package.docker_user import User, left_nothing
from tests.package.podman import eventually
from tests.package.test_deb_targets import IMPORT_AGENTS
from tests.package.test_machines import KV, RELAY, assert_healthy, configure

__all__ = ["switch"]
NEEDED = ("unshare", "runc", "iptables", "mmdebstrap", "curl", "docker-registry", "sudo", "git:checkout")
pytestmark = [
    pytest.mark.proof,
    pytest.mark.timeout(5400),
    pytest.mark.needs(*NEEDED, "qemu-aarch64-static", "mosquitto_pub"),
]

VERSION = latest_release(ROOT)
IMAGES = {stage: Image(REGISTRY_HOST, stage, VERSION) for stage in STAGES}
PI_5_PAGE_BYTES = 16384
SMALLEST_ALIGNMENT = """
import pathlib, struct
alignments = set()
for library in pathlib.Path("/opt/kvnode").rglob("*.so*"):
    elf = library.read_bytes()
    if elf.startswith(b"\\x7fELF"):
        table_at, entry_bytes, count = struct.unpack_from("<32xQ14xHH", elf)
        segments = [struct.unpack_from("<I44xQ", elf, table_at + index * entry_bytes) for index in range(count)]
        alignments.update(alignment for kind, alignment in segments if kind == 1)
print(min(alignments))
"""
"""Prints the largest page size with which the kernel can load all libraries."""


@pytest.fixture(scope="module")
def registry(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The folder of a registry that has the arm64 images. The emulator stays until the last test has ended."""
    folder = tmp_path_factory.mktemp("registry")
    with arm64_emulator():
        with ExitStack() as stack:
            switch = Switch(stack)
            builder = booted_builder(switch, arch="arm64")
            stack.callback(builder.stop_engine)
            start_registry(switch, builder, folder)
            builder.sh(f"sed -i '0,/^## .*/s//## {VERSION}, 2030-01-01/' CHANGELOG.md")
            builder.sh(f"python3 -m distribution.publish images v{VERSION} http://git.lan {REGISTRY_HOST} --arch arm64")
            builder.sh("docker image prune --force")
        yield folder


def start_amd64_machine(attic: User, dist: Path) -> None:
    attic.machine.import_base_image()
    install_downloads(attic, Downloads.in_folder(dist))
    attic.found("kv node install --secure --compose ~/kvnode-compose")
    attic.install("kv agent install knx house --host knx.lan")
    assert attic.containers().keys() == {"resolver", "node", "backup", "knx"}


def join_arm64_machine(attic: User, shed: User, dist: Path, work: Path) -> None:
    write_pulling_compose(work / "kvnode-compose", IMAGES["agent"])
    reference = IMAGES["agent"].reference
    # shed's engine is amd64. From a tag with both architectures, it would take the other image.
    shed.machine.sh(f"docker pull {reference}-arm64; docker tag {reference}-arm64 {reference}")
    archive = pack(work / "kvnode-compose", work / f"kvnode-{VERSION}-compose.tar.gz", "0")
    install_downloads(shed, Downloads.in_folder(dist)._replace(archive=archive))
    inviting = attic.start("kv cluster invite shed")
    shed.install(inviting.expect(r"on shed:  (.* --compose ~/kvnode-compose)\n"))
    inviting.finish()
    for line in (
        "kv agent install modbus house --host meter.lan",
        "kv mqtt install --listen 0.0.0.0:1883 --cluster-users",
    ):
        installing = shed.start(line)
        attic.type(installing.expect(r"run: (.*)\n"))
        left_nothing(installing.finish())
    assert shed.containers().keys() == {"resolver", "node", "backup", "modbus", "broker"}
    for service in ("node", "modbus", "broker"):
        assert shed.machine.sh(f"docker exec kvhost-{service}-1 dpkg --print-architecture") == "arm64"


def test_each_image_starts_and_fits_a_raspberry_pi_5(registry: Path, switch: Switch) -> None:
    machine = new_machine("shed", switch)
    start_registry(switch, machine, registry)

    def python(stage: str, program: str) -> str:
        image = f"{IMAGES[stage].reference}-arm64"
        return machine.sh(f"docker run -i --rm --network none --entrypoint python3 {image} -", input=program)

    for stage, image in IMAGES.items():
        assert machine.sh(f"docker run --rm --entrypoint kv {image.reference}-arm64 --version") == f"kvnode {VERSION}"
        assert int(python(stage, SMALLEST_ALIGNMENT)) >= PI_5_PAGE_BYTES
    assert python("agent", IMPORT_AGENTS).startswith("aarch64 3.11.")


def test_an_arm64_machine_works_beside_an_amd64_one(registry: Path, switch: Switch, dist: Path, tmp_path: Path) -> None:
    def on_network(*command: str) -> str:
        return eventually(run, *switch.enter, *command)

    def relay_is_on() -> bool:
        return "true" in on_network(*KV, "modbus", "read", DEVICES, "0", "-t", "coil", "--format=json")

    for kind, port in {"knx": 3671, "modbus": 502}.items():
        switch.start(*KV, "agent", "simulate", kind, f"--host={DEVICES}", f"--port={port}")
    printed: list[str] = []
    attic = User(new_machine("attic", switch), printed)
    shed = User(new_machine("shed", switch), printed)
    start_registry(switch, shed.machine, registry)
    start_amd64_machine(attic, dist)
    join_arm64_machine(attic, shed, dist, tmp_path)

    configure(attic, f"kv set agent.modbus.house.relay '{RELAY}'")
    attic.until(r"\(done\)", "kv set home.relay true")
    assert relay_is_on()

    attic.machine.sh("kv user add plug; kv grant plug write 'mqtt.plug.#'")
    token = attic.machine.sh("kv user token plug device --clear")
    login = ("-h", shed.machine.address, "-u", "plug", "-P", token)
    on_network("mosquitto_pub", *login, "-t", "plug/power", "-m", "21.5", "-q", "1", "--retain")
    attic.until(r"21\.5", "kv get home.relay", {"home.relay": "mqtt.plug.power"})
    assert_healthy(shed)

    attic.machine.plug(is_in=False)
    shed.until(r"\(done\)", "kv set home.relay true", {"true": "false"})
    assert not relay_is_on()
    attic.machine.plug(is_in=True)
    until(lambda: attic.machine.sh("kv get home.relay") == "false", "the change from the split", 300)

    install_downloads(attic, later_downloads(dist, "99.0.0", tmp_path / "next"))
    attic.type("kv cluster upgrade")
    assert json.loads(attic.machine.sh("kv status --format json"))["software"] == "99.0.0"
    attic.until(r"\(done\)", "kv set home.relay true")
    assert relay_is_on()
