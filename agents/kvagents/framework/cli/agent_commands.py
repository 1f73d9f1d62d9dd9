"""``kv agent``: run, install and check agents."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import (
    AgentGroup,
    Console,
    Lazy,
    PathParam,
    command,
    console_of,
    load_kind,
    nodes_of,
    usage_errors,
    warn,
)
from kvagents.framework.cli.listing import Rows, listing
from kvagents.framework.cli.run_options import Kinds, params_of
from kvagents.framework.kind import ROOT, AgentKind
from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.running import registry
from kvagents.framework.running.planned import planned
from kvagents.framework.running.run import agent_launch, machine_of, options_of
from kvagents.framework.tree.reads import entries_below
from kvnode.core.path import ROOT as TREE
from kvnode.core.path import Path, Pattern
from kvnode.data.system.after_loop import AfterLoop
from kvnode.data.text.plural import counted


def _run_command(kind: AgentKind[Any]) -> click.Command:
    async def run(ctx: click.Context, agent_name: str, log_level: str, **given: Any) -> AfterLoop:
        addresses = nodes_of(ctx, given["node"])
        with usage_errors():
            launch = agent_launch(kind, agent_name, addresses, log_level, given)
        if "NOTIFY_SOCKET" not in os.environ:  # a service is not started by an admin, even if it runs as one
            from kvagents.framework.cli.admitting import Candidate, before_run

            candidate = Candidate(kind, agent_name, options_of(kind, given), machine_of(kind, agent_name, given).data)
            addresses = await before_run(console_of(ctx), candidate, addresses)
            launch = agent_launch(kind, agent_name, addresses, log_level, given)
        return AfterLoop(launch.run)

    text = (
        f"Run an agent: {kind.summary}.\n\nIts configuration is stored at and below agent.{kind.kind}.NAME. "
        "Configuration options are written there when they are new or changed, so later edits survive a restart. "
        "The agent runs until interrupted.\n\n"
        "In a secured cluster, an admin's command gives it a key and the rights that its configuration needs."
    )
    examples = (
        f"kv agent run {kind.kind} house",
        f"kv agent run {kind.kind} house --node attic.lan:27590 --node cellar.lan:27590",
    )
    return command(kind.kind, run, help=text, examples=examples, params=params_of(kind))


_PATH: Final = PathParam()
_MODULES: Final = {"uninstall": "install"} | {name: name for name in ("install", "new", "restart", "simulate", "take")}
"""Each agent's service runs through this module, so it imports what the other commands need only on demand."""

agent: Final = AgentGroup(
    "agent",
    help="Agents connect field buses and services to the tree.",
    examples=("kv agent run onewire house", "kv agent status"),
    commands=[
        Kinds("run", _run_command, help="Run an agent in the foreground.", examples=("kv agent run onewire house",)),
    ],
    lazy={name: Lazy(f"{module}:{name}", package="kvagents.framework.cli") for name, module in _MODULES.items()},
)


@agent.subcommand("admit", examples=("kv agent admit modbus meters", "kv agent admit mqtt"))
@click.argument("kind")
@click.argument("name", required=False)
async def _admit(console: Console, kind: str, name: str | None) -> None:
    """Give agent NAME the rights that its configuration needs now, and print them. Needs the admin key.

    If the agent was installed on other hosts and waits there for its key, those instances are admitted too. Running
    agents need no restart. Entries that an agent has written itself never add to its rights.

    Without NAME, the kinds mqtt and web admit the brokers or web servers that wait. A broker gets all rights.
    """
    from kvagents.framework.cli.admitting import Candidate, admit_everywhere, admit_servers
    from kvagents.framework.cli.declared_outputs import is_running, wait_for_outputs
    from kvagents.framework.cli.host_needs import SERVERS

    if name:
        candidate = Candidate(load_kind(kind), name)
        admission = await admit_everywhere(console, candidate)
        async with console.session() as link:
            if await is_running(link, candidate):
                await wait_for_outputs(link, candidate)
    elif kind in SERVERS:
        admission = await admit_servers(console, kind)
    else:
        raise click.UsageError(f"name the agent, as in kv agent admit {kind} house")
    console.answer(admission.as_data(), admission.for_people())


@agent.subcommand("list", examples=("kv agent list", "kv agent list --format jsonl"))
@listing({"KIND": "kind", "PACKAGE": "package", "VERSION": "version"}, empty="no agents are installed")
async def _list(console: Console) -> Rows:
    """List the installed agent types and their packages."""
    rows = []
    for name, entry in registry.known().items():
        package, version = (entry.dist.name, entry.dist.version) if entry.dist else (entry.module, "")
        rows.append({"kind": name, "package": package, "version": version})
    return rows


@agent.subcommand("status", examples=("kv agent status", "kv agent status onewire.house --values"))
@click.argument("agent", type=_PATH, default=":")
@click.option("--values", is_flag=True, help="List the values that the agents write.")
async def _status(console: Console, agent: Path, values: bool) -> None:
    """Show the status of all agents, or of those below AGENT, such as onewire.house.

    The state is running or stopped, as last reported by the agent, or lost if its report is overdue. --values lists the
    values that the agents write, with their quality. The note names the nodes on which another instance stands by.
    """
    from kvagents.framework.cli.overview import read_status

    async with console.client() as client:
        found = await read_status(client, agent)
    if agent and not found.agents:
        warn(f"no agent matches {agent}; kv agent status lists all")
    now = datetime.now(UTC)
    if values:
        rows = [value.shown(now) for value in found.values]
        console.show(("VALUE", "AGE", "FRESH", "AGENT", "STATE", "REASON"), rows, empty="no values")
    else:
        shown = [state.shown(now) for state in found.agents]
        headings = ["AGENT", "STATE", "SEEN", "SINCE", "BINDINGS", "ERRORS"]
        if any(state.note for state in found.agents):
            headings.append("NOTE")
            shown = [((*cells, state.note), row) for (cells, row), state in zip(shown, found.agents, strict=True)]
        console.show(headings, shown, empty="no agents have run")


@agent.subcommand(
    "check",
    examples=(
        "kv agent check onewire house",
        "kv agent check onewire house --file bindings.jsonl",
        """kv agent check onewire house --entry 28:.67452301EF00 '{"dest": "home.attic.temp"}'""",
    ),
)
@click.argument("kind")
@click.argument("name")
@click.option(
    "--entry",
    type=(_PATH, str),
    multiple=True,
    metavar="PATH JSON",
    help="Check as if this entry existed below the agent's own. PATH : is the agent's own entry.",
)
@click.option("--file", metavar="FILE", help="Check as if FILE had been loaded with kv load; - is standard input.")
@click.option("--alone", is_flag=True, help="Check only the given entries, offline.")
async def _check(
    console: Console, kind: str, name: str, entry: tuple[tuple[Path, str], ...], file: str | None, alone: bool
) -> int:
    """Check the configuration of agent NAME without running it. Prints the path and key of each problem, and exits with
    1 unless all are warnings. It warns of attributes without an effect, and of names that look like typos.
    """
    with usage_errors(sorts=(registry.RegistryError,)):
        loaded = registry.load(kind)
    root = ROOT / (kind, name)
    entries, others = ({}, {}) if alone else await _in_tree(console, root, loaded.reads)
    given = {} if file is None else await _in_file(console, file, root)
    for below, text in entry:
        with usage_errors(f"--entry {below}: {text!r} is not valid JSON"):
            given[root / below] = json.loads(text)
    entries = {path: value for path, value in entries.items() if path not in given} | given
    plan = planned(loaded, Config(root, entries, others)).plan
    problems = [*plan.problems, *await _warnings(console, root, given, is_alone=alone)]
    console.show(
        {"PATH": "path", "KEY": lambda row: row["key"] or "-", "PROBLEM": "message"},
        [
            {"path": str(problem.path), "key": problem.key, "code": problem.code, "message": problem.message}
            for problem in problems
        ],
        empty=f"{root}: no problems, {counted(len(plan.bindings), 'binding')}",
    )
    return 0 if all(problem.is_warning for problem in plan.problems) else 1


async def _warnings(console: Console, root: Path, given: dict[Path, Any], *, is_alone: bool) -> list[Problem]:
    from kvagents.framework.planning.known_names import KnownNames
    from kvagents.framework.running.lint import lint
    from kvagents.framework.running.lint_tree import lint_tree
    from kvagents.framework.running.survey import survey

    if is_alone:
        return lint(survey(given), KnownNames())
    async with console.client() as client:
        return await lint_tree(client, root, given)


async def _in_tree(console: Console, root: Path, reads: Sequence[str]) -> tuple[dict[Path, Any], dict[Path, Any]]:
    """Read the stored configuration, and the other entries that its plan depends on."""
    others: dict[Path, Any] = {}
    async with console.client() as client:
        for pattern in reads:
            async with client.tree(TREE, Pattern(pattern)) as rows:
                others |= {row.path: row.value async for row in rows}
        return await entries_below(client, root), others


async def _in_file(console: Console, file: str, root: Path) -> dict[Path, Any]:
    """Return the entries that a file would add.

    Raises UsageError if there are none, which means that the name is misspelt in the command or the file.
    """
    found = {path: value async for path, value in console.entries(file) if path.is_below(root)}
    if not found:
        raise click.UsageError(f"--file: {file} has nothing at or below {root}")
    return found
