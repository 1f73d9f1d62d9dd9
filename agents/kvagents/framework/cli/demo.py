"""The interface for demos. ``kv demo --NAME`` runs the entry point NAME of the group ``kvnode.demos``.

Usually it names a package, whose ``demo.yaml`` is a house file for ``kv up --simulate``. Each comment of the form
``# $ kv ...`` in that file is a command that the demo runs, and ``# $ kv agent simulate ... &`` starts a simulator.

A demo that needs more, such as a power cut, is a coroutine function that receives a stage and narrates its steps
there. However the demo ends, everything it started is stopped and its folder is removed::

    async def demo(stage: Stage) -> None:
        stage.step("A node, and a box with a lamp.")
        node = await stage.node("attic")
        ...
        await stage.until("the lamp shines", shines)
        stage.done("the lamp shines")

:mod:`kvagents.framework.cli.demo_house` starts the nodes and agents of a house file.
"""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Final, Protocol

from kvnode.client import Client, NotFound

KV: Final = (sys.executable, "-m", "kvnode")
"""The ``kv`` command of this installation."""


class Process(Protocol):
    """A program that the demo runs."""

    async def kill(self) -> None:
        """Kill the process with SIGKILL."""
        ...

    async def stop(self) -> None:
        """Send SIGTERM, then SIGKILL if necessary."""
        ...


class Node(Protocol):
    """A node that the demo runs, which keeps its address and its data when it is killed and started again."""

    @property
    def address(self) -> str:
        """The address that the node listens on."""
        ...

    @property
    def client(self) -> Client:
        """A client that reconnects automatically."""
        ...

    async def kill(self) -> None:
        """Kill the node with SIGKILL, to simulate a power failure."""
        ...

    async def start(self) -> None:
        """Start it again."""
        ...


class Stage(Protocol):
    """The environment in which a demo runs and prints its steps."""

    folder: Path
    """A temporary folder, removed at the end."""
    stack: AsyncExitStack
    """Holds other resources, which are closed when the demo ends."""
    keep: bool
    """Keep everything running after the last step, until Ctrl-C. ``--keep`` sets it, and so may a demo."""
    hints: list[str]
    """Commands to suggest while the demo keeps running."""

    def step(self, title: str) -> None:
        """Announce the next numbered step."""
        ...

    def done(self, text: str) -> None:
        """Report a result."""
        ...

    async def until(self, what: str, check: Callable[[], Awaitable[bool]]) -> None:
        """Wait for a condition, within the demo's time limit."""
        ...

    def port(self) -> int:
        """A free port of 127.0.0.1, for a program to listen on."""
        ...

    async def node(self, name: str, peers: Sequence[str] = ()) -> Node:
        """Run a node, which dials these addresses."""
        ...

    async def run(self, name: str, command: Sequence[str]) -> Process:
        """Run a program. Its output goes to NAME.log in the folder."""
        ...


def agent_command(kind: str, name: str, node: Node, *options: str) -> list[str]:
    """The command line that runs an agent at `node`."""
    return [*KV, "agent", "run", kind, name, "--node", node.address, *options]


def simulator_command(kind: str, port: int | str) -> list[str]:
    """The command line that runs the simulated device of an agent kind."""
    return [sys.executable, "-m", f"kvagents.{kind}.simulated", "--port", str(port)]


async def until_value(stage: Stage, node: Node, path: str, check: Callable[[Any], bool]) -> None:
    """Wait until `path` exists at `node` and its value passes `check`."""

    async def passes() -> bool:
        try:
            return check((await node.client.get(path)).value)
        except NotFound:
            return False

    await stage.until(f"{path} has the expected value", passes)
