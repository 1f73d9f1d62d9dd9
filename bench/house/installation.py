"""Installs kvnode on Home Assistant's own build of Python, because builds differ in speed by up to a quarter."""

from __future__ import annotations

import io
import subprocess
import tarfile
import tempfile
from pathlib import Path
from typing import Final

from tests.agents.hass.proof import install

RELEASE: Final = install.RELEASES["2027.1"]
PYTHON: Final = RELEASE.root / "bin/python"
ROOT: Final = Path(__file__).parents[2]
EXTRAS: Final = "knx,modbus,mqtt,rules,series,web"


def python_build() -> str:
    """Return the version and the build of that Python."""
    return subprocess.check_output([PYTHON, "-VV"], text=True).strip()


def install_working_tree() -> Path:
    """Install kvnode as it is in this checkout. Returns the interpreter of its environment."""
    return _install(ROOT, "kvnode")


def install_commit(commit: str, name: str) -> Path:
    """Install kvnode as it was at a commit. Returns the interpreter of the environment `name`."""
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    with tempfile.TemporaryDirectory() as source, tarfile.open(fileobj=io.BytesIO(archive)) as files:
        files.extractall(source)
        return _install(Path(source), name)


def _install(source: Path, name: str) -> Path:
    """Install into an environment beside Home Assistant's. It is kept, so the next run only replaces kvnode."""
    folder = install.CACHE / f"{name}-beside-{RELEASE.version}"
    python = folder / "bin/python"
    install.run(str(PYTHON), "-m", "venv", "--without-pip", str(folder))
    options = ("--quiet", "--no-config", "--compile-bytecode", "--reinstall-package", "kvnode", "--python", str(python))
    install.run(str(PYTHON), "-m", "uv", "pip", "install", *options, f"{source}[{EXTRAS}]")
    return python
