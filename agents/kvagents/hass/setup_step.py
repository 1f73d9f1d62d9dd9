"""One of the ordinary ``kv`` commands of which ``kv hass setup`` consists."""

from __future__ import annotations

import shlex
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import asyncclick as click

STEP_TIMEOUT_S: Final = 600.0


@dataclass(frozen=True, slots=True)
class SetupStep:
    """A ``kv`` command and its standard input."""

    words: Sequence[str]
    input: str | None = None

    def __str__(self) -> str:
        return f"kv {shlex.join(self.words)}"

    def run(self, node: str | None = None) -> str:
        """Run the command and return its output. Raises ClickException."""
        command = [sys.executable, "-m", "kvnode", *self.words, *(["--node", node] if node else [])]
        done = subprocess.run(
            command, input=self.input or "", capture_output=True, text=True, timeout=STEP_TIMEOUT_S, check=False
        )
        if done.returncode:
            raise click.ClickException(f"{self}: {done.stderr.strip().removeprefix('kv: ')}")
        return done.stdout.strip()


def pass_on_hints(output: str) -> None:
    """Print the lines of a step's output that say how a service gets its key, if no admin's key is here."""
    for line in output.splitlines():
        if "kv user invite" in line or "user join" in line:
            click.echo(line, err=True)
