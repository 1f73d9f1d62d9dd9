"""``kv user join``: accept an invitation and obtain a user key."""

from __future__ import annotations

import getpass
import os
from pathlib import Path

import asyncclick as click

from kvnode.cli.command import command
from kvnode.cli.connecting.address import DEFAULT_ADDRESS
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit
from kvnode.data.system.user_folders import own_key_folder


@command("join", examples=("kv user join 7QW2KM-4HXT9B-3M8ZRC --node attic.lan:27590 --name eva",))
@click.argument("code", required=False)
@click.option("--name", default=None, metavar="NAME", help="User name (default: your login name on this machine).")
@click.option("--folder", type=click.Path(file_okay=False), metavar="DIR", help="Save the key in this folder.")
async def join(console: Console, code: str | None, name: str | None, folder: str | None) -> None:
    """Accept an invitation and get your key. kv then uses the key for all network connections to nodes.

    The key is saved in your configuration folder. Use --folder to save it elsewhere, such as in an agent's data folder.
    """
    from kvnode.cli.trust.admission import knock, read_code
    from kvnode.security.identity import Identity

    secret = await read_code(code)
    place = own_key_folder(os.environ) if folder is None else Path(folder)
    if (place / "key.pem").exists():
        raise CliError(f"a key already exists in {place}", Exit.REFUSED)
    who = name or getpass.getuser()
    node = console.node or os.environ.get("KV_NODE") or DEFAULT_ADDRESS
    Identity.create(place, *await knock([node], secret, who))
    console.output().one({"user": who, "folder": str(place)}, lambda: f"you are {who}; the key is in {place}")
