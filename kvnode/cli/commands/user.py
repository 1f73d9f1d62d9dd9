"""``kv user``: people, agents and devices that log in to a secured cluster."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvnode.cli.arguments.rows import check_names, checked_group_name, checked_user_name
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, reported, usage
from kvnode.cli.trust.admin import Admin, administering, read_secret
from kvnode.data.text.spelling import did_you_mean

if TYPE_CHECKING:
    from collections.abc import Mapping

user = KvGroup(
    "user",
    lazy={
        "list": Lazy("user_list:list_", "List the users, their rights, and the other ways in."),
        "add": Lazy("user:add", "Add a user, or change one."),
        "password": Lazy("user:password", "Set a user's password."),
        "token": Lazy("user:token", "Create a token for a device."),
        "invite": Lazy("user:invite", "Invite a person or an agent to get their own key."),
        "join": Lazy("user_join:join", "Accept an invitation and get your key."),
        "remove": Lazy("user:remove", "Remove a user, or one of their logins."),
    },
    help="""Manage who may log in to a secured cluster.

    A new user has no rights; add them with kv grant. Prefer keys for people and agents (kv user invite). Passwords and
    tokens are for clients that cannot hold a key, such as MQTT devices.""",
    examples=("kv user add eva", "kv grant eva read 'home.#'", "kv user token eva phone"),
)


@command(
    "add",
    examples=(
        "kv user add eva",
        "kv user add eva --group family",
        "kv user add meters --agent modbus/meters --host cellar",
    ),
)
@click.argument("name")
@click.option("--operator", is_flag=True, help="Allow everything except admitting others.")
@click.option("--group", "groups", multiple=True, metavar="GROUP", help="Add the user to this group. Can be repeated.")
@click.option("--agent", metavar="KIND/NAME", help="Grant the basic rights of this agent.")
@click.option("--host", metavar="NODE", help="Remove the user when this host is removed.")
async def add(
    console: Console, name: str, operator: bool, groups: tuple[str, ...], agent: str | None, host: str | None
) -> None:
    """Add the user NAME, or replace their groups and operator status.

    An operator has full access, but cannot admit others. --agent grants the rights that an agent needs to read its
    configuration and report its status. Use kv grant for the other paths that it reads and writes.

    A child or a guest of kv web invite keeps their restrictions. To lift those, give --operator, or --group family as
    the only group. A user who joins the group children may not open outer doors and gates; kv web invite --child
    --entrances allows that.

    --host names the node on whose machine the user's key is kept. kv cluster remove then removes the user too.
    """
    from kvnode.building.access.agent_rights import agent_rules
    from kvnode.cli.trust.access import read_household, warn_of_losses
    from kvnode.cli.trust.accounts import refuse_person_as_agent, set_user
    from kvnode.cli.trust.grant_effects import GrantEffects
    from kvnode.security.statements import GRANT, NODE, USER

    name = checked_user_name(name)
    groups = tuple(map(checked_group_name, groups))
    check_names([] if host is None else [host])
    kind, _, own = (agent or "").partition("/")
    if agent is not None and not (kind and own):
        raise usage("--agent: expected KIND/NAME, such as modbus/meters")
    if agent is not None:
        _warn_of_unknown_kind(kind)
    async with administering(console) as (link, admin):
        if agent is not None:
            refuse_person_as_agent(admin.trust, name)
        old = admin.trust.value(USER, name) or {}
        value = _changed_user(old, groups, operator=operator)
        if host is not None:
            value["host"] = host
            if admin.trust.value(NODE, host) is None:
                complain(f"there is no host {host!r} in the cluster yet; kv cluster members lists the hosts")
        _warn_of_misspelt_groups(admin.trust.names(GRANT), groups)
        with link.limit():
            household = await read_household(link.client)
        effects = GrantEffects(admin.trust, household, name)
        warnings = await set_user(admin, name, value)
        if agent is not None:
            await admin.grant(name, agent_rules(kind, own))
    for line in _role_changes(name, old, value):
        complain(line)
    for warning in (*warnings, *effects.of_new_groups()):
        complain(f"warning: {warning}")
    warn_of_losses(admin.trust, household, name)
    console.output().one({"user": name}, lambda: f"{name} is a user; add rights with kv grant")


def _changed_user(old: Mapping[str, Any], groups: tuple[str, ...], *, operator: bool) -> dict[str, Any]:
    """Return a user's statement with other groups."""
    from kvnode.security.rights import CHILDREN, FAMILY, GUEST

    value = {key: old[key] for key in ("key", "host") if key in old}
    if operator:
        value["operator"] = True
    elif groups != (FAMILY,):
        if GUEST in old:
            value[GUEST] = old[GUEST]
        if CHILDREN in old.get("groups", ()):
            groups = (*groups, CHILDREN)
    if groups:
        value["groups"] = list(dict.fromkeys(groups))
    return value


def _role_changes(name: str, old: Mapping[str, Any], new: Mapping[str, Any]) -> Iterator[str]:
    from kvnode.security.rights import CHILDREN, GUEST

    if left := [group for group in old.get("groups", ()) if group not in new.get("groups", ())]:
        yield f"{name} is no longer in {', '.join(left)}; repeat --group for each group to keep"
    if old.get("operator") and not new.get("operator"):
        yield f"{name} is no longer an operator"
    if CHILDREN in old.get("groups", ()) and CHILDREN not in left:
        yield f"{name} remains a child"
    if GUEST in new:
        yield f"{name} remains a guest, with the same rooms and end"
    elif GUEST in old:
        yield f"{name} is no longer a guest, so their rooms and their end no longer apply"


def _warn_of_misspelt_groups(granted: Collection[str], groups: Collection[str]) -> None:
    """A group may get its rights later, so only a name that is close to another is reported."""
    for group in groups:
        if group not in granted and (hint := did_you_mean(group, granted)):
            complain(f"warning: the group {group} has no rights{hint}")


def _warn_of_unknown_kind(kind: str) -> None:
    from kvnode.data.system.entry_points import AGENTS, installed

    kinds = [entry.name for entry in installed(AGENTS)]
    if kind not in (*kinds, "web"):
        complain(f"warning: no agent type called {kind} is installed here{did_you_mean(kind, kinds)}")


@command("password", examples=("kv user password eva", "kv user password eva --label phone"))
@click.argument("name")
@click.option("--label", default="password", metavar="LABEL", help="Name of this login (default: password).")
async def password(console: Console, name: str, label: str) -> None:
    """Set a password of at least 12 characters for the user NAME. It is read from the terminal or a pipe."""
    from kvnode.security.logins import WeakPassword, new_password
    from kvnode.security.statements import LOGIN

    with reported(WeakPassword):
        login = new_password(read_secret("password", confirm=True))
    async with _setting_login(console, name, label) as admin:
        await admin.change(LOGIN, f"{name}.{label}", login)
    console.output().one({"user": name, "login": label}, lambda: f"the password of {name} is set")


@command("token", examples=("kv user token eva phone", "kv user token plug device --clear"))
@click.argument("name")
@click.argument("device")
@click.option("--clear", is_flag=True, help="For devices without TLS: the token may cross the network unencrypted.")
async def token(console: Console, name: str, device: str, clear: bool) -> None:
    """Create a token for a device of the user NAME. It is shown only once.

    The device logs in with the user's name and the token, for example as its MQTT user name and password. From another
    machine, a broker accepts the token only over TLS, unless it was created with --clear. Without --clear, the token
    also names the cluster, so that a Python client sends it to no other.
    """
    from kvnode.security.logins import new_token
    from kvnode.security.statements import LOGIN

    async with _setting_login(console, name, device) as admin:
        text, login = new_token(None if clear else admin.trust.cluster)  # small devices may limit a password's length
        await admin.change(LOGIN, f"{name}.{device}", login | ({"clear": True} if clear else {}))
    console.output().one({"user": name, "login": device, "token": text}, lambda: text)


@asynccontextmanager
async def _setting_login(console: Console, name: str, label: str) -> AsyncIterator[Admin]:
    """Check the user and the label of a login, and yield the admin who signs it."""
    from kvnode.security.statements import USER

    _check_label(label)
    async with administering(console) as (_, admin):
        if admin.trust.value(USER, name) is None:
            raise CliError(f"no user {name!r}; run kv user add {name}", Exit.NOT_FOUND)
        yield admin


@command("invite", examples=("kv user invite eva", "kv user invite meters --file ./meters/invitation"))
@click.argument("name")
@click.option(
    "--file", type=click.Path(dir_okay=False, path_type=Path), metavar="FILE", help="Write an invitation file."
)
async def invite(console: Console, name: str, file: Path | None) -> None:
    """Invite the user NAME to get their own key. Prints a join code and waits until they run kv user join.

    --file writes the key to an invitation file instead. For an agent, put it in the data folder under the name
    invitation. In both cases, the new key replaces the user's old one.
    """
    from kvnode.cli.trust.admission import wait_for, write_invitation
    from kvnode.security.statements import USER

    async with administering(console) as (link, admin):
        if admin.trust.value(USER, name) is None:
            raise CliError(f"no user {name!r}; run kv user add {name}", Exit.NOT_FOUND)
        if file is None:
            await wait_for(link, admin, [name], f"kv user join CODE --name {name} --node HOST:PORT", USER)
        else:
            await write_invitation(admin, USER, name, file)
            console.output().one({"file": str(file)}, lambda: f"wrote the invitation for {name} to {file}")


@command("remove", examples=("kv user remove eva", "kv user remove eva phone"))
@click.argument("name")
@click.argument("login", required=False)
async def remove(console: Console, name: str, login: str | None) -> None:
    """Remove the user NAME, or only their password or token LOGIN. Affected connections are closed at once.

    The command names what remains, such as their channels, holds and schedules, and the hosts that it could not reach.
    """
    from kvnode.cli.trust.access import remains_of

    async with administering(console) as (link, admin):
        await admin.remove_user(name, login)
        gone = name if login is None else f"{name}'s login {login}"
        console.output().one({"removed": name, "login": login}, lambda: f"{gone} is removed")
        with link.limit():
            for line in await remains_of(link.client, admin.trust, name, login):
                complain(line)


def _check_label(name: str) -> None:
    check_names([name])
    if "." in name:
        raise usage(f"{name!r}: the name must not contain a dot")
