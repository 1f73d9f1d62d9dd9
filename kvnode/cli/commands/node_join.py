"""``kv node join``: bring the node on this machine into a secured cluster."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

import asyncclick as click

from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain, usage


@command("join", examples=("kv node join 7QW2KM-4HXT9B-3M8ZRC", "sudo kv node join --peer attic.lan:27590"))
@click.argument("code", required=False)
@click.option("--peer", "peers", multiple=True, metavar="HOST:PORT", help="A node of that cluster. Can be repeated.")
@click.option("--new", is_flag=True, help="Replace this node's existing key, or start a new --data folder.")
@click.option("--name", metavar="NAME", help="With --data: the name of the stopped node.")
@click.option("--data", type=click.Path(file_okay=False, path_type=Path), metavar="DIR", help="Its data folder.")
async def join(
    console: Console, code: str | None, peers: tuple[str, ...], new: bool, name: str | None, data: Path | None
) -> None:
    """Join the node on this machine to a secured cluster, using the code from kv cluster invite.

    The command tries each --peer or, by default, the node's known peers. The node keeps running. Omit CODE to be
    prompted for it, which keeps it out of the process list. If the node cannot start because its key is damaged, use
    --name, --data and --peer.
    """
    from kvnode.cli.trust.admission import knock, read_code
    from kvnode.security.identity import Identity

    if (name or data) and not (name and data and peers):
        raise usage("to join a stopped node, give --name, --data and --peer together")
    if name and data:
        _check_folder(data, name, is_new=new)
    secret = await read_code(code)
    if name and data:
        Identity.create(data, *await knock(peers, secret, name))
    else:
        async with console.session() as link:
            name = link.client.node
            if not link.address.startswith("unix:"):
                raise usage("a node joins through its Unix socket: run this on its host, with --node unix:PATH")
            with link.limit():
                if await link.client.trust.get() is not None and not new:
                    raise CliError(f"{name} is already in a secured cluster; --new replaces its key", Exit.REFUSED)
            key, trust = await knock(await _places(link, peers), secret, name)
            with link.limit():
                is_alone = not (await link.client.status()).get("peers")
                await link.client.trust.secure(key, trust, replace=new)
            if is_alone and peers:
                complain(f"{name} has no peers to replicate with: add {peers[0]} to its peers, and restart it")
    console.output().one({"joined": name}, lambda: f"{name} has joined the cluster")


def _check_folder(data: Path, name: str, *, is_new: bool) -> None:
    """Raise CliError if `data` is the wrong place for the key of the node `name`, since the code works only once."""
    nearest = next(folder for folder in (data, *data.absolute().parents) if os.path.exists(folder))
    if not nearest.is_dir() or not os.access(nearest, os.W_OK):
        raise CliError(f"cannot write to {data}; check --data, or use sudo")
    if is_new:
        return
    if (owner := _owner(data)) not in (None, name):
        raise CliError(f"{data} has the key of {owner}; check --data, or replace it with --new", Exit.REFUSED)
    if _has_node(data):
        return
    for folder in _similar_folders(data.absolute(), nearest.absolute(), name):
        if _has_node(folder) and _owner(folder) in (None, name):
            raise usage(f"{data} has no node's data; did you mean {folder}? For a new node, add --new")
    advice = f"if {name} has its data elsewhere, move the new files there"
    complain(f"warning: {data} has no node's data, but gets the key; {advice}")


def _similar_folders(data: Path, nearest: Path, name: str) -> list[Path]:
    """Return the folders that may have been meant by `data`, of whose path only `nearest` exists."""
    from difflib import get_close_matches

    if data == nearest:
        return [data / name]
    missing, *rest = data.relative_to(nearest).parts
    return [nearest.joinpath(match, *rest) for match in get_close_matches(missing, os.listdir(nearest))]


def _has_node(folder: Path) -> bool:
    from kvnode.security.identity import KEY
    from kvnode.store.sqlite import FILE_NAME

    return os.path.exists(folder / FILE_NAME) or os.path.exists(folder / KEY)


def _owner(folder: Path) -> str | None:
    """Return the name that the key in a folder belongs to, or None if the key is missing or damaged."""
    from kvnode.security.identity import Identity, IdentityError

    try:
        identity = Identity.load(folder)
    except (IdentityError, OSError):
        return None
    holder = None if identity is None else identity.trust.whose(identity.key.public)
    return None if holder is None else holder[1]


async def _announced(link: CommandSession, name: str, seen: str) -> list[str]:
    """Return the addresses that a peer listens on. If it dialled us, its link address `seen` is not one of them."""
    from kvnode.client import NotFound
    from kvnode.core.path import Path as TreePath
    from kvnode.transport.address import AddressError, parse_address

    with suppress(NotFound, AddressError):
        match (await link.client.get(TreePath(("@", "nodes", name)))).value:
            case {"addresses": [*texts]}:
                is_local = parse_address(seen).is_loopback
                addresses = [parse_address(str(text)) for text in texts]
                return [str(a) for a in addresses if a.kind == "tcp" and (is_local or not a.is_loopback)]
    return []


async def _places(link: CommandSession, peers: tuple[str, ...]) -> list[str]:
    """Return the addresses to try: the given ones, or else the node's peers."""
    if peers:
        return list(peers)
    with link.limit():
        status = await link.client.status()
        known = [(peer.get("name") or "", str(peer.get("address") or "")) for peer in status.get("peers", [])]
        found = [address for name, seen in known for address in await _announced(link, name, seen)]
    found = list(dict.fromkeys(found + [seen for _, seen in known if seen]))
    found = [address for address in found if not address.startswith("serial:/")]  # the node has that port open
    if not found:
        raise usage("this node has no known peers; give one with --peer HOST:PORT")
    return found
