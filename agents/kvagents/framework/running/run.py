"""An agent as a process: its command line, its signals, its connection to a node."""

from __future__ import annotations

import argparse
import logging
import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path as FilePath
from typing import Any, Final

import anyio
from anyio.abc import TaskStatus

from kvagents.framework.claims.machine_name import MachineName
from kvagents.framework.claims.process import Process
from kvagents.framework.kind import AgentKind, Option
from kvagents.framework.machine import Machine, default_data
from kvagents.framework.running.agent import Agent
from kvagents.framework.running.farewell import say_goodbye
from kvagents.framework.running.health import report_health
from kvagents.framework.running.late_key import report_shut_out, run_with_key
from kvagents.framework.running.server import Launch, first_node
from kvnode.client import Client, KvError, Options, connect, parse_address
from kvnode.client.identity import Identity, identity_in
from kvnode.core.path import Path

log = logging.getLogger(__name__)

DEFAULT_NODE: Final = "127.0.0.1:27590"
NODE_VARIABLE: Final = "KV_NODE"
ASK_AGAIN_S: Final = 1.0
FALLBACK_S: Final = 3.0
"""How long an agent that has other nodes waits for the name of its first."""

MACHINE_OPTIONS: Final = (
    Option("data", "DIR", "the folder for the agent's local files", FilePath, local=True),
    Option(
        "secrets",
        "FILE",
        "passwords and keys, by host or device (default: secrets.yaml in the data folder)",
        FilePath,
        local=True,
    ),
)
"""The local options that every kind has."""


async def serve(
    kind: AgentKind[Any],
    name: str,
    nodes: Sequence[str] = (),
    overrides: Mapping[str, Any] | None = None,
    *,
    machine: Machine | None = None,
    process: Process | None = None,
    task_status: TaskStatus[None] = anyio.TASK_STATUS_IGNORED,
) -> None:
    """Run the agent `name` until cancelled.

    It connects to the first address in `nodes` that answers, and fails over to the others. The default is ``$KV_NODE``,
    or else 127.0.0.1:27590.

    No node needs to be running yet. `overrides` are first written to the agent's own entry; `machine` holds settings
    that never enter the tree, and `process` stands in for this process in claims. Raises ValueError for an invalid
    address or name.
    """
    addresses = checked_addresses(kind, name, nodes)
    identity = None if machine is None else identity_in(machine.data)
    log.info("started", extra={"nodes": ", ".join(addresses)})
    task_status.started()
    while True:
        await _serve_until_restart(kind, name, addresses, identity, overrides, machine, process)
        log.info("restarting, as a user has asked")


async def _serve_until_restart(
    kind: AgentKind[Any],
    name: str,
    addresses: Sequence[str],
    identity: Identity | None,
    overrides: Mapping[str, Any] | None,
    machine: Machine | None,
    process: Process | None,
) -> None:
    agent: Agent[Any] | None = None
    author = f"{kind.kind}/{name}"
    try:
        options = Options(write_without_disk=True, hands_over=kind.hands_over, on_shut_out=report_shut_out)
        async with connect(addresses, author=author, patient=True, identity=identity, options=options) as kv:
            if not overrides:  # writing those waits too, and logs why
                await first_node(kv)
            here = partial(_name_of_node, addresses[0], author, identity)
            local_node = partial(_local_node, kv, addresses, here)
            new_agent = partial(Agent, kind, name, kv, overrides=overrides, machine=machine, process=process, here=here)
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(report_health, kv)
                while agent is None or not agent.restart.made.is_set():
                    if kind.instances == "each":
                        machine_name = MachineName(kv, local_node, (kind.kind, name))
                        await machine_name.read()
                    else:
                        machine_name = MachineName(kv, local_node)
                    agent = new_agent(machine_name=machine_name)
                    await _run_under_name(agent, machine_name)
                tasks.cancel_scope.cancel()
    finally:
        if agent is not None:
            await say_goodbye(agent.farewell, addresses, author, identity)
            agent.warn_of_undelivered()


async def _run_under_name(agent: Agent[Any], machine_name: MachineName) -> None:
    """Run the agent until it is to restart, or until its machine's name is outdated.

    In the second case it says no goodbye, since that name is another machine's.
    """

    async def end_when_outdated() -> None:
        await machine_name.until_outdated()
        was = machine_name.name
        log.info("starting over, because the machine's name in the cluster has changed", extra={"was": was})
        tasks.cancel_scope.cancel()

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(agent.run)
        tasks.start_soon(end_when_outdated)
        await agent.restart.made.wait()
        tasks.cancel_scope.cancel()


async def _local_node(kv: Client, addresses: Sequence[str], here: Callable[[], Awaitable[str]]) -> str | None:
    """Return the name of the first node, if it runs on this machine. If it is the only one, `kv` is connected to it."""
    if not parse_address(addresses[0]).is_loopback:
        return None
    if len(addresses) == 1:
        return await first_node(kv)
    with anyio.move_on_after(FALLBACK_S):
        return await here()
    return None


async def _name_of_node(address: str, author: str, identity: Identity | None) -> str:
    """Wait for the node at an address and return its name."""
    async with connect(address, author=author, patient=True, identity=identity) as kv:
        while True:
            try:
                return str((await kv.status())["node"])
            except KvError as error:
                log.debug("cannot ask %s for its name: %s", address, error)
            await anyio.sleep(ASK_AGAIN_S)


def checked_addresses(kind: AgentKind[Any], name: str, nodes: Sequence[str]) -> list[str]:
    """Validate the node addresses and the agent's name, and return the addresses. Raises ValueError."""
    if not name:
        raise ValueError("the name of an agent must not be empty")
    Path(("agent", kind.kind, name))
    addresses = list(nodes) or [os.environ.get(NODE_VARIABLE) or DEFAULT_NODE]
    for address in addresses:
        parse_address(address)
    return addresses


def agent_launch(
    kind: AgentKind[Any], name: str, nodes: Sequence[str], log_level: str, given: Mapping[str, Any]
) -> Launch:
    """Check an agent's options, which are `given` as texts, and prepare it. Raises ValueError."""
    overrides, machine = options_of(kind, given), machine_of(kind, name, given)
    addresses = checked_addresses(kind, name, nodes)
    identity_in(machine.data)
    machine = replace(machine, node=addresses[0])
    run = partial(serve, kind, name, addresses, overrides, machine=machine)
    install = f"kv agent install {kind.kind} {name}"
    return Launch(f"{kind.kind}/{name}", log_level, partial(run_with_key, run, machine.data, addresses, install))


def main(kind: AgentKind[Any], argv: Sequence[str] | None = None, *, prog: str | None = None) -> int:
    """The command line of one kind of agent, which its help calls `prog`. Returns the exit status."""
    parser = _parser(kind, prog or f"kv agent run {kind.kind}")
    args = parser.parse_args(argv)
    try:
        launch = agent_launch(kind, args.name, args.node or (), args.log_level, vars(args))
    except ValueError as error:
        parser.error(str(error))
    return launch.run()


def _parser(kind: AgentKind[Any], prog: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog=prog,
        description=f"{kind.summary}. The configuration is stored at and below agent.{kind.kind}.NAME. "
        "Configuration options are written there when they are new or changed.",
    )
    parser.add_argument("name", metavar="NAME", help="name of this agent")
    node_help = f"a node, HOST:PORT or unix:PATH; repeat to add fallbacks (default: ${NODE_VARIABLE})"
    parser.add_argument("--node", metavar="ADDRESS", action="append", help=node_help)
    parser.add_argument("--log-level", choices=("debug", "info", "warning", "error"), default="info")
    for option in (*kind.options, *MACHINE_OPTIONS):
        action = "append" if option.repeatable else "store"
        parser.add_argument(f"--{option.key}", action=action, metavar=option.metavar, help=option.help)
    return parser


def options_of(kind: AgentKind[Any], given: Mapping[str, str | None]) -> dict[str, Any]:
    """Convert command line options to attributes. Raises ValueError."""
    return _read(given, [option for option in kind.options if not option.local])


def machine_of(kind: AgentKind[Any], name: str, given: Mapping[str, str | None]) -> Machine:
    """Convert command line options to local settings. Raises ValueError."""
    own = _read(given, MACHINE_OPTIONS)
    options = _read(given, [option for option in kind.options if option.local])
    return Machine(own.get("data") or default_data(kind.kind, name), own.get("secrets"), options)


def _read(given: Mapping[str, str | list[str] | None], options: Sequence[Option]) -> dict[str, Any]:
    """The values of those options that are given. Raises ValueError."""
    found: dict[str, Any] = {}
    for option in options:
        text = given.get(option.key)
        if text is not None:
            try:
                found[option.key] = option.read(",".join(text) if isinstance(text, list) else text)
            except ValueError as error:
                raise ValueError(f"--{option.key}: {error}") from None
    return found
