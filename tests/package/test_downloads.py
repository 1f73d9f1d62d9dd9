"""The workflow's commands publish a candidate and its release. A machine without a clone installs and upgrades them.

Docker, the registry and gh are real. GitHub's API is a stand-in, and so is the image of the other architecture,
which test_arm64.py builds.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from distribution.commands import ROOT, run, source_date
from distribution.images import ARCHITECTURES, STAGES, Image
from tests.failover.lan import until
from tests.package.docker_downloads import new_machine, switch
from tests.package.docker_machines import (
    DEVICES,
    ENVIRONMENT,
    REGISTRY_HOST,
    USER_ID,
    Machine,
    Switch,
    booted_builder,
    start_registry,
)
from tests.package.docker_user import User
from tests.package.github import HOST, Release, github
from tests.package.test_deb import native
from tests.package.test_machines import KV, RELAY, assert_healthy, configure

__all__ = ["switch"]
NEEDED = ("sudo", "unshare", "runc", "iptables", "mmdebstrap", "curl", "docker-registry", "gh", "git:checkout")
pytestmark = [pytest.mark.proof, pytest.mark.timeout(3600), pytest.mark.needs(*NEEDED)]

CANDIDATE = "1.0.0rc1"
FINAL = "1.0.0"
REPOSITORY = "Example/KVnode"
REGISTRY = f"{REGISTRY_HOST}/{REPOSITORY}"
PIP_RECIPE = (
    "python3 -m venv /opt/kvnode",
    '/opt/kvnode/bin/pip install -c requirements.lock "$(ls *.whl)[all]"',
    "ln -s /opt/kvnode/bin/kv /usr/local/bin/kv",
)


@dataclass
class Published:
    registry_folder: Path
    releases: dict[str, Release]
    latest_after: dict[str, set[str]]
    """The digests that had the tag ``latest`` after each version was published."""


def publish(builder: Machine, version: str) -> None:
    """Tag a version, and run the commands of the workflow."""
    jobs = yaml.safe_load((ROOT / ".github/workflows/downloads.yml").read_text())["jobs"]
    images, dist, release = (step["run"] for job in jobs.values() for step in job["steps"] if "run" in step)
    variables = f"export GITHUB_REF_NAME=v{version} REPOSITORY=http://{HOST}/{REPOSITORY} REGISTRY={REGISTRY}"
    builder.sh(f"""sed -i 's/^version = ".*"/version = "{version}"/' pyproject.toml""")
    builder.sh(f"sed -i '0,/^## .*/s//## {version}, 2030-01-01/' CHANGELOG.md")
    builder.sh(f"git commit --all --message=Release; git tag v{version}; rm -rf dist")
    builder.sh(f"{variables}; {images}")

    # This step needs the package index, so it runs outside. test_deb_targets.py builds the other packages.
    dist = dist.replace('ARGS="', f'DEV= BIN={Path(sys.executable).parent} ARGS="--debian 12 --arch {native().arch} ')
    run("sh", "-ec", f"{variables}; {dist}", cwd=builder.clone, SOURCE_DATE_EPOCH=source_date(ROOT))
    run("chown", "--recursive", f"{USER_ID}:{USER_ID}", builder.clone)

    (other_arch,) = ARCHITECTURES.keys() - {native().arch}
    release = f"{variables} GH_TOKEN=test GH_NO_UPDATE_NOTIFIER=1; {release}"
    with pytest.raises(AssertionError, match=f"-{other_arch}: not found"):
        builder.sh(release)
    for stage in STAGES:
        tag = f"{Image(REGISTRY, stage, version).reference}-{other_arch}"
        builder.sh(f"tar -c LICENSE | docker import --platform linux/{other_arch} - {tag}; docker push {tag}")
    builder.sh(release)


@pytest.fixture(scope="module")
def published(tmp_path_factory: pytest.TempPathFactory) -> Published:
    folder = tmp_path_factory.mktemp("registry")
    latest_after = {}
    with ExitStack() as stack:
        switch = Switch(stack)
        builder = booted_builder(switch)
        stack.callback(builder.stop_engine)
        stack.callback(builder.sh, f"docker images -q '{REGISTRY.lower()}/*' | sort -u | xargs -r docker rmi --force")
        start_registry(switch, builder, folder)
        releases = stack.enter_context(github(builder.root / "run/github.sock", REPOSITORY))
        builder.sh("gh config set http_unix_socket /run/github.sock")
        for version in (CANDIDATE, FINAL):
            publish(builder, version)
            latest_after[version] = {link.read_text() for link in folder.rglob("tags/latest/current/link")}
    return Published(folder, releases, latest_after)


@pytest.fixture
def machine(published: Published, switch: Switch) -> Iterator[Machine]:
    """A machine with Docker and Python. It has no source, and no base image to build on."""
    machine = new_machine("attic", switch)
    start_registry(switch, machine, published.registry_folder)
    yield machine
    assert machine.sh("docker system df --format '{{.Type}} {{.TotalCount}}'").endswith("Build Cache 0")


def download(machine: Machine, release: Release, *endings: str) -> None:
    """Put some files of a release into the empty folder ~/kvnode, and check them."""
    machine.sh("rm -rf ./*")
    for name, content in release.assets.items():
        if name.endswith(("SHA256SUMS", *endings)):
            (machine.clone / name).write_bytes(content)
    assert machine.sh("sha256sum --check --ignore-missing SHA256SUMS").count("OK") == len(endings)


def test_only_the_final_release_becomes_the_latest(published: Published) -> None:
    candidate, final = published.releases.values()
    flags = ("draft", "prerelease", "make_latest")
    assert [candidate.fields[flag] for flag in flags] == [False, True, "false"]
    assert [final.fields[flag] for flag in flags] == [False, False, "true"]
    digests = set(re.findall(r"@(.*)", final.assets["images.txt"].decode()))
    assert len(digests) == len(STAGES)
    assert published.latest_after == {CANDIDATE: set(), FINAL: digests}


def test_all_files_keep_their_names_and_checksums(published: Published, tmp_path: Path) -> None:
    assets = published.releases[f"v{CANDIDATE}"].assets
    for name, content in assets.items():
        (tmp_path / name).write_bytes(content)
    assert run("sha256sum", "--check", "SHA256SUMS", cwd=tmp_path).count("OK") == len(assets) - 1
    assert run("dpkg-deb", "--field", *tmp_path.glob("*.deb"), "Version") == "1.0.0~rc1-deb12"


def test_compose_is_installed_and_upgraded(published: Published, switch: Switch, machine: Machine) -> None:
    def install(version: str, *recipe: str) -> None:
        download(machine, published.releases[f"v{version}"], ".whl", "requirements.lock", "compose.tar.gz")
        run(*machine.as_root, "sh", "-ec", "\n".join(["cd ~/kvnode", *recipe]), **ENVIRONMENT)
        user.shell_state = ["cd ~/kvnode"]
        user.type("tar -xf kvnode-*-compose.tar.gz -C ~")

    def switch_relay(value: str) -> None:
        user.until(r"\(done\)", "kv set home.relay true", {"true": value})
        assert value in run(*switch.enter, *KV, "modbus", "read", DEVICES, "0", "-t", "coil", "--format=json")

    switch.start(*KV, "agent", "simulate", "modbus", f"--host={DEVICES}", "--port=502")
    user = User(machine, [])
    user.project = machine.home / "kvnode-compose"
    install(CANDIDATE, *PIP_RECIPE)
    user.found("kv node install --secure --compose ~/kvnode-compose")
    user.install("kv agent install modbus house --host meter.lan")
    configure(user, f"kv set agent.modbus.house.relay '{RELAY}'")
    switch_relay("true")

    install(FINAL, PIP_RECIPE[1])
    assert f"kv is version {FINAL}, but the containers run {CANDIDATE}" in user.type("kv doctor", may_fail=True)
    user.type("kv cluster upgrade")
    assert json.loads(machine.sh("kv status --format json"))["software"] == FINAL
    switch_relay("false")
    assert_healthy(user)


def test_one_setting_makes_the_files_of_a_clone_pull(published: Published, machine: Machine) -> None:
    download(machine, published.releases[f"v{CANDIDATE}"], "images.txt")
    run("cp", *ROOT.glob("compose/host/[ce]*"), machine.clone)
    machine.sh('mkdir ~/kvdata; sed "s|^KV_IMAGE=|&$(grep /agent: images.txt)|" env.example > .env')
    machine.sh("docker compose run --rm admin node install --secure --yes; docker compose up --detach --wait", input="")
    assert f"version {CANDIDATE}" in machine.sh("docker compose run --rm admin status", input="")


def test_each_image_is_pulled_and_the_app_starts(published: Published, machine: Machine) -> None:
    download(machine, published.releases[f"v{CANDIDATE}"], "images.txt", "home-assistant.tar.gz")
    for image in machine.sh("cat images.txt").split():
        index = json.loads(machine.sh(f"docker buildx imagetools inspect --raw {image}"))
        assert {manifest["platform"]["architecture"] for manifest in index["manifests"]} == {"amd64", "arm64"}
        machine.sh(f"docker pull {image}; docker tag {image} pulled")
        assert machine.sh("docker run --rm --entrypoint kv pulled --version") == f"kvnode {CANDIDATE}"

    config = yaml.safe_load(machine.sh("tar -xf *.tar.gz; cat kvnode/config.yaml"))
    machine.sh("mkdir data; cat > data/options.json", input=json.dumps(config["options"]))
    machine.sh(f"docker run -d --name app --network none -v ./data:/data {config['image']}:{config['version']}")
    until(lambda: f"version {CANDIDATE}" in machine.sh("docker exec app kv status || true"), "the app's node", 200)
