"""``kv user list``: everyone and everything that has access."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Final

from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.output.table import print_rows
from kvnode.cli.trust.admin import held_by
from kvnode.data.text.printable import printable

if TYPE_CHECKING:
    from kvnode.building.access.access_list import AccessList, User

_NO_USER: Final[dict[str, Any]] = {"operator": False, "groups": [], "key": False, "logins": [], "host": None}
"""Scripts find these fields in every row."""


@command("list", examples=("kv user list", "kv user list --format json"))
async def list_(console: Console) -> None:
    """List the users with their logins and rights, and the other ways in.

    Each login has the day of its last use, in UTC. The other ways are the logins of a broker's password file, Apple
    Home's pairings, Home Assistant, and the channels that can answer a question.

    The list ends with the scenes, helpers and groups that a person has been granted but still cannot use, each with a
    remedy.

    --format json adds the rights of agents.
    """
    from kvnode.building.access.losses import described
    from kvnode.cli.trust.access import losses_row, read_access, read_losses

    async with console.session() as link:
        trust = await held_by(link)
        with link.limit():
            access = await read_access(link.client, trust)
            losses = await read_losses(link.client, trust)
    out = console.output()
    if not out.human:
        others = [{"user": way.name, **_NO_USER, **way.row()} for way in access.others]
        out.many([*(user.row() | losses_row(losses, user.name) for user in access.users), *others])
        return
    print_rows(out, ("USER", "", "GROUPS", "KEY", "LOGINS", "HOST"), [(_cells(user), None) for user in access.users])
    if rights := [(cells, None) for cells in _rights(access)]:
        out.line("")
        print_rows(out, ("USER OR GROUP", "MAY"), rights)
    if access.others:
        out.line("")
        ways = [((str(way), way.used or "-", way.allows), None) for way in access.others]
        print_rows(out, ("OTHER WAY IN", "USED", "ACCESS"), ways)
    if losses:
        out.line("")
    for line in described(losses):
        out.line(printable(line))


def _cells(user: User) -> tuple[str, ...]:
    def dated(text: str, login: str) -> str:
        return f"{text} (used {user.used[login]})" if login in user.used else text

    return (
        user.name,
        "operator" if user.rights.operator else user.role().get("role", ""),
        ", ".join(user.groups) or "-",
        dated("yes", "key") if user.has_key else "no",
        ", ".join(dated(login, login) for login in user.logins) or "-",
        user.host or "-",
    )


def _rights(access: AccessList) -> Iterator[tuple[str, str]]:
    """Yield the grants, except those that only agents have, and then the limits of roles."""
    of_agents = {grant for user in access.users if user.rights.is_agent for grant in user.grants}
    reporting = {grant.to for grant in access.grants if grant.makes_an_agent}
    of_agents.update(grant for grant in access.grants if grant.to in reporting)
    of_others = {grant for user in access.users if not user.rights.is_agent for grant in user.grants}
    for grant in access.grants:
        if grant in of_others or grant not in of_agents:
            yield grant.to, str(grant)
    for user in access.users:
        role = user.role()
        if "rooms" in role:
            yield user.name, f"use the rooms {', '.join(role['rooms'])} until {role['until']}"
        elif role.get("entrances") is False:
            yield user.name, "not open outer doors and gates"
