"""Installing and removing plug-ins with pip.

The Debian package replaces its own folder on every upgrade, so its plug-ins live in a second virtual environment, and
each of the two has the other on its path. In any other installation, plug-ins go next to kvnode.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Sequence
from importlib.metadata import distributions, version
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from kvnode.service.errors import REFUSED, ServiceError

PLUGIN_HOME: Final = Path("/usr/local/lib/kvnode")
PLUGIN_LINK: Final = "kvnode-plugins.pth"
"""The file by which the Debian package finds its plug-ins."""
_SITE: Final = Path(sysconfig.get_path("purelib"))


def is_packaged() -> bool:
    """Return True if kvnode was installed from the Debian package."""
    return (_SITE / PLUGIN_LINK).exists()


def add(packages: Sequence[str]) -> None:
    """Install or upgrade packages. They cannot replace kvnode, nor a library that the Debian package bundles."""
    pinned = {"kvnode": version("kvnode")}
    if is_packaged():
        pinned |= {found.name: found.version for found in distributions(path=[str(_SITE)])}
    with tempfile.TemporaryDirectory() as folder:
        constraints = Path(folder) / "constraints.txt"
        constraints.write_text("".join(f"{name}=={number}\n" for name, number in pinned.items()))
        # uv would upgrade every dependency too.
        upgrade = ["--upgrade"] if find_spec("pip") else []
        _pip("install", [*upgrade, "--constraint", str(constraints)], packages)


def remove(packages: Sequence[str]) -> None:
    """Uninstall packages."""
    _pip("uninstall", ["--yes"] if find_spec("pip") else [], packages)


def _pip(verb: str, options: Sequence[str], packages: Sequence[str]) -> None:
    folder = PLUGIN_HOME.parent if is_packaged() else _SITE
    if not os.access(folder, os.W_OK):
        raise ServiceError(f"cannot write to {folder}; run this command with sudo", REFUSED)
    umask = os.umask(0o022)  # services run as other users
    try:
        command = [*_installer(verb), "--quiet", *options, "--", *packages]
        if subprocess.run(command, check=False).returncode:
            raise ServiceError(f"pip could not {verb} the plug-in; its messages are above")
    finally:
        os.umask(umask)


def _installer(verb: str) -> list[str]:
    if find_spec("pip"):
        python = _plugin_environment() if is_packaged() else sys.executable
        return [python, "-P", "-m", "pip", "--disable-pip-version-check", verb]
    if uv := shutil.which("uv"):
        return [uv, "pip", verb, "--python", sys.executable]
    raise ServiceError(f"this installation has no pip; add it with: {sys.executable} -m ensurepip", REFUSED)


def _plugin_environment() -> str:
    """Create the environment for plug-ins, or update it for the current Python, and return its interpreter."""
    import venv

    for link in PLUGIN_HOME.glob("bin/python*"):
        link.unlink()
    venv.create(PLUGIN_HOME, symlinks=True)
    (PLUGIN_HOME / _SITE.relative_to(sys.prefix) / "kvnode.pth").write_text(f"{_SITE}\n")
    return str(PLUGIN_HOME / "bin/python")
