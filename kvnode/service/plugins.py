"""Installing and removing plug-ins with pip.

The Debian package replaces its own folder on every upgrade, so its plug-ins live in a second virtual environment, and
each of the two has the other on its path. In any other installation, plug-ins go next to kvnode.
The libraries of an agent that is one file get a folder of their own; see :mod:`kvnode.data.system.agent_files`.
"""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Sequence
from importlib.metadata import Distribution, distributions, version
from importlib.util import find_spec
from pathlib import Path
from typing import Final
from urllib.parse import unquote

import msgspec

from kvnode.data.system.agent_files import FileEntry
from kvnode.data.system.entry_points import AGENTS, COMMANDS, DEMOS, PAGES, installed
from kvnode.service.docker import say
from kvnode.service.errors import REFUSED, ServiceError

PLUGIN_HOME: Final = Path("/usr/local/lib/kvnode")
PLUGIN_LINK: Final = "kvnode-plugins.pth"
"""The file by which the Debian package finds its plug-ins."""
_SITE: Final = Path(sysconfig.get_path("purelib"))


class Package(msgspec.Struct, frozen=True):
    """A package of plug-ins, as a backup names it. `source` is what ``kv plugins add`` takes for it."""

    name: str
    version: str
    source: str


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


def install_libraries(requirements: Sequence[str], target: Path) -> None:
    """Fill a folder with those libraries that this Python lacks, unless it has them. Raises ServiceError.

    None gets another version than the installed one, which would come first on the path.
    """
    if not requirements:
        return
    pinned = {package.name: package.version for package in reversed(list(distributions())) if package.name}
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".pip-", dir=target.parent) as folder:
        constraints = Path(folder, "constraints.txt")
        constraints.write_text("".join(f"{name}=={number}\n" for name, number in pinned.items()))
        wanted = Path(folder, "requirements.txt")  # as arguments, a URL would show its password in the process list
        wanted.write_text("".join(f"{line}\n" for line in requirements), "utf-8")
        pip = [*_installer("install", sys.executable), "--quiet", f"--constraint={constraints}", "-r", str(wanted)]
        if _are_there(pip, target):
            target.mkdir(exist_ok=True)
            return
        say("installing its libraries with pip")
        quiet = ["--no-cache-dir", "--no-warn-script-location", "--root-user-action=ignore"] if find_spec("pip") else []
        prefix = Path(folder, "prefix")
        if subprocess.run([*pip, *quiet, f"--prefix={prefix}"], check=False).returncode:
            raise ServiceError("pip could not install its libraries; its messages are above")
        fresh = Path(folder, "fresh")
        fresh.mkdir()
        for pattern in ("lib*/python*/*-packages", "local/lib/python*/*-packages"):
            for site in prefix.glob(pattern):
                shutil.copytree(site, fresh, dirs_exist_ok=True)
        if target.exists():
            target.rename(Path(folder, "old"))
        fresh.rename(target)


def _are_there(pip: Sequence[str], target: Path) -> bool:
    """Return True if this Python and `target` have all that a command of `pip` would install. This needs no network."""
    if not find_spec("pip"):
        return target.is_dir()
    path = os.pathsep.join(filter(None, (os.environ.get("PYTHONPATH"), str(target))))
    command = [*pip, "--dry-run", "--no-index", "--report=-"]
    done = subprocess.run(command, env=os.environ | {"PYTHONPATH": path}, capture_output=True, check=False)
    return done.returncode == 0 and not json.loads(done.stdout)["install"]


def foreign_packages() -> list[Package]:
    """Return the installed packages of plug-ins."""
    entries = [entry for group in (AGENTS, COMMANDS, DEMOS, PAGES) for entry in installed(group)]
    packages = {entry.dist.name: entry.dist for entry in entries if entry.dist and not isinstance(entry, FileEntry)}
    packages.pop("kvnode", None)
    return [Package(name, package.version, _source_of(package)) for name, package in sorted(packages.items())]


def _source_of(package: Distribution) -> str:
    """Read the record of PEP 610, from which installers leave out passwords. A package from an index has none."""
    origin = json.loads(package.read_text("direct_url.json") or "{}")
    if "url" not in origin:
        return f"{package.name}=={package.version}"
    url = origin["url"]
    if vcs := origin.get("vcs_info"):
        url = f"{vcs['vcs']}+{url}@{vcs['commit_id']}"
    if "subdirectory" in origin:
        return f"{url}#subdirectory={origin['subdirectory']}"
    return unquote(url.removeprefix("file://")) if url.startswith("file:///") else str(url)


def remove(packages: Sequence[str]) -> None:
    """Uninstall packages."""
    _pip("uninstall", ["--yes"] if find_spec("pip") else [], packages)


def package_command(source: str) -> str:
    """Return the command with which this user adds a package."""
    line = shlex.join(["kv", "plugins", "add", source])
    return line if os.access(_package_folder(), os.W_OK) and "SUDO_UID" not in os.environ else f"sudo {line}"


def _package_folder() -> Path:
    return PLUGIN_HOME.parent if is_packaged() else _SITE


def _pip(verb: str, options: Sequence[str], packages: Sequence[str]) -> None:
    folder = _package_folder()
    if not os.access(folder, os.W_OK):
        raise ServiceError(f"cannot write to {folder}; run this command with sudo", REFUSED)
    umask = os.umask(0o022)  # services run as other users
    try:
        python = _plugin_environment() if is_packaged() else sys.executable
        command = [*_installer(verb, python), "--quiet", *options, "--", *packages]
        if subprocess.run(command, check=False).returncode:
            raise ServiceError(f"pip could not {verb} the plug-in; its messages are above")
    finally:
        os.umask(umask)


def _installer(verb: str, python: str) -> list[str]:
    if find_spec("pip"):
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
