"""Installs real releases of Home Assistant for the proofs: ``python -m tests.agents.hass.proof.install``.

Each release has a folder below ``KVNODE_PROOF`` (``~/.cache/kvnode-proof``), with its Python from conda-forge and its
packages from PyPI. It takes ``micromamba``, a C compiler, and about 1 GB for each release.
"""

from __future__ import annotations

import fcntl
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).parent
CACHE = Path(os.environ.get("KVNODE_PROOF", Path.home() / ".cache" / "kvnode-proof"))


@dataclass(frozen=True)
class Release:
    """A release of Home Assistant, and the version of Python that it needs."""

    version: str
    python: str

    @property
    def root(self) -> Path:
        """Its conda environment."""
        return CACHE / f"hass-{self.version}"

    @property
    def mark(self) -> Path:
        """The file that a complete installation has. Its name changes with the integrations that the proofs need."""
        return self.root / "installed-with-knx"

    @property
    def is_installed(self) -> bool:
        """True if an installation has completed."""
        return self.mark.exists()


RELEASES = {
    "2025.4": Release("2025.4.4", "3.13"),  # the last one tried that speaks MQTT 3.1.1 by itself
    "2027.1": Release("2027.1.1", "3.14"),
}


def enter(release: Release, command: Sequence[str], folder: Path = HERE) -> list[str]:
    """Return the command line that runs `command` with a release's programs. ``/mnt`` stands for `folder`."""
    words = [re.sub(r"^/mnt\b", lambda _: str(folder), word) for word in command]
    return ["env", f"PATH={release.root / 'bin'}:{os.defpath}", *words]


def environment(more: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return the environment variables for such a command."""
    return {"PATH": os.environ["PATH"], "HOME": str(Path.home()), **(more or {})}


def install(release: Release) -> None:
    """Install a release, unless it is there. Waits for another process that is doing so."""
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"hass-{release.version}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not release.is_installed:
            _install(release)


def _install(release: Release) -> None:
    if shutil.which("micromamba") is None:
        sys.exit("micromamba is missing: https://mamba.readthedocs.io")
    shutil.rmtree(release.root, ignore_errors=True)
    where = ("--prefix", str(release.root), "--channel", "conda-forge")
    run("micromamba", "create", "--quiet", "--yes", *where, f"python={release.python}", "pip")
    python = str(release.root / "bin/python")
    run(python, "-m", "pip", "install", "--quiet", "uv")
    add = (python, "-m", "uv", "pip", "install", "--quiet", "--no-config", "--python", python)
    run(*add, f"homeassistant=={release.version}")
    needed = run(python, str(HERE / "requirements.py")).split()
    run(*add, *needed, "time-machine")  # the proof of imported rules runs in virtual time
    release.mark.touch()


def run(*command: str) -> str:
    """Run a command at low priority and return its output. Ends the program if the command fails."""
    done = subprocess.run(["nice", *command], stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        sys.exit(f"{' '.join(command[:6])} ... ended with {done.returncode}")
    return done.stdout


if __name__ == "__main__":
    for each in reversed(RELEASES.values()):
        sys.stderr.write(f"Home Assistant {each.version}: {'there' if each.is_installed else 'installing'}\n")
        install(each)
