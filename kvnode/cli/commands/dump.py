"""``kv dump``: all values in canonical form, so that equal trees print equal bytes.

One line per path that has a value, in path order::

    {"path":"home.temp","versions":[{"author":"kv","dot":"a~0123456789abcdef:7","stamp":1,"value":21.5}]}

Only versions that currently hold a value are listed, sorted by dot. An expiring version has `expiry` (milliseconds
since 1970 UTC). A leased one has `lease` (the holding node, and milliseconds from the stamp). Keys are sorted and there
are no spaces. Deletes, tick vectors and expired versions are omitted, because they depend on each node's garbage
collection. ``--records`` adds them as the stored record, for ``kv load --versions``; such dumps may differ between
nodes.
"""

from __future__ import annotations

import base64
import json
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import IO, Any, Final

import asyncclick as click

from kvnode.cli.arguments.hints import warn_if_unknown
from kvnode.cli.arguments.rows import below_argument
from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.errors import complain, usage
from kvnode.cli.output.progress import Progress
from kvnode.cli.output.render import Output, canonical_json
from kvnode.cli.trust.secret_entries import holds_secret
from kvnode.codec.values import ValueCodecError, unpack
from kvnode.core.entry import Siblings, Version, decode_record, ordered
from kvnode.core.path import Path
from kvnode.core.ticks import Known
from kvnode.data.text.plural import counted
from kvnode.data.text.value_text import to_data

_SPOOL_BYTES: Final = 8 << 20
_NAMED_SECRETS: Final = 3

Sink = Callable[[dict[str, Any]], None]


# -- lines ---------------------------------------------------------------------------------------------------


def dump_row(key: bytes, record: bytes, now_ms: int, *, with_record: bool = False) -> dict[str, Any] | None:
    """Return the row for one path, or None if it has no value. With `with_record`, every path gets a row."""
    siblings: Siblings = decode_record(record)
    if len(siblings) > 1:
        siblings = ordered(siblings)
    versions = [version_row(v) for v in siblings if not v.is_gone(now_ms)]
    if not versions and not with_record:
        return None
    row: dict[str, Any] = {"path": str(Path.from_key(key)), "versions": versions}
    if with_record:
        row["record"] = base64.b64encode(record).decode()
    return row


def version_row(version: Version) -> dict[str, Any]:
    """Return the row for a version that holds a value."""
    body = version.details
    row: dict[str, Any] = {"dot": f"{version.inc}:{version.tick}", "stamp": version.stamp, "author": body.author}
    data = bytes(body.value)
    try:
        row["value"] = to_data(unpack(data))
    except ValueCodecError:
        row["value"] = {"$msgpack": base64.b64encode(data).decode()}
    if body.expiry is not None:
        row["expiry"] = body.expiry
    if body.lease is not None:
        row["lease"] = [body.lease.holder, body.lease.ttl_ms]
    return row


def known_row(known: Known) -> dict[str, Any]:
    """Return the header row: the first and last tick of each known range, by incarnation."""
    return {"known": {inc: _ranges(ticks.bounds) for inc, ticks in known.map.items()}}


def _ranges(bounds: tuple[int, ...]) -> list[list[int]]:
    return [[bounds[at], bounds[at + 1] - 1] for at in range(0, len(bounds), 2)]


# -- the command ---------------------------------------------------------------------------------------------


@command(
    "dump",
    examples=(
        "kv dump > backup.jsonl",
        "kv dump home --format jsonl",
        "kv dump --no-secrets > to-share.jsonl",
        "kv dump --known --records > records.jsonl",
    ),
)
@below_argument
@click.option("--known", "with_known", is_flag=True, help="Start with a line of all known changes.")
@click.option("--records", is_flag=True, help="Add the stored records, for kv load --versions.")
@click.option("--no-secrets", is_flag=True, help="Leave out the entries that hold keys, passwords or tokens.")
async def dump(console: Console, path: Path, with_known: bool, records: bool, no_secrets: bool) -> None:
    """Print the values at and below PATH (default: all) in canonical form: equal trees print equal bytes.

    Each line is one path with its versions, in JSON. --known starts with a line of all changes that the node knows.
    --records adds the stored records, including deletes, for kv load --versions.

    A dump can hold secrets, such as the private key of the Apple Home bridge. If so, a warning names them. Use
    --no-secrets for a dump that you share.
    """
    if console.format == "csv":
        raise usage("a dump cannot be written as CSV; use kv list --format csv")
    if no_secrets and (with_known or records):
        raise usage("--known and --records are for complete backups, and cannot be combined with --no-secrets")
    out = Output("jsonl" if console.format == "human" else console.format)
    secrets = _Secrets(are_left_out=no_secrets)
    async with console.session() as link:
        link.warn_if_behind()
        if with_known:
            await _print_with_known(link, out, path, records, secrets)
        else:
            with _items(out) as write, _counted(out, write) as sink:
                await _each(link, path, records, secrets, sink)
        if not records:
            await warn_if_unknown(link, path)
    secrets.report()


class _Secrets:
    """The entries of a dump that hold secrets."""

    def __init__(self, *, are_left_out: bool) -> None:
        self._are_left_out: Final = are_left_out
        self._count = 0
        self._first: Final[list[str]] = []

    def admit(self, path: Path, row: dict[str, Any]) -> bool:
        """Note whether a row holds a secret, and return True if it is to be printed."""
        if not any(holds_secret(path, version["value"]) for version in row["versions"]):
            return True
        self._count += 1
        if len(self._first) < _NAMED_SECRETS:
            self._first.append(row["path"])
        return not self._are_left_out

    def report(self) -> None:
        """Name the entries on standard error, if there were any."""
        if not self._count:
            return
        names = ", ".join(self._first) + (", ..." if self._count > len(self._first) else "")
        entries = f"{counted(self._count, 'path')} ({names})"
        if self._are_left_out:
            complain(f"left out the secrets at {entries}")
        else:
            complain(f"this dump holds secrets, such as private keys, at {entries}; to share it, use --no-secrets")


async def _print_with_known(link: CommandSession, out: Output, path: Path, records: bool, secrets: _Secrets) -> None:
    """Print the known ticks first. The node sends them last, so the rows wait in a file."""
    with tempfile.SpooledTemporaryFile(_SPOOL_BYTES, "w+", encoding="utf-8", newline="\n") as spool:
        with _counted(out, lambda row: _spool(spool, row)) as sink:
            known = await _each(link, path, records, secrets, sink)
        spool.seek(0)
        with _items(out) as write:
            write(known_row(known))
            for line in spool:
                write(json.loads(line))


@contextmanager
def _items(out: Output) -> Iterator[Sink]:
    """Yield a function that prints one row. Only JSON Lines is printed in canonical form."""
    if out.format == "jsonl":
        yield lambda row: out.line(canonical_json(row))
    else:
        with out.items() as write:
            yield write


@contextmanager
def _counted(out: Output, write: Sink) -> Iterator[Sink]:
    """Show a running count, unless the rows are visible anyway."""
    count = 0
    if out.terminal:
        yield write
        return
    with Progress() as progress:

        def sink(row: dict[str, Any]) -> None:
            nonlocal count
            write(row)
            count += 1
            progress.show(f"{count} paths")

        yield sink


def _spool(spool: IO[str], row: dict[str, Any]) -> None:
    spool.write(f"{canonical_json(row)}\n")


async def _each(link: CommandSession, path: Path, with_record: bool, secrets: _Secrets, sink: Sink) -> Known:
    """Pass each line to `sink`, and return the node's final known ticks."""
    now_ms = time.time_ns() // 1_000_000
    rows = link.client.dump(path)
    async with rows:
        async for found in link.each(rows):
            row = dump_row(found.key, found.record, now_ms, with_record=with_record)
            if row is not None and secrets.admit(Path.from_key(found.key), row):
                sink(row)
        return rows.known
