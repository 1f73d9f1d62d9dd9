"""``kv store``: check, back up, restore and compact a node's store.

Only one process can open a store, so commands that open the file directly (``--data``) fail while the node is running.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.file_names import check_file_name
from kvnode.cli.arguments.idle_options import no_effect
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, usage
from kvnode.cli.output.progress import Progress
from kvnode.cli.output.render import Output
from kvnode.cli.output.table import Table
from kvnode.data.text.plural import counted
from kvnode.data.text.printable import printable

if TYPE_CHECKING:
    from collections.abc import Callable

    from kvnode.store.base import StoreError
    from kvnode.store.fsck import CheckReport

store: Final = KvGroup(
    "store",
    lazy={
        "check": Lazy("store:check", "Check a store or a backup without changing it."),
        "backup": Lazy("store:backup", "Write a backup of a node's store."),
        "restore": Lazy("store:restore", "Restore a store from a backup."),
        "compact": Lazy("store:compact", "Reclaim unused space in a store."),
    },
    help="Check, back up and restore a node's store.",
    examples=("kv store check --data /var/lib/kvnode/attic", "kv store backup attic.backup"),
)

_UNITS: Final = ("bytes", "kB", "MB", "GB")
_REPAIR_HINT: Final = (
    "start the node; it salvages the intact data, keeps the damaged file, and gets the rest from its peers"
)
_REJOIN: Final = "start the node; its peers will send the changes made since the backup"


def _data_option(text: str, *, variable: bool = False) -> Callable[[Any], Any]:
    """Build the ``--data`` option. With `variable`, it defaults to KVNODE_DATA."""
    kind = click.Path(file_okay=False)
    return click.option("--data", type=kind, metavar="DIR", envvar="KVNODE_DATA" if variable else None, help=text)


_force_option: Final = click.option("--force", is_flag=True, help="Replace an existing file.")


@contextmanager
def store_errors() -> Iterator[None]:
    """Translate store errors into one line and an exit code."""
    from kvnode.store.base import StoreError

    try:
        yield
    except StoreError as err:
        raise CliError(str(err), _exit_of(err)) from None


def _exit_of(err: StoreError) -> Exit:
    if err.code in ("store_exists", "bad_backup", "no_store"):
        return Exit.USAGE
    return Exit.REFUSED if err.code == "store_locked" else Exit.FAILED


def _file_in(data: str) -> str:
    from kvnode.store.sqlite import FILE_NAME

    return os.path.join(os.path.abspath(data), FILE_NAME)


def size_text(count: int) -> str:
    """Format a byte count for display."""
    size, unit = float(count), 0
    while size >= 1000 and unit < len(_UNITS) - 1:
        size, unit = size / 1000, unit + 1
    return f"{size:.1f} {_UNITS[unit]}" if unit else counted(count, "byte")


# -- check ---------------------------------------------------------------------------------------------------


@command(
    "check",
    local=True,
    examples=(
        "kv store check --data /var/lib/kvnode/attic",
        "kv store check attic.backup",
        "kv store check --data ./a --format json",
    ),
)
@click.argument("file", required=False, type=click.Path())
@_data_option("The node's data folder (default: KVNODE_DATA).", variable=True)
async def check(console: Console, file: str | None, data: str | None) -> Exit:
    """Check the store in a node's data folder, or the backup FILE, without changing it.

    Checks the SQLite file, every record's checksum and content, the number of records, and whether each value belongs
    to a known change. Stop the node first, or check a backup of a running one. The exit code is 0 if nothing is lost,
    and 1 otherwise.
    """
    from kvnode.store.backup import locked
    from kvnode.store.fsck import check as check_file

    if file is not None:
        no_effect("--data", when="with a FILE")
    out = console.output()
    if file is not None and os.path.isdir(file):  # noqa: ASYNC240  # nothing else runs
        file, data = None, file
    with store_errors():
        if file is not None:
            report = check_file(file)
        elif data is None:
            raise usage("give --data DIR or a backup FILE to check")
        else:
            with locked(_file_in(data)):
                report = check_file(_file_in(data))
    if out.human:
        _show(out, report, backup=file is not None)
    else:
        out.one({"sound": report.is_sound, **asdict(report)}, str)
    return Exit.OK if report.is_sound else Exit.NOT_FOUND


def _show(out: Output, report: CheckReport, *, backup: bool) -> None:
    schema = "?" if report.schema is None else report.schema
    size = size_text(report.bytes + report.log_bytes)
    counts = [counted(report.entries, "entry", "entries")]
    for count, noun in ((report.versions, "version"), (report.incarnations, "incarnation")):
        if count:
            counts.append(counted(count, noun))
    out.line(printable(f"{report.file}: schema {schema}, {', '.join(counts)}, {size}"))
    if report.findings:
        table = Table(out, ("LEVEL", "ABOUT", "PATH", "FINDING"))
        for finding in report.findings:
            table.add(finding.level, finding.kind, finding.path or "-", finding.text)
        table.end()
    if report.more:
        out.line(f"and {report.more} more like these")
    if report.is_sound:
        out.line("nothing is lost")
    else:
        out.line(f"{counted(report.errors, 'error')}: {'take another backup' if backup else _REPAIR_HINT}")


# -- backup and restore --------------------------------------------------------------------------------------


@command(
    "backup",
    examples=(
        "kv store backup attic.backup",
        "kv store backup attic.backup --force --node unix:/run/kvnode/attic.sock",
        "kv store backup attic.backup --data /var/lib/kvnode/attic",
    ),
)
@click.argument("target", type=click.Path(dir_okay=False))
@_data_option("Data folder of a stopped node.")
@_force_option
async def backup(console: Console, target: str, data: str | None, force: bool) -> None:
    """Write a backup of the node's store to the new file TARGET.

    The backup contains every write that was confirmed as on disk before the command started. The node keeps running,
    but disk writes take a little longer. TARGET appears once it is complete and checked, and only you can read it. Use
    --data to back up a stopped node. In a secured cluster, the members and users are saved to TARGET.trust, without
    their private keys.
    """
    from kvnode.store.backup import copy_of_store

    check_file_name(target, "an SQLite database")
    out = console.output()
    if data is None:
        of = await fetch_backup(console, target, force=force)
    else:
        of = _file_in(data)
        with store_errors():
            copy_of_store(of, target, overwrite=force)
            _save_members(target, _members_in(data))
    found = _written(target, of)
    out.one(found, lambda: printable(f"{target}: backup of {of}, {size_text(found['bytes'])}"))


def _members_in(data: str) -> bytes:
    try:
        return FilePath(data, "trust").read_bytes()
    except FileNotFoundError:
        return b""


def _save_members(target: str, statements: bytes) -> None:
    """Save the cluster's membership, if the cluster is secured."""
    from kvnode.data.system.private_files import write_private

    if statements:
        write_private(FilePath(f"{target}.trust"), statements)


def _written(target: str, of: str) -> dict[str, Any]:
    return {"backup": os.path.abspath(target), "of": of, "bytes": os.path.getsize(target)}


async def fetch_backup(console: Console, target: str, *, force: bool) -> str:
    """Fetch a backup from a running node, and return the node's name."""
    from kvnode.security.statements import encode_all
    from kvnode.store.backup import receive

    async with console.session() as link:
        with store_errors(), receive(target, overwrite=force) as file:
            async with link.client.backup() as chunks:
                with Progress() as progress:
                    async for chunk in chunks:
                        file.write(chunk)
                        progress.show(f"{size_text(file.tell())} received")
        trust = await link.client.trust.get()
        _save_members(target, b"" if trust is None else encode_all(list(trust)))
        return link.client.node


@command(
    "restore",
    local=True,
    examples=(
        "kv store restore attic.backup --data /var/lib/kvnode/attic",
        "kv store restore attic.backup --data /var/lib/kvnode/attic --force",
    ),
)
@click.argument("source", metavar="BACKUP", type=click.Path(dir_okay=False))
@_data_option("The node's data folder (default: KVNODE_DATA).", variable=True)
@_force_option
async def restore(console: Console, source: str, data: str | None, force: bool) -> None:
    """Restore the store in a node's data folder from the file BACKUP.

    Stop the node first. The backup is checked before anything is changed. An existing store is replaced only with
    --force, and kept beside the new one. The node then rejoins under a new incarnation, and its peers send what it
    lacks, including its own later writes.
    """
    from kvnode.store.backup import restore as put_back

    if data is None:
        raise usage("give the folder to restore to with --data DIR")
    with store_errors():
        kept = put_back(source, data, force=force)
    where = _file_in(data)
    lines = [f"{where}: restored from {source}"]
    if kept is not None:
        lines.append(f"the previous store is kept as {kept}")
    console.answer({"restored": where, "from": source, "kept": kept}, "\n".join([*map(printable, lines), _REJOIN]))


# -- compact -------------------------------------------------------------------------------------------------


@command("compact", examples=("kv store compact", "kv store compact --data /var/lib/kvnode/attic --format json"))
@_data_option("Data folder of a stopped node.")
async def compact(console: Console, data: str | None) -> None:
    """Reclaim unused space in the node's store.

    The store is rewritten, which temporarily needs as much space again. The node keeps running, but writes to disk wait
    until it is done. --data compacts the store of a stopped node.
    """
    from kvnode.store.fsck import present
    from kvnode.store.wal_store import WalStore

    if data is None:
        async with console.session() as link:
            before, after = await link.client.compact()
    else:
        offline = WalStore(data)
        with store_errors():
            present(offline.path)
            try:
                offline.load()
                before, after = offline.compact()
            finally:
                offline.close()
    console.answer({"before": before, "after": after}, f"{size_text(before)} before, {size_text(after)} after")
