"""``kv cluster provision``: secure nodes and give agents their keys without prompts, for containers."""

from __future__ import annotations

import os
import secrets
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Final

import asyncclick as click

from kvnode.building.access.agent_rights import agent_rules
from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession, open_session
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, reported
from kvnode.cli.trust.admin import catch_up, load_admin, now_us
from kvnode.cli.trust.admission import issue_key, new_cluster
from kvnode.cli.trust.key_files import admin_folder
from kvnode.core.path import Pattern, typed
from kvnode.core.ticks import check_name
from kvnode.data.system.folder_lock import FolderLock
from kvnode.data.system.private_files import write_private
from kvnode.data.text.wildcards import star_advice
from kvnode.security.codes import RECOVERY_BYTES, written
from kvnode.security.identity import KEY, TRUST, Identity
from kvnode.security.keys import PrivateKey
from kvnode.security.statements import GRANT, LOGIN, NODE, USER
from kvnode.security.trustset import TrustSet

OPERATOR: Final = "operator"


@command(
    "provision",
    examples=(
        "kv cluster provision /run/kvnode/attic.sock --user meters modbus/meters ./keys --grant meters write 'home.#'",
    ),
)
@click.argument("sockets", metavar="SOCKET...", nargs=-1, required=True)
@click.option(
    "--user",
    "users",
    type=(str, str, click.Path(file_okay=False, path_type=Path)),
    multiple=True,
    metavar="USER ROLE DIR",
    help="A user with a key in DIR. ROLE is an agent's KIND/NAME, or operator. Can be repeated.",
)
@click.option(
    "--grant",
    "grants",
    type=(str, click.Choice(("read", "write")), str),
    multiple=True,
    metavar="USER MODE PATTERN",
    help="Let a new user read or write. Can be repeated.",
)
@click.option("--owner", type=click.IntRange(min=0), metavar="UID", help="Give the keys to this Unix user.")
async def provision(
    console: Console,
    sockets: tuple[str, ...],
    users: tuple[tuple[str, str, Path], ...],
    grants: tuple[tuple[str, str, str], ...],
    owner: int | None,
) -> None:
    """Secure the nodes at these Unix sockets and write keys for their agents, without prompts.

    This is for containers and scripts on one machine. The first run creates the admin key and writes the recovery code
    to a file beside it. Later runs add only what is missing: rights that you changed stay as they are, and users that
    you removed stay removed.
    """
    rules = _rules(users, grants)
    async with AsyncExitStack() as stack:
        links = []
        for path in sockets:
            console.node = f"unix:{path.removeprefix('unix:')}"
            links.append(await stack.enter_async_context(open_session(console, waits=True)))  # it may be starting
        admin_folder().mkdir(parents=True, exist_ok=True, mode=0o700)
        await stack.enter_async_context(FolderLock(admin_folder()))
        held: dict[CommandSession, TrustSet | None] = {}
        for link in links:
            with link.limit():
                held[link] = await link.client.trust.get()
        admin = _admin([trust for trust in held.values() if trust is not None])
        keys = {link: _admit(admin, NODE, link.client.node, {}) for link, trust in held.items() if trust is None}
        added = [link.client.node for link in keys]
        for name, role, folder in users:
            if not (folder / TRUST).exists():
                _write_key(folder, _add_user(admin, name, role, rules[name]), admin.trust, owner)
                added.append(name)
            elif owner is not None:
                _hand_over(folder, owner)
        for link in held:
            with link.limit():
                if link in keys:
                    await link.client.trust.secure(keys[link], admin.trust)
                elif refused := await link.client.trust.put(admin.trust):
                    raise CliError(f"{link.client.node} refused the change: {refused[0]}", Exit.REFUSED)
    console.output().one({"added": added}, lambda: f"added {', '.join(added) or 'nothing'}")


def _rules(users: Sequence[tuple[str, str, Path]], grants: Sequence[tuple[str, str, str]]) -> dict[str, list[Any]]:
    """Check the options, and return each user's first rules."""
    rules = {}
    with reported(ValueError):
        for name, role, _ in users:
            check_name(name)
            kind, _, agent = role.partition("/")
            if "." in name or name in rules:
                raise ValueError(f"--user {name}: each user needs a name of its own, without dots")
            if role != OPERATOR and not (kind and agent):
                raise ValueError(f"--user {name}: expected KIND/NAME or {OPERATOR}, not {role!r}")
            rules[name] = [] if role == OPERATOR else agent_rules(kind, agent)
        for name, mode, pattern in grants:
            if name not in rules:
                raise ValueError(f"--grant {name}: there is no such --user")
            if advice := star_advice(pattern):
                complain(f"warning: --grant {name}: {advice}")  # a Compose file repeats this at every start
            rules[name].append([[Pattern(typed(pattern)).text], [], mode])
    return rules


def _admin(held: Sequence[TrustSet]) -> Identity:
    """Load the admin key and merge the nodes' trust sets into its own. Create it if nothing is secured yet."""
    folder = admin_folder()
    if not held and not (folder / KEY).exists():
        recovery = secrets.token_bytes(RECOVERY_BYTES)
        key, trust = new_cluster(recovery)
        write_private(folder / "recovery-code", f"{written(recovery)}\n".encode())
        complain(f"the recovery code is in {folder}/recovery-code; write it down, and delete the file")
        return Identity.create(folder, key, trust)
    admin = load_admin()
    catch_up(admin, held)
    return admin


def _add_user(admin: Identity, name: str, role: str, rules: list[Any]) -> PrivateKey:
    known = admin.trust.value(USER, name)
    if known is None and rules:
        admin.trust.sign(admin.key, GRANT, name, {"rules": rules}, now_us())
    return _admit(admin, USER, name, {OPERATOR: role == OPERATOR} if known is None else dict(known))


def _admit(admin: Identity, kind: str, name: str, value: dict[str, Any]) -> PrivateKey:
    """Admit a new key. A former one, lost with its volume, stops working."""
    key = issue_key(admin.trust, admin.key, kind, name, value)
    admin.save()
    return key


def _hand_over(folder: Path, owner: int) -> None:
    """Give a folder that root has restored from a backup to its owner."""
    if folder.is_symlink() or (folder / TRUST).lstat().st_uid != 0:
        return
    for path in (*folder.rglob("*"), folder):
        os.lchown(path, owner, -1)


def _write_key(folder: Path, key: PrivateKey, trust: TrustSet, owner: int | None) -> None:
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    if owner is not None:
        os.chown(folder, owner, -1)  # new files follow their folder
    Identity.create(folder, key, trust.copy(without=LOGIN))
