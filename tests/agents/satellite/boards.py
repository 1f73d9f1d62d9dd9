"""A node, an agent process and a simulated board, driven through ``kv``."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.testing.contract import until
from kvagents.satellite.simulated import SimulatedBoard
from kvnode.client import Put, connect
from kvnode.core.path import Path
from kvnode.testing.processes import environment
from tests.support.commands import Result

MICROPYTHON = "micropython"
ON_MICROPYTHON = pytest.param(MICROPYTHON, id="micropython", marks=pytest.mark.needs(MICROPYTHON))


def eventually(check: Callable[[], Any]) -> None:
    deadline = time.monotonic() + 40
    while not check():
        assert time.monotonic() < deadline
        time.sleep(0.02)


class Site(ExitStack):
    """The board is ``NAME.attic``, and its values are below ``NAME``."""

    def __init__(
        self, folder: FilePath, address: str, name: str, kv: Callable[..., Result], python: str | None
    ) -> None:
        super().__init__()
        self.address, self.name, self._kv, self.folder = address, name, kv, folder
        self.entry = f"agent.satellite.{name}.attic"
        self.board = self.enter_context(SimulatedBoard(folder / "flash", folder / "tty", python))
        self.board.native_usb = True

    def kv(self, *words: str, code: int = 0) -> Result:
        done = self._kv("--node", self.address, *words)
        assert done.code == code, done
        return done

    def command(self, verb: str, *words: str, code: int = 0) -> Result:
        return self.kv("satellite", verb, f"{self.name}.attic", *words, code=code)

    def install(self, *options: str, code: int = 0) -> Result:
        words = (str(self.board.port), f"{self.name}.attic", "--secrets", str(self.folder / "secrets.yaml"))
        return self.kv("satellite", "install", *words, *options, code=code)

    def start(self, *words: str, **streams: Any) -> subprocess.Popen[bytes]:
        process = self.enter_context(
            subprocess.Popen([sys.executable, "-m", "kvnode", *words], env=environment(), **streams)
        )
        self.callback(process.kill)
        return process

    def start_agent(self, *options: str, address: str = "") -> subprocess.Popen[bytes]:
        place = ("--node", address or self.address, "--data", str(self.folder))
        return self.start("agent", "run", "satellite", self.name, *place, *options)

    def configure(self, entries: Mapping[str, Any], **board: Any) -> None:
        own = {"port": str(self.board.port), "dest": self.name, "src": f"{self.name}.set", "trial": 0.1, **board}
        top = Path.parse(self.entry)

        async def write() -> None:
            async with connect(self.address) as kv:
                await kv.batch([Put(top, own), *(Put(top / name, value) for name, value in entries.items())])

        anyio.run(write)

    def driver(self, body: str, encoding: str = "utf-8") -> str:
        file = self.folder / "tank.py"
        text = f"from kvsat.drivers import Base\nclass Driver(Base):\n    def read(self, pin):\n        {body}\n"
        file.write_text(text, encoding, newline="\r\n")
        return f"--driver={file}"

    def value(self, name: str, wanted: Any) -> None:
        self._until(f"{self.name}.{name}", lambda value: value == wanted)

    def status(self, **wanted: Any) -> Any:
        return self._until(f"@.status.{self.entry}", lambda status: status and wanted.items() <= status.items())

    def error(self, name: str, text: str) -> None:
        path = Path(("@", "errors", "satellite", self.name, "attic", *name.split()))
        self._until(str(path), lambda record: record and not record["resolved"] and text in record["message"])

    def _until(self, path: str, fits: Callable[[Any], Any]) -> Any:
        async def wait() -> Any:
            async with connect(self.address) as kv:
                return await until(kv, Path.parse(path), fits)

        return anyio.run(wait)
