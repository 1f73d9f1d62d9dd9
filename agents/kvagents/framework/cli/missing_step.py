"""Finds the step that an agent lacks after a command has written its entries, and takes it or names it."""

from __future__ import annotations

import shlex
from collections import defaultdict
from collections.abc import Collection

from kvagents.framework.cli.admitting import ASK, Candidate, held_rules, is_managed, renew_rights, users_of
from kvagents.framework.cli.configured_rights import configured_rights
from kvagents.framework.cli.declared_outputs import is_running, wait_for_outputs, wait_in_house
from kvagents.framework.planning.use import Use
from kvagents.framework.running import registry
from kvagents.framework.running.rights import mode_of, origin_among, rights_from, sample_of
from kvagents.framework.running.survey import Survey
from kvagents.framework.tree.grants import shortened
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import complain
from kvnode.cli.trust.admin import Admin, can_sign_unattended, is_admin_of, load_admin
from kvnode.core.path import Path, Pattern
from kvnode.security.rights import Rights, rights_of
from kvnode.security.statements import USER
from kvnode.security.trustset import TrustSet
from kvnode.service.installation import Installation, how_to_run


async def see_to_agents(
    link: CommandSession,
    trust: TrustSet | None,
    written: Collection[Path],
    *,
    may_admit: bool,
    is_house: bool,
    earlier: Survey | None = None,
) -> None:
    """Check that the agents of the `written` entries run, have the rights, and take commands.

    With `may_admit`, sign missing rights. A house does that itself. An `earlier` survey saves work.
    """
    user = link.client.user
    if trust is not None and user is not None and not rights_of(trust, user).operator:
        return  # it sees too little to tell
    for kind, name in sorted({(str(path[1]), str(path[2])) for path in written}):
        try:
            agent = Candidate(registry.load(kind, to_plan=True), name)
        except registry.RegistryError:
            continue  # it runs on a machine that has its libraries
        if is_house:
            await wait_in_house(link, agent, written, earlier)
            continue
        if trust is not None and users_of(trust, agent):
            await _see_to_rights(link, trust, agent, written, may_admit=may_admit)
        if await is_running(link, agent):
            await wait_for_outputs(link, agent, written)
        elif trust is not None or Installation.of_this_host().nodes:  # elsewhere, agents are started by hand
            complain(f"{agent.label} is not running; on its host, run: {how_to_run(kind, name)}")


async def _see_to_rights(
    link: CommandSession, trust: TrustSet, agent: Candidate, written: Collection[Path], *, may_admit: bool
) -> None:
    users = users_of(trust, agent)
    configured = await configured_rights(link.client, trust, agent.kind, agent.name, {}, held_rules(trust, agent))
    new_uses = [use for use in configured.uses if origin_among(use, written) is not None]
    after_admission = rights_from(configured.rules)
    needs_admission = False
    grants: dict[tuple[str, str], set[Pattern]] = defaultdict(set)
    for user in users:
        rights = rights_of(trust, user)
        is_in_group = agent.group in (trust.value(USER, user) or {}).get("groups", ())
        for use in new_uses:
            if _allows(rights, use):
                continue
            if _allows(after_admission, use):
                needs_admission = True
            elif use in configured.withheld:
                grants[agent.group if is_in_group else user, mode_of(use)].add(use.pattern)

    can_admit = is_admin_of(trust) and can_sign_unattended() and all(is_managed(trust, user, agent) for user in users)
    if needs_admission and may_admit and can_admit:
        admin = Admin(link, load_admin())
        async with admin.turn():
            complain((await renew_rights(link, admin, agent)).for_people())
        return
    steps = [agent.admit_command] if needs_admission else []
    steps += [shlex.join(["kv", "grant", *grant, *shortened(patterns)]) for grant, patterns in sorted(grants.items())]
    if steps:
        where = "run: " if is_admin_of(trust) else ASK
        complain(f"{agent.label} lacks the rights for this; {where}{' && '.join(steps)}")


def _allows(rights: Rights, use: Use) -> bool:
    return rights.may(sample_of(use), mode_of(use))
