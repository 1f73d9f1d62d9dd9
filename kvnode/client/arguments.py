"""Converts callers' arguments to their wire form. An invalid argument raises Refused before anything is sent."""

from __future__ import annotations

import math
from collections.abc import Iterable
from datetime import datetime
from functools import lru_cache
from typing import Any

from kvnode.codec import client_messages as p
from kvnode.codec.values import ValueCodecError, ValueTypeError, pack
from kvnode.core.path import Path, PathError, Pattern, typed
from kvnode.core.ticks import Dot
from kvnode.data.text.wildcards import star_advice
from kvnode.transport.address import Address, parse_address

from .advice import warn_once
from .errors import refused
from .items import Absent, AnyPath, Del, Put, Reading
from .records import plain
from .streams import Scope

Expect = Reading | Iterable[Dot] | Absent | None
"""The condition of a compare-and-set: a reading or its dots, ABSENT for no value, or None for no condition."""

Patterns = Iterable[AnyPath | Pattern] | Path | Pattern | str
"""One or more patterns. Strings and Pattern objects may contain wildcards; a Path matches only itself."""


def address_of(text: str) -> Address:
    """Parse an address."""
    try:
        return parse_address(text)
    except ValueError as err:
        raise refused("bad_address", str(err)) from None


@lru_cache(maxsize=4096)
def _parsed(text: str) -> Path:
    try:
        return Path.parse(typed(text))
    except PathError as err:
        raise refused("bad_path", str(err)) from None


def path_of(path: AnyPath) -> Path:
    """Convert any accepted form of a path to a Path."""
    if isinstance(path, Path):
        return path
    return _parsed(path) if isinstance(path, str) else _from_elements(path)


def _from_elements(elements: object) -> Path:
    if not isinstance(elements, (tuple, list)):
        examples = '"home.attic" or ("home", "attic")'
        raise refused("bad_path", f"a path is a text or a tuple, such as {examples}, not {type(elements).__name__}")
    try:
        return Path(elements)
    except PathError as err:
        raise refused("bad_path", str(err)) from None


def key_of(path: AnyPath) -> bytes:
    """Return the key of a path."""
    return _key_of(path if isinstance(path, (str, Path)) else path_of(path))


@lru_cache(maxsize=4096)
def _key_of(path: Path | str) -> bytes:
    return path_of(path).key


def scope_of(path: AnyPath, pattern: Pattern | str | None, depth: int | None) -> Scope:
    """Build the scope of a stream."""
    if isinstance(pattern, str):
        try:
            pattern = _pattern_of(pattern)
        except PathError as err:
            raise refused("bad_path", str(err)) from None
    return Scope(path_of(path), None if pattern is None else pattern.text, depth)


def patterns_of(patterns: Patterns) -> list[Pattern]:
    """Convert patterns from any accepted form."""
    if isinstance(patterns, (Path, Pattern, str)):
        patterns = [patterns]
    try:
        return [_pattern_of(pattern) for pattern in patterns]
    except PathError as err:
        raise refused("bad_path", str(err)) from None


def _pattern_of(pattern: AnyPath | Pattern) -> Pattern:
    if isinstance(pattern, str):
        if advice := star_advice(pattern):
            warn_once(advice)
        return Pattern(typed(pattern))
    return pattern if isinstance(pattern, Pattern) else Pattern.exact(path_of(pattern))


def packed(value: Any) -> bytes:
    """Encode a value, which may have dataclasses and structs in it."""
    try:
        try:
            return pack(value)
        except ValueTypeError:
            return pack(plain(value))
    except ValueCodecError as err:
        raise refused("bad_value", str(err)) from None


def expected(expect: Expect) -> frozenset[Dot] | Absent | None:
    """Return the live dots that a write expects."""
    if isinstance(expect, Reading):
        return expect.dots
    return expect if expect is None or isinstance(expect, Absent) else frozenset(expect)


def milliseconds(when: datetime | None) -> int | None:
    """Convert an expiry time to milliseconds since 1970 UTC."""
    if when is None:
        return None
    if when.tzinfo is None:
        raise refused("bad_value", "the expiry time has no time zone")
    return int(when.timestamp() * 1000)


def op_of(write: Put | Del) -> p.Op:
    """Convert a write to its wire form."""
    path = path_of(write.path)
    expect = None if write.expect is None else _dots(write.expect)
    if isinstance(write, Del):
        return p.Op(path, None, expect)
    return p.Op(path, packed(write.value), expect, write.expiry, _ttl_ms(write), write.if_changed, not write.raw)


def _ttl_ms(write: Put) -> int | None:
    if write.ttl is None:
        return write.ttl_ms
    if write.ttl_ms is not None:
        raise refused("bad_value", "ttl and ttl_ms cannot be combined")
    if not math.isfinite(write.ttl):
        raise refused("bad_value", f"ttl is a number of seconds, such as 30, not {write.ttl}")
    return max(int(write.ttl * 1000), 1)


def _dots(expect: Reading | frozenset[Dot] | Absent) -> tuple[Dot, ...]:
    if isinstance(expect, Reading):
        expect = expect.dots
    return () if isinstance(expect, Absent) else tuple(sorted(expect))
