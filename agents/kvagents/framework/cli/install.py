"""``kv agent install`` and ``uninstall``."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.admitting import Candidate, Prepared, before_install, may_admit
from kvagents.framework.cli.console import (
    Console,
    address_option,
    command,
    console_of,
    only_with,
    parameters,
    usage_errors,
    warn,
    warn_of_stars,
)
from kvagents.framework.cli.host_needs import device_files, needs_of_agent
from kvagents.framework.cli.run_options import Kinds, params_of
from kvagents.framework.cli.systemd import (
    DRY_RUN,
    MODE,
    START,
    check_name,
    check_readable,
    folder_of,
    give_key,
    is_secured,
    plan_service,
    refuse_own_files,
    remove_service,
    report_remaining_access,
    warn_of_host,
)
from kvagents.framework.kind import ROOT, AgentKind
from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.planning.convert import AttributeProblem
from kvagents.framework.planning.known_names import KnownNames
from kvagents.framework.planning.time_attributes import zone_of
from kvagents.framework.planning.use import Tie
from kvagents.framework.running.config_watch import override
from kvagents.framework.running.planned import planned
from kvagents.framework.running.run import machine_of, options_of
from kvagents.framework.tree.reads import entries_below
from kvnode.client import KvError
from kvnode.core.path import Path
from kvnode.service import install as service
from kvnode.service.install import Places
from kvnode.service.installation import installer_for
from kvnode.service.installer import Service
from kvnode.service.unit import AgentUnit

_FORMAT: Final = click.Option(
    ["--format"], type=click.Choice(("human", "json", "jsonl", "yaml")), help="Output format (default human)."
)


def _command_of(kind: AgentKind[Any]) -> click.Command:
    async def install(
        ctx: click.Context,
        agent_name: str,
        user: bool | None,
        start: bool,
        dry_run: bool,
        format: str | None,
        **given: Any,
    ) -> None:
        console = console_of(ctx)
        console.format = format or console.format
        await _install(console, kind, agent_name, Places.chosen(user), start, dry_run, given)

    text = (
        f"Install an agent as a systemd service or a container, started now and at boot: {kind.summary}.\n\n"
        f"Configuration options are written to agent.{kind.kind}.NAME once, so that you can change them "
        "there. The service has a user and a folder of its own, and is restarted if it fails.\n\n"
        "In a secured cluster, it gets a key and the rights that its configuration needs. On a host without the admin "
        "key, this waits for kv agent admit."
    )
    examples = (
        f"kv agent install {kind.kind} house",
        f"kv agent install {kind.kind} house --user --node attic.lan:27590",
        f"kv agent install {kind.kind} house --dry-run",
    )
    params = (*params_of(kind), MODE, START, DRY_RUN, _FORMAT)
    return command(kind.kind, install, help=text, examples=examples, params=params)


async def _install(
    console: Console,
    kind: AgentKind[Any],
    name: str,
    places: Places,
    start: bool,
    dry_run: bool,
    given: Mapping[str, Any],
) -> None:
    if not name:
        raise click.UsageError("the name of an agent must not be empty")
    check_name(name)
    with usage_errors():
        attributes = options_of(kind, given)
    await _check_options(console, kind, name, attributes)
    _warn_of_options(places, kind, attributes, given)
    _refuse_on_house(places, kind, name, attributes, is_for_other_node=bool(given["node"] or console.node))
    addresses = given["node"] or ([console.node] if console.node else [])
    for address in addresses:
        address_option("--node", address, None)
    what = Service(kind.kind, name, (), kind.devices)
    refuse_own_files(places, what, {"--data": given["data"], "--secrets": given["secrets"]})
    folder = folder_of(places, kind.kind, name)
    with usage_errors():
        machine = machine_of(kind, name, {**given, "data": str(folder)})
    entries = await _entries(console, kind, name, attributes) if kind.devices or kind.tie is Tie.DIALLED else {}
    needs = needs_of_agent(kind, name, entries, machine)
    warn_of_host(places, what, f"{kind.kind}/{name}", needs)
    what = replace(what, device_files=device_files(kind, entries.get(ROOT / (kind.kind, name)), needs))
    prepared = Prepared(addresses)
    if not dry_run:
        check_readable(places)
        installer_for(places).provide_kind(what)
        candidate = Candidate(kind, name, attributes, folder)
        prepared = await _prepare(console, places, candidate, addresses, wait=start and sys.stdin.isatty())
    what = replace(what, words=_run_words(kind, name, prepared.addresses, given))
    plan = await plan_service(console, places, what, start=start, hints=prepared.hints)
    if not dry_run:
        plan = await installer_for(places).carry_out(plan, start=start, words=("agent", "install"))
    written = {str(ROOT / (kind.kind, name)): attributes} if attributes else {}
    data = {"entries": written, **plan.as_data(dry_run)}
    shown = [f"# {path}\n{json.dumps(value)}\n" for path, value in written.items() if dry_run]
    if prepared.admission is not None:
        data |= prepared.admission.as_data()
        shown.append(prepared.admission.for_people())
    console.answer(data, "\n".join([*shown, plan.for_people(dry_run)]))


async def _check_options(console: Console, kind: AgentKind[Any], name: str, attributes: Mapping[str, Any]) -> None:
    """Raise UsageError for an option that the service would reject, where nobody is looking."""
    only_with("--certfile", "--keyfile")
    only_with("--dnsmasq", "--pidfile")
    try:
        zone_of(attributes)
    except AttributeProblem as error:
        raise click.UsageError(f"--zone: {error}") from None
    root = ROOT / (kind.kind, name)

    def problems_in(entry: Any) -> list[Problem]:
        problems = planned(kind, Config(root, {root: entry})).plan.problems
        return [problem for problem in problems if problem.key in attributes]

    if not problems_in(attributes):
        return
    entries = await _entries(console, kind, name, attributes)  # what an option needs may be in the tree already
    for problem in problems_in(entries[root]):
        if not problem.is_warning:
            raise click.UsageError(f"--{problem.key}: {problem.message}")
        warn(f"--{problem.key}: {problem.message}")


def _warn_of_options(
    places: Places, kind: AgentKind[Any], attributes: Mapping[str, Any], given: Mapping[str, Any]
) -> None:
    """Warn of valid options that look like a slip, or name a device or a file that has yet to appear."""
    warn_of_stars([given.get("pattern") or ""])
    if mistake := KnownNames().mismatch("dest", attributes.get("dest", "")):
        warn(f"--dest: {mistake}")
    if not installer_for(places).shares_machine:
        return
    for option in kind.options:
        if option.check is None or not given.get(option.key):
            continue
        if mistake := option.check(given[option.key]):
            warn(f"--{option.key}: {mistake}")


async def _entries(console: Console, kind: AgentKind[Any], name: str, attributes: Mapping[str, Any]) -> dict[Path, Any]:
    """Return an agent's configuration with its new options. Without a node, there are only those."""
    root = ROOT / (kind.kind, name)
    entries: dict[Path, Any] = {}
    with suppress(KvError, OSError, click.ClickException):
        async with console.client() as client:
            entries = await entries_below(client, root)
    if attributes:
        own = entries.get(root)
        entries[root] = {**own, **attributes} if isinstance(own, dict) else dict(attributes)
    return entries


async def _prepare(
    console: Console, places: Places, agent: Candidate, addresses: Sequence[str], *, wait: bool
) -> Prepared:
    """Write an agent's options to the tree and, in a secured cluster, admit it or say how that is done."""
    if await is_secured(console) and await may_admit(console):
        with suppress(OSError):  # creating its folder says why
            places.make_agents_folder()
        return await before_install(console, agent, addresses, wait=wait)
    hints = await give_key(console, places, agent.kind.kind, agent.name)
    if agent.options:
        async with console.client() as client:
            await override(client, ROOT / (agent.kind.kind, agent.name), agent.options)
    return Prepared(addresses, hints=hints)


def _refuse_on_house(
    places: Places, kind: AgentKind[Any], name: str, attributes: Mapping[str, Any], *, is_for_other_node: bool
) -> None:
    key = kind.kind if name == "house" else f"{kind.kind}.{name}"
    instead = f"write {key}: {json.dumps(attributes, default=str)} under agents in the house's file, and run kv apply"
    service.refuse_on_house(places, instead, AgentUnit(kind.kind, name, ()).file_name if is_for_other_node else None)


def _run_words(kind: AgentKind[Any], name: str, addresses: Sequence[str], given: Mapping[str, Any]) -> list[str]:
    """The service's arguments to ``kv``, with the options that are not stored in the tree."""
    words = ["agent", "run", kind.kind, name]
    for node in addresses:
        words += ["--node", node]
    if given["log_level"] != "info":
        words += ["--log-level", given["log_level"]]
    for option in kind.options:
        if option.local and given[option.key] is not None:
            text = given[option.key]
            if option.metavar in ("FILE", "DIR"):  # the service starts in another folder
                text = str(FilePath(text).absolute())
            words += [f"--{option.key}", text]
    if given["secrets"] is not None:
        words += ["--secrets", str(FilePath(given["secrets"]).absolute())]
    return words


@command("uninstall", examples=("kv agent uninstall onewire house", "kv agent uninstall --user modbus meters"))
@click.argument("kind")
@click.argument("name")
@parameters(MODE)
async def uninstall(console: Console, kind: str, name: str, user: bool | None) -> None:
    """Stop the service of agent NAME, and remove its unit or its container.

    Its folder, and its configuration in the tree, are kept. So is its user, which the command names.
    """
    console.answer(*await remove_service(Places.chosen(user), kind, name))
    await report_remaining_access(console, kind, name)


install: Final = Kinds(
    "install",
    _command_of,
    help="Install an agent as a systemd service or a container.\n\nEach agent has one of its own, with only the "
    "rights that its kind needs.",
    examples=("kv agent install onewire house", "kv agent install modbus meters --user --host meter.lan"),
)
