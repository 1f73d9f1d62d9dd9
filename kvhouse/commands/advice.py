"""The findings of ``kv doctor`` that need the plans of the agents."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import suppress

from kvagents.framework.cli.admitting import Candidate, held_rules
from kvagents.framework.running.edits import read_surroundings
from kvagents.framework.running.lint import followed_switches
from kvagents.framework.running.rights import user_of
from kvagents.framework.running.survey import Survey, survey, without_rules
from kvhouse.planning.grants import held_grants
from kvhouse.planning.outdated_rights import outdated_rights
from kvnode.client import Client, Refused
from kvnode.core.path import Path
from kvnode.security.rights import rights_of

Finding = tuple[str, str, str, str]
"""Severity, area, problem and remedy."""


async def planned_findings(client: Client) -> list[Finding]:
    """Find outputs that follow a switch, and agents that lack rights. Raises KvError."""
    entries = await read_surroundings(client)
    roots = {Path(path[:3]) for path in entries if path[0] == "agent" and len(path) >= 3}
    surveyed = survey(without_rules(entries), roots)
    findings = list(_followed_switches(surveyed))
    with suppress(Refused):
        findings += [finding async for finding in _lacking_rights(client, surveyed)]
    return findings


def _followed_switches(surveyed: Survey) -> Iterator[Finding]:
    for switch, output in followed_switches(surveyed):
        what = f"{output.path} follows the changes of {switch.dest}, but does not take its position at a start"
        yield "info", "configuration", what, f"if it should, give {switch.path} the kind running or open"


async def _lacking_rights(client: Client, surveyed: Survey) -> AsyncIterator[Finding]:
    trust = await client.trust.get()
    if trust is None or (client.user is not None and not rights_of(trust, client.user).operator):
        return  # there are no rights, or this user sees too little to tell
    agents = {root: Candidate(kind, str(root[2])) for root, kind in surveyed.kinds.items()}
    of_house = held_grants(trust)
    admitted = {user_of(root): rules for root, agent in agents.items() if (rules := held_rules(trust, agent))}
    for root, rule in (await outdated_rights(client, trust, surveyed, admitted | of_house)).items():
        command = "kv apply" if user_of(root) in of_house else agents[root].admit_command
        what = f"{agents[root].label} may not {rule.mode} {rule.pattern.text}, which its configuration needs"
        yield "warning", "security", what, f"on the host with the admin key, run {command}"
