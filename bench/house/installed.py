"""kvnode as ``kv up --install`` sets it up: one sandboxed systemd service."""

from __future__ import annotations

from functools import cached_property
from pathlib import Path

from bench.house.job import Job
from bench.house.kv import Kv
from bench.house.machine import Machine, prepare_debian


class Installed(Kv):
    """One host, on a machine of its own."""

    has_own_children = False

    def __init__(self, job: Job, folder: Path, python: Path) -> None:
        super().__init__(job, folder, python)
        prepare_debian()

    @cached_property
    def _machine(self) -> Machine:
        return Machine(self.folder)

    @property
    def pids(self) -> list[int]:
        """The main process of each service."""
        return list(self._machine.services().values())

    def start(self) -> None:
        """Start all services at once."""
        self._machine.run("sh", "-c", "cd /etc/systemd/system && systemctl start --no-block kv*.service")

    def stop(self) -> None:
        """Stop all services."""
        self._machine.run(*self._command, "up", "--stop")

    def close(self) -> None:
        """Remove the machine."""
        self._machine.remove()

    async def _first_start(self, host: str, *options: str) -> None:
        self._machine.run(*self._command, "up", "house", "--install", *options)

    def _kv(self, *words: str) -> str:
        return self._machine.run(*self._command, *words, "--timeout", "60")
