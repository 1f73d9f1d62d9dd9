"""Agent processes on a secured node, each logged in as a user with only its own rights."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.testing.contract import until
from kvnode.client import connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess, environment
from tests.support.commands import Result

USERS = ("rules", "notify", "job", "cal", "mqtt", "gpio", "guest")


class SecuredHouse:
    def __init__(self, folder: FilePath, kv: Callable[..., Result], stack: ExitStack) -> None:
        self._folder, self._kv, self._stack = folder, kv, stack
        sockets = [f"--user-socket={user}:600={folder / user}.sock" for user in USERS]
        stack.enter_context(NodeProcess("n", folder, socket=folder / "admin.sock", args=sockets))
        self.kv("cluster", "secure", "--yes")
        self.kv("cluster", "lock")
        self.kv("user", "add", "guest")

    def address(self, user: str) -> str:
        return f"unix:{self._folder / user}.sock"

    def kv(self, *words: str, user: str = "admin", code: int = 0) -> Result:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("XDG_CONFIG_HOME", str(self._folder / user))
            done = self._kv(*words, "--node", self.address(user))
        assert done.code == code, done
        return done

    def start(self, kind: str, *options: str, **grants: str) -> subprocess.Popen[bytes]:
        """Run the agent KIND/house; `grants` has the patterns to ``read`` and ``write``."""
        self.kv("user", "add", kind, "--agent", f"{kind}/house")
        for mode, pattern in grants.items():
            self.kv("grant", kind, mode, pattern)
        words = ["agent", "run", kind, "house", "--node", self.address(kind), "--data", str(self._folder / kind)]
        command = [sys.executable, "-m", "kvnode", *words, *options]
        process = self._stack.enter_context(subprocess.Popen(command, env=environment()))
        self._stack.callback(process.kill)
        return process

    def wait_for(self, path: str | Path, fits: Callable[[Any], bool] = lambda value: True) -> Any:
        async def wait() -> Any:
            async with connect(self.address("admin")) as kv:
                return await until(kv, Path.parse(str(path)), lambda value: value is not None and fits(value))

        return anyio.run(wait)


@pytest.fixture
def secured(tmp_path_factory: pytest.TempPathFactory, kv_here: Callable[..., Result]) -> Iterator[SecuredHouse]:
    with ExitStack() as stack:
        yield SecuredHouse(tmp_path_factory.mktemp("s"), kv_here, stack)
