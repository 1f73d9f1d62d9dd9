"""Parses a YAML file into plain values whose maps remember where their keys are. Pure.

Scalars mean the same as in :mod:`kvnode.data.text.yaml_text`, except that keys and times are always text. That module's
parser takes ten seconds for a large house, so this one builds on the events of libyaml.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

import yaml

from kvhouse.errors import Invalid, Where
from kvnode.data.text.encodings import encoding_of
from kvnode.data.text.scalars import ScalarError, plain_scalar

MAX_BYTES: Final = 16 << 20
MAX_DEPTH: Final = 40
MAX_ALIASED: Final = 1_000_000
"""Aliases may repeat this many items in all. Without a limit, a few lines could expand to any size."""
MERGE: Final = "<<"
LOADER: Final = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
_TEXT_TAGS: Final = ("!", "tag:yaml.org,2002:str")


class Map(dict[str, Any]):
    """A map with the line of each key."""

    __slots__ = ("lines",)

    def __init__(self) -> None:
        self.lines: dict[str, int] = {}


def decoded(file: str, data: bytes) -> str:
    """Decode a file, which may start with a byte-order mark. Raises Invalid."""
    if len(data) > MAX_BYTES:
        raise Invalid([f"{file}: the file is larger than {MAX_BYTES >> 20} MiB; split it"])
    try:
        return data.decode(encoding_of(data))
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise Invalid([Where(file, line).says("this is not UTF-8; save the file with that encoding")]) from None


def events(text: str) -> Iterator[Any]:
    """Yield the parser's events, which carry their positions in the text."""
    loader = LOADER(text)
    try:
        yield from iter(loader.get_event, None)
    finally:
        loader.dispose()


def parse(file: str, text: str) -> list[Any]:
    """Return the documents of a file. Raises Invalid, whose message never quotes a value."""
    builder = _Builder(file, events(text))
    try:
        return builder.documents()
    except yaml.MarkedYAMLError as error:
        line = (error.problem_mark or error.context_mark).line
        source = [*text.splitlines(), "", ""][line]
        why = f"not valid YAML: {error.problem}"
        if "\t" in source[: len(source) - len(source.lstrip())]:
            why = "the line is indented with a tab; YAML allows only spaces"
        elif source.lstrip().startswith("@"):
            why = "put a key that starts with @ in quotes"
        elif error.context_mark is not None and error.context_mark.line != line:
            why += f", {error.context} that starts in line {error.context_mark.line + 1}"
        raise Invalid([Where(file, line + 1).says(why)]) from None
    except yaml.reader.ReaderError as error:
        line = text.encode().count(b"\n", 0, error.position) + 1
        raise Invalid([Where(file, line).says(f"not valid YAML: {error.reason}")]) from None


def _scalar(event: Any) -> Any:
    if event.style:
        return event.value
    value = plain_scalar(event.value)
    if event.tag == "!" and isinstance(value, str):
        return f"! {value}"  # YAML takes the negation for a tag, which a text has no need of
    return event.value if event.tag else value


class _Builder:
    """Builds values from events."""

    def __init__(self, file: str, stream: Iterator[Any]) -> None:
        self._file: Final = file
        self._stream: Final = stream
        self._anchors: Final[dict[str, tuple[Any, int]]] = {}
        self._items = 0
        self._aliased = 0

    def documents(self) -> list[Any]:
        starts = (event for event in self._stream if isinstance(event, yaml.DocumentStartEvent))
        return [self._value(next(self._stream), 0) for _ in starts]

    def _invalid(self, event: Any, message: str, key: str = "") -> Invalid:
        return Invalid([Where(self._file, event.start_mark.line + 1, key).says(message)])

    def _value(self, event: Any, depth: int) -> Any:
        sort, before = type(event), self._items
        self._items += 1
        if sort is yaml.AliasEvent:
            return self._alias(event)
        if event.tag is not None and event.tag not in _TEXT_TAGS:
            advice = "all *.yaml files are merged anyway"
            if sort is yaml.ScalarEvent and event.value.partition(" ")[0] in ("", "and", "or", "&&", "||"):
                advice = f"to negate it, write not {event.tag[1:]}"
            raise self._invalid(event, f"the tag {event.tag} is not supported; {advice}")
        if sort is yaml.ScalarEvent:
            try:
                value: Any = _scalar(event)
            except ScalarError as error:
                raise self._invalid(event, str(error)) from None
        elif depth > MAX_DEPTH:
            raise self._invalid(event, f"nested more than {MAX_DEPTH} levels deep")
        elif sort is yaml.MappingStartEvent:
            value = self._map(depth + 1)
        else:
            value = []
            while type(inner := next(self._stream)) is not yaml.SequenceEndEvent:
                value.append(self._value(inner, depth + 1))
        if event.anchor is not None:
            self._anchors[event.anchor] = value, self._items - before
        return value

    def _alias(self, event: Any) -> Any:
        if event.anchor not in self._anchors:
            raise self._invalid(event, f"no complete anchor &{event.anchor} precedes this alias")
        value, size = self._anchors[event.anchor]
        self._items += size
        self._aliased += size
        if self._aliased > MAX_ALIASED:
            raise self._invalid(event, f"aliases repeat more than {MAX_ALIASED} items")
        return value

    def _map(self, depth: int) -> Map:
        found = Map()
        while type(event := next(self._stream)) is not yaml.MappingEndEvent:
            if type(event) is not yaml.ScalarEvent:
                raise self._invalid(event, "a key must be text")
            key = event.value
            if key in found:
                raise self._invalid(event, f"it is in line {found.lines[key]} already", key)
            found.lines[key] = event.start_mark.line + 1
            found[key] = self._value(next(self._stream), depth)
        if MERGE in found:
            merged, line = found.pop(MERGE), found.lines.pop(MERGE)
            for other in merged if isinstance(merged, list) else [merged]:
                if not isinstance(other, Map):
                    raise Invalid([Where(self._file, line, MERGE).says("expected the alias of a map")])
                for key in [key for key in other if key not in found]:
                    found[key], found.lines[key] = other[key], other.lines[key]
        return found
