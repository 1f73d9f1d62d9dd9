"""Admits an agent to a secured cluster: its key, and the rights that its configuration needs.

Those rights are the grant of the group config-KIND-NAME, which each admission replaces. What ``kv grant`` gives to the
group KIND-NAME stays. A user that was made by hand is left alone, until ``kv agent admit`` names its agent.
"""

from __future__ import annotations

import shlex
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path as FilePath
from typing import Any, Final, NamedTuple

import anyio
import asyncclick as click

from kvagents.framework.cli.configured_rights import configured_rights, is_by_an_agent
from kvagents.framework.cli.console import Console
from kvagents.framework.kind import ROOT, AgentKind
from kvagents.framework.running.config_watch import override
from kvagents.framework.running.rights import Rules, mode_of, rights_from, sample_of
from kvagents.framework.running.start_options import apply_options
from kvagents.framework.tree.reads import reading_at
from kvnode.building.access.agent_rights import agent_rules
from kvnode.cli.connecting.address import answers, node_address, sockets_here
from kvnode.cli.connecting.members import own_port, way_in
from kvnode.cli.connecting.session import CommandSession, open_client
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.trust import agent_keys
from kvnode.cli.trust.admin import (
    Admin,
    administering,
    can_sign_unattended,
    held_by,
    is_admin,
    is_admin_of,
    is_unlocked,
    load_admin,
)
from kvnode.client import Client, Unavailable
from kvnode.client.points import visible
from kvnode.core.path import Pattern
from kvnode.model.applied import RECORD
from kvnode.model.sources import STATUS
from kvnode.security.rights import READ, WRITE, rights_of
from kvnode.security.statements import GRANT, USER
from kvnode.security.trustset import TrustSet

LOOK_AGAIN_S: Final = 0.2
ASK: Final = "on the host with the admin key, run: "


class Newcomer(NamedTuple):
    """An agent or, without a `name`, a server that needs a key in `folder`."""

    kind: str
    name: str
    folder: FilePath

    @property
    def admit_command(self) -> str:
        """The command with which an admin admits it."""
        return shlex.join(["kv", "agent", "admit", self.kind, *([self.name] if self.name else [])])


@dataclass(frozen=True, slots=True)
class Candidate:
    """An agent that is about to start. `options` are the attributes from its command line, and `folder` has its key."""

    kind: AgentKind[Any]
    name: str
    options: Mapping[str, Any] = field(default_factory=dict)
    folder: FilePath = field(default_factory=FilePath)

    @property
    def label(self) -> str:
        """Its name in messages."""
        return f"{self.kind.kind}/{self.name}"

    @property
    def group(self) -> str:
        """The group of its users, for grants by hand."""
        return agent_keys.group_of(self.kind.kind, self.name)

    @property
    def configured_group(self) -> str:
        """The group that has the rights of its configuration."""
        return f"config-{self.group}"

    @property
    def admit_command(self) -> str:
        """The command with which an admin admits it."""
        return self.newcomer.admit_command

    @property
    def newcomer(self) -> Newcomer:
        """The agent, as it asks for a key."""
        return Newcomer(self.kind.kind, self.name, self.folder)


@dataclass(frozen=True, slots=True)
class Admission:
    """An admitted agent: its `users`, and their `rules` beside those that every agent has."""

    agent: str
    users: Sequence[str]
    rules: Rules

    def as_data(self) -> dict[str, Any]:
        """Return the machine-readable form."""
        rules = [{"mode": mode, "patterns": texts, "except": left_out} for texts, left_out, mode in self.rules]
        return {"agent": self.agent, "users": list(self.users), "rights": rules}

    def for_people(self) -> str:
        """Describe the rights, one rule on each line."""
        who = f"{self.agent} is admitted as {', '.join(self.users)}"
        if not self.rules:
            return f"{who}; it may use only its own configuration and status"
        lines = [f"{who}; beside its own configuration and status, it may"]
        for texts, left_out, mode in self.rules:
            line = f"  {mode:<5}  {', '.join(texts)}"
            exceptions = [text for text in left_out if any(_overlap(text, granted) for granted in texts)]
            lines.append(f"{line}, but not {', '.join(exceptions)}" if exceptions else line)
        return "\n".join(lines)


def _overlap(left: str, right: str) -> bool:
    """Return False for two patterns that plainly have no path in common."""
    left_prefix = Pattern(left).prefix
    right_prefix = Pattern(right).prefix
    return left_prefix.is_below(right_prefix) or right_prefix.is_below(left_prefix)


@dataclass(frozen=True, slots=True)
class Prepared:
    """A service that can be installed: the `addresses` of its nodes, its admission, and what is left to do."""

    addresses: Sequence[str]
    admission: Admission | None = None
    hints: Sequence[str] = ()


async def before_run(console: Console, agent: Candidate, addresses: Sequence[str]) -> list[str]:
    """Admit the agent of ``kv agent run``, if this user can do that. Returns the addresses to use."""
    way = await way_in(addresses, await _candidates(console, addresses), console.timeout_s)
    if way is None:
        return list(addresses)
    async with open_client(way, console.timeout_s) as client:
        link = CommandSession(client, way, console.timeout_s)
        trust = await held_by(link)
        user = agent_keys.user_in(agent.folder, trust)
        if await visible(client, RECORD) is not None or (user is not None and not is_managed(trust, user, agent)):
            return list(addresses)
        may_ask = user is None and sys.stdin.isatty()
        if is_admin_of(trust) and (can_sign_unattended() or may_ask):
            try:
                await _admit_and_print(console, link, agent)
            except CliError as error:
                if user is None:
                    raise
                complain(f"warning: {agent.label} keeps the rights that it has: {error}")
        elif user is None:
            if way in addresses or await is_unlocked(link, trust):
                return list(addresses)  # it gets in without a key
            await _write_options(client, trust, agent)
            await _get_key(client, trust, agent.newcomer, wait=True)
        return await _without_socket(link, trust, agent, addresses)


async def _candidates(console: Console, addresses: Sequence[str]) -> list[str]:
    """Return this host's sockets and, for an admin, the agent's TCP addresses that answer.

    An admin's node gets a moment, as it may be starting too.
    """

    def look() -> list[str]:
        ports = [address for address in addresses if is_admin() and not address.startswith("unix:")]
        return [*sockets_here([*addresses, console.node or ""]), *filter(answers, ports)]

    deadline = anyio.current_time() + console.timeout_s
    while not (candidates := look()) and is_admin() and anyio.current_time() < deadline:  # noqa: ASYNC110  # no event
        await anyio.sleep(LOOK_AGAIN_S)
    return candidates


async def _admit_and_print(console: Console, link: CommandSession, agent: Candidate) -> None:
    admin = Admin(link, load_admin())
    async with admin.turn():
        await _write_options(link.client, admin.trust, agent)
        admission = await _admit(link, admin, agent)
    console.answer(admission.as_data(), admission.for_people())
    sys.stdout.flush()


async def _without_socket(
    link: CommandSession, trust: TrustSet, agent: Candidate, addresses: Sequence[str]
) -> list[str]:
    """Replace the node's own socket among an agent's addresses by its port. The socket would give it all rights."""
    if link.address not in addresses or not link.address.startswith("unix:"):
        return list(addresses)
    port = await own_port(link.client, trust)
    if port is None:
        what = f"{agent.label} would have all rights on {link.address}, and no port of that node answers"
        raise CliError(f"{what}; name its port with --node HOST:PORT", Exit.REFUSED)
    return [port if address == link.address else address for address in addresses]


async def may_admit(console: Console) -> bool:
    """Return True if this user has an admin key, or uses a node's own socket and so can ask an admin."""
    if is_admin():
        return True
    if not node_address(console.node).startswith("unix:"):
        return False
    async with console.client() as client:
        return client.user is None


async def before_install(console: Console, agent: Candidate, addresses: Sequence[str], *, wait: bool) -> Prepared:
    """Write the options of ``kv agent install``, and admit the agent. With `wait`, an admin elsewhere may do that."""
    root = ROOT / (agent.kind.kind, agent.name)
    async with console.session() as link:
        trust = await held_by(link)
        user = agent_keys.user_in(agent.folder, trust)
        is_granted_by_hand = user is not None and not is_managed(trust, user, agent)
        if not is_granted_by_hand:
            addresses = await _without_socket(link, trust, agent, addresses)
        with link.limit():
            author = await _author_for_options(link.client, trust, agent)
            await override(link.client, root, agent.options, author=author)
        if is_granted_by_hand:
            return Prepared(addresses, hints=[f"{user} keeps the rights that you gave it; see {agent.admit_command}"])
        if is_admin():
            admin = Admin(link, load_admin())
            async with admin.turn():
                admission = await _admit(link, admin, agent)
        elif user is not None or await _get_key(link.client, trust, agent.newcomer, wait=wait):
            trust = await held_by(link)
            admission = _described(trust, agent, [agent_keys.user_in(agent.folder, trust) or ""])
        else:
            return Prepared(addresses, hints=[f"{ASK}{agent.admit_command}; then repeat this command here"])
        more = f"for other values: kv grant {agent.group} write 'PATTERN'"
        hint = f"when its configuration names new paths: {agent.admit_command}; {more}"
        return Prepared(addresses, admission, [hint])


async def _write_options(client: Client, trust: TrustSet, agent: Candidate) -> None:
    root = ROOT / (agent.kind.kind, agent.name)
    await apply_options(client, root, agent.options, author=await _author_for_options(client, trust, agent))


async def _author_for_options(client: Client, trust: TrustSet, agent: Candidate) -> str | None:
    """Return the author of an agent's entry if that is an agent. Adding options must not make the rest an admin's."""
    entry = await reading_at(client, ROOT / (agent.kind.kind, agent.name))
    if entry is None or not is_by_an_agent(entry, trust, is_first=held_rules(trust, agent) is None):
        return None
    return entry.principal if entry.principal in trust.names(USER) else agent.label


async def ask_for_server(console: Console, kind: str, folder: FilePath, *, wait: bool) -> list[str]:
    """Get a key for this host's broker or web server from an admin elsewhere. Returns what is left to do."""
    server = Newcomer(kind, "", folder)
    async with console.session() as link:
        trust = await held_by(link)
        if agent_keys.user_in(folder, trust) is not None or await _get_key(link.client, trust, server, wait=wait):
            return []
    return [f"{ASK}{server.admit_command}; then repeat this command here"]


async def _get_key(client: Client, trust: TrustSet, agent: Newcomer, *, wait: bool) -> bool:
    """Ask the admins to sign a key of the agent. Returns True once one has, or False at once unless `wait`."""
    if agent_keys.take_if_admitted(agent.folder, trust):
        return True
    await agent_keys.ask_for_admission(client, agent.kind, agent.name, agent.folder)
    if not wait:
        return False
    complain(f"waiting; {ASK}{agent.admit_command}")
    known = b""
    while not agent_keys.take_if_admitted(agent.folder, trust):
        try:
            known = await client.trust.update(trust.take, known, wait=True)
        except Unavailable:
            await anyio.sleep(LOOK_AGAIN_S)
    return True


async def _admit(link: CommandSession, admin: Admin, agent: Candidate) -> Admission:
    """Give an agent on this host its key and its rights. Needs a turn."""
    await _sign_rights(link, admin, agent)
    kind = agent.kind.kind
    host = link.client.node
    await agent_keys.enrol_agent(admin, kind, agent.name, host, agent.folder, groups=[agent.configured_group])
    user = agent_keys.user_in(agent.folder, admin.trust)
    assert user is not None
    await _include(admin, agent, [user])
    return _described(admin.trust, agent, [user])


async def admit_everywhere(console: Console, agent: Candidate) -> Admission:
    """Sign the keys that wait on other hosts, and bring the rights of all the agent's users up to date."""
    kind = agent.kind.kind
    name = agent.name
    async with administering(console) as (link, admin):
        if f"house-{agent.group}" in admin.trust.names(GRANT):
            raise click.UsageError(f"{agent.label} belongs to a house; kv apply gives it its rights")
        with link.limit():
            waiting = await agent_keys.waiting_keys(link.client, admin.trust, kind, name)
        if not (waiting or users_of(admin.trust, agent)):
            way = "first start it on its host, with kv agent run or kv agent install"
            raise click.UsageError(f"no agent {agent.label} has a key, or waits for one; {way}")
        await _sign_rights(link, admin, agent)
        await _sign_keys(link, admin, agent.newcomer, waiting, groups=[agent.configured_group])
        return await _include_all(admin, agent)


async def renew_rights(link: CommandSession, admin: Admin, agent: Candidate) -> Admission:
    """Bring the rights of an agent's users up to date, and sign no key. Needs a turn."""
    await _sign_rights(link, admin, agent)
    return await _include_all(admin, agent)


async def admit_servers(console: Console, kind: str) -> Admission:
    """Sign the keys of the brokers, or of the web servers, that wait on other hosts."""
    is_operator = kind == "mqtt"  # a broker applies the rights of each client itself
    async with administering(console) as (link, admin):
        with link.limit():
            waiting = await agent_keys.waiting_keys(link.client, admin.trust, kind, "")
        if not waiting:
            way = f"first run kv {kind} install on its host; for an agent, give its NAME"
            raise click.UsageError(f"no server waits for a key; {way}")
        await _sign_keys(link, admin, Newcomer(kind, "", FilePath()), waiting, operator=is_operator)
        users = [owner[1] for key in waiting.values() if (owner := admin.trust.whose(key))]
    return Admission(kind, users, [[["#"], [], READ], [["#"], [], WRITE]] if is_operator else [])


async def _sign_keys(
    link: CommandSession,
    admin: Admin,
    newcomer: Newcomer,
    waiting: Mapping[str, bytes],
    *,
    operator: bool = False,
    groups: Sequence[str] = (),
) -> None:
    for host, key in waiting.items():
        if admin.trust.whose(key) is None:
            await agent_keys.add_user(admin, newcomer.kind, newcomer.name, host, key, operator=operator, groups=groups)
        with link.limit():
            await link.client.delete(agent_keys.NEWCOMERS / (newcomer.kind, newcomer.name, host))


async def _include_all(admin: Admin, agent: Candidate) -> Admission:
    users = users_of(admin.trust, agent)
    await _include(admin, agent, users)
    return _described(admin.trust, agent, users)


def held_rules(trust: TrustSet, agent: Candidate) -> Rules | None:
    """Return the rules of the agent's last admission, if it has had one."""
    grant = trust.value(GRANT, agent.configured_group)
    return None if grant is None else _rules_in(grant)


def _rules_in(grant: Mapping[str, Any]) -> Rules:
    return [[list(texts), list(left_out), mode] for texts, left_out, mode, *_ in grant.get("rules", ())]


def is_managed(trust: TrustSet, user: str, agent: Candidate) -> bool:
    """Return False for a user that was made by hand, and has not been admitted since."""
    groups = (trust.value(USER, user) or {}).get("groups", ())
    return agent.group in groups or agent.configured_group in groups


def users_of(trust: TrustSet, agent: Candidate) -> list[str]:
    """Return the users that were made for an agent, which a rule for its very status shows."""
    status = STATUS / (agent.kind.kind, agent.name)
    return [
        user
        for user in trust.names(USER)
        if any(rule.mode == WRITE and rule.pattern.prefix == status for rule in rights_of(trust, user).rules)
    ]


async def _sign_rights(link: CommandSession, admin: Admin, agent: Candidate) -> None:
    held = held_rules(admin.trust, agent)
    configured = await configured_rights(link.client, admin.trust, agent.kind, agent.name, agent.options, held)
    await admin.change(GRANT, agent.configured_group, {"rules": configured.rules})
    by_hand = rights_from(_rules_in(admin.trust.value(GRANT, agent.group) or {}))
    of_users = [rights_of(admin.trust, user) for user in users_of(admin.trust, agent)] or [by_hand]
    lines = []
    for use, entry in configured.withheld.items():
        needed = (sample_of(use), mode_of(use))
        if not by_hand.may(*needed) and not all(rights.may(*needed) for rights in of_users):
            grant = shlex.join(["kv", "grant", agent.group, mode_of(use), use.pattern.text])
            lines.append(f"not granted, because an agent wrote {entry}; if that is right, run: {grant}")
    complain("\n".join(dict.fromkeys(lines)))


async def _include(admin: Admin, agent: Candidate, users: Sequence[str]) -> None:
    """Give users the rights of the agent's configuration, and those that are granted to its group."""
    for user in users:
        value = dict(admin.trust.value(USER, user) or {})
        groups = list(dict.fromkeys([*value.get("groups", ()), agent.group, agent.configured_group]))
        await admin.change(USER, user, value | {"groups": groups})


def _described(trust: TrustSet, agent: Candidate, users: Sequence[str]) -> Admission:
    own = agent_rules(agent.kind.kind, agent.name)
    rules: Rules = []
    for grantee in (agent.configured_group, agent.group, *users):
        for rule in _rules_in(trust.value(GRANT, grantee) or {}):
            if rule[2] in (READ, WRITE) and rule not in own and rule not in rules:
                rules.append(rule)
    return Admission(agent.label, users, rules)
