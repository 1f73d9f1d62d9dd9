"""kvnode installed outside the checkout replicates values and takes plug-ins. test_deb.py covers the Debian package."""

from __future__ import annotations

import shlex
import shutil
import sys
import tomllib
from functools import partial
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from distribution.commands import ROOT, BuildError, build_python, run
from distribution.deb import LOCK, check_architecture
from kvnode.testing.processes import NodeProcess
from tests.support.warm_kv import new_user

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


class InstalledNode(NodeProcess):
    def command(self) -> list[str]:
        return [str(self.data.parent / "venv/bin/kv"), *super().command()[3:]]


def install(folder: Path, *packages: str | Path) -> partial[str]:
    run(sys.executable, "-m", "venv", "--without-pip", folder / "venv")
    run(sys.executable, "-m", "uv", "pip", "install", "--python", folder / "venv", *packages, cwd=folder)
    return partial(run, folder / "venv/bin/kv", cwd=folder, PYTHONPATH="")


@pytest.mark.parametrize("source", ["wheel", pytest.param("git", marks=pytest.mark.proof)])
def test_two_installed_nodes_replicate(source: str, tmp_path: Path) -> None:
    kv = install(tmp_path, build_python(ROOT, tmp_path)[1] if source == "wheel" else f"git+{ROOT.as_uri()}")
    a = InstalledNode("a", tmp_path, env={"PYTHONPATH": ""})
    with a, InstalledNode("b", tmp_path, peers=[a.address], env=a.env) as b:
        kv("set", "home.temp", "21.5", "--ack", "peer:1", "--timeout", "60", "--node", a.address)
        a.kill()
        assert kv("get", "home.temp", "--node", b.address) == "21.5"
    kv("agent", "new", "boiler")
    assert (tmp_path / "kvnode-agent-boiler/kvagent_boiler/agent.py").exists()
    kv("agent", "new", "pump.py")
    assert 'kind = "pump"' in (tmp_path / "pump.py").read_text()


@pytest.mark.proof
@pytest.mark.needs("micromamba")
def test_the_command_line_on_the_python_of_conda_forge(tmp_path: Path) -> None:
    """It is built for an old glibc, as uv's is, and lacks some calls of ``os``."""
    run(
        "micromamba",
        "create",
        "--quiet",
        "--yes",
        "--prefix",
        tmp_path / "venv",
        "--channel=conda-forge",
        "python=3.12",
    )
    wheel = build_python(ROOT, tmp_path)[1]
    run(sys.executable, "-m", "uv", "pip", "install", "--python", tmp_path / "venv/bin/python", wheel, cwd=tmp_path)
    with InstalledNode("a", tmp_path, env={"PYTHONPATH": ""}) as node, new_user(node.address) as user:
        user.env |= {"PATH": f"{tmp_path}/venv/bin:{user.env['PATH']}", "PYTHONPATH": f"{user.home}/site"}
        commands = "for n in 1 2 3; do kv set home.x $n >/dev/null && kv get home.x || echo failed; done"
        assert user.sh(commands) == "1\n2\n3\n"
        user.warm()
        assert user.sh(commands) == "1\n2\n3\n"
        assert not user.cold_runs()


@pytest.mark.proof
def test_without_extras_a_house_names_them_before_it_makes_a_key(tmp_path: Path) -> None:
    places = dict.fromkeys(("XDG_STATE_HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR"), str(tmp_path))
    kv = partial(install(tmp_path, build_python(ROOT, tmp_path)[1]), **places)
    kv("init", "house")
    with pytest.raises(BuildError, match=r"needs aiohttp.*install them with") as refusal:
        kv("up", "house", "--free-ports")
    assert not list(tmp_path.glob("kvnode/**/key.pem"))
    advice = shlex.split(str(refusal.value).partition("install them with ")[2].splitlines()[0])
    run(*advice)
    run(next(word for word in advice if word.startswith(str(tmp_path))), "-c", "import aiohttp, astral, wsproto")


def test_the_lock_file_has_every_library_of_the_package() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    lines = [line for line in LOCK.read_text().splitlines() if not line.startswith("#")]
    pins = [Requirement(line) for line in lines]
    wanted = [*project["dependencies"], "kvnode[all]"]
    while wanted:
        library = Requirement(wanted.pop())
        if library.name == "kvnode":
            wanted += [line for extra in library.extras for line in project["optional-dependencies"][extra]]
            continue
        versions = [next(iter(pin.specifier)).version for pin in pins if pin.name == canonicalize_name(library.name)]
        assert versions, f"{library} is not in {LOCK.name}; its header says how to renew it"
        assert all(version in library.specifier for version in versions), library


@pytest.mark.proof
@pytest.mark.parametrize("installer", ["pip", "uv"])
def test_plugins_come_and_go(installer: str, tmp_path: Path) -> None:
    kv = install(tmp_path, build_python(ROOT, tmp_path)[1], *(["pip"] if installer == "pip" else []))
    kv = partial(kv, PATH=f"{Path(sys.executable).parent}:/usr/bin")
    kv("agent", "new", "boiler")
    assert "kvagent_boiler.agent:Boiler" in kv("plugins", "add", "kvnode-agent-boiler")
    assert "boiler" in kv("agent", "list")
    kv("plugins", "remove", "kvnode_agent_boiler")
    assert "boiler" not in kv("agent", "list")

    kv = partial(kv, KV_SANDBOX=str(tmp_path / "sandbox"))
    kv("agent", "new", "pump.py")
    text = (tmp_path / "pump.py").read_text().replace("dependencies = []", 'dependencies = ["pathspec"]')
    (tmp_path / "pump.py").write_text(f"{text}import pathspec\n")
    kv("plugins", "add", "pump.py")
    assert "valves on a control box" in kv("agent", "run", "pump", "--help")

    broken = Path(shutil.copytree(tmp_path / "kvnode-agent-boiler", tmp_path / "broken"))
    (broken / "kvagent_boiler/agent.py").write_text("raise RuntimeError('no boiler here')\n")
    with pytest.raises(BuildError, match="no boiler here"):
        kv("plugins", "add", broken)
    with pytest.raises(BuildError, match="pip could not install"):
        kv("plugins", "add", "./nothing")


def test_a_library_for_the_wrong_architecture_stops_the_build(tmp_path: Path) -> None:
    (tmp_path / "fast.so").write_bytes(b"\x7fELF".ljust(18, b"\0") + b"\x3e\0")
    check_architecture(tmp_path, "amd64")
    with pytest.raises(BuildError, match=r"fast\.so is not built for arm64"):
        check_architecture(tmp_path, "arm64")
