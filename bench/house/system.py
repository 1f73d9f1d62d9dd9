"""What a system must offer to be measured."""

from __future__ import annotations

import subprocess
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import ClassVar, Protocol

from bench.house.job import Job


class Field(Protocol):
    """The devices that a system serves."""

    async def report(self, device: int) -> None:
        """Have a device send its readings."""

    async def react(self, *, moves: bool) -> float:
        """Report motion or its end, and return the seconds until the lamp is commanded."""


class System(ABC):
    """A system that runs the house, with all its files in `folder`."""

    compiles_statistics: ClassVar[bool] = False
    has_own_children: ClassVar[bool] = True
    """Its programs are children of this process, which therefore learns what they write while they stop."""

    def __init__(self, job: Job, folder: Path) -> None:
        self.job = job
        self.folder = folder
        self._processes: list[subprocess.Popen[bytes]] = []

    @abstractmethod
    async def set_up(self) -> None:
        """Configure the system. This may start it."""

    @abstractmethod
    def start(self) -> None:
        """Start its programs, without waiting for them."""

    @abstractmethod
    def devices(self) -> AbstractAsyncContextManager[Field]:
        """Connect the devices."""

    @abstractmethod
    async def recorded(self) -> int | None:
        """Load the system's page, and return how many temperatures of the first device it has recorded, if it does."""

    @property
    def pids(self) -> list[int]:
        """The programs that it has started."""
        return [process.pid for process in self._processes]

    def run(self, command: Sequence[str], environment: Mapping[str, str] | None = None) -> None:
        """Start a program."""
        with (self.folder / "output.log").open("ab") as log:
            self._processes.append(subprocess.Popen(command, env=environment, stdout=log, stderr=log, cwd=self.folder))

    def stop(self) -> None:
        """Stop its programs, the last one first."""
        while self._processes:
            process = self._processes.pop()
            process.terminate()
            process.wait()

    def close(self) -> None:
        """End the system for good."""
        self.stop()
