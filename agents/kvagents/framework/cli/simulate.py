"""``kv agent simulate``: run the simulated device of a kind of agent."""

from __future__ import annotations

import os
import runpy
import sys
from functools import partial
from importlib.util import find_spec
from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import Console, command, console_of, load_kind
from kvagents.framework.running import registry
from kvnode.data.system.after_loop import AfterLoop
from kvnode.data.system.user_folders import sandbox

_SHARED: Final = {"ems": "kvagents.energy.simulated"}
"""Simulators that serve several kinds, and so do not lie beside one agent."""


def simulator_of(kind: str) -> str | None:
    """Return the name of the module ``simulated`` beside a kind's agent, or None if there is none."""
    entry = registry.known().get(kind)
    if entry is None or "." not in entry.module:
        return None
    module = _SHARED.get(kind, f"{entry.module.rpartition('.')[0]}.simulated")
    try:
        return module if find_spec(module) else None
    except ImportError:
        return None


async def _simulate(ctx: click.Context, kind: str, arguments: tuple[str, ...]) -> AfterLoop:
    module = simulator_of(kind)
    if module is None:
        kinds = ", ".join(filter(simulator_of, registry.known()))
        raise click.UsageError(f"there is no simulator for {kind!r}; choose one of {kinds}, or use kv up --simulate")
    option = load_kind(kind).simulator_target  # this also explains a missing library
    is_aimed = any(word.partition("=")[0] in (option, "--help", "-h") for word in arguments)
    if option is not None and not is_aimed and sandbox(os.environ) is None:
        await _refuse_beside_a_house(console_of(ctx), option)
    return AfterLoop(partial(_run, module, [f"kv agent simulate {kind}", *arguments]))


async def _refuse_beside_a_house(console: Console, option: str) -> None:
    """Raise UsageError if the default node is secured, as every house is and no simulation."""
    from kvagents.framework.cli.systemd import is_secured

    if await is_secured(console):
        raise click.UsageError(f"the simulator's readings would reach the real house; name its target with {option}")


def _run(module: str, argv: list[str]) -> int:
    sys.argv = argv
    runpy.run_module(module, run_name="__main__")
    return 0


simulate: Final = command(
    "simulate",
    _simulate,
    help="Run a simulated device, to try an agent without hardware.\n\n"
    "It runs until interrupted. The ARGUMENTS depend on the KIND: --help after KIND lists them.",
    examples=("kv agent simulate onewire --port 4304 --sensors 3", "kv agent simulate knx --help"),
    params=(click.Argument(["kind"]), click.Argument(["arguments"], nargs=-1, type=click.UNPROCESSED)),
)
simulate.allow_interspersed_args = False  # options after KIND belong to the simulator
