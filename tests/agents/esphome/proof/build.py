"""Installs ESPHome and builds its firmware for Linux, below ``build/esphome``. It takes ``micromamba`` and ``g++``."""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

VERSION = "2026.10.0"
SOURCES = Path(__file__).parent / "firmware"
CACHE = Path(__file__).parents[4] / "build/esphome"
TOOLS = CACHE / VERSION


def firmware(name: str, sources: Path = SOURCES) -> Path:
    """Return the program for a configuration in the folder `sources`, and build it if that has changed."""
    files = sorted(file for file in sources.rglob("*") if file.suffix in (".yaml", ".h", ".py"))
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in files)).hexdigest()[:12]
    program = CACHE / f"{name}-{VERSION}-{digest}"
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not program.exists():
            _install()
            _compile(name, sources, program)
    return program


def _install() -> None:
    if (TOOLS / "bin/esphome").exists():
        return
    shutil.rmtree(TOOLS, ignore_errors=True)
    create = ["micromamba", "create", "--quiet", "--yes", "--prefix", TOOLS, "--channel", "conda-forge"]
    subprocess.run([*create, "python=3.13", "ninja"], check=True)
    install = [sys.executable, "-m", "uv", "pip", "install", "--quiet", "--python", TOOLS / "bin/python"]
    subprocess.run([*install, f"esphome=={VERSION}"], check=True)


def _compile(name: str, sources: Path, program: Path) -> None:
    with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
        folder = shutil.copytree(sources, Path(scratch) / "firmware")
        env = os.environ | {"PATH": f"{TOOLS / 'bin'}:{os.defpath}", "HOME": scratch}
        subprocess.run(["unshare", "--net", "esphome", "compile", f"{name}.yaml"], cwd=folder, env=env, check=True)
        (built,) = folder.rglob("program")
        built.rename(program)
