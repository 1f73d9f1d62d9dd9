"""Paths: tuples of text and integers, their text form, their sort key, and patterns over them.

A path names one entry. Its text form is dotted, with a colon as escape:

======  ==========================================
text    meaning
======  ==========================================
``:``   the root (the whole path)
``:.``  a dot inside an element
``::``  a colon inside an element
``:_``  a space inside an element
``:e``  the empty text element (the whole element)
``:42`` the integer 42 (the whole element)
``:x1f``  the integer 31, written in hex (the whole element)
``:u0007``  the character U+0007, four hex digits
======  ==========================================

Examples are ``home.attic.temp`` and ``knx.:1.:2.:3``. The *key* of a path is a byte string with two properties that the
ordered tree relies on: keys sort like paths (integers before text), and a path is below another if and only if its key
starts with the other's key.

Unicode can spell some text in several ways: ``é`` is either one character or an ``e`` and an accent, depending on the
keyboard and the system. :func:`typed` therefore normalises user input to the composed form (NFC). An element stored in
another spelling is distinct. Its text form escapes non-ASCII characters, which makes the difference visible and the
element addressable.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum
from functools import lru_cache
from typing import Any, Final
from unicodedata import normalize

Element = str | int

MAX_ELEMENTS: Final = 64
MAX_KEY_BYTES: Final = 2048
MAX_TEXT: Final = 8 * MAX_KEY_BYTES
"""An upper bound on the length of a path's text form, including escapes."""
_INT_BIAS: Final = 1 << 63
_TAG_INT: Final = 1
_TAG_STR: Final = 2
_NUL: Final = b"\0"
_TEXT: Final = b"\x02"
_join: Final = "\0\x02".join

_ESCAPES: Final = {".": ":.", ":": "::", " ": ":_"}
_UNESCAPES: Final = {".": ".", ":": ":", "_": " ", "+": "+", "#": "#"}
_BASIC: Final = re.compile("[^\U00010000-\U0010ffff]+")
"""The Basic Multilingual Plane. Only these characters can be escaped, so only they are normalised."""
_INTEGER: Final = re.compile(r":(-?[0-9]{1,19})\Z")
_HEX: Final = re.compile(r":x(-?[0-9a-fA-F]{1,16})\Z")


class PathError(ValueError):
    """An invalid path text or tuple. The message describes the problem and its position."""


class Path(tuple[Element, ...]):
    """A path: a tuple of ``str`` and ``int`` elements; the empty one is the root.

    ``Path(("home", 3))`` checks its elements; ``Path.parse("home.:3")`` reads the text form and ``str()`` gives
    it back. Raises :class:`PathError`.
    """

    __slots__ = ()

    def __new__(cls, elements: Iterable[Element] = ()) -> Path:
        """Validate the elements. An existing Path is accepted as is."""
        if isinstance(elements, Path):
            return elements
        if isinstance(elements, (str, bytes)):
            raise PathError("a path is built from its elements; use Path.parse() for the text form")
        self = tuple.__new__(cls, elements)
        _check(self)
        return self

    @classmethod
    def parse(cls, text: str) -> Path:
        """Parse the text form."""
        if ":" not in text:  # the common case: no escapes
            elements = text.split(".")
            if "" not in elements:
                checked_key(elements)
                return tuple.__new__(cls, elements)
        return cls(_parse_element(e, text) for e in _split(text))

    def __str__(self) -> str:
        return ".".join(map(_format_element, self)) if self else ":"

    def __repr__(self) -> str:
        return f"Path({str(self)!r})"

    def __truediv__(self, other: Element | Iterable[Element]) -> Path:
        """Append elements: ``path / "x"`` or ``path / ("x", 3)``."""
        more = (other,) if isinstance(other, (str, int)) else tuple(other)
        return Path((*self, *more))

    @property
    def parent(self) -> Path:
        """The path one level up; the root's parent is the root."""
        return tuple.__new__(Path, self[:-1])

    def is_below(self, other: tuple[Element, ...]) -> bool:
        """Return whether this path is `other` or lies below it."""
        return self[: len(other)] == other

    @property
    def key(self) -> bytes:
        """The sort key; see the module docstring."""
        return path_key(self)

    @classmethod
    def from_key(cls, key: bytes) -> Path:
        """Return the path that has this key."""
        if key.isascii() and len(key) <= MAX_KEY_BYTES:  # the common case: plain text only
            elements = key[1:-1].decode().split("\0\x02")
            is_text = key[:1] == _TEXT and key[-1:] == _NUL and key.count(_NUL) == len(elements)
            if is_text and len(elements) <= MAX_ELEMENTS:
                return tuple.__new__(cls, elements)
        return cls(_decode_key(key))


def _check(path: tuple[Element, ...]) -> None:
    if len(path) > MAX_ELEMENTS:
        raise PathError(f"a path has at most {MAX_ELEMENTS} elements, this one has {len(path)}")
    size = 0
    for element in path:
        if type(element) is int:
            if not -_INT_BIAS <= element < _INT_BIAS:
                raise PathError(f"the integer {element} does not fit 64 bits")
            size += 9
        elif type(element) is str:
            size += len(element) + 2 if element.isascii() and "\0" not in element else _check_text(element)
        else:
            raise PathError(f"a path element is text or an integer, not {type(element).__name__}")
    if size > MAX_KEY_BYTES:
        raise PathError(f"a path is at most {MAX_KEY_BYTES} bytes long, this one is {size}")


def _check_text(element: str) -> int:
    try:
        size = len(element.encode())
    except UnicodeEncodeError:
        raise PathError(f"the element {element!r} is not valid Unicode text") from None
    if "\0" in element:
        raise PathError(f"the element {element!r} contains a NUL character")
    return size + 2


ROOT: Final = Path()


def typed(text: str) -> str:
    """Normalise the Unicode spelling of a path or pattern entered by a user or program."""
    return text if text.isascii() else _BASIC.sub(lambda part: normalize("NFC", part[0]), text)


# -- text form -----------------------------------------------------------------------------------------------


def _split(text: str) -> list[str]:
    """Split at unescaped dots, keeping the escapes in each piece."""
    if text == ":":
        return []
    if not text:
        raise PathError("a path must not be empty; the root is written ':'")
    pieces: list[str] = []
    start = pos = 0
    while pos < len(text):
        if text[pos] == ":":
            pos += 2
        elif text[pos] == ".":
            pieces.append(text[start:pos])
            pos += 1
            start = pos
        else:
            pos += 1
    pieces.append(text[start:])
    return pieces


def _parse_element(piece: str, text: str) -> Element:
    if not piece:
        raise PathError(f"empty element in {text!r}; the empty text is written ':e'")
    if piece[0] == ":":
        if piece == ":e":
            return ""
        if found := _INTEGER.match(piece):
            return int(found[1])
        if found := _HEX.match(piece):
            return int(found[1], 16)
    return _unescape(piece, text) if ":" in piece else piece


def _unescape(piece: str, text: str) -> str:
    out: list[str] = []
    pos = 0
    while pos < len(piece):
        char = piece[pos]
        if char != ":":
            out.append(char)
            pos += 1
            continue
        code = piece[pos + 1 : pos + 2]
        if code in _UNESCAPES and code:
            out.append(_UNESCAPES[code])
            pos += 2
        elif code == "u" and re.fullmatch(r"[0-9a-fA-F]{4}", piece[pos + 2 : pos + 6]):
            out.append(chr(int(piece[pos + 2 : pos + 6], 16)))
            pos += 6
        else:
            raise PathError(f"unknown escape ':{code}' in {text!r}; a colon itself is written '::'")
    return "".join(out)


@lru_cache(maxsize=1024)
def _format_element(element: Element) -> str:
    if isinstance(element, int):
        return f":{element}"
    if not element:
        return ":e"
    usual = element.isascii() or typed(element) == element
    if usual and element.isprintable() and _ESCAPES.keys().isdisjoint(element):
        return element
    return "".join(_ESCAPES.get(char) or _format_char(char, usual) for char in element)


def _format_char(char: str, usual: bool) -> str:
    """Escape a character if necessary. `usual` means that the element is normalised as by :func:`typed`."""
    if ord(char) > 0xFFFF or (char.isprintable() and (usual or char.isascii())):
        return char
    return f":u{ord(char):04x}"


# -- keys ----------------------------------------------------------------------------------------------------


def path_key(path: tuple[Element, ...]) -> bytes:
    """Return the order-preserving key of a path; see the module docstring."""
    try:
        text = _join(path)  # type: ignore[arg-type]  # a TypeError, if one of the elements is an integer
    except TypeError:
        return _mixed_key(path)
    return f"\x02{text}\0".encode() if path else b""


def checked_key(path: Sequence[Element]) -> bytes:
    """Return the key for elements from external input. Raises :class:`PathError` if they are not a valid path."""
    try:
        key = f"\x02{_join(path)}\0".encode()  # type: ignore[arg-type]  # as above
    except (TypeError, UnicodeEncodeError):
        return Path(path).key
    if key.count(0) == len(path) <= MAX_ELEMENTS and len(key) <= MAX_KEY_BYTES:
        return key  # text only, and no NUL besides those that end the elements
    return Path(path).key  # raises a specific error, unless this is the root


def _mixed_key(path: tuple[Element, ...]) -> bytes:
    parts: list[bytes] = []
    for element in path:
        if isinstance(element, str):
            parts.append(b"\x02" + element.encode() + b"\x00")
        else:
            parts.append(b"\x01" + (element + _INT_BIAS).to_bytes(8, "big"))
    return b"".join(parts)


def key_range_end(key: bytes) -> bytes:
    """Return an upper bound for all keys at or below this key's path, using a byte higher than any tag."""
    return key + b"\xff"


def element_key(element: Element) -> bytes:
    """Encode an element as it appears in the result of :func:`key_elements`."""
    key = path_key((element,))
    return key[:-1] if key[0] == _TAG_STR else key


def key_elements(key: bytes) -> list[bytes]:
    """Split a path's key into its elements without decoding them."""
    if b"\x01" not in key:  # the common case: text only
        return key.split(_NUL)[:-1]
    out: list[bytes] = []
    at = 0
    while at < len(key):
        end = at + 9 if key[at] == _TAG_INT else key.index(0, at)
        out.append(key[at:end])
        at = end if key[at] == _TAG_INT else end + 1
    return out


def ancestor_key(key: bytes, levels: int) -> bytes:
    """Return the key of a path's first `levels` elements, or the key itself if it has no more."""
    at = 0
    while levels > 0 and at < len(key):
        at = at + 9 if key[at] == _TAG_INT else key.index(0, at) + 1
        levels -= 1
    return key[:at]


def prefix_keys(key: bytes) -> Iterator[bytes]:
    """Yield the keys of the root, of each ancestor, and of the path itself. `key` may also be the bound of a range."""
    at = 0
    yield b""
    while at < len(key):
        at = at + 9 if key[at] == _TAG_INT else key.find(0, at) + 1
        if not at:
            return
        yield key[:at]


def _decode_key(key: bytes) -> Iterator[Element]:
    pos = 0
    while pos < len(key):
        if key[pos] == _TAG_INT and len(key) >= pos + 9:
            yield int.from_bytes(key[pos + 1 : pos + 9], "big") - _INT_BIAS
            pos += 9
        elif key[pos] == _TAG_STR and (end := key.find(0, pos)) > 0:
            yield _decode_text(key[pos + 1 : end])
            pos = end + 1
        else:
            raise PathError(f"{key.hex()} is not a path key")


def _decode_text(text: bytes) -> str:
    try:
        return text.decode()
    except UnicodeDecodeError:
        raise PathError(f"{text.hex()} is not the text of a path key") from None


# -- patterns ------------------------------------------------------------------------------------------------


class Pattern:
    """A path with wildcards: the element ``+`` matches one level, and ``#`` matches zero or more.

    The text form is a path's; a literal plus or hash is written ``:+`` or ``:#``. Patterns are values: equal
    text, equal pattern.
    """

    __slots__ = ("elements", "fixed", "key", "many", "prefix", "text")

    def __init__(self, text: str) -> None:
        self.text: Final = text
        if len(text) > MAX_TEXT:
            raise PathError(f"a pattern is at most {MAX_TEXT} characters long, this one is {len(text)}")
        pieces = _split(text) if ":" in text or not text else text.split(".")
        elements: tuple[_PatternElement, ...] = tuple(pieces)
        wild: list[int] = []
        if ":" in text or "+" in text or "#" in text or "" in pieces:  # otherwise a plain path without escapes
            elements = tuple([_pattern_element(piece, text) for piece in pieces])
            wild = [at for at, element in enumerate(elements) if isinstance(element, Wildcard)]
        self.elements: Final = elements
        """The literal elements and wildcards."""
        self.fixed: Final = len(elements) - len(wild)
        """The number of literal elements. A pattern with more is more specific."""
        self.many: Final = sum([elements[at] is _MANY for at in wild])
        if self.many > 4:
            raise PathError(f"{text!r} has more than four '#'")
        before: Any = elements[: wild[0]] if wild else elements
        self.key: Final = checked_key(before)
        """The key of `prefix`."""
        self.prefix: Final[Path] = tuple.__new__(Path, before)
        """The longest path that every match is at or below."""

    @classmethod
    def below(cls, path: tuple[Element, ...]) -> Pattern:
        """Return the pattern that matches `path` and everything below it."""
        return cls(f"{_literal(path)}.#" if path else "#")

    @classmethod
    def exact(cls, path: tuple[Element, ...]) -> Pattern:
        """Return the pattern that matches only `path`."""
        return cls(_literal(path) if path else ":")

    def matches(self, path: tuple[Element, ...]) -> bool:
        """Return whether the whole of `path` matches."""
        if not self.many:
            return len(path) == len(self.elements) and all(map(_fits, self.elements, path))
        if self.many == 1 and self.elements[-1] is _MANY:  # the usual form of rights and views
            return len(path) >= len(self.elements) - 1 and all(map(_fits, self.elements[:-1], path))
        return _match(self.elements, path)

    @property
    def is_exact(self) -> bool:
        """True if the pattern matches exactly one path."""
        return self.fixed == len(self.elements)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Pattern) and self.elements == other.elements

    def __hash__(self) -> int:
        return hash(self.elements)

    def __repr__(self) -> str:
        return f"Pattern({self.text!r})"


class Wildcard(Enum):
    """The wildcard elements. They are enum members so that copying a pattern preserves their identity."""

    ONE = "+"
    MANY = "#"


_ONE: Final = Wildcard.ONE
_MANY: Final = Wildcard.MANY
_PatternElement = str | int | Wildcard


def _literal(path: tuple[Element, ...]) -> str:
    return ".".join(f":{e}" if e in ("+", "#") else _format_element(e) for e in path)


def _pattern_element(piece: str, text: str) -> _PatternElement:
    if piece == "+":
        return _ONE
    if piece == "#":
        return _MANY
    return _parse_element(piece, text)


def _fits(want: _PatternElement, have: Element) -> bool:
    return want is _ONE or want == have


def _match(pattern: tuple[_PatternElement, ...], path: tuple[Element, ...]) -> bool:
    """Match a pattern with ``#`` by advancing a set of positions element by element, in time linear in the path."""
    reached = _skip_many(pattern, {0})
    for element in path:
        step: set[int] = set()
        for at in reached:
            if at == len(pattern):
                continue
            if pattern[at] is _MANY:
                step.add(at)
            elif _fits(pattern[at], element):
                step.add(at + 1)
        reached = _skip_many(pattern, step)
    return len(pattern) in reached


def _skip_many(pattern: tuple[_PatternElement, ...], reached: set[int]) -> set[int]:
    out = set(reached)
    for at in sorted(reached):
        while at < len(pattern) and pattern[at] is _MANY:
            at += 1
            out.add(at)
    return out


@lru_cache(maxsize=1024)
def pattern(text: str) -> Pattern:
    """Return the cached :class:`Pattern` for `text`."""
    return Pattern(text)
