"""Installs a plug-in's libraries for this Python, and tries to load it.

``python -m kvnode.service.plugin_check FOLDER PLUGIN`` is a process of its own, because a plug-in may do anything on
import, and because the Python that must run it may be that of an image. FOLDER is a folder of plug-ins, and PLUGIN an
agent's file or the copy of a package. It prints a :class:`Verdict` as one line of JSON.

``kv`` runs this module in images of other versions, so it must keep its name.
"""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.metadata import distributions
from pathlib import Path
from typing import Any, Final, NamedTuple

from kvnode.data.system import agent_files
from kvnode.data.system.agent_files import BadAgentFile
from kvnode.data.system.entry_points import AGENTS
from kvnode.service import plugins
from kvnode.service.errors import ServiceError

LOAD_S: Final = 60


class Verdict(NamedTuple):
    """The kind of a file's agent, or the `problem` that keeps a plug-in from loading."""

    kind: str = ""
    problem: str = ""


def run_check(python: Sequence[str], folder: Path, plugin: Path, cwd: Path | None = None) -> Verdict:
    """Check a plug-in in a new process, which the command `python` starts."""
    command = [*python, "-P", "-m", "kvnode.service.plugin_check", str(folder), str(plugin)]
    done = subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, check=False)
    try:
        return Verdict(*json.loads(done.stdout.strip().rpartition("\n")[2]))
    except (ValueError, TypeError):
        return Verdict(problem=f"the check has ended with exit code {done.returncode}")


def _check_file(folder: Path, file: Path) -> str:
    header = agent_files.header_of(agent_files.source_of(file.read_bytes()))
    oldest = re.search(r"(?:>=|~=|==)\s*3\.(\d+)", header.requires_python)
    if oldest and int(oldest[1]) > sys.version_info.minor:
        raise BadAgentFile(f"its requires-python is {header.requires_python}, but Python is 3.{sys.version_info.minor}")
    plugins.install_libraries(header.requirements, agent_files.libraries_of(folder, header.requirements))
    signal.alarm(LOAD_S)
    agent = agent_files.load_agent(file, folder)
    _try_agent(agent)
    return str(agent.kind)


def _check_package(folder: Path, copy: Path) -> None:
    (package,) = distributions(path=[str(copy)])
    if any(distributions(name=package.name)):
        return  # the user's own image has it
    requirements = agent_files.requirements_of(copy)
    plugins.install_libraries(requirements, agent_files.libraries_of(folder, requirements))
    signal.alarm(LOAD_S)
    agent_files.use_package(copy, folder)
    for entry in package.entry_points.select(group=AGENTS):
        _try_agent(entry.load())


def _try_agent(agent: Any) -> None:
    for module in (*agent.libraries, *agent.running_modules):
        import_module(module)
    agent()


def _give_up(*_: object) -> None:
    raise TimeoutError(f"it is still loading after {LOAD_S} s; do the work in the agent's methods")


def _verdict(folder: Path, plugin: Path) -> Verdict:
    signal.signal(signal.SIGALRM, _give_up)
    try:
        if not plugin.is_dir():
            return Verdict(kind=_check_file(folder, plugin))
        _check_package(folder, plugin)
    except (BadAgentFile, ServiceError) as error:
        lacks_library = isinstance(error.__cause__, ModuleNotFoundError)
        remedy = "; name its package among the dependencies in the file's header" if lacks_library else ""
        return Verdict(problem=f"{error}{remedy}")
    except Exception as error:  # a plug-in may raise anything
        return Verdict(problem=" ".join(f"{type(error).__name__}: {error}".split()))
    return Verdict()


def _main(folder: str, plugin: str) -> None:
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # no traceback
    with os.fdopen(os.dup(sys.stdout.fileno()), "w") as report:
        os.dup2(sys.stderr.fileno(), sys.stdout.fileno())  # for what pip and the plug-in print
        report.write(json.dumps(_verdict(Path(folder), Path(plugin))) + "\n")
    sys.stdout.flush()
    os._exit(0)  # the plug-in may have started threads


if __name__ == "__main__":
    _main(*sys.argv[1:])
