"""``kv doctor``: diagnose a node's problems, suggest fixes, and write the support bundle."""

from __future__ import annotations

import os
import shlex
from dataclasses import asdict
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.file_names import check_file_name
from kvnode.cli.command import command
from kvnode.cli.connecting import session as sessions
from kvnode.cli.connecting.address import answers, is_served, node_address, node_variable
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, unwrap
from kvnode.cli.output.render import Output
from kvnode.data.text.printable import printable

if TYPE_CHECKING:
    from kvnode.node.config.model import NodeConfig

_CONFIG_VARIABLES: Final = ("KVNODE_CONFIG", "KVNODE_NAME")
_HOUSE_FILE: Final = "house.yaml"
_GONE: Final = ("unavailable", "timeout", "stopping")


@command(
    "doctor",
    examples=(
        "kv doctor",
        "sudo kv doctor house",
        "kv doctor --config /etc/kvnode/cellar.yaml",
        "kv doctor --bundle cellar.tar.gz",
        "kv doctor --format jsonl",
    ),
)
@click.argument("house", metavar="[DIR]", required=False, type=click.Path(path_type=FilePath))
@click.option(
    "--config",
    type=click.Path(dir_okay=False, path_type=FilePath),
    metavar="FILE",
    help="Configuration file of the node.",
)
@click.option(
    "--bundle",
    type=click.Path(dir_okay=False, path_type=FilePath),
    metavar="FILE.tar.gz",
    help="Write a support bundle to this file.",
)
async def doctor(console: Console, config: FilePath | None, bundle: FilePath | None, house: FilePath | None) -> int:
    """Examine a node, its machine and its links: configuration, clock, disk, ports, peers, versions, deletes,
    conflicts, quarantine, clones. Also name the agents that have open errors, and configuration that nothing reads.
    Each finding names the problem, the place, and the remedy.

    On this host, it also checks that each program may open its devices and secrets, and that nothing else holds its
    serial port or its TCP port. Use sudo to see all programs.

    Before a first start, or while the node is down, name the folder DIR of a house, or the node's configuration with
    --config or KVNODE_CONFIG. The exit code is 1 if a problem is found. An info, such as the last backup or an
    acknowledged error, does not count.

    --bundle writes a support bundle: findings, versions, settings, status, metrics and the end of the log, without
    secrets or values. Only you can read the file. Review it before you send it.
    """
    if bundle is not None:
        check_file_name(bundle, "a gzip archive")
        _check_free(bundle)
    out = console.output()
    found, node_config = _configuration(config)
    if config is None:  # a file names its own node
        console.node = console.node or node_variable()
    answer = await _ask(console, node_config, house, file=config, bundle=bundle is not None)
    for finding in answer["findings"]:
        if finding not in found:
            found.append(finding)
    if bundle is not None:
        from kvnode.cli.commands.doctor_bundle import write_bundle

        write_bundle(bundle, answer | {"findings": found})
    _show(out, found, bundle)
    return Exit.NOT_FOUND if _has_problems(found) else Exit.OK


def _has_problems(found: list[dict[str, Any]]) -> bool:
    return any(finding["severity"] != "info" for finding in found)


def _check_free(bundle: FilePath) -> None:
    """Refuse to overwrite an existing file: it may be a bundle that is still needed."""
    if bundle.exists():
        raise CliError(f"{bundle} already exists; choose another name", Exit.USAGE)


def _configuration(file: FilePath | None) -> tuple[list[dict[str, Any]], NodeConfig | None]:
    """Return the configuration's problems and contents, if there is a configuration."""
    if file is None and not any(os.environ.get(name) for name in _CONFIG_VARIABLES):
        return [], None
    from kvnode.node.config.load import ConfigError, load

    try:
        settings = load(file)
    except ConfigError as err:
        way = "see docs/reference/config.md; kv node run --show-config prints each setting and where it comes from"
        return [_finding("error", "configuration", line, way) for line in err.lines], None
    except OSError as err:
        return [_finding("error", "configuration", f"{file}: {err.strerror}", "check the file name")], None
    warnings = [_finding("warning", "configuration", line, "correct or remove it") for line in settings.warnings]
    return warnings, settings.config


def _finding(severity: str, area: str, what: str, way_out: str) -> dict[str, Any]:
    return {"severity": severity, "area": area, "what": what, "way_out": way_out}


async def _ask(
    console: Console, config: NodeConfig | None, house: FilePath | None, *, file: FilePath | None, bundle: bool
) -> dict[str, Any]:
    """Ask the node for its diagnosis, or fall back to local checks if it is not running."""
    from kvnode.cli.commands.doctor_agents import acknowledged_messages, agent_findings
    from kvnode.cli.commands.doctor_hosts import host_findings
    from kvnode.cli.commands.doctor_machine import machine_findings

    given = console.node or (_address_of(config) if config else None)
    address = node_address(given)
    has_answered = False
    try:
        async with sessions.open_node(given, console) as link:
            has_answered = True
            client = link.client
            address = link.address
            answer = await client.inspection.diagnose(bundle=bundle)
            more = [_finding(*found) for found in (*await agent_findings(client), *await host_findings(client))]
            if house is not None or _is_here(address):
                more += [_finding(*row) for row in await machine_findings(client, config, house)]
            acknowledged = await acknowledged_messages(client)
            removal = [finding for finding in answer["findings"] if finding["area"] == "removed"]
            findings = removal or [*answer["findings"], *more]  # all else follows from a removal
            for finding in findings:
                if finding["what"] in acknowledged:
                    finding["severity"] = "info"
            return answer | {"findings": findings}
    except Exception as exc:
        error = unwrap(exc)
        if getattr(error, "code", None) not in _GONE:
            raise
        why = str(error)
        if sessions.shuts_us_out(address, error):
            return {"findings": [_needs_login(address)]}
        has_stopped = getattr(error, "code", None) == "stopping" or (has_answered and not _listens(address))
        is_running = has_answered or sessions.turns_us_away(address, error) or _serves_its_socket(address, config)
        if is_running and not has_stopped:
            return {"findings": [_turned_away(address, error)]}
    if house is None and config is None and os.path.exists(_HOUSE_FILE):  # noqa: ASYNC240  # once, in a command
        house = FilePath()
    answer = await _stopped(_no_node(address, why, config, house, file=file), config, bundle=bundle)
    if house is not None or config is not None or _is_here(address):
        answer["findings"] += [_finding(*row) for row in await machine_findings(None, config, house)]
    return answer


def _needs_login(address: str) -> dict[str, Any]:
    from kvnode.service.whereabouts import sudo

    step = f"run {sudo('doctor')}{'' if _is_here(address) else ' on its host'}"
    if _is_here(address) and hasattr(os, "geteuid") and os.geteuid() == 0:
        step = "run kv doctor as the user who owns the node or its containers"
    way = f"{step}, or get a key with kv user invite"
    return _finding("error", "node", f"the node at {address} is running, but it needs a login to be examined", way)


def _turned_away(address: str, error: BaseException) -> dict[str, Any]:
    reason = str(error).rpartition(f"{address}: ")[2].removeprefix("no node could be reached: ")
    way = "if it has too many connections, close some; if it hangs, look at its log, and restart it"
    if "limit" in getattr(error, "fields", {}).get("codes", ()):
        reason, _, way = reason.rpartition(": ")  # the node's own advice
    return _finding("error", "node", f"the node at {address} is running, but cannot be examined: {reason}", way)


def _listens(address: str) -> bool:
    """Return True if any program accepts connections at the address."""
    from kvnode.client import parse_address

    parsed = parse_address(address)
    return is_served(FilePath(parsed.path)) if parsed.kind == "unix" else answers(str(parsed))


def _serves_its_socket(address: str, config: NodeConfig | None) -> bool:
    """Return True if the configured node is running, and its port accepts connections."""
    socket = config and config.socket_path
    return bool(socket and is_served(socket) and _is_here(address) and _listens(address))


def _is_here(address: str) -> bool:
    from kvnode.client import parse_address

    return parse_address(address).is_loopback


def _address_of(config: NodeConfig) -> str:
    from kvnode.node.diagnosis.facts import reachable_form

    socket = config.socket_path
    if config.encrypted and socket is not None and os.access(socket, os.W_OK) and is_served(socket):
        return f"unix:{socket}"  # its port wants a login
    return str(reachable_form(config.listen_address))


def _no_node(
    address: str, why: str, config: NodeConfig | None, house: FilePath | None, *, file: FilePath | None
) -> dict[str, Any]:
    from kvnode.service.install import Places
    from kvnode.service.installation import Installation

    option = "" if file is None else f" --config {shlex.quote(str(file))}"
    way = (
        f"start it with kv node run{option}"
        if _is_here(address)
        else "check the address, or run kv doctor on that host"
    )
    if _is_here(address) and (start := Installation.of_this_host().how_to_start()):
        way = f"start it with {start}"
    elif house is not None:
        way = f"start it with {shlex.join(['kv', 'up', str(house)])}, or as services with --install"
        if not any(any(Places.chosen(user).configs.glob("*.host.json")) for user in (True, False)):
            return _finding("info", "node", "this host has not run a house yet", way)
    elif config is None:
        way += "; use --config FILE to check its folder, port and peers"
    if _is_here(address) and _listens(address):
        way = f"if a node has that port, it hangs or has too many connections; otherwise free the port, and {way}"
    reason = why.rpartition(f"{address}: ")[2]
    return _finding("error", "node", f"no node answers at {address}: {reason}", way)


async def _stopped(no_node: dict[str, Any], config: NodeConfig | None, *, bundle: bool) -> dict[str, Any]:
    from kvnode.node.diagnosis.doctor import about, config_of, examine_stopped

    found = [no_node]
    answer: dict[str, Any] = {}
    if config is not None:
        found += [asdict(finding) for finding in await examine_stopped(config)]
        answer["config"] = config_of(config)
    if bundle:
        answer["about"] = about()
    return answer | {"findings": found}


def _show(out: Output, found: list[dict[str, Any]], bundle: FilePath | None) -> None:
    if not out.human:
        out.many(found)
        return
    for finding in sorted(found, key=lambda finding: (finding["severity"] == "info", finding["severity"])):
        out.line(printable(f"{finding['severity']:<7}  {finding['area']}: {finding['what']}"))
        out.line(printable(f"         {finding['way_out']}"))
    if not _has_problems(found):
        out.line("no problems found")
    if bundle is not None:
        out.line(f"wrote {bundle}; review it before you send it")
