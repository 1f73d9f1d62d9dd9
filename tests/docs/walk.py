"""Runs the commands of a how-to that needs more than ``console`` blocks offer: several hosts, codes, files, devices.

A test names each command as the page has it, so it fails when the page changes. Each host has its own home folder and
node, and ``KV_NODE`` always points to that node.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.docs.console import RETRY_S, Foreground, readers_path, unwrapped
from tests.docs.sources import ROOT
from tests.docs.unrun import to_run
from tests.harness.torture.network import Place

TIMEOUT_S = 120


class Walk(ExitStack):
    """One pass through a page. `actual` maps its example addresses and codes to those of the test."""

    def __init__(self, page: str, folder: Path) -> None:
        super().__init__()
        self.text = (ROOT / f"docs/how-to/{page}.md").read_text(encoding="utf-8")
        self.folder = folder
        self.actual: dict[str, str] = {}
        self.page = os.path.normpath(f"how-to/{page}")
        self._typed: set[str] = set()

    def left_out(self) -> list[str]:
        """Return the commands of the page that have not been used, and are not listed as exceptions."""
        return [command for command in to_run(self.page) if command not in self._typed]

    def blocks(self, language: str) -> list[str]:
        return re.findall(rf"(?ms)^```{language}\n(.*?)^```", self.text)

    def commands(self, start: str) -> list[str]:
        """Return the commands of the page that begin with `start`."""
        found = [command for command in to_run(self.page) if command.startswith(start)]
        assert found, f"not on the page: {start}"
        return found

    def adapt(self, command: str) -> str:
        """Check that the command is on the page, and fill in its placeholders."""
        assert " ".join(command.split()) in " ".join(unwrapped(self.text).split()), f"not on the page: {command}"
        self._typed.add(command)
        return re.sub("|".join(map(re.escape, self.actual)) or "(?!)", lambda found: self.actual[found[0]], command)


class Host:
    """A host whose node has not been started yet."""

    def __init__(self, walk: Walk, name: str, place: Place | None = None) -> None:
        place = place or Place(f"127.0.0.1:{free_port()}", ())
        self.walk, self.home = walk, walk.folder / name
        self.home.mkdir()
        kv = walk.folder / f"{name}-bin/kv"
        kv.parent.mkdir()
        kv.symlink_to(Path(sys.executable).with_name("kv"))
        socket = self.home / "node.sock"
        self.node = NodeProcess(
            name, self.home, listen=place.listen, socket=socket, wrapper=place.wrapper, args=place.args
        )
        walk.callback(self.node.kill)
        self.env = {key: value for key, value in environment().items() if not key.startswith("XDG_")} | {
            "HOME": str(self.home),
            "LOGNAME": name,
            "KV_NODE": self.node.address,
            "KVNODE_LISTEN": place.listen,
            "KVNODE_SOCKET": str(socket),
            "PATH": readers_path(Path(walk.page), kv.parent),
            "PYTHONUNBUFFERED": "1",
        }

    def attempt(self, command: str, stdin: str = "") -> tuple[int, str]:
        """Run a command, and return its exit code and output."""
        done = subprocess.run(
            [*self.node.wrapper, "bash", "-ec", command],
            cwd=self.home,
            env=self.env,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=TIMEOUT_S,
            check=False,
        )
        sys.stdout.write(f"{self.node.name}$ {command}\n{done.stdout}{done.stderr}")
        return done.returncode, (done.stdout + done.stderr).strip()

    def run(self, command: str, stdin: str = "") -> str:
        """Run a command that must succeed."""
        code, output = self.attempt(command, stdin)
        assert code == 0, f"{command}: {output}"
        return output

    def type(self, command: str, more: str = "", stdin: str = "") -> str:
        """Run a command of the page, with `more` arguments."""
        return self.run(f"{self.walk.adapt(command)} {more}", stdin)

    def until(self, command: str, pattern: str) -> None:
        """Repeat a command until its output matches."""
        deadline = time.monotonic() + TIMEOUT_S
        while not re.search(pattern, output := self.attempt(command)[1]):
            assert time.monotonic() < deadline, f"{command}: expected {pattern!r}, got: {output}"
            time.sleep(RETRY_S)

    def spawn(self, command: str) -> Foreground:
        """Start a program that runs until the end of the walk at most."""
        program = Foreground(" ".join([*self.node.wrapper, command]), self.home, self.env)
        self.walk.callback(program.kill)
        return program

    def start(self, command: str, more: str = "") -> Foreground:
        """Start a command of the page in another terminal."""
        return self.spawn(f"{self.walk.adapt(command)} {more}")
