"""Service installation, shared by ``kv node install``, ``kv agent install`` and similar commands.

The files to write and commands to run are first collected in an :class:`InstallPlan`, which ``--dry-run`` prints, and
then applied.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any, Final

from kvnode.data.system.user_folders import NODE_VARIABLE, SANDBOX, config_home, sandbox, state_home
from kvnode.service.errors import NOT_FOUND, REFUSED, USAGE, ServiceError
from kvnode.service.unit import AGENT_STATE, HOMES, HOUSE_MARK, PROGRAM_START_S, STATE, AgentUnit, Unit
from kvnode.service.whereabouts import barrier, code, source, sudo

SYSTEM_UNITS: Final = FilePath("/etc/systemd/system")
SYSTEM_CONFIGS: Final = FilePath("/etc/kvnode")
RUNNING: Final = FilePath("/run/systemd/system")
PROGRAMS_SUFFIX: Final = ".programs.json"
"""The file among the configurations in which the service of a house lists its programs."""
SYSTEMCTL_TIMEOUT_S: Final = 2.0 * PROGRAM_START_S
_DEPENDENCY: Final = re.compile(r"(?m)^\s*(?:After|Before|BindsTo|PartOf|Requires|Requisite|Wants)\s*=(.*)")


@dataclass(frozen=True, slots=True)
class Places:
    """The locations of units, configurations and stores."""

    user: bool
    units: FilePath
    configs: FilePath
    state: FilePath
    compose_node: str = ""
    """The name of the machine's node, if its services are the containers of ``compose/host``."""

    @classmethod
    def of(cls, user: bool, env: Mapping[str, str]) -> Places:
        """Return the system locations or, with `user`, the current user's. A sandbox takes the place of both."""
        if not user and sandbox(env) is None:
            return cls(False, SYSTEM_UNITS, SYSTEM_CONFIGS, FilePath(STATE))
        config = config_home(env)
        state = state_home(env) / "kvnode"
        if node := env.get(NODE_VARIABLE):  # its container must not see the folder of the admin key
            return cls(True, config / "systemd/user", state / node, state, node)
        return cls(True, config / "systemd/user", config / "kvnode", state)

    @classmethod
    def chosen(cls, user: bool | None) -> Places:
        """Return the requested locations. The default is the system's for root, and otherwise the user's."""
        if user is None:
            is_root = hasattr(os, "geteuid") and os.geteuid() == 0
            user = not is_root or bool(os.environ.get(NODE_VARIABLE))
        return cls.of(user, os.environ)

    @property
    def agents(self) -> FilePath:
        """The parent of the agents' folders."""
        return self.state.with_name("kvagents") if self.user else FilePath(AGENT_STATE)

    def make_agents_folder(self) -> None:
        """Create :attr:`agents`. System services pass through it as other users, whatever the umask is."""
        self.agents.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not self.user and self.agents.stat().st_mode & 0o777 != 0o755:  # a container's may be read-only
            self.agents.chmod(0o755)

    def house_units(self) -> list[FilePath]:
        """Return the units that ``kv up --install`` has written. Release 1.0.0 wrote one for each program."""
        files = (file for file in sorted(self.units.glob("kv*.service")) if file.is_file() and os.access(file, os.R_OK))
        return [file for file in files if file.read_bytes().startswith(HOUSE_MARK.encode())]

    def orphaned_drop_ins(self) -> list[FilePath]:
        """Return the drop-ins for nodes and agents whose units are gone."""
        files = (file for kind in ("kvnode", "kvagent") for file in self.units.glob(f"{kind}-*.service.d/*.conf"))
        return sorted(file for file in files if not file.parent.with_suffix("").exists())

    def orphaned_dependencies(self) -> list[tuple[FilePath, str]]:
        """Return the units and drop-ins that depend on a node or an agent whose unit is gone, each with that unit."""
        files = {*self.units.glob("*.*"), *self.units.glob("*.d/*.conf")} - set(self.orphaned_drop_ins())
        orphans = []
        for file in sorted(files):
            if file.is_file() and os.access(file, os.R_OK):
                names = " ".join(_DEPENDENCY.findall(file.read_text(errors="replace"))).split()
                ours = (name for name in dict.fromkeys(names) if name.startswith(("kvnode-", "kvagent-")))
                orphans += [(file, name) for name in ours if not (self.units / name).exists()]
        return orphans

    def systemctl(self, *words: str) -> list[str]:
        """Return a systemctl command for the matching service manager."""
        return ["systemctl", *(["--user"] if self.user else []), *words]

    def starting(self, unit: str, *, start: bool) -> list[list[str]]:
        """Return the commands to run after writing a unit. With `start`, it starts now and at boot."""
        return [self.systemctl("daemon-reload"), *([self.systemctl("enable", "--now", unit)] if start else [])]


@dataclass(frozen=True, slots=True)
class InstallPlan:
    """The files (path and text) to write, then the commands to run. `hints` are shown to the user."""

    files: Sequence[tuple[FilePath, str]]
    commands: Sequence[Sequence[str]]
    hints: Sequence[str] = ()

    def as_data(self, dry_run: bool) -> dict[str, Any]:
        """Return the machine-readable form."""
        files = {str(path): text for path, text in self.files}
        return {"files": files, "commands": [" ".join(words) for words in self.commands], "done": not dry_run}

    def for_people(self, dry_run: bool) -> str:
        """Describe the planned or completed steps."""
        if dry_run:
            parts = [f"# {path}\n{text}" for path, text in self.files]
            return "\n".join([*parts, *(f"# {' '.join(words)}" for words in self.commands)])
        return "\n".join([*(f"wrote {path}" for path, _ in self.files), *(f"next: {hint}" for hint in self.hints)])


def is_below_home(program: str, code: Sequence[FilePath]) -> bool:
    """Return whether a program or its dependencies are in a home directory."""
    return any(path.is_relative_to(home) for path in (FilePath(program), *code) for home in HOMES)


def check_readable(config: FilePath | None) -> None:
    """Raise ServiceError if a system service, which runs as another user, could not read this program or file."""
    if config is not None and (why := barrier([config])):
        message = f"the service could not read {config}, because {why}; copy it to {SYSTEM_CONFIGS}"
        raise ServiceError(message, USAGE)
    if why := barrier(code()):
        install = f"sudo python3 -m venv /opt/kvnode && sudo /opt/kvnode/bin/pip install {shlex.quote(source())}"
        way_out = f"install it for all users: {install}; then use sudo /opt/kvnode/bin/kv"
        raise ServiceError(f"the service could not start, because {why}; {way_out}, or add --user", USAGE)


def refuse_on_house(places: Places, instead: str, unit: str | None = None) -> None:
    """Raise ServiceError if a house is installed, or with `unit` if it runs that program. It would undo any change."""
    if places.house_units() and (unit is None or unit in _units_of_programs(places)):
        raise ServiceError(f"the services of this host belong to a house; instead, {instead}", REFUSED)


def _units_of_programs(places: Places) -> set[str]:
    """Return the units that the programs of the installed house would have outside it."""
    units = {AgentUnit(server, "", ()).file_name for server in ("mqtt", "web")}
    for file in places.configs.glob(f"*{PROGRAMS_SUFFIX}"):
        with suppress(OSError, ValueError):
            lineup = json.loads(file.read_bytes())
            units.add(Unit(lineup["host"], ()).file_name)
            units |= {AgentUnit(one["kind"], one["name"], ()).file_name for one in lineup["programs"].values()}
    return units


def refuse_in_sandbox() -> None:
    """Raise ServiceError in a sandbox, since services belong to the real host."""
    if sandbox(os.environ) is not None:
        raise ServiceError(f"a sandbox has no services; first run: unset {SANDBOX}", REFUSED)


def carry_out(plan: InstallPlan, places: Places, *, start: bool, words: Sequence[str] = ("node", "install")) -> None:
    """Write the files and notify systemd. `words` is the invoking command, used in hints. Raises ServiceError."""
    write(plan, places, words)
    if plan.commands and (start or RUNNING.is_dir()):
        run(plan.commands)


def check_writable(plan: InstallPlan, places: Places, words: Sequence[str]) -> None:
    """Raise ServiceError for the usual reasons for which :func:`write` would fail, without writing."""
    refuse_in_sandbox()
    for path, _ in plan.files:
        folder = next(parent for parent in path.parents if parent.exists())
        if not os.access(folder, os.W_OK):
            raise ServiceError(f"{path}: Permission denied; run {sudo(*words)} ..., or add --user")


def write(plan: InstallPlan, places: Places, words: Sequence[str]) -> None:
    """Write the files, so that the service can read them whatever the umask is."""
    refuse_in_sandbox()
    for path, text in plan.files:
        try:
            if not path.parent.is_dir():
                path.parent.mkdir(parents=True)
                path.parent.chmod(0o700 if places.user else 0o755)
            path.write_text(text, encoding="utf-8")
            path.chmod(0o600 if places.user else 0o644)
        except OSError as exc:
            hint = f"; run {sudo(*words)} ..., or add --user" if isinstance(exc, PermissionError) else ""
            raise ServiceError(f"{path}: {exc.strerror}{hint}") from None


def run(commands: Sequence[Sequence[str]]) -> None:
    """Run systemctl. If systemd is not running, as in a container, report that only the files are in place."""
    refuse_in_sandbox()
    if not RUNNING.is_dir():
        raise ServiceError("systemd is not running; the files were written, but nothing was started")
    for words in commands:
        try:
            done = subprocess.run(
                words,
                capture_output=True,
                text=True,
                timeout=SYSTEMCTL_TIMEOUT_S,
                check=False,
                stdin=subprocess.DEVNULL,
            )
        except (OSError, subprocess.TimeoutExpired) as exc:
            raise ServiceError(f"{' '.join(words)}: {exc}") from None
        if done.returncode:
            said = done.stderr.strip().splitlines()
            raise ServiceError(f"{' '.join(words)}: {said[0] if said else f'exit code {done.returncode}'}")


def remove(places: Places, unit: str, what: str, keep: Sequence[FilePath]) -> tuple[dict[str, Any], str]:
    """Stop the service of `what` and remove its unit. Raises ServiceError.

    Returns a report, as data and as text, of the removed unit and of the files in `keep` that remain.
    """
    refuse_in_sandbox()
    file = places.units / unit
    is_loaded = RUNNING.is_dir() and file.exists()
    if is_loaded:
        run([places.systemctl("disable", "--now", file.name)])
    report = remove_file(file, what, keep)
    if is_loaded:
        run([places.systemctl("daemon-reload")])
    return report


def remove_file(file: FilePath, what: str, keep: Sequence[FilePath]) -> tuple[dict[str, Any], str]:
    """Remove the file that installs a service, and return the report of :func:`remove`. Raises ServiceError."""
    if not file.exists():
        raise ServiceError(f"no service is installed for {what}: {file} does not exist", NOT_FOUND)
    try:
        file.unlink()
    except OSError as exc:
        raise ServiceError(f"{file}: {exc.strerror}") from None
    kept = [str(path) for path in keep if path.exists()]
    lines = [f"removed {file}", *(f"kept {path}" for path in kept)]
    return {"removed": str(file), "kept": kept}, "\n".join(lines)
