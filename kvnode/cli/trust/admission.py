"""Founding a secured cluster and admitting hosts, users and agents: the steps that several commands share."""

from __future__ import annotations

import os
import platform
import secrets
import shlex
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.file_names import check_file_name
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import CliError, Exit, complain, reported, usage
from kvnode.cli.trust.admin import Admin, now_us, own_label, owner_of, refuse_second_admin
from kvnode.data.system.private_files import new_file
from kvnode.data.system.prompts import ask
from kvnode.security.certificates import dialler
from kvnode.security.codes import JOIN_BYTES, RECOVERY_BYTES, CodeError, read, written
from kvnode.security.greeting import is_invited, join, welcome
from kvnode.security.identity import Enclosures, invitation
from kvnode.security.keys import PrivateKey
from kvnode.security.statements import NODE, SETTING, USER
from kvnode.security.trustset import TrustSet, add_admin, new_set
from kvnode.service.install import Places
from kvnode.transport.address import DEFAULT_PORT, AddressError, parse_address
from kvnode.transport.connection import ConnectionClosed, DialFailed
from kvnode.transport.tcp import TcpTransport

KNOCK_S: Final = 15.0
"""Time limit for one node, including the answer of the admin's command."""


def new_cluster(recovery: bytes) -> tuple[PrivateKey, TrustSet]:
    """Create the first admin key and the trust set of a cluster from its recovery secret."""
    owner, admin = owner_of(recovery), PrivateKey.generate()
    trust = new_set(owner, now_us())
    add_admin(trust, owner, admin, own_label(), now_us())
    return admin, trust


def issue_key(trust: TrustSet, admin: PrivateKey, kind: str, name: str, value: Mapping[str, Any]) -> PrivateKey:
    """Create a key for a node or user and sign it into the local trust set, revoking any previous key."""
    key = PrivateKey.generate()
    if trust.value(kind, name) is not None:
        trust.sign(admin, kind, name, None, now_us())
    trust.sign(admin, kind, name, {**value, "key": key.public}, now_us())
    return key


async def found_cluster(node: str, *, sure: bool, plain: bool = False) -> tuple[PrivateKey, PrivateKey, TrustSet]:
    """Show a new recovery code. Returns the keys of the admin and of the first node, and the set. Writes nothing."""
    refuse_second_admin()
    return await new_keys(node, sure=sure, plain=plain)


async def new_keys(node: str, *, sure: bool, plain: bool = False) -> tuple[PrivateKey, PrivateKey, TrustSet]:
    """Like :func:`found_cluster`, even if this user has an admin key."""
    recovery = secrets.token_bytes(RECOVERY_BYTES)
    await _show_recovery_code(written(recovery), sure)
    admin, trust = new_cluster(recovery)
    own = issue_key(trust, admin, NODE, node, {})
    if plain:
        trust.sign(admin, SETTING, "plain", {"allowed": True}, now_us())
    return admin, own, trust


async def _show_recovery_code(text: str, sure: bool) -> None:
    """Show the code and have the user retype its end, so that it does not scroll past unnoticed."""
    if not sure and not sys.stdin.isatty():
        raise usage("confirming the recovery code needs a terminal; use --yes to just print it on standard error")
    click.echo(f"recovery code, shown once; write it down and keep it away from the hosts:\n\n    {text}\n", err=True)
    while not sure and (await ask("type its last group")).strip().upper() != text.rpartition("-")[2]:
        click.echo("that does not match the end of the code", err=True)


def install_line(names: Sequence[str], listen: str) -> str:
    """Return the command with which hosts without a node join the one that listens at this address."""
    from kvnode.node.peers.discovery import is_wildcard
    from kvnode.service.installation import installer_for

    address = parse_address(listen, DEFAULT_PORT)
    peer = f"{platform.node()}:{address.port}" if is_wildcard(address) else shlex.quote(listen)
    name = names[0] if len(names) == 1 else "NAME"
    return installer_for(Places.chosen(None)).how_to_join(f"--name {name} --join CODE --peer {peer}")


async def wait_for(link: CommandSession, admin: Admin, names: Sequence[str], how: str, kind: str = NODE) -> None:
    """Print the command `how` with a new code in place of CODE, and admit these nodes or users when they use it.

    A second line of `how` is an alternative.
    """
    secret = secrets.token_bytes(JOIN_BYTES)
    line, _, otherwise = how.replace(" CODE", f" {written(secret)}").partition("\n")
    click.echo(f"on {', '.join(names)}:  {line}")
    complain(otherwise)
    left, admitted = set(names), dict[str, bytes]()
    while left:
        async with admin.paused():
            newcomers = await link.client.trust.newcomers()
        if kind == USER and (removed := left.difference(admin.trust.names(USER))):
            for number, _ in newcomers:
                await link.client.trust.admit(number, None)
            raise CliError(f"the user {', '.join(sorted(removed))} has been removed", Exit.NOT_FOUND)
        for number, knock in newcomers:
            wanted = knock.name in names and admitted.get(knock.name, knock.dialler) == knock.dialler
            is_free = admin.trust.whose(knock.dialler) in (None, (kind, knock.name))
            if not (wanted and is_free and is_invited(secret, knock, admin.trust)):
                complain(f"refused: {knock.address} as {knock.name!r}" + ("" if wanted else ", which is not expected"))
                await link.client.trust.admit(number, None)
                continue
            admitted[knock.name] = knock.dialler
            trust = await admin.admit(kind, knock.name, knock.dialler)
            await link.client.trust.admit(number, welcome(secret, knock, trust))
            left.discard(knock.name)
            click.echo(f"{knock.name} has joined")


async def write_invitation(admin: Admin, kind: str, name: str, file: Path, end: bytes = b"") -> None:
    """Admit a node or user with a new key, and write the key and the set to a new file."""
    check_file_name(file, "an invitation")
    key = PrivateKey.generate()
    try:
        descriptor = new_file(str(file))
    except OSError as error:
        raise usage(f"{file}: {(error.strerror or str(error)).lower()}") from None
    with os.fdopen(descriptor, "wb") as out:
        out.write(invitation(key, await admin.admit(kind, name, key.public)) + end)


async def invite_host(link: CommandSession, admin: Admin, name: str, file: Path) -> None:
    """Write the invitation for a host that is not a member."""
    if admin.trust.value(NODE, name) is not None:
        raise CliError(f"{name} has already joined; run kv cluster remove {name} first", Exit.REFUSED)
    await write_invitation(admin, NODE, name, file, (await enclosures_for(link, name)).lines())


async def enclosures_for(link: CommandSession, name: str) -> Enclosures:
    """Collect the addresses of the other members, and the certificate that this host's page has made for itself."""
    async with link.client.tree("@.nodes") as rows:
        records = [row.value async for row in rows if row.path[-1] != name and isinstance(row.value, dict)]
    peers = [address for record in records for address in record.get("addresses", ())]
    for is_user in (True, False):
        with suppress(OSError):
            return Enclosures(peers, (Places.of(is_user, os.environ).agents / "web" / "web.pem").read_bytes())
    return Enclosures(peers)


async def read_code(given: str | None) -> bytes:
    """Decode a join code, prompting for it if none was given."""
    with reported(CodeError):
        return read(given if given is not None else await ask("code"))


async def knock(places: Sequence[str], secret: bytes, name: str) -> tuple[PrivateKey, TrustSet]:
    """Ask each node in turn to admit a new key under this name."""
    key, why = PrivateKey.generate(), list[str]()
    for place in places:
        try:
            with anyio.fail_after(KNOCK_S):
                async with TcpTransport().dial(parse_address(place, DEFAULT_PORT)) as connection:
                    return key, await join(connection, dialler(key), key.public, secret, name)
        except AddressError as error:
            raise usage(f"--peer: {error}") from None
        except (ConnectionClosed, DialFailed, TimeoutError) as error:
            why.append(str(error) or f"{place}: no answer")
    raise CliError(f"{name} was not admitted", Exit.UNREACHABLE, lines=why)
