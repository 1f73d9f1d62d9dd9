"""Reads values from YAML. Scalars mean the same as on the command line.

That is the core schema of YAML 1.2 (see :mod:`.scalars`), where ``1_000`` and a time without a zone are text. In
addition, a time with a zone is a time, and the tag ``!!binary`` makes bytes. The module is slow to import.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any, Final

from ruamel.yaml import YAML
from ruamel.yaml.constructor import SafeConstructor
from ruamel.yaml.error import MarkedYAMLError, YAMLError
from ruamel.yaml.nodes import Node, ScalarNode

from kvnode.codec.values import MAX_VALUE_BYTES, from_json, to_json

from .scalars import plain_scalar

_HAS_ZONE: Final = re.compile(r".*:\d\d(\.\d*)?\s*([Zz]|[+-]\d\d?(:?\d\d)?)", re.ASCII)


class YamlTextError(ValueError):
    """Invalid YAML, or YAML with an unsupported value. The one-line message includes the location.

    `line` counts from 1, and is 0 if it is unknown.
    """

    def __init__(self, problem: str, line: int = 0) -> None:
        super().__init__(f"line {line}: {problem}" if line else problem)
        self.problem = problem
        self.line = line

    def place(self, file: object) -> str:
        """Name the file and the line, without quoting any of the content."""
        return f"{file}, line {self.line}" if self.line else str(file)


class _Constructor(SafeConstructor):
    """A constructor that reads unquoted scalars as the command line does."""

    def construct_plain(self, node: ScalarNode) -> Any:
        return plain_scalar(str(node.value))

    def construct_time(self, node: ScalarNode) -> Any:
        text = str(node.value)
        found = self.construct_yaml_timestamp(node) if _HAS_ZONE.fullmatch(text) else None
        if not isinstance(found, datetime):
            return text
        return found if found.tzinfo else found.replace(tzinfo=UTC)

    def construct_text(self, node: ScalarNode) -> Any:
        return str(node.value)


for _tag in ("null", "bool", "int", "float"):
    _Constructor.add_constructor(f"tag:yaml.org,2002:{_tag}", _Constructor.construct_plain)
_Constructor.add_constructor("tag:yaml.org,2002:timestamp", _Constructor.construct_time)
_Constructor.add_constructor("tag:yaml.org,2002:value", _Constructor.construct_text)


def load_all(text: str) -> Iterator[Any]:
    """Parse the value of each document. Raises ValueError (also as ScalarError and ValueCodecError), RecursionError."""
    return map(from_json, documents(text))


def documents(text: str) -> Iterator[Any]:
    """Parse each document to JSON data (see :mod:`kvnode.codec.values`). Raises ValueError, RecursionError."""
    return map(_as_json, native_documents(text))


def native_documents(text: str, tags: Mapping[str, Callable[[str], Any]] | None = None) -> Iterator[Any]:
    """Parse each document with its times, bytes and keys as Python objects. Raises ValueError, RecursionError.

    `tags` make values from the scalars that have further tags.
    """

    class WithTags(_Constructor):
        pass

    for tag, make in (tags or {}).items():
        WithTags.add_constructor(tag, lambda self, node, make=make: make(self.construct_scalar(node)))
    with _parser(WithTags) as parser:
        for document in parser.load_all(text):
            _count(document, {})
            yield document


def load(text: str, constructor: type[SafeConstructor] = SafeConstructor, *, allow_duplicate_keys: bool = False) -> Any:
    """Parse a file of one document, in which dates and ``1_000`` are not text. Raises only :class:`YamlTextError`."""
    with _parser(constructor) as parser:
        parser.allow_duplicate_keys = allow_duplicate_keys
        try:
            document = parser.load(text)
        except (ValueError, TypeError, KeyError):  # a scalar that does not fit its tag, or a map as a key
            raise YamlTextError("not valid YAML") from None
        except RecursionError:
            raise YamlTextError("nested too deeply") from None
    _count(document, {})
    return document


def compose(text: str) -> Node | None:
    """Parse a file of one document to nodes, with tags and line numbers. Raises YamlTextError, RecursionError."""
    with _parser(SafeConstructor) as parser:
        root: Node | None = parser.compose(text)
    return root


def compose_all(text: str) -> list[Node]:
    """Parse each document to nodes. Raises YamlTextError, RecursionError."""
    with _parser(SafeConstructor) as parser:
        return list(parser.compose_all(text))


@contextmanager
def _parser(constructor: type[SafeConstructor]) -> Iterator[YAML]:
    """Provide a parser, and turn its errors into one line."""
    parser = YAML(typ="safe", pure=True)
    parser.Constructor = constructor
    try:
        yield parser
    except MarkedYAMLError as err:
        mark = err.problem_mark or err.context_mark
        problem = " ".join(str(err.problem or err.context).split())
        raise YamlTextError(problem, 0 if mark is None else mark.line + 1) from None
    except YAMLError as err:
        raise YamlTextError(" ".join(str(err).split())) from None


def _count(value: Any, counts: dict[int, int | None]) -> int:
    """Count a value's items with aliases expanded, since a few lines can expand to any size.

    Raises YamlTextError if there are too many, or if the aliases are cyclic.
    """
    if not isinstance(value, (dict, list)) or not value:
        return 1
    inner = value.values() if isinstance(value, dict) else value
    known = counts.get(id(value), 0)
    if known is None:
        raise YamlTextError("an alias refers to a value that contains it")
    if not known:
        counts[id(value)] = None
        known = 1 + sum(_count(item, counts) for item in inner)
        if known > MAX_VALUE_BYTES:  # each takes a byte at least
            raise YamlTextError(f"the value is longer than {MAX_VALUE_BYTES} bytes")
        counts[id(value)] = known
    return known


def _as_json(value: Any) -> Any:
    """Convert the YAML types that JSON lacks to their JSON representation."""
    if isinstance(value, dict):
        return {_key(key): _as_json(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_as_json(item) for item in value]
    if isinstance(value, (datetime, bytes)) or (isinstance(value, float) and not math.isfinite(value)):
        return to_json(value)
    if value is None or isinstance(value, (bool, int, float, str)):
        return value
    raise YamlTextError(f"{type(value).__name__} is not a supported type of value")


def _key(key: Any) -> str:
    if isinstance(key, str):
        return key
    raise YamlTextError(f"the key {key!r} is not text; quote it, or write the map as $map")
