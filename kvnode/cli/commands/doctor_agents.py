"""The findings of ``kv doctor`` about agents and their configuration, which the node does not interpret."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from kvnode.cli.checks.entry_checks import (
    KEYS,
    WITH_PATTERNS,
    configuration_warnings,
    planned_findings,
    star_mistakes,
    system_mistakes,
)
from kvnode.cli.commands.doctor_grants import grant_findings
from kvnode.cli.commands.doctor_unread import unread_configurations
from kvnode.client import Refused
from kvnode.client.house import how_to_apply_files, how_to_update_files
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.errors import ACKNOWLEDGED, ERRORS, Acknowledgement, ErrorRecord, Severity, acknowledgement_of
from kvnode.data.text.plural import counted
from kvnode.data.text.times import age
from kvnode.model.applied import RECORD
from kvnode.model.health import HEALTH, PROGRAM_FAILED, HostHealth
from kvnode.model.holds import Decision, far_rules
from kvnode.model.outcomes import COMMANDS
from kvnode.model.own_files import OwnFiles

if TYPE_CHECKING:
    from kvnode.client import Client

ADVICE: Final = "info"
"""The severity of a finding that is not a problem."""
_CONFIGURATION: Final = Path(("agent",))
_RULES: Final = Path(("@", "rules"))
_CLAIMS: Final = Path(("@", "claims"))
_SYSTEM: Final = Path(("@",))
_OUTSIDE_VIEW: Final = "reserved"
"""The code with which a node refuses to read what it does not hold. There is nothing to examine then."""

Finding = tuple[str, str, str, str]
"""Severity, area, problem and remedy."""


async def agent_findings(client: Client) -> list[Finding]:
    """Find missing hosts, open errors, configuration that nothing reads, and outputs that a cut leaves as they are."""
    checks = (
        _missing_hosts,
        open_error_findings,
        _unread,
        _ignored,
        _doubtful,
        grant_findings,
        _far_rules,
        _stale_files,
        _backups,
    )
    findings = []
    for check in checks:
        try:
            findings += [finding async for finding in check(client)]
        except Refused as refusal:
            if refusal.code != _OUTSIDE_VIEW:
                raise
    return findings


async def _missing_hosts(client: Client) -> AsyncIterator[Finding]:
    """The node itself misses only members that it has met."""
    hosts = await hosts_of_house(client)
    nodes = {child.path[-1] for top in ("@.nodes", "@.partial") for child in await client.children(top)}
    if not nodes.isdisjoint(hosts):  # otherwise kv up does not run this house, or the user may not see the nodes
        for host in sorted(set(hosts) - nodes):
            way = f"run kv up there, with the file from kv apply --invite {host}; or remove it from the house's files"
            yield "warning", "peers", f"the house's host {host} has not joined or was removed, so it runs nothing", way


async def _stale_files(client: Client) -> AsyncIterator[Finding]:
    for host in await hosts_of_house(client):
        followed = await visible(client, RECORD / ("hosts", host))
        files = OwnFiles.in_report(followed and followed.value)
        if files is OwnFiles.AHEAD:
            what = f"the house's files on {host} had changes that were not applied when it last read them"
            yield ADVICE, "configuration", what, await how_to_apply_files(client, host)
        elif files is OwnFiles.BEHIND:
            what = f"the house's files on {host} differed from the applied ones when it last read them"
            yield ADVICE, "configuration", what, f"{await how_to_update_files(client, host)}, and then run kv apply"


async def _backups(client: Client) -> AsyncIterator[Finding]:
    async with client.tree(HEALTH) as rows:
        reports = {str(row.path[-1]): HostHealth.from_value(row.value) async for row in rows}
    hosts = await hosts_of_house(client)
    for host, report in reports.items():
        if report is None or report.backup is None:
            continue
        backup = report.backup
        is_of_house = bool(report.programs) or host in hosts  # a backup container watches no programs
        if is_of_house and host not in hosts:
            continue
        if backup.last:
            when = age(datetime.fromtimestamp(backup.last, UTC), datetime.now(UTC))
            what, way = f"the last good backup of {host} was {when}, in {backup.folder}", "kv restore reads it"
        else:
            what, way = f"{host} has no backup yet", f"it writes one to {backup.folder} each night"
        if backup.is_beside_data:
            what += "; its backups are all on the same disk as its data"
            way = "to keep them elsewhere, name a folder in the house's file, as in backup: /mnt/usb"
            if not is_of_house:
                way = "to keep them elsewhere, see the service backup in override.example.yml"
        yield ADVICE, "backups", what, way


async def hosts_of_house(client: Client) -> Collection[str]:
    """Return the hosts of the last apply."""
    record = await visible(client, RECORD)
    return list(record.value.get("hosts", {})) if record is not None and isinstance(record.value, dict) else ()


async def _open_errors(client: Client) -> list[tuple[Path, ErrorRecord, bool]]:
    """Return the place and the record of each open error, and whether it is acknowledged."""
    async with client.tree(ACKNOWLEDGED) as rows:
        acknowledgements = {row.path: Acknowledgement.from_value(row.value) async for row in rows}
    errors = []
    async with client.tree(ERRORS) as rows:
        async for row in rows:
            record = ErrorRecord.from_value(row.value)
            if record is not None and record.is_open:
                acknowledgement = acknowledgements.get(acknowledgement_of(row.path))
                errors.append((row.path, record, acknowledgement is not None and acknowledgement.covers(record)))
    return errors


async def open_error_findings(client: Client) -> AsyncIterator[Finding]:
    """Yield a finding for each agent that has open errors. Those that are acknowledged get an info of their own."""
    by_agent: dict[tuple[str, bool], list[ErrorRecord]] = {}
    for place, record, is_acknowledged in await _open_errors(client):
        if not _is_told_by_node(place, record, client.node):
            by_agent.setdefault((record.subsystem, is_acknowledged), []).append(record)
    for (agent, is_acknowledged), records in by_agent.items():
        worst = max(records, key=lambda record: record.severity)
        if is_acknowledged:
            what = f"{agent} has {counted(len(records), 'acknowledged error')}: {worst.message}"
            yield ADVICE, "agents", what, "see kv errors list --all"
        else:
            what = f"{agent} has {counted(len(records), 'open error')}: {worst.message}"
            yield str(min(worst.severity, Severity.ERROR)), "agents", what, "see kv errors"


async def acknowledged_messages(client: Client) -> set[str]:
    """Return the messages of the acknowledged errors. The node's own findings repeat some of them."""
    return {record.message for _, record, is_acknowledged in await _open_errors(client) if is_acknowledged}


def _is_told_by_node(place: Path, record: ErrorRecord, node: str) -> bool:
    """Return True for an error that is among the node's own findings."""
    if record.code == "outside_view":  # nobody may be at that site to ask its doctor
        return place[2:4] == ("node", node)
    return place[2:3] == ("node",) or (record.subsystem == f"host/{node}" and record.code == PROGRAM_FAILED)


async def _unread(client: Client) -> AsyncIterator[Finding]:
    for problem, remedy in await unread_configurations(client):
        yield "warning", "agents", problem, remedy


async def _ignored(client: Client) -> AsyncIterator[Finding]:
    for child in await client.children(_SYSTEM):
        if child.path[1] not in (*KEYS, *WITH_PATTERNS):
            entry = await visible(client, child.path)
            lines = list(system_mistakes(child.path, entry and entry.value))
        else:  # nodes report their invalid types, policies and retention rules
            check = system_mistakes if child.path[1] in ("about", "volatile") else star_mistakes
            async with client.tree(child.path) as rows:
                lines = [line async for row in rows for line in check(row.path, row.value)]
        for line in lines:
            yield "warning", "configuration", line, "correct or delete the entry"


async def _doubtful(client: Client) -> AsyncIterator[Finding]:
    if await client.children(_CONFIGURATION, limit=1):
        for line in await configuration_warnings(client, _CONFIGURATION):
            yield "warning", "configuration", line, "correct it in the house's files, or with kv edit"
        for finding in await planned_findings(client):
            yield finding


async def _far_rules(client: Client) -> AsyncIterator[Finding]:
    setters: dict[Path, set[str]] = {}
    async with client.tree(_RULES) as rows:
        async for row in rows:
            for command in row.value.get("sets", ()) if isinstance(row.value, dict) else ():
                setters.setdefault(command, set()).add(f"rules/{row.path[len(_RULES)]}")
    hosts: dict[str, set[str]] = {}
    async with client.tree(_CLAIMS) as rows:
        async for row in rows:  # the active instance renews the claim, and the others keep an entry below it
            hosts.setdefault("/".join(map(str, row.path[len(_CLAIMS) :][:2])), set()).add(row.node)
    async with client.tree(COMMANDS) as rows:
        async for row in rows:
            command, decision = Path(row.path[len(COMMANDS) + 2 :]), Decision.from_record(row.value)
            for agent in sorted(setters.get(command, ())) if decision and decision.fail_safe else ():
                output = command.parent if command[-1] == "set" else command
                if advice := far_rules(output, [row.node], agent, hosts.get(agent, ())):
                    yield "warning", "agents", *advice
