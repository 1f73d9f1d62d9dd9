"""One of the ordinary ``kv`` commands of which ``kv hass setup`` consists."""

from __future__ import annotations

import shlex
import subprocess
import sys
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import asyncclick as click

from kvnode.service.whereabouts import sudo

STEP_TIMEOUT_S: Final = 600.0
_WITHOUT_KEY: Final = ("kv user invite", "user join", "on the host with the admin key")


@dataclass(frozen=True, slots=True)
class SetupStep:
    """A ``kv`` command, its standard input, and the exit codes that mean success."""

    words: Sequence[str]
    input: str | None = None
    codes: tuple[int, ...] = (0,)

    def __str__(self) -> str:
        return f"kv {shlex.join(self.words)}"

    @property
    def is_install(self) -> bool:
        """True if it installs a service."""
        return self.words[1] == "install"

    def run(self, node: str | None = None) -> str:
        """Run the command and return its output. Raises ClickException."""
        command = [sys.executable, "-m", "kvnode", *self.words, *(["--node", node] if node else [])]
        done = subprocess.run(
            command, input=self.input or "", capture_output=True, text=True, timeout=STEP_TIMEOUT_S, check=False
        )
        if done.returncode not in self.codes:
            raise click.ClickException(f"{self}: {done.stderr.strip().removeprefix('kv: ')}")
        return done.stdout.strip()


def refuse_unadmitted(outputs: Iterable[str]) -> None:
    """Raise ClickException if a step has left its service without a key, after printing how an admin gives it one."""
    lines = [line for output in outputs for line in output.splitlines()]
    hints = [line for line in lines if any(words in line for words in _WITHOUT_KEY)]
    if hints:
        click.echo("\n".join(hints), err=True)
        how = f"follow the lines above, or make one with the recovery code: {sudo('cluster', 'recover')}"
        raise click.ClickException(f"the services cannot connect yet, as the admin key is not here; {how}; then repeat")
