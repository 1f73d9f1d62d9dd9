"""Finds the agents whose signed rights no longer cover their configuration, as after an upgrade that needs more."""

from __future__ import annotations

from collections.abc import Mapping

from kvagents.framework.cli.configured_rights import configured_rights
from kvagents.framework.running.rights import Rules, grants_of, rights_from, user_of
from kvagents.framework.running.survey import Survey
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.security.rights import READ, WRITE, Rights, Rule
from kvnode.security.trustset import TrustSet


async def outdated_rights(
    client: Client, trust: TrustSet, surveyed: Survey, held: Mapping[str, Rules]
) -> dict[Path, Rule]:
    """Return one missing rule for each agent that would gain rights if they were signed again. Raises KvError.

    `held` has the rules that were signed last, by the agent's user. Agents with rights made by hand are not in it.
    """
    at_most = grants_of(surveyed, surveyed.kinds, surveyed.uses)
    outdated = {}
    for root, kind in surveyed.kinds.items():
        own = held.get(user_of(root))
        if own is None or _first_missing(at_most[user_of(root)], rights_from(own)) is None:
            continue
        # This takes longer, and leaves out what an agent has added to its own configuration.
        configured = await configured_rights(client, trust, kind, str(root[2]), {}, own)
        if missing := _first_missing(configured.rules, rights_from(own)):
            outdated[root] = missing
    return outdated


def _first_missing(wanted: Rules, rights: Rights) -> Rule | None:
    signed = {(rule.pattern.text, rule.mode) for rule in rights.rules}
    for rule in sorted(rights_from(wanted).rules, key=lambda rule: rule.mode != WRITE):  # a write says more
        prefix = rule.pattern.prefix
        sample = prefix if rule.pattern.is_exact else prefix / "any"
        is_covered = (rule.pattern.text, rule.mode) in signed or rights.may(sample, rule.mode)
        if rule.mode in (READ, WRITE) and not is_covered:
            return rule
    return None
