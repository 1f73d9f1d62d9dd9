"""``kv agent new``: the package installs, its tests pass, and it brings its command."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from kvnode.testing.processes import environment


def kv(*args: str, folder: Path, site: Path | None = None) -> subprocess.CompletedProcess[str]:
    env = environment({"PYTHONPATH": str(site)} if site else {})
    command = [sys.executable, "-m", "kvnode", *args]
    return subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, check=False, timeout=60)


@pytest.mark.slow
def test_a_new_package_works_at_once(tmp_path: Path) -> None:
    assert kv("agent", "new", "boiler", folder=tmp_path).returncode == 0
    package, site = tmp_path / "kvnode-agent-boiler", tmp_path / "site"
    assert not [
        file for file in package.rglob("*") if file.is_file() and re.search("dimmer|dusk", file.read_text().lower())
    ]
    install = ["install", "--quiet", "--no-deps", "--no-build-isolation", "--no-index", "--target", str(site)]
    subprocess.run(
        [sys.executable, "-m", "uv", "pip", *install, "--python", sys.executable, str(package)], check=True, timeout=100
    )
    assert "Lamps on a boiler box" in kv("boiler", "--help", folder=tmp_path, site=site).stdout
    assert "boiler" in kv("agent", "list", folder=tmp_path, site=site).stdout
    tests = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-c", "pyproject.toml", "-p", "no:cacheprovider", "tests"],
        cwd=package,
        env=environment({"PYTHONPATH": str(site), "PYTEST_ADDOPTS": "-p anyio", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}),
        capture_output=True,
        text=True,
        check=False,
        timeout=110,
    )
    assert tests.returncode == 0, tests.stdout[-3000:]


@pytest.mark.parametrize(
    ("name", "says"),
    [("my agent", "cannot be an agent type"), ("onewire", "already"), ("full", "not an empty folder")],
)
def test_names_that_would_not_work(tmp_path: Path, name: str, says: str) -> None:
    (tmp_path / "kvnode-agent-full").mkdir()
    (tmp_path / "kvnode-agent-full/mine").touch()
    done = kv("agent", "new", name, folder=tmp_path)
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
    assert says in done.stderr
