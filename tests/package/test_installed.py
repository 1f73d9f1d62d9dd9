"""kvnode installed outside the checkout replicates values and takes plug-ins. test_deb.py covers the Debian package."""

from __future__ import annotations

import shutil
import sys
from functools import partial
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError, build_python, run
from distribution.deb import check_architecture
from kvnode.testing.processes import NodeProcess

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


class InstalledNode(NodeProcess):
    def command(self) -> list[str]:
        return [str(self.data.parent / "venv/bin/kv"), *super().command()[3:]]


def install(folder: Path, *packages: str | Path) -> partial[str]:
    run(sys.executable, "-m", "venv", "--without-pip", folder / "venv")
    run(sys.executable, "-m", "uv", "pip", "install", "--python", folder / "venv", *packages, cwd=folder)
    return partial(run, folder / "venv/bin/kv", cwd=folder, PYTHONPATH="")


@pytest.mark.proof
@pytest.mark.parametrize("source", ["wheel", "git"])
def test_two_installed_nodes_replicate(source: str, tmp_path: Path) -> None:
    kv = install(tmp_path, build_python(ROOT, tmp_path)[1] if source == "wheel" else f"git+{ROOT.as_uri()}")
    a = InstalledNode("a", tmp_path, env={"PYTHONPATH": ""})
    with a, InstalledNode("b", tmp_path, peers=[a.address], env=a.env) as b:
        kv("set", "home.temp", "21.5", "--ack", "peer:1", "--timeout", "60", "--node", a.address)
        a.kill()
        assert kv("get", "home.temp", "--node", b.address) == "21.5"
    kv("agent", "new", "boiler")
    assert (tmp_path / "kvnode-agent-boiler/kvagent_boiler/agent.py").exists()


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
