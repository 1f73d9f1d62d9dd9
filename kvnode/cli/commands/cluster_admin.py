"""``kv cluster recover`` and ``kv cluster admin``: operations that need the recovery code."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, reported, usage
from kvnode.cli.output.render import Output
from kvnode.cli.output.table import print_rows
from kvnode.cli.trust.admin import (
    administering,
    create_admin,
    discard_admin,
    held_by,
    load_admin,
    now_us,
    own_label,
    owner_of,
    read_secret,
)
from kvnode.cli.trust.key_files import admin_folder
from kvnode.data.text.value_text import to_data

if TYPE_CHECKING:
    from kvnode.security.keys import PrivateKey
    from kvnode.security.statements import Body
    from kvnode.security.trustset import TrustSet

admin: Final = KvGroup(
    "admin",
    lazy={
        "add": Lazy("cluster_admin:add", "Make yourself an admin on this host."),
        "remove": Lazy("cluster_admin:remove", "Remove an admin, such as one whose key was stolen."),
        "passphrase": Lazy("cluster_admin:passphrase", "Protect your admin key with a passphrase."),
    },
    help="""Add and remove admins. Both ask for the recovery code.

    An admin key signs the cluster's members and their rights. Remove a stolen key; a lost one can stay.""",
    examples=("kv cluster admin add", "kv cluster admin remove root@attic"),
)


@command(
    "recover",
    examples=("kv cluster recover", "kv cluster recover --check", "kv cluster recover --members attic.backup.trust"),
)
@click.option("--check", is_flag=True, help="Only check that the code belongs to this cluster.")
@click.option(
    "--members", type=click.Path(dir_okay=False), metavar="FILE", help="A backup's .trust file, if all hosts are lost."
)
async def recover(console: Console, check: bool, members: str | None) -> None:
    """Create an admin key on this host. Prompts for the recovery code.

    Use this if the admin key or its host is lost. Existing admins remain. If all hosts are lost, start a node under its
    old name with a restored store, and pass the backup's .trust file to --members.
    """
    await _become_admin(console, check=check, members=members)


@command("add", examples=("kv cluster admin add",))
async def add(console: Console) -> None:
    """Make yourself an admin on this host."""
    await _become_admin(console, check=False)


async def _become_admin(console: Console, *, check: bool, members: str | None = None) -> None:
    from kvnode.cli.trust.admission import issue_key
    from kvnode.client import Refused
    from kvnode.security.keys import PrivateKey
    from kvnode.security.statements import NODE
    from kvnode.security.trustset import add_admin

    async with console.session() as link:
        trust = await held_by(link) if members is None else _read_members(members)
        owner = await _owner(trust)
        out = console.output()
        if check:
            out.one({"fits": True}, lambda: "the code belongs to this cluster")
            return
        key = PrivateKey.generate()
        statement = add_admin(trust, owner, key, own_label(), now_us())
        await create_admin(key, trust)
        try:
            with link.limit():
                if members is None:
                    await link.client.trust.put([statement])
                else:  # this node becomes the first of the restored cluster, with a new key under its old name
                    await link.client.trust.secure(issue_key(trust, key, NODE, link.client.node, {}), trust)
        except Refused:
            discard_admin()
            raise
    out.one({"admin": key.id.hex()}, lambda: f"the admin key is in {admin_folder()}")


def _read_members(file: str) -> TrustSet:
    from kvnode.security.identity import set_of
    from kvnode.security.statements import StatementError, decode_all

    try:
        return set_of(decode_all(Path(file).read_bytes()))
    except OSError as error:
        raise usage(f"{file}: {(error.strerror or str(error)).lower()}") from None
    except StatementError as error:
        raise usage(f"{file}: {error}") from None


@command(
    "remove",
    examples=("kv cluster admin remove root@attic --dry-run", "kv cluster admin remove root@attic --drop guest"),
)
@click.argument("name")
@click.option("--drop", multiple=True, metavar="NAME", help="Do not keep the entries for NAME. Can be repeated.")
@click.option("--dry-run", is_flag=True, help="List what would be kept, and change nothing.")
async def remove(console: Console, name: str, drop: tuple[str, ...], dry_run: bool) -> None:
    """Remove an admin. NAME is the name or key ID that kv cluster members shows.

    The hosts, users, logins and grants that the old key signed are signed again with your key, so they stay valid. A
    thief may have added some: review them with --dry-run, and use --drop for any that you do not recognise.
    """
    from kvnode.security.statements import ADMIN

    async with administering(console) as (link, own):
        trust = own.trust
        found = [id for id, value in trust.admins().items() if name in (id.hex(), value.get("label"))]
        if len(found) != 1:
            why = f"no admin {name!r}" if not found else f"several admins are called {name!r}: use the id of the key"
            raise CliError(why, Exit.NOT_FOUND)
        if found[0] == own.id:
            raise usage("you cannot remove your own key; ask another admin")
        signed = [one.said for one in trust if one.signer == found[0] and not one.is_removal]
        signed = [said for said in signed if trust.value(said.kind, said.name) == said.value]
        if unknown := set(drop) - {said.name for said in signed}:
            raise CliError(f"--drop: {name} has signed nothing for {', '.join(sorted(unknown))}", Exit.NOT_FOUND)
        kept = [said for said in signed if said.name not in drop]
        if dry_run:
            _list_signed(console.output(), kept)
            return
        owner = await _owner(trust)
        # Locally the removal comes first, so the old key's numbers cannot block ours. The node gets all at once.
        trust.sign(owner, ADMIN, found[0].hex(), None, now_us())
        for said in kept:
            trust.sign(own.key, said.kind, said.name, said.value, now_us())
        own.save()
        with link.limit():
            await link.client.trust.put(trust)
    console.output().one({"removed": name}, lambda: f"{name} is removed")


def _list_signed(out: Output, bodies: list[Body]) -> None:
    from kvnode.security.keys import id_of

    rows = []
    for said in sorted(bodies, key=lambda said: said.seq):
        value = {key: item for key, item in (said.value or {}).items() if not isinstance(item, bytes)}
        if isinstance(key := (said.value or {}).get("key"), bytes):
            value["key"] = id_of(key).hex()
        row = {"kind": said.kind, "name": said.name, "value": to_data(value)}
        rows.append(((said.kind, said.name, json.dumps(row["value"])), row))
    print_rows(out, ("KIND", "NAME", "VALUE"), rows)


@command("passphrase", local=True, examples=("kv cluster admin passphrase",))
async def passphrase(console: Console) -> None:
    """Encrypt your admin key with a passphrase, which every command that signs then asks for.

    An empty passphrase removes the protection.
    """
    from kvnode.data.system.private_files import write_private

    identity = load_admin()
    text = read_secret("new passphrase", confirm=True)
    write_private(identity.folder / "key.pem", identity.key.pem(text.encode()))
    console.output().one({"protected": bool(text)}, lambda: f"the admin key has {'a' if text else 'no'} passphrase")


async def _owner(trust: TrustSet) -> PrivateKey:
    """Read the recovery code from the terminal or a pipe, and derive the owner's key."""
    from kvnode.security.codes import RECOVERY_BYTES, CodeError, read

    with reported(CodeError):
        owner = owner_of(read(read_secret("recovery code"), RECOVERY_BYTES))
    if owner.id != trust.cluster:
        raise CliError("this is the recovery code of another cluster", Exit.REFUSED)
    return owner
