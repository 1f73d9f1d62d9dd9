"""Parses input rows: those of ``kv dump``, and the path-and-value rows of ``kv list``.

::

    {"path": "home.temp", "versions": [{"dot": "a~0123456789abcdef:7", "stamp": 1, "value": 21.5}]}
    {"path": "home.temp", "value": 21.5}
"""

from __future__ import annotations

import base64
import binascii
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import msgspec

from kvnode.cli.arguments.rows import parse_dot
from kvnode.cli.errors import reported, usage
from kvnode.cli.inputs.stdin import STDIN_FD
from kvnode.codec.values import from_json, pack
from kvnode.core.path import Path, typed
from kvnode.data.counters import counter_of_run_share, is_number, share_among


class Item(msgspec.Struct, frozen=True):
    """The path of an input line and its winning version."""

    path: Path
    value: Any
    packed: bytes
    expiry: int | None
    ttl_ms: int | None = None
    saved_by: str | None = None
    """The author of a value that was saved earlier, or "" if unknown. None stands for a value that is meant now."""


@contextmanager
def opened(file: str) -> Iterator[tuple[int, str]]:
    """Open a file, or standard input for ``-``, and yield its descriptor and name. Raises CliError."""
    if file == "-":
        yield STDIN_FD, "standard input"
        return
    try:
        fd = os.open(file, os.O_RDONLY)
    except OSError as exc:
        raise usage(f"{file}: {exc.strerror}") from None
    if stat.S_ISDIR(os.fstat(fd).st_mode):
        os.close(fd)
        raise usage(f"{file}: is a directory; expected a file")
    try:
        yield fd, file
    finally:
        os.close(fd)


class _Version(msgspec.Struct):
    """The fields of a dumped version that loading needs."""

    dot: str
    stamp: int
    value: Any
    author: str = ""
    expiry: int | None = None
    lease: tuple[str, int] | None = None


class _Line(msgspec.Struct):
    """A line of a dump."""

    path: str
    versions: list[_Version]


class _Plain(msgspec.Struct):
    """A line with a value."""

    path: str
    value: Any


def item_of(where: str, row: dict[str, Any]) -> Item | None:
    """Return a row's winning version (greatest stamp, then dot), or None if it has no value. Raises CliError."""
    if "value" not in row and "versions" not in row and row.keys() & {"node", "below"}:
        raise usage(f"{where}: no value; export with kv list, without --keys")
    try:
        if "versions" not in row and "value" in row:
            if "lease" in row:
                raise usage(f"{where}: a lease can be loaded only from the output of kv dump")
            plain = msgspec.convert(row, _Plain)
            value = from_json(plain.value)
            return Item(Path.parse(typed(plain.path)), value, pack(value), None, saved_by=_saved_by(row))
        line = msgspec.convert(row, _Line)
        path = Path.parse(typed(line.path))
        if not line.versions:
            return None
        best = max(line.versions, key=lambda v: (v.stamp, parse_dot(v.dot)))
        value = from_json(best.value)
        if counter_of_run_share(path) and all(is_number(version.value) for version in line.versions):
            value = share_among(version.value for version in line.versions)
        ttl_ms = None if best.lease is None else best.lease[1]
        return Item(path, value, pack(value), best.expiry, ttl_ms, best.author)
    except (msgspec.ValidationError, ValueError) as exc:
        raise usage(f"{where}: not a line of a dump: {exc}") from None


def _saved_by(row: dict[str, Any]) -> str | None:
    """Return the author in a row that ``kv`` has printed, or None for a row from a script."""
    return str(row.get("author") or "") if "dot" in row else None


def record_of(where: str, row: dict[str, Any]) -> bytes:
    """Return the stored record in a row. Raises CliError."""
    text = row.get("record")
    if not isinstance(text, str):
        raise usage(f"{where}: no record; --versions needs a dump made with kv dump --records")
    with reported(binascii.Error, subject=f"{where}: record is not base64"):
        return base64.b64decode(text, validate=True)
