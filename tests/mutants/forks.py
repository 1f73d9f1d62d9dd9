"""Runs pytest in a fork of this process, with some files replaced by other code.

This process has imported the libraries but nothing of the project. A fork imports the project itself, so a mutant
also works in a line that runs at import.
"""

from __future__ import annotations

import marshal
import os
import resource
import shutil
import signal
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from types import CodeType

import pytest

from tests.mutants import overlay
from tests.mutants.scope import ROOT

PRELOADED = (
    "anyio._backends._asyncio",
    "anyio._backends._trio",
    "asyncclick",
    "cryptography.x509",
    "hypothesis.stateful",
    "jinja2",
    "jsonschema",
    "msgspec",
    "ruamel.yaml",
    "uvloop",
    "xdist.plugin",
    "yaml",
)
MAX_MEMORY_BYTES = 4 << 30
MAX_STATEMENTS = 1 << 16


def preload(work: Path) -> None:
    os.environ["HYPOTHESIS_STORAGE_DIRECTORY"] = str(work / "hypothesis")
    for name in PRELOADED:
        import_module(name)


def cpu_seconds() -> float:
    """Return the CPU time of this process and of its children that have ended."""
    usages = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(usage.ru_utime + usage.ru_stime for usage in usages)


def run_pytest(files: Iterable[str], plugin: object) -> int:
    options = ["-n0", "-q", "--tb=line", "--assert=plain", "-p", "no:cacheprovider", "--basetemp", "tmp"]
    return pytest.main([*options, *(str(ROOT / name) for name in files)], plugins=[plugin])


def run_forked(job: Callable[[], None], replaced: Mapping[str, CodeType], log: Path) -> None:
    """Run `job` in a fork, in an empty folder, and end all processes that it leaves behind."""
    with tempfile.TemporaryDirectory(prefix="mut") as name:
        folder = Path(name)
        folder.chmod(0o755)
        code = {str(ROOT / path): marshal.dumps(compiled) for path, compiled in replaced.items()}
        (folder / overlay.CODE).write_bytes(marshal.dumps(code))
        (folder / overlay.HITS).write_bytes(bytes(MAX_STATEMENTS))
        shutil.copy(overlay.__file__, folder / "sitecustomize.py")
        sys.stdout.flush()
        pid = os.fork()
        if pid == 0:
            try:
                _enter(folder, log)
                job()
            except BaseException:
                traceback.print_exc()
            finally:
                sys.stdout.flush()
                os._exit(0)
        try:
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        finally:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
            _end_processes_of(folder)


def _enter(folder: Path, log: Path) -> None:
    os.setsid()
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    os.chdir(folder)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(os.open(log, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644), 1)
    os.dup2(1, 2)
    resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    os.environ["PYTHONPATH"] = str(folder)
    overlay.install(str(folder))


def _end_processes_of(folder: Path) -> None:
    """Kill the processes that have inherited this fork's PYTHONPATH. Some have left its process group."""
    variable = f"PYTHONPATH={folder}".encode()
    for environment in Path("/proc").glob("[0-9]*/environ"):
        with suppress(OSError):
            if variable in environment.read_bytes().split(b"\0"):
                os.kill(int(environment.parent.name), signal.SIGKILL)
