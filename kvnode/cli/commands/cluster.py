"""``kv cluster``: manage the membership of a secured cluster."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.rows import check_names
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.cli.trust.admin import Admin, administering, create_admin, discard_admin, held_by, is_unlocked
from kvnode.cli.trust.key_files import admin_folder
from kvnode.core.path import Path as TreePath
from kvnode.data.text.printable import printable
from kvnode.service.installation import Installation

LOOK_AGAIN_S: Final = 0.1

cluster: Final = KvGroup(
    "cluster",
    lazy={
        "members": Lazy("cluster:members", "List the nodes, users and admins of a secured cluster."),
        "secure": Lazy("cluster:secure", "Secure a cluster, so that only invited hosts and users can connect."),
        "invite": Lazy("cluster:invite", "Print a join code and wait for new hosts."),
        "remove": Lazy("cluster:remove", "Remove a host from the cluster."),
        "admit": Lazy("cluster:admit", "Readmit a removed host or user with their old key."),
        "lock": Lazy("cluster:lock", "Require keys now, without waiting for hosts and agents."),
        "certificates": Lazy("cluster:certificates", "Print the certificates that MQTT clients should trust."),
        "recover": Lazy("cluster_admin:recover", "Create a new admin key with the recovery code."),
        "admin": Lazy("cluster_admin:admin", "Add and remove admins, with the recovery code."),
        "provision": Lazy("cluster_provision:provision", "Secure nodes and agents on one machine, without prompts."),
        "lead": Lazy("cluster_lead:lead", "Move the lead to another host, as before maintenance."),
        "upgrade": Lazy("cluster_upgrade:upgrade", "Restart the nodes one at a time into a new version."),
    },
    help="""Secure a cluster and manage its members.

    A secured cluster encrypts its links and accepts only hosts and users that an admin has admitted. In an unsecured
    cluster, anyone who can reach a node has full access, so nodes listen on loopback only.""",
    examples=("kv cluster secure", "kv cluster invite garage", "kv cluster members"),
)


@command("members", examples=("kv cluster members", "kv cluster members --format json"))
async def members(console: Console) -> None:
    """List the nodes, users and admins of the cluster."""
    from kvnode.security.keys import id_of
    from kvnode.security.statements import NODE, USER

    async with console.session() as link:
        trust = await held_by(link)
        with link.limit():
            status = await link.client.status()
        others = await _other_nodes(link) if "peers" in status else []
        is_open = "peers" in status and await is_unlocked(link, trust)
    reached = _reached(status)
    rows = []
    for kind in (NODE, USER):
        for name in trust.names(kind):
            value = trust.value(kind, name) or {}
            key = id_of(value["key"]).hex() if isinstance(value.get("key"), bytes) else ""
            state = ""
            if kind == NODE:
                state = "here" if name == status.get("node") else reached.get(name, "not linked")
            rows.append({"kind": kind, "name": name, "state": state, "key": key})
    outside = {(NODE, name): "has not joined" for name in others if trust.value(NODE, name) is None}
    outside |= {(NODE, name): "no longer admitted" for name in trust.withdrawn(NODE)}
    outside |= {("client", label): "not encrypted" for label in status.get("plain_clients", ())}
    rows += [{"kind": kind, "name": name, "state": state, "key": ""} for (kind, name), state in outside.items()]
    for id, value in trust.admins().items():
        rows.append({"kind": "admin", "name": str(value.get("label", "")), "state": "", "key": id.hex()})
    console.show({"KIND": "kind", "NAME": "name", "STATE": "state", "KEY": lambda row: row["key"] or "-"}, rows)
    if console.format == "human" and is_open:
        _name_awaited(status)


def _name_awaited(status: Mapping[str, Any]) -> None:
    """Say which hosts and agents keep a secured node from locking itself."""
    awaited = status.get("awaited")
    if awaited is None:
        complain("programs without a key still have all rights; upgrade the node, or run kv cluster lock")
        return
    complain("programs without a key still have all rights; the cluster locks itself once these have keys:")
    for host in awaited["hosts"]:
        complain(f"  the host {host}")
    for agent in awaited["agents"]:
        name = agent.partition(" ")[0]
        command = f"kv agent install {name.replace('/', ' ')}" if "/" in name else f"kv {name} install"
        complain(f"  the agent {agent}: repeat {command} there, with its options")
    complain("to shut them out instead, run kv cluster lock")


@command("secure", examples=("kv cluster secure", "kv cluster secure --renew"))
@click.option("--yes", "sure", is_flag=True, help="Do not ask to confirm the recovery code.")
@click.option("--new", is_flag=True, help="Start over with the same data, if all admin keys and the code are lost.")
@click.option("--renew", is_flag=True, help="Replace all keys and keep the users, as after the loss of a backup.")
async def secure(console: Console, sure: bool, new: bool, renew: bool = False) -> None:
    """Secure the cluster of the node on this machine.

    Creates an admin key, stored for your user on this host, and a recovery code. The recovery code is shown only once,
    so write it down. The node keeps running.

    The command then prints a join code and waits for the other hosts; run kv node join CODE on each. The cluster
    locks itself as soon as all hosts and agents have keys, and from then on refuses programs without one. Until then,
    kv status names those that it awaits.
    """
    from kvnode.cli.trust.admission import found_cluster, wait_for
    from kvnode.client import Refused

    async with console.session() as link:
        if not link.address.startswith("unix:"):
            raise usage("a node is secured through its Unix socket: run this on its host, with --node unix:PATH")
        if renew:
            await _renew(link, sure=sure)
            return
        with link.limit():
            is_open = await link.client.trust.get() is None
        if not (is_open or new):
            raise CliError(f"{link.client.node} is already in a secured cluster", Exit.REFUSED)
        others = await _other_nodes(link)
        key, own, trust = await found_cluster(link.client.node, sure=sure, plain=is_open)
        admin = Admin(link, await create_admin(key, trust))
        try:
            with link.limit():
                await link.client.trust.secure(own, trust, replace=new)
        except Refused:
            discard_admin()
            raise
        complain(f"{link.client.node} is secured; the admin key is in {admin_folder()}")
        if not is_open:
            complain("agents need keys: repeat kv agent install for each")
        async with admin.turn():
            if is_open:
                await _await_keys(link, admin, others)
            elif others:
                await wait_for(link, admin, others, "kv node join CODE --new")


async def _await_keys(link: CommandSession, admin: Admin, members: Sequence[str]) -> None:
    """Admit the other hosts of a cluster that was open, and say whether it has locked itself."""
    from kvnode.cli.trust.admission import wait_for
    from kvnode.security.statements import SETTING

    with link.limit():
        status = await link.client.status()
    if hosts := sorted({*members, *_awaited_hosts(status)}):
        _name_awaited(status)
        await wait_for(link, admin, hosts, "kv node join CODE")
        with anyio.move_on_after(link.timeout_s):  # the last host has yet to link with its key
            while _awaited_hosts(status := await link.client.status()):  # noqa: ASYNC110  # a status sends no event
                await anyio.sleep(LOOK_AGAIN_S)
    if not status.get("locked"):
        _name_awaited(status)
        return
    if not status.get("view"):  # a partial replica does not know the agents of other hosts
        await admin.change(SETTING, "plain", {"allowed": False})  # older nodes do not lock themselves
    complain("the cluster is locked: programs need a key or a login, except on a node's Unix socket")


def _awaited_hosts(status: Mapping[str, Any]) -> list[str]:
    return list(status.get("awaited", {}).get("hosts", ()))


async def _renew(link: CommandSession, *, sure: bool) -> None:
    """Give this host new keys, name the secrets that only their owner can replace, and wait for the other hosts."""
    from kvnode.cli.trust import renewal
    from kvnode.cli.trust.admission import new_keys, wait_for
    from kvnode.cli.trust.owner_link import link_file
    from kvnode.cli.trust.stolen_host import secrets_in_backup

    old = await held_by(link)
    renewal.refuse_foreign_admin(old)
    others = await _other_nodes(link)
    key, own, trust = await new_keys(link.client.node, sure=sure)
    renewal.carry_over(old, trust, key)
    with link.limit():
        await link.client.trust.secure(own, trust, replace=True)
    admin = Admin(link, await renewal.replace_admin(key, old, trust))
    async with admin.turn():
        complain(f"{link.client.node} no longer accepts the old keys; the new admin key is in {admin_folder()}")
        if link_file().exists():
            complain(f"the owner's new login link is in {link_file()}")
        complain("the users and their logins are kept; check with kv user list that you know them all")
        complain("Python programs with a login refuse the renewed cluster, and their error says what to do")
        if users := renewal.users_with_keys(old):
            complain(f"these need new keys, by kv user invite or kv agent install: {', '.join(users)}")
        for secret in await secrets_in_backup(link.client, trust):
            complain(f"to renew: {secret.what}; {secret.remedy}")
        if others:
            complain("until they have joined, the other hosts still accept the old keys")
            await wait_for(link, admin, others, "kv node join CODE --new")


@command(
    "invite",
    examples=(
        "kv cluster invite garage",
        "kv cluster invite garage shed",
        "kv cluster invite garage --file ./garage/invitation",
    ),
)
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@click.option(
    "--file", type=click.Path(dir_okay=False, path_type=Path), metavar="FILE", help="Write an invitation file."
)
async def invite(console: Console, names: tuple[str, ...], file: Path | None) -> None:
    """Invite hosts to the secured cluster: new ones, or existing ones that have not joined yet.

    Prints the command for each host, with a join code, and waits. The code expires when this command exits.

    --file writes an invitation instead of waiting. Put it in the host's data folder under the name invitation, and the
    node joins when it starts. Keep the file safe: anyone who has it can join as that host.
    """
    from kvnode.cli.trust.admission import invite_host, wait_for

    check_names(names)
    if file is not None and len(names) != 1:
        raise usage("--file: each host needs a file of its own")
    async with administering(console) as (link, admin):
        if link.client.node in names:
            raise usage(f"{link.client.node} is this node; name the host to invite. It need not be its host name")
        if file is None:
            how = await _how_to_join(link, names, admin.trust.names("node"))
            await wait_for(link, admin, list(dict.fromkeys(names)), how)
        else:
            await invite_host(link, admin, names[0], file)
            console.output().one({"file": str(file)}, lambda: f"wrote the invitation for {names[0]} to {file}")
            if (installation := Installation.of_this_host()).nodes:
                complain(f"on {names[0]}:  {installation.how_to_join(names[0], file.name)}")


async def _how_to_join(link: CommandSession, names: Sequence[str], admitted: Sequence[str]) -> str:
    """Return the command for invited hosts, and an alternative. Most likely, they are set up as this one is."""
    from kvnode.cli.trust.admission import install_line

    with link.limit():
        status = await link.client.status()
        addresses = (await _record_of(link, link.client.node)).get("addresses")
    for name in sorted(_linked(status).intersection(names, admitted)):
        complain(
            f"{name} is a running member, and this code replaces its key; for another machine, choose another name"
        )
    install = install_line(names, str(addresses[0]) if addresses else "[::]")
    installation = Installation.of_this_host()
    if installation.is_house:
        complain(f"for a host of the house, use kv cluster invite {names[0]} --file {names[0]}.invitation instead")
    if installation.installer.is_always_secured:
        return install
    if installation.nodes and _linked(status).isdisjoint(names):
        return f"{install}\nif a node runs there already:  sudo kv node join CODE"
    return f"kv node join CODE\nif no node runs there yet:  {install}"


@command("admit", examples=("kv cluster admit garage", "kv cluster admit eva --user"))
@click.argument("name")
@click.option("--user", is_flag=True, help="NAME is a user, not a host.")
async def admit(console: Console, name: str, user: bool) -> None:
    """Readmit the removed host or user NAME with their old key. Never use this for a stolen host.

    If the two sides of a partition have removed each other, run it on one node of each side. A user's rights and
    passwords are not restored.
    """
    from kvnode.security.statements import NODE, USER

    kind = USER if user else NODE
    async with administering(console) as (_, admin):
        if admin.trust.value(kind, name) is None:
            value = admin.trust.withdrawn(kind).get(name)
            if value is None:
                raise CliError(f"no key is known for the {kind} {name!r}; send a new invitation", Exit.NOT_FOUND)
            await admin.sign(kind, name, value)
    console.output().one({"admitted": name}, lambda: f"{name} is admitted")


@command("remove", examples=("kv cluster remove garage", "kv cluster remove garage --stolen"))
@click.argument("name")
@click.option("--stolen", is_flag=True, help="List the secrets to replace.")
async def remove(console: Console, name: str, stolen: bool) -> None:
    """Remove the host NAME from the cluster. Each node disconnects from it as soon as it learns of the removal.

    The host keeps its copy of the data, and learns of its removal when it next reaches another host. It is also
    retired, as by kv node retire, and its errors and the users of the agents installed on it are removed.

    --stolen lists the secrets that a thief may have learned from it, and how to replace them.
    """
    from kvnode.cli.halfway import halfway, step
    from kvnode.cli.trust.access import unaware_hosts
    from kvnode.cli.trust.removed_host import admin_keys_on, forget_host
    from kvnode.cli.trust.stolen_host import exposed_secrets, passwords_in
    from kvnode.client import KvError
    from kvnode.security.statements import NODE, USER

    async with administering(console) as (link, admin):
        if admin.trust.value(NODE, name) is None:
            raise CliError(f"the cluster has no node {name!r}", Exit.NOT_FOUND)
        if name == link.client.node:
            raise usage(f"{name} cannot remove itself; connect to another node with --node")
        with link.limit():
            machine = (await _record_of(link, name)).get("host")
        users = {user: admin.trust.value(USER, user) or {} for user in admin.trust.names(USER)}
        local = [user for user, value in users.items() if value.get("host") == name]
        elsewhere = [user for user, value in users.items() if "key" in value and "host" not in value]
        with halfway(f"once kv cluster members shows it as no longer admitted, run kv node retire {name}"):
            with step(f"removing {name}"):
                await admin.sign_together([(NODE, name, None), *((USER, user, None) for user in local)])
            for user in local:
                complain(f"removed the user {user}, whose key is on {name}")
            with link.limit():
                try:
                    await link.client.retire(name)
                except KvError as error:
                    if error.code != "not_found":  # a partial replica that has never written has no record
                        complain(f"{name} was removed but not retired ({error}); run kv node retire {name}")
                unaware = await unaware_hosts(link.client, admin.trust)
        secrets = await exposed_secrets(link.client, admin.trust, name) if stolen else []
        logins = list(map(" ".join, passwords_in(admin.trust))) if stolen else []
        try:
            with link.limit():
                await forget_host(link.client, name)
        except (KvError, CliError) as error:
            complain(f"{name} was removed, but some of its reports remain ({error}); see kv errors")
        labels = {key: str(value.get("label")) for key, value in admin.trust.admins().items()}
        admin_warnings = list(admin_keys_on(name, machine, labels, own=admin.id))
    result: dict[str, Any] = {"removed": name, "renew": logins, "not_linked": unaware}
    if stolen:
        result["secrets"] = [secret._asdict() for secret in secrets]
    console.output().one(result, lambda: f"{name} was removed from the cluster")
    for other in unaware:
        complain(f"{other} is not linked to this node, and accepts {name} until the removal reaches it")
    if not stolen:
        for warning in admin_warnings:
            complain(warning)
    for secret in secrets:
        complain(f"to renew: {secret.what}; {secret.remedy}")
    if suspects := [user for user in elsewhere if stolen or user.endswith(f"-{name}")]:
        complain(f"if one of these users kept a key on {name}, replace it with kv user invite: {', '.join(suspects)}")


@command("lock", examples=("kv cluster lock",))
async def lock(console: Console) -> None:
    """Refuse unencrypted connections from now on. Lists the hosts and programs that this shuts out.

    A secured cluster locks itself once all hosts and agents have keys. Use this if one of them will never get one.
    """
    from kvnode.security.statements import NODE, SETTING

    async with administering(console) as (link, admin):
        missing = [name for name in await _other_nodes(link) if admin.trust.value(NODE, name) is None]
        with link.limit():
            status = await link.client.status()
        missing = sorted({*missing, *_awaited_hosts(status)})
        agents = status.get("awaited", {}).get("agents", ())
        named = {agent.partition(" ")[0] for agent in agents}
        plain = [*agents, *(label for label in status.get("plain_clients", ()) if label.partition(" ")[0] not in named)]
        await admin.change(SETTING, "plain", {"allowed": False})
    for label in plain:
        complain(f"{label} has no key and is now locked out; create one with kv agent install or kv user invite")
    for name in missing:
        complain(f"{name} has not joined and is now locked out; run kv cluster invite {name}")
    console.output().one({"locked": True, "out": missing}, lambda: "the cluster is locked")


@command("certificates", examples=("kv cluster certificates > brokers.pem",))
async def certificates(console: Console) -> None:
    """Print the self-signed certificates of all brokers as one PEM file.

    An MQTT client that trusts this file can connect by TLS to any of them.
    """
    async with console.client() as client, client.tree("@.mqtt.certificates") as rows:
        found = {str(row.path[-1]): row.value async for row in rows if isinstance(row.value, str)}
    if not found:
        raise CliError("no broker has made a certificate: kv mqtt serve --tls-listen ... --data DIR", Exit.NOT_FOUND)
    console.output().one(found, lambda: printable("".join(found.values()).strip(), multiline=True))


async def _record_of(link: CommandSession, name: str) -> dict[str, Any]:
    """Return a member's entry below ``@.nodes``, or an empty one."""
    from kvnode.client.points import visible

    record = await visible(link.client, TreePath(("@", "nodes", name)))
    return record.value if record is not None and isinstance(record.value, dict) else {}


async def _other_nodes(link: CommandSession) -> list[str]:
    """Return the cluster's members, except the connected node."""
    with link.limit():
        children = await link.client.children(TreePath(("@", "nodes")))
    return [name for child in children if (name := str(child.path[-1])) != link.client.node]


def _reached(status: Mapping[str, Any]) -> dict[str, str]:
    """Return ``linked`` or ``relayed`` for each peer that is in reach."""
    relayed = {peer["name"]: "relayed" for peer in status.get("peers", []) if peer.get("reachable")}
    return relayed | dict.fromkeys(_linked(status), "linked")


def _linked(status: Mapping[str, Any]) -> set[str]:
    return {peer.get("name") for peer in status.get("peers", []) if peer.get("state") == "linked"}
