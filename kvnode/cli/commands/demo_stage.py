"""The stage of a demo: prints its steps, and owns the nodes and programs that it starts.

Demos in other packages may use only the interface :class:`kvagents.framework.cli.demo.Stage`.
"""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Final

import anyio

from kvnode.cli.processes.ports import free_port
from kvnode.data.text.printable import printable

from .demo_parts import Child, DemoError, DemoNode, running

if TYPE_CHECKING:
    from kvnode.client import Client

POLL_S: Final = 0.05
LIMIT_S: Final = 240.0
"""Only a hang should reach this. The web demo starts some twenty processes."""


class StageNode:
    """A running node and a client connected to it."""

    def __init__(self, node: DemoNode, client: Client, stack: AsyncExitStack) -> None:
        self._node: Final = node
        self._stack: Final = stack
        self.address: Final = node.address
        self.client: Final = client

    async def kill(self) -> None:
        """Kill the node with SIGKILL."""
        if self._node.child is not None:
            await self._node.child.kill()

    async def start(self) -> None:
        """Restart the node with the same data and port."""
        await self._node.start(self._stack)


class Stage:
    """A demo stage that lives as long as its exit stack."""

    def __init__(self, folder: Path, stack: AsyncExitStack) -> None:
        self.folder: Final = folder
        self.stack: Final = stack
        self.keep = False
        self.hints: list[str] = []
        self.place = "before the first step"
        """The current step, for error messages."""
        self._number = 0
        self._programs: list[Child] = []

    def say(self, *lines: str) -> None:
        """Print lines immediately."""
        for line in lines:
            sys.stdout.write(f"{printable(line)}\n")
        sys.stdout.flush()

    def step(self, title: str) -> None:
        """Announce the next step."""
        self._number += 1
        self.place = f"step {self._number}, {title!r}"
        self.say("", f"{self._number}. {title}")

    def done(self, text: str) -> None:
        """Report a result."""
        self.say(f"   {text}")

    async def until(self, what: str, check: Callable[[], Awaitable[bool]]) -> None:
        """Wait for a condition, within the demo's time limit. Raises DemoError if a program has failed."""
        self.place = f"step {self._number}, waiting until {what}"
        while not await check():
            for child in self._programs:
                if child.process is not None and (child.process.returncode or 0) > 0:
                    raise DemoError(f"{child.name} failed: {child.last_words()}")
            await anyio.sleep(POLL_S)

    def port(self) -> int:
        """A free port of 127.0.0.1, for a program to listen on."""
        return free_port()

    async def node(self, name: str, peers: Sequence[str] = ()) -> StageNode:
        """Run a node that dials these addresses, and connect to it."""
        from kvnode.client import connect

        node = DemoNode(name, self.folder, peers)
        await node.start(self.stack)
        client = await self.stack.enter_async_context(connect(node.address, author="demo"))
        return StageNode(node, client, self.stack)

    async def run(self, name: str, command: Sequence[str]) -> Child:
        """Run a program, which logs to a file in the folder."""
        child = await self.stack.enter_async_context(running(Child(name, command, self.folder)))
        await child.start(first_line=False)
        self._programs.append(child)
        return child
