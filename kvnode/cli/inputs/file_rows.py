"""Reads rows from a file in the JSON Lines, JSON or YAML format that ``kv`` prints, or from a map of paths to values.

JSON with one object per line is streamed and may be of any length. This includes the output of ``kv list`` with
``--format json``. So are the first lines of a pipe for as long as each is a whole ``PATH: VALUE``. Any other layout is
read whole, up to :data:`MAX_DOCUMENT_CHARS`.
"""

from __future__ import annotations

import json
import os
import re
import stat
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from typing import Any, Final

from kvnode.cli.errors import CliError, usage
from kvnode.cli.inputs.stdin import Drained, read_lines
from kvnode.data.text import json_text

MAX_DOCUMENT_CHARS: Final = 64 << 20
MAX_YAML_CHARS: Final = 4 << 20
"""The limit is lower because YAML is much slower to parse."""
_METADATA: Final = frozenset({"known", "uptodate", "gap"})
"""These keys mark the metadata rows of a dump or a watch, which have no path."""
_BLANK: Final = " \t\r\n,"
_OF_LIST: Final = f"{_BLANK}[]"
"""The characters that may surround an object in a JSON array."""

_YAML: Final = re.compile(r"\s*(- |---|path:|#|\S+\.\S+:\s)")
"""The possible beginnings of YAML that is meant to be loaded."""
_ENTRY: Final = re.compile(r"[^\s#]\S*\.\S+:\s+[^\s|>#]")
"""The beginning of a YAML entry whose value starts on the same line."""
_ANCHOR: Final = re.compile(r"[\s\[{]&\S")
_UNFOLDED_CHARS: Final = 72
"""Programs that write YAML continue a text on the next line only if this one is longer."""

Line = tuple[int, str]
Row = tuple[str, dict[str, Any]]
Check = Callable[[str, dict[str, Any]], object]
"""Gets the location and the object of a row, and raises CliError if that is invalid."""


async def rows_of(
    fd: int,
    name: str,
    drained: Drained | None = None,
    check: Check | None = None,
    on_line: Callable[[Any], None] = lambda item: None,
) -> AsyncIterator[Row]:
    """Yield the location (for messages) and object of each row that has a path. Raises CliError.

    `check` gets each row before the first is yielded, so a file of lines is read twice. The lines of a pipe cannot
    wait for its end, and are checked one by one. `on_line` gets each of those that is JSON, with or without a path.
    """
    start = os.lseek(fd, 0, os.SEEK_CUR) if stat.S_ISREG(os.fstat(fd).st_mode) else None
    lines = read_lines(fd, name, drained)
    first = await anext(lines, None)
    if first is None:
        return
    around = _OF_LIST if first[1].lstrip().startswith("[") else _BLANK
    if not _is_json(first[1].strip(around)):
        if start is None:
            _check_first_line(first, name)
            while first is not None and (entry := _whole_entry(first[1])) is not None:
                for row in _checked([(f"{name}, line {first[0]}", entry)], name, check):
                    yield row
                first = await anext(lines, None)
            if first is None:
                return
        items = [item async for item in _document(first, lines, name)]
        for row in _checked(items, name, check):
            yield row
        return
    if check is None or start is None:
        async for item in _by_line(first, lines, name, around):
            on_line(item[1])
            for row in _checked([item], name, check):
                yield row
        return
    async for item in _by_line(first, lines, name, around):
        _checked([item], name, check)
    os.lseek(fd, start, os.SEEK_SET)
    async for row in rows_of(fd, name, drained):
        yield row


def _check_first_line(first: Line, name: str) -> None:
    """Raise CliError if nothing that follows could make a document of this line. A pipe may not end for days."""
    number, text = first[0], first[1].strip()
    if text[0] not in "[{":
        if ":" not in text and text[0] not in "-#%?":
            raise _no_rows(name, first, "")
        return
    try:
        list(json_text.load_all(text))
    except json.JSONDecodeError as exc:
        if exc.pos < len(text):
            raise _not_json(f"{name}, line {number}", exc) from None
    except (ValueError, RecursionError):
        return  # reported with the whole document


def _whole_entry(text: str) -> Any:
    """Return a line of YAML as a map of one path, or None if it is anything else or may be continued."""
    may_be_folded = len(text) > _UNFOLDED_CHARS and len(text.split()) > 2 and text.rstrip()[-1] not in "\"']}"
    if may_be_folded or not _ENTRY.match(text) or _ANCHOR.search(text):
        return None
    try:
        return next(_yaml_rows(text), None)
    except _NoRows:
        return None


def _checked(items: Iterable[tuple[str, Any]], name: str, check: Check | None) -> list[Row]:
    """Return the rows in these items of a file, if all are valid. Raises CliError."""
    rows: list[Row] = []
    for where, item in items:
        if isinstance(item, dict) and "path" in item:
            rows.append((where, item))
        elif _is_by_path(item):
            if os.path.basename(name).startswith("secrets."):  # its host names look like paths
                raise usage(f"{name}: secrets do not belong in the tree, where they would be copied to every node")
            rows += [(f"{name}, {path}", {"path": path, "value": value}) for path, value in item.items()]
        elif not _is_row(item):
            raise usage(f"{where}: not a line of a dump (no path)")
    if check is not None:
        for row in rows:
            check(*row)
    return rows


def _is_row(row: Any) -> bool:
    return isinstance(row, dict) and ("path" in row or not _METADATA.isdisjoint(row))


def _is_by_path(row: Any) -> bool:
    """Return True for a map of paths to values. Each key needs a dot, or any YAML file would pass for one."""
    return isinstance(row, dict) and bool(row) and all("." in key for key in row)


def _is_json(text: str) -> bool:
    try:
        json.loads(text)
    except (ValueError, RecursionError):
        return False
    return True


async def _by_line(first: Line, lines: AsyncIterator[Line], name: str, around: str) -> AsyncIterator[tuple[str, Any]]:
    line: Line | None = first
    while line is not None:
        where, text = f"{name}, line {line[0]}", line[1].strip(around)
        try:
            if text:
                yield where, json_text.load_one(text)
        except json.JSONDecodeError as exc:
            raise _not_json(where, exc) from None
        except ValueError as exc:
            raise usage(f"{where}: {exc}") from None
        except RecursionError:
            raise usage(f"{where}: nested too deeply") from None
        line = await anext(lines, None)


async def _document(first: Line, lines: AsyncIterator[Line], name: str) -> AsyncIterator[tuple[str, Any]]:
    number, text = first
    parts, size, last = ["\n" * (number - 1), text], len(text), number
    async for number, text in lines:
        parts += ["\n" * (number - last), text]
        size, last = size + len(text), number
        if size > (MAX_DOCUMENT_CHARS if first[1].lstrip()[0] in "[{" else MAX_YAML_CHARS):
            raise usage(f"{name}: too large to read at once; export it with --format jsonl")
    try:
        for number, row in enumerate(_rows_in("".join(parts)), 1):
            yield f"{name}, item {number}", row
    except json.JSONDecodeError as exc:
        raise _not_json(f"{name}, line {exc.lineno}", exc) from None
    except ValueError as exc:
        raise usage(f"{name}: {exc}") from None
    except RecursionError:
        raise usage(f"{name}: nested too deeply") from None
    except _NoRows as exc:
        raise _no_rows(name, first, str(exc)) from None


def _not_json(where: str, exc: json.JSONDecodeError) -> CliError:
    return usage(f"{where}: not a line of a dump (not JSON: {json_text.problem_of(exc, exc.colno)})")


class _NoRows(Exception):
    """The text is not YAML rows. Carries the reason if it was apparently meant to be."""


def _rows_in(text: str) -> Iterator[Any]:
    """Parse a text into rows, flattening lists. Raises ValueError, RecursionError, _NoRows."""
    values = json_text.load_all(text) if text.lstrip()[0] in "[{" else _yaml_rows(text)
    for value in values:
        yield from value if isinstance(value, list) else [value]


def _yaml_rows(text: str) -> Iterator[Any]:
    """Parse only rows and maps of paths, since almost any text is valid YAML."""
    from kvnode.data.text.yaml_text import documents

    try:
        for value in documents(text):
            rows = value if isinstance(value, list) else [value]
            for row in rows:
                if not (_is_row(row) or _is_by_path(row)):
                    raise _NoRows(_why_no_row(row))
            yield value
    except (ValueError, RecursionError) as exc:
        raise _NoRows(f"not YAML: {exc}" if _YAML.match(text) else "") from None


def _why_no_row(row: Any) -> str:
    key = next((key for key in row if "." not in key), None) if isinstance(row, dict) else None
    if key is None:
        return ""
    return f"{key} is not a path such as home.attic; for house files and their rules, use kv apply"


def _no_rows(name: str, first: Line, why: str) -> CliError:
    why = why or "not JSON"
    if first[1].split()[0] == "PATH":
        why = "tables cannot be loaded; export with --format jsonl"
    return usage(f"{name}, line {first[0]}: not a line of a dump ({why})")
