"""InfluxDB's line protocol. Numbers and booleans are floats in the field ``value``; text is in the field ``text``."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any, Final

from kvagents.series.formats import Hints, Row, from_epoch
from kvagents.series.remote import Tags
from kvagents.series.remote.names import escaped
from kvnode.core.path import Path

_NAME: Final = r"(?:[^\\ ,=]|\\.)++"
_VALUE: Final = r'(?:"(?:[^"\\]|\\.)*+"|[^ ,"]++)'
_TAG: Final = re.compile(rf",({_NAME})=({_NAME})")
_FIELD: Final = re.compile(rf"({_NAME})=({_VALUE}),?")
LINE: Final = re.compile(rf"((?:[^\\ ,]|\\.)++)((?:,{_NAME}={_NAME})*+) +((?:{_NAME}={_VALUE},?)++)(?: +(\d+))?")
_BOOLEANS: Final = {"t": True, "true": True, "f": False, "false": False}


def line(name: str, tags: Tags, time: int, value: Any) -> str:
    """Format one point. `time` is in microseconds."""
    if isinstance(value, str):
        text = re.sub(r'["\\]', r"\\\g<0>", value).replace("\n", r"\n").replace("\r", r"\r")
        return f'{_series(name, tags)} text="{text}" {time * 1_000}\n'
    return f"{_series(name, tags)} value={float(value)!r} {time * 1_000}\n"


@lru_cache(16_384)
def _series(name: str, tags: Tags) -> str:
    # Servers disagree about backslashes and quotes in names, so those are percent-encoded.
    pairs = ("=".join(re.sub("[ ,=]", r"\\\g<0>", escaped(text, '\\"')) for text in tag) for tag in tags)
    return ",".join([re.sub("[ ,]", r"\\\g<0>", escaped(name, '\\"#=')), *pairs])


def read(lines: Iterable[str], hints: Hints | None = None) -> Iterator[Row]:
    """Parse lines. A series is named by its ``path`` tag, or else by measurement, tag values and field."""
    hints = hints or Hints()
    for number, text in enumerate(map(str.strip, lines), 1):
        if not text or text.startswith(("#", "CREATE DATABASE ")):
            continue
        try:
            found = LINE.fullmatch(text)
            if found is None or not found[4]:
                raise ValueError("expected MEASUREMENT[,TAG=VALUE] FIELD=VALUE TIMESTAMP")
            for field, value in _FIELD.findall(found[3]):
                yield Row(_name(found[1], found[2], field), from_epoch(int(found[4])), _value(value))
        except ValueError as error:
            hints.reject(error, number)


@lru_cache(16_384)
def _name(measurement: str, tag_text: str, field: str) -> str:
    tags = {key: _plain(text) for key, text in sorted(_TAG.findall(tag_text))}
    return series_name(_plain(measurement), tags, _plain(field))


def series_name(measurement: str, tags: Mapping[str, str], field: str) -> str:
    """Return the path for a field of InfluxDB. `tags` are in the order of their keys."""
    if "path" in tags:
        path = Path.parse(tags["path"])
    elif tags.keys() >= {"domain", "entity_id"}:  # as Home Assistant writes it
        path = Path((tags["domain"], tags["entity_id"]))
    else:
        path = Path(tuple(filter(None, (measurement, *tags.values()))))
    return str(path if field in ("value", "text") else path / (field,))


def _plain(text: str) -> str:
    return re.sub(r"\\([ ,=])", r"\1", text).replace("%5C", "\\").replace("%22", '"')


def _value(text: str) -> Any:
    if text.startswith('"'):
        return re.sub(r'\\(["\\nr])', lambda found: {"n": "\n", "r": "\r"}.get(found[1], found[1]), text[1:-1])
    if text.lower() in _BOOLEANS:
        return _BOOLEANS[text.lower()]
    return int(text[:-1]) if text[-1] in "iu" else float(text)
