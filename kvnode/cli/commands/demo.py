"""``kv demo``: tours that run on this machine and leave nothing behind. Entry points provide all but one."""

from __future__ import annotations

import math
import sys
import tempfile
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from functools import partial
from importlib.util import find_spec
from pathlib import Path as FilePath
from types import ModuleType
from typing import Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.durations import Seconds
from kvnode.cli.arguments.idle_options import applies_only
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError
from kvnode.cli.processes.ending import in_order
from kvnode.data.system.entry_points import DEMOS, installed
from kvnode.data.system.extras import install_command

from .demo_cluster import Story
from .demo_simulation import simulate
from .demo_stage import LIMIT_S, Stage

DEFAULT: Final = "house"


@command("demo", local=True, examples=("kv demo", "kv demo --keep", "kv demo --web", "kv demo --cluster"))
@click.option("--cluster", is_flag=True, help="Show replication instead: three nodes, a cut link and a conflict.")
@click.option("--keep", is_flag=True, help="Leave everything running at the end, until Ctrl-C.")
@click.option("--simulated", is_flag=True, help="With --cluster: simulate the bus even if owserver is installed.")
@click.option(
    "--limit",
    type=Seconds(min=0),
    default=LIMIT_S,
    show_default=True,
    metavar="DURATION",
    help="Give up after this time.",
)
async def demo(
    console: Console, keep: bool, simulated: bool, limit: float, agent: str | None = None, cluster: bool = False
) -> None:
    """Run a simulated house on two hosts: its rooms, a rule, a storm that overrules you, and a power cut that the house
    survives.

    Everything runs on loopback, in a temporary folder that is removed at the end. The exit code is 0 only if every step
    succeeds. Some agents have their own demo. Select it with the option of the same name.
    """
    if sys.platform == "win32":
        raise CliError("the demo needs nodes, which do not run on Windows")
    if agent is None and find_spec("pyownet") is None:
        raise CliError(f"the demo needs pyownet to read thermometers; run {install_command('onewire')}")
    if agent is None and not cluster and any(entry.name == DEFAULT for entry in installed(DEMOS)):
        agent = DEFAULT
    if agent is not None:
        applies_only("--simulated", when="with --cluster")

    async def run() -> None:
        with tempfile.TemporaryDirectory(prefix="kvnode-demo-") as folder:
            with anyio.move_on_after(limit) as scope:
                async with AsyncExitStack() as stack:
                    stage: Stage
                    if agent is None:
                        stage = Story(FilePath(folder), stack, simulated=simulated)
                        await stage.tell()
                    else:
                        stage = Stage(FilePath(folder), stack)
                        stage.keep = keep
                        await _demo_of(agent)(stage)
                    if keep or stage.keep:
                        scope.deadline = math.inf
                        console.endless = True
                        stage.say("", f"Everything is still running in {folder}. Ctrl-C ends it. Try:")
                        stage.say(*(f"  {hint}" for hint in stage.hints))
                        await anyio.sleep_forever()
            if scope.cancelled_caught:
                raise CliError(f"the demo did not finish within {limit:g} s: {stage.place}")

    await in_order(run)


class AgentOption(click.Option):
    """The option ``--NAME``, which selects an agent's demo by its entry point."""

    def __init__(self, name: str) -> None:
        super().__init__([f"--{name}", "agent"], flag_value=name, help=f"Run the {name} demo instead.")


demo.params[:0] = [AgentOption(entry.name) for entry in installed(DEMOS)]


def _demo_of(name: str) -> Callable[..., Awaitable[None]]:
    """Import the demo. Any exception from its package becomes a CliError."""
    entry = next(entry for entry in installed(DEMOS) if entry.name == name)
    try:
        found: ModuleType | Callable[..., Awaitable[None]] = entry.load()
    except Exception as exc:
        raise CliError(f"the demo {name!r} failed to load: {exc}") from exc
    if isinstance(found, ModuleType):
        return partial(simulate, file=FilePath(found.__path__[0], "demo.yaml"))
    return found
