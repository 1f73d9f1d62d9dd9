"""A user who runs the console script ``kv``, with helpers that end with the test."""

from __future__ import annotations

import os
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from bench.warm import KV, end, listening, workers_of
from kvnode.testing.processes import environment
from tests.support.nodes import wait_for

WAIT_S = 60
SPY = """
import os, sys

def note_cold_run(event, details):
    if event == "import" and details[0] == "kvnode.cli.process" and "COLD_RUNS" in os.environ:
        with open(os.environ["COLD_RUNS"], "a") as file:
            print(ascii(sys.argv[1:]), file=file)

sys.addaudithook(note_cold_run)
"""
"""A ``sitecustomize`` that lists the commands that ran without a helper."""


class User:
    """Has a home, a runtime folder and a folder for modules of its own."""

    def __init__(self, home: Path, node: str, startup_code: str) -> None:
        self.home = home
        for name in ("run", "tmp", "site"):
            (home / name).mkdir()
        self.module = home / "site/sitecustomize.py"
        self.module.write_text(SPY + startup_code)
        self.folder = home / f"run/kvnode-helper-{os.geteuid()}"
        self._cold_runs = home / "cold-runs"
        self._cold_runs.touch()
        inherited = environment()
        self.env = {
            "PATH": f"{Path(KV).parent}:{inherited['PATH']}",
            "PYTHONPATH": f"{home}/site:{inherited['PYTHONPATH']}",
            "HOME": str(home),
            "LANG": "C.UTF-8",
            "XDG_RUNTIME_DIR": f"{home}/run",
            "TMPDIR": f"{home}/tmp",
            "KV_NODE": node,
            "COLD_RUNS": str(self._cold_runs),
        }

    def sh(self, script: str, **variables: str) -> str:
        """Run a script in the home, and return all its output."""
        done = subprocess.run(
            ["bash", "-c", script],
            env=self.env | variables,
            cwd=self.home,
            start_new_session=True,  # without the terminal of the tests
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=WAIT_S,
        )
        return (done.stdout + done.stderr).decode(errors="backslashreplace")

    def warm(self, prefix: str = "", **variables: str) -> None:
        """Repeat a command until a helper runs it. `prefix` is a program, such as nice, that runs ``kv``."""

        def is_warm() -> bool:
            self.cold_runs()
            self.sh(f"{prefix} kv get --help", **variables)
            return not self.cold_runs()

        wait_for(is_warm, "a helper serves")

    def cold_runs(self) -> list[str]:
        """Return the commands that have run without a helper since the last call."""
        lines = self._cold_runs.read_text().splitlines()
        self._cold_runs.write_text("")
        return lines

    def processes(self) -> set[int]:
        """Return the helpers, also those that are starting, and their workers."""
        pids = set()
        for place in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                is_helper = b"kvnode.cli.launcher.helper" in (place / "cmdline").read_bytes()
                if is_helper and f"HOME={self.home}\0".encode() in (place / "environ").read_bytes():
                    pids.add(int(place.name))
        return pids

    def helper(self) -> int:
        (pid,) = listening(self.home)
        return pid

    def worker(self, helper: int) -> int:
        wait_for(lambda: len(workers_of(helper)) == 1, "a single worker runs")
        return workers_of(helper)[0]

    @contextmanager
    def watching(
        self, *words: str, prefix: tuple[str, ...] = (), **variables: str
    ) -> Iterator[subprocess.Popen[bytes]]:
        """Run a watch, and read its snapshot."""
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with subprocess.Popen([*prefix, KV, "watch", *words], env=self.env | variables, **pipes) as watch:
            try:
                assert b"-- up to date --\n" in iter(watch.stdout.readline, b"")
                yield watch
            finally:
                watch.kill()


@contextmanager
def new_user(node: str, startup_code: str = "") -> Iterator[User]:
    with tempfile.TemporaryDirectory(prefix="kv-", dir="/tmp") as home:  # a socket's path must be short
        user = User(Path(home), node, startup_code)
        try:
            yield user
        finally:
            for pid in user.processes():
                end(pid)


def state_of(pid: int) -> str:
    """Return a process's state as ``ps`` shows it, or Z if it is gone."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except OSError:
        return "Z"
