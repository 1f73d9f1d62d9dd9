"""``kv backup`` and ``kv restore``."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path as FilePath
from typing import TYPE_CHECKING

import asyncclick as click

from kvhouse.commands.shared import FOLDER
from kvnode.cli.command import command
from kvnode.cli.commands.store import fetch_backup, size_text, store_errors
from kvnode.cli.console import Console
from kvnode.cli.errors import usage
from kvnode.cli.progress import Progress
from kvnode.cli.text import printable

if TYPE_CHECKING:
    from kvhouse.hosts import Layout


@command("backup", examples=("sudo kv backup attic.tar", "kv backup attic.tar --force"))
@click.argument("file", type=click.Path(dir_okay=False, path_type=FilePath))
@click.option("--data", type=FOLDER, metavar="DIR", help="The node's data folder, if it is not in the usual place.")
@click.option("--force", is_flag=True, help="Replace FILE, once the new backup is complete.")
async def backup(console: Console, file: FilePath, data: FilePath | None, force: bool) -> None:
    """Write a backup of this whole host to FILE, while it runs.

    It holds the store, recorded series, the broker's sessions, all keys and the agents' secrets. Only you can read it;
    keep it as safe as the keys themselves. The files of the house are not in it.
    """
    from kvhouse import archive

    _check_target(file, force=force)
    with tempfile.TemporaryDirectory(prefix=".kv-backup-", dir=file.parent) as scratch:
        store = FilePath(scratch, archive.STORE)
        layout = _layout_of(await fetch_backup(console, str(store), force=False), data)
        with Progress() as progress:
            archive.write_backup(file, layout, archive.folders_of(layout, data), store, progress.show)
    size = _size(file)
    text = printable(f"{file}: backup of {layout.name}, {size_text(size)}")
    console.output().one({"backup": str(file), "of": layout.name, "bytes": size}, lambda: text)


def _size(file: FilePath) -> int:
    return file.stat().st_size


def _check_target(file: FilePath, *, force: bool) -> None:
    if file.exists() and not force:
        raise usage(f"{file}: already exists; choose another name, or replace it with --force")
    if not file.parent.is_dir():
        raise usage(f"{file.parent}: no such folder")


def _layout_of(name: str, data: FilePath | None) -> Layout:
    """Find out whether the node is the user's or the system's. Raises CliError if it is neither."""
    from kvhouse.hosts import Layout
    from kvnode.cli.address import is_served
    from kvnode.store.sqlite import FILE_NAME

    layouts = [Layout.of(name, os.environ, user=user) for user in (True, False)]
    found = [layout for layout in layouts if os.path.exists((data or layout.data) / FILE_NAME)]
    if not found:
        where = data or f"{layouts[0].data} or {layouts[1].data}"
        raise usage(f"the store of {name} is not in {where}; run this on its host, with sudo or --data DIR")
    return next((layout for layout in found if is_served(layout.socket)), found[0])


@command("restore", local=True, examples=("sudo kv restore attic.tar", "kv restore attic.tar --user"))
@click.argument("file", type=click.Path(dir_okay=False, path_type=FilePath))
@click.option(
    "--user/--system", "user", default=None, help="Restore for you, or for system services (default: as it was)."
)
async def restore(console: Console, file: FilePath, user: bool | None) -> None:
    """Restore a host from FILE, a backup of kv backup. Then start the host with kv up.

    The host must not have a store. The whole file is checked first, and no existing file is overwritten.
    """
    layout = _restore(file, user)
    next_step = "kv up DIR" if layout.places.user else "kv up DIR --install"
    text = printable(f"{layout.name} is restored to {layout.data}; next: {next_step}")
    console.output().one({"restored": layout.name, "data": str(layout.data)}, lambda: text)


def _restore(file: FilePath, user: bool | None) -> Layout:
    from kvhouse import archive
    from kvhouse.hosts import Layout
    from kvnode.store.sqlite import FILE_NAME

    name, was_system = archive.read_header(file)
    layout = Layout.of(name, os.environ, user=not was_system if user is None else user)
    if not layout.places.user and os.geteuid() != 0:
        raise usage("restoring system services needs root; use sudo, or add --user")
    if (layout.data / FILE_NAME).exists():
        raise usage(f"{layout.data} has a store already; stop the host, and move its folders away first")
    beside = layout.places.state.parent  # /tmp may be too small
    beside.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix=".kv-restore-", dir=beside) as scratch, store_errors():
        archive.restore_backup(file, archive.folders_of(layout), FilePath(scratch))
    layout.places.make_agents_folder()
    return layout
