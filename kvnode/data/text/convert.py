"""Streams of values in several formats: JSON, JSON Lines, YAML, MessagePack, CBOR, Python literals. Pure.

Each format carries any number of values, one after the other. Types that a format lacks (bytes in JSON, paths nearly
everywhere) are written as the tagged maps of :mod:`kvnode.codec.values`. CBOR (RFC 8949) has times and integers of
any size; a path is tag 39 (an identifier) around its elements. Python is read by :func:`ast.literal_eval`, so nothing
is run.
"""

from __future__ import annotations

import ast
import io
import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any, Final, NamedTuple

from kvnode.codec.values import from_json, pack, to_json, unpack
from kvnode.core.path import Path, PathError

from . import json_text
from .encodings import decode_text
from .yamlout import to_yaml

_CBOR_PATH: Final = 39


class ConvertError(ValueError):
    """Malformed input, or a value that the target format cannot represent. The one-line message has the location."""


class Form(NamedTuple):
    """A format: a reader for a stream of values and a writer for a single value."""

    read: Callable[[bytes], Iterator[Any]]
    write: Callable[[Any], bytes]
    text: bool = True


def convert(data: bytes, source: str, target: str, change: Callable[[Any], Any] = lambda value: value) -> bytes:
    """Convert the values in `data` to another format, passing each through `change`. Raises ConvertError."""
    out = []
    for number, value in enumerate(_numbered(FORMS[source].read(data)), 1):
        try:
            out.append(FORMS[target].write(change(value)))
        except ValueError as err:
            raise ConvertError(f"value {number}: {err}") from None
    return b"".join(out)


def _numbered(values: Iterator[Any]) -> Iterator[Any]:
    """Yield the values, adding the value's number to any format error."""
    number = 1
    while True:
        try:
            value = next(values)
            pack(value)
        except StopIteration:
            return
        except (ValueError, SyntaxError, TypeError, RecursionError) as err:
            what = str(err) or type(err).__name__
            raise ConvertError(f"value {number}: {' '.join(what.split())}") from None
        yield value
        number += 1


# -- formats -------------------------------------------------------------------------------------------------


def _read_json(data: bytes) -> Iterator[Any]:
    yield from map(from_json, json_text.load_all(decode_text(data)))


def _write_json(value: Any) -> bytes:
    return json.dumps(to_json(value), ensure_ascii=False, indent=2).encode() + b"\n"


def _write_json_line(value: Any) -> bytes:
    return json.dumps(to_json(value), ensure_ascii=False).encode() + b"\n"


def _read_yaml(data: bytes) -> Iterator[Any]:
    from . import yaml_text

    yield from yaml_text.load_all(decode_text(data))


def _write_yaml(value: Any) -> bytes:
    return f"---\n{to_yaml(to_json(value))}\n".encode()


def _read_msgpack(data: bytes) -> Iterator[Any]:
    import msgpack

    unpacker = msgpack.Unpacker(max_buffer_size=max(len(data), 1))
    unpacker.feed(data)
    start = 0
    while start < len(data):
        try:
            unpacker.skip()
        except msgpack.OutOfData:
            raise ConvertError(f"the input is truncated; the last value begins at byte {start}") from None
        end = unpacker.tell()
        yield unpack(data[start:end])
        start = end


def _read_cbor(data: bytes) -> Iterator[Any]:
    import cbor2

    stream = io.BytesIO(data)
    while (start := stream.tell()) < len(data):
        try:
            yield _from_cbor(cbor2.load(stream))
        except (cbor2.CBORDecodeError, PathError) as err:
            raise ConvertError(f"byte {start}: {err}") from None


def _from_cbor(value: Any) -> Any:
    from cbor2 import CBORTag

    if isinstance(value, CBORTag):
        if value.tag != _CBOR_PATH:
            raise ConvertError(f"tag {value.tag} is not supported")
        return Path(value.value)
    if isinstance(value, Mapping):
        return {k: _from_cbor(v) for k, v in value.items()}
    return [_from_cbor(v) for v in value] if isinstance(value, (list, tuple)) else value


def _write_cbor(value: Any) -> bytes:
    import cbor2

    return bytes(cbor2.dumps(_to_cbor(value)))


def _to_cbor(value: Any) -> Any:
    from cbor2 import CBORTag

    if isinstance(value, Path):
        return CBORTag(_CBOR_PATH, list(value))
    if isinstance(value, dict):
        return {k: _to_cbor(v) for k, v in value.items()}
    return [_to_cbor(v) for v in value] if isinstance(value, (list, tuple)) else value


def _read_python(data: bytes) -> Iterator[Any]:
    for statement in ast.parse(decode_text(data)).body:
        if not isinstance(statement, ast.Expr):
            raise ConvertError(f"line {statement.lineno}: only literals are supported")
        yield _from_python(ast.literal_eval(statement.value))


def _from_python(value: Any) -> Any:
    if isinstance(value, dict) and all(isinstance(k, str) for k in value):
        return from_json({k: to_json(_from_python(v)) for k, v in value.items()})
    if isinstance(value, dict):
        return {k: _from_python(v) for k, v in value.items()}
    return [_from_python(v) for v in value] if isinstance(value, (list, tuple)) else value


def _write_python(value: Any) -> bytes:
    return f"{_literal(value)!r}\n".encode()


def _literal(value: Any) -> Any:
    if isinstance(value, (Path, datetime)) or (isinstance(value, float) and value - value != 0):
        return to_json(value)
    if isinstance(value, dict):
        return {k: _literal(v) for k, v in value.items()}
    return [_literal(v) for v in value] if isinstance(value, list) else value


FORMS: Final[Mapping[str, Form]] = {
    "json": Form(_read_json, _write_json),
    "jsonl": Form(_read_json, _write_json_line),
    "yaml": Form(_read_yaml, _write_yaml),
    "msgpack": Form(_read_msgpack, pack, text=False),
    "cbor": Form(_read_cbor, _write_cbor, text=False),
    "python": Form(_read_python, _write_python),
}
"""The formats by name."""


# -- prefix compression of paths -------------------------------------------------------------------------------


class Shorten:
    """A filter that strips from each map's `path` (a list or a path) the prefix shared with the previous path.

    `depth` is the length of that prefix.
    """

    def __init__(self) -> None:
        self._last: tuple[Any, ...] = ()

    def __call__(self, record: Any) -> Any:
        """Shorten a record's path. Other values pass through unchanged."""
        whole = _path_of(record)
        if whole is None:
            return record
        depth = sum(1 for _ in _shared(whole, self._last))
        self._last = whole
        return {**record, "path": list(whole[depth:]), "depth": depth}


class Lengthen:
    """The inverse of :class:`Shorten`. Raises ConvertError for an invalid depth."""

    def __init__(self) -> None:
        self._last: tuple[Any, ...] = ()

    def __call__(self, record: Any) -> Any:
        """Expand a record's path. Other values pass through unchanged."""
        rest = _path_of(record)
        if rest is None or "depth" not in record:
            return record
        depth = record["depth"]
        if not isinstance(depth, int) or not 0 <= depth <= len(self._last):
            raise ConvertError(f"depth {depth!r} is invalid: the previous path has {len(self._last)} elements")
        self._last = (*self._last[:depth], *rest)
        return {k: v for k, v in record.items() if k != "depth"} | {"path": list(self._last)}


def _path_of(record: Any) -> tuple[Any, ...] | None:
    path = record.get("path") if isinstance(record, dict) else None
    return tuple(path) if isinstance(path, (list, tuple)) else None


def _shared(a: Iterable[Any], b: Iterable[Any]) -> Iterator[Any]:
    for x, y in zip(a, b, strict=False):
        if x != y:
            return
        yield x
