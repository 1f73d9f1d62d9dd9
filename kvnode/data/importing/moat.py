"""The saved state of moat-kv, read and mapped to our tree. Pure.

Such a file is a stream of MessagePack maps. Those with `nodes`, `known` or `deleted` are its replication state, which
is irrelevant here. The others are entries::

    {"path": [...], "depth": N, "value": ..., "chain": {"node": ..., "tick": ..., "prev": ...}, "tock": N}

`depth` is the number of leading elements of the previous path to prepend to `path`. Without it, the path is absolute
and does not become the previous path. A log of changes has the chain's fields in the map itself. An entry without
`value` is deleted. Several entries of one path occur in logs: the greatest `tock` wins, as in moat-kv. Two Unicode
spellings of a name are one path here.

The subtree below the path element ``null`` is internal to moat-kv: types, codecs, users, running code. It is imported
to ``@.moat``, where nothing acts upon it; users' credentials are left out, since their hashes could be replayed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from io import BufferedIOBase
from ipaddress import IPv6Address
from typing import Any, Final, NamedTuple

from kvnode.codec.values import ValueCodecError, pack
from kvnode.core.path import Path, PathError, typed

HIDDEN: Final = ("@", "moat")
"""The destination of moat-kv's hidden tree."""
AGENTS: Final = (".moat", "kv")
"""The subtree in which moat-kv's agents keep their configuration."""
AGENT_TREES: Final = (AGENTS, (".distkv",))
"""That subtree, and the one from the time when moat-kv was called DistKV."""
SECRET: Final = frozenset({"auth"})
"""The parts of the hidden tree that are not imported."""
MAX_BUFFER_BYTES: Final = 64 << 20
"""The maximum size of one record."""
_STATE: Final = frozenset({"nodes", "known", "deleted", "remote_missing", "node"})


class MoatError(Exception):
    """The file is truncated or not from moat-kv. The one-line message includes the location."""


class Skipped(NamedTuple):
    """An entry that could not be mapped, with its original path and the reason."""

    path: str
    why: str


@dataclass(slots=True)
class MoatState:
    """The contents of a file: values by path, and an account of the remaining entries."""

    values: dict[Path, Any] = field(default_factory=dict)
    skipped: list[Skipped] = field(default_factory=list)
    deleted: int = 0
    states: int = 0
    cut_at: int | None = None
    """The offset of the incomplete last record, if the file is truncated."""

    def hidden(self) -> int:
        """Count the values that come from the hidden tree."""
        return sum(path[: len(HIDDEN)] == HIDDEN for path in self.values)


# -- the file ------------------------------------------------------------------------------------------------


def read_state(file: BufferedIOBase) -> MoatState:
    """Read a whole file. Raises MoatError, or OSError if reading fails."""
    state = MoatState()
    tocks: dict[Path, int] = {}
    last: tuple[Any, ...] = ()
    for record in _records(file, state):
        if "path" not in record:
            state.states += bool(_STATE & record.keys())
            continue
        whole, last = _whole_path(record, last)
        _take(state, tocks, whole, record)
    return state


def _records(file: BufferedIOBase, state: MoatState) -> Iterator[Mapping[Any, Any]]:
    """Yield the maps in the stream, and record where it is truncated."""
    import msgpack

    unpacker = msgpack.Unpacker(
        file, ext_hook=_extension, timestamp=3, strict_map_key=False, max_buffer_size=MAX_BUFFER_BYTES
    )
    while True:
        at = unpacker.tell()
        try:
            record = unpacker.unpack()
        except msgpack.OutOfData:
            if file.tell() > at:
                state.cut_at = at
            return
        except (ValueError, TypeError, msgpack.UnpackException, RecursionError) as err:
            raise MoatError(f"byte {at}: not a moat-kv record ({str(err) or type(err).__name__})") from None
        if not isinstance(record, dict):
            raise MoatError(f"byte {at}: not a moat-kv record (expected a map, got {type(record).__name__})")
        yield record


def _whole_path(record: Mapping[Any, Any], last: tuple[Any, ...]) -> tuple[tuple[Any, ...], tuple[Any, ...]]:
    """Return a record's full path, and the path that the next record's `depth` refers to."""
    rest, depth = record["path"], record.get("depth")
    if isinstance(rest, _Foreign):
        rest = rest.elements
    if not isinstance(rest, (list, tuple)):
        raise MoatError(f"a path must be a list of elements, not {type(rest).__name__}")
    if depth is None:
        return tuple(rest), last
    if not isinstance(depth, int) or not 0 <= depth <= len(last):
        raise MoatError(f"depth {depth!r} is invalid: the previous path has {len(last)} elements")
    whole = (*last[:depth], *rest)
    return whole, whole


# -- entries -------------------------------------------------------------------------------------------------


def _take(state: MoatState, tocks: dict[Path, int], whole: tuple[Any, ...], record: Mapping[Any, Any]) -> None:
    """Convert one entry, or record why it was skipped."""
    value = record.get("value", record.get("new_value", _ABSENT))
    try:
        where = _path(whole)
        mapped = _ABSENT if value is _ABSENT else _value(value)
    except (_UnmappableError, PathError, ValueCodecError) as err:
        if value is not _ABSENT:
            state.skipped.append(Skipped(_shown(whole), str(err)))
        return
    tock = record.get("tock")
    tock = tock if isinstance(tock, int) else 0
    if tock < tocks.get(where, tock):
        return
    tocks[where] = tock
    if mapped is _ABSENT:
        state.deleted += 1
        state.values.pop(where, None)
        return
    state.values[where] = mapped


class _UnmappableError(Exception):
    """Data from moat-kv has no equivalent in kvnode."""


_ABSENT: Final = object()


def _path(whole: tuple[Any, ...]) -> Path:
    if not whole:
        raise _UnmappableError("the root cannot hold a value")
    is_net = whole[:-4] in AGENT_TREES and whole[-4:-2] == ("inventory", "net")
    if is_net and isinstance(whole[-1], bytes) and len(whole[-1]) == 16:
        whole = (*whole[:-1], str(IPv6Address(whole[-1])))
    if whole[0] is not None:
        if whole[0] == "@":
            raise _UnmappableError("'@' is reserved for the system tree; rename it in moat-kv first")
        return Path(_element(e) for e in whole)
    if len(whole) > 1 and whole[1] in SECRET:
        raise _UnmappableError("users and their credentials are not imported")
    return Path((*HIDDEN, *(_element(e) for e in whole[1:])))


def _element(element: Any) -> str | int:
    if isinstance(element, bool) or not isinstance(element, (str, int)):
        kind = "null" if element is None else type(element).__name__
        raise _UnmappableError(f"a path element must be text or an integer, not {kind}: {element!r}")
    return typed(element) if isinstance(element, str) else element


def _value(value: Any) -> Any:
    """Convert a value, and validate the result by packing it."""
    plain = _plain(value)
    pack(plain)
    return plain


def _plain(value: Any) -> Any:
    if isinstance(value, _Foreign):
        if value.code == _PATH or value.code == _MARKED_PATH:
            return Path(_element(e) for e in value.elements)
        raise _UnmappableError(f"it holds an object that only moat-kv's Python can read (extension type {value.code})")
    if isinstance(value, dict):
        return {_map_key(k): _plain(v) for k, v in value.items()}
    if isinstance(value, (list, tuple)):
        return [_plain(v) for v in value]
    if isinstance(value, datetime):
        return value.astimezone(UTC)
    return value


def _map_key(key: Any) -> str | int:
    if isinstance(key, bool) or not isinstance(key, (str, int)):
        raise _UnmappableError(f"map keys must be text or integers, not {type(key).__name__}: {key!r}")
    return key


def _shown(whole: Iterable[Any]) -> str:
    """Format a path for display, even if it is not valid in kvnode."""
    try:
        return str(Path(whole))
    except PathError:
        return ".".join("null" if e is None else str(e) for e in whole)


# -- extension types -----------------------------------------------------------------------------------------

_BIG_INT: Final = 2
_PATH: Final = 3
_MARKED_PATH: Final = 6


@dataclass(frozen=True, slots=True)
class _Foreign:
    """An extension object: a path (`elements`), or one with no equivalent. Hashable, as it may be a map's key."""

    code: int
    elements: tuple[Any, ...] = ()


def _extension(code: int, data: bytes) -> Any:
    """Decode an extension type.

    Big integers are raw unsigned bytes. A path is its packed elements in sequence, preceded by its mark if it has one.
    """
    import msgpack

    if code == _BIG_INT:
        return int.from_bytes(data, "big")
    if code not in (_PATH, _MARKED_PATH):
        return _Foreign(code)
    unpacker = msgpack.Unpacker(ext_hook=_extension, timestamp=3, strict_map_key=False)
    unpacker.feed(data)
    elements = tuple(unpacker)
    return _Foreign(code, elements[1:] if code == _MARKED_PATH else elements)
