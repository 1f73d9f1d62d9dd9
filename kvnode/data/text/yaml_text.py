"""Parses YAML, within limits and with errors of one line. No other module uses a YAML library.

By default, scalars mean the same as on the command line. That is the core schema of YAML 1.2 (see :mod:`.scalars`),
where ``1_000`` and a time without a zone are text. In addition, a time with a zone is a time, and the tag ``!!binary``
makes bytes.

There are two parsers, because each refuses files that the other accepts: only ruamel.yaml reads ``[::1]``, and only
libyaml a tab after a colon. Houses are read by libyaml, since ruamel.yaml takes ten seconds for a large one. Both are
slow to import, so each is imported on first use.
"""

from __future__ import annotations

import io
import math
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kvnode.codec.values import MAX_VALUE_BYTES, from_json, to_json

from .scalars import plain_scalar, secret_scalar

if TYPE_CHECKING:
    from ruamel.yaml import YAML
    from ruamel.yaml.constructor import SafeConstructor

Node = Any
"""A node of either parser. Its ``id`` is ``"scalar"``, ``"sequence"`` or ``"mapping"``, and its ``value`` accordingly a
text, a list of nodes or a list of pairs. It also has a ``tag``, a ``start_mark`` and an ``end_mark``."""

STANDARD_TAG: Final = "tag:yaml.org,2002:"
CORE_TAGS: Final = tuple(STANDARD_TAG + name for name in ("null", "bool", "int", "float"))
_MERGE_KEY: Final = "<<"
_MERGE_TAG: Final = f"{STANDARD_TAG}merge"
_NO_BREAK_SPACE: Final = "\xa0"
_FALSE_SPACE: Final = re.compile("^-?\xa0|:\xa0")
_HAS_ZONE: Final = re.compile(r".*:\d\d(\.\d*)?\s*([Zz]|[+-]\d\d?(:?\d\d)?)", re.ASCII)


class YamlTextError(ValueError):
    """Invalid YAML, or YAML with an unsupported value. The one-line message includes the location.

    `line` counts from 1, and is 0 if it is unknown. `hint` is the end of `problem` that names a likely cause. It quotes
    nothing, so it may be shown for a file of secrets.
    """

    def __init__(self, problem: str, line: int = 0, hint: str = "") -> None:
        self.problem = problem + hint
        self.line = line
        self.hint = hint
        super().__init__(f"line {line}: {self.problem}" if line else self.problem)

    def place(self, file: object) -> str:
        """Name the file and the line, without quoting any of the content."""
        return f"{file}, line {self.line}" if self.line else str(file)


# -- no-break spaces ---------------------------------------------------------------------------------------------


def _space_hint(text: str, line: int) -> str:
    """Name the last no-break space up to `line`, if there is one. Text that is copied from a web page has them."""
    lines = enumerate(text.split("\n")[:line], 1)
    numbers = [number for number, source in lines if _NO_BREAK_SPACE in source]
    return f"; line {numbers[-1]} has a no-break space, which YAML does not treat as a space" if numbers else ""


def _refuse_false_spaces(text: str) -> None:
    """Raise YamlTextError if a no-break space indents a line, or follows the colon of a key or the dash of an item.

    YAML would take it for text, often without an error. Quoted text and a value beside its key are not checked.
    """
    if _NO_BREAK_SPACE not in text:
        return
    import yaml

    colon_line = 0
    with suppress(yaml.YAMLError):  # the parser reports it
        for token in yaml.scan(text, getattr(yaml, "CBaseLoader", yaml.BaseLoader)):
            line = _line(token)
            is_plain = isinstance(token, yaml.ScalarToken) and token.plain
            if is_plain and line != colon_line and _FALSE_SPACE.search(token.value):
                raise YamlTextError("not valid YAML", line, _space_hint(text, token.end_mark.line + 1))
            if not isinstance(token, (yaml.TagToken, yaml.AnchorToken)):
                colon_line = line if isinstance(token, yaml.ValueToken) else 0


# -- ruamel.yaml -------------------------------------------------------------------------------------------------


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
    from ruamel.yaml.constructor import SafeConstructor

    class Constructor(SafeConstructor):
        def construct_time(self, node: Node) -> Any:
            text = str(node.value)
            found = self.construct_yaml_timestamp(node) if _HAS_ZONE.fullmatch(text) else None
            if not isinstance(found, datetime):
                return text
            return found if found.tzinfo else found.replace(tzinfo=UTC)

    Constructor.add_constructor(f"{STANDARD_TAG}timestamp", Constructor.construct_time)
    scalars = {**dict.fromkeys(CORE_TAGS, plain_scalar), f"{STANDARD_TAG}value": str, **(tags or {})}
    for tag, make in scalars.items():
        Constructor.add_constructor(tag, lambda self, node, make=make: make(self.construct_scalar(node)))
    with _ruamel(text, Constructor) as parser:
        for document in parser.load_all(text):
            _count(document, {})
            yield document


def load(text: str, constructor: type[SafeConstructor] | None = None, *, allow_duplicate_keys: bool = False) -> Any:
    """Parse a file of one document, in which dates and ``1_000`` are not text. Raises only :class:`YamlTextError`."""
    with _ruamel(text, constructor) as parser:
        parser.allow_duplicate_keys = allow_duplicate_keys
        try:
            document = parser.load(text)
        except (ValueError, TypeError, KeyError):  # a scalar that does not fit its tag, or a map as a key
            raise YamlTextError("not valid YAML") from None
        except RecursionError:
            raise YamlTextError("nested too deeply") from None
    _count(document, {})
    return document


def load_secrets(text: str) -> Any:
    """Parse a file of secrets, in which numbers and dates keep their spelling. Raises only :class:`YamlTextError`."""
    from ruamel.yaml.constructor import SafeConstructor

    class Constructor(SafeConstructor):
        def construct_secret(self, node: Node) -> Any:
            return secret_scalar(self.construct_scalar(node))

    for name in ("int", "float", "timestamp", "value"):
        Constructor.add_constructor(STANDARD_TAG + name, Constructor.construct_secret)
    return load(text, Constructor)


def load_leniently(text: str, tagged: Callable[[str, str], Any]) -> Any:
    """Parse a file of one document as Home Assistant and evcc do. Raises only :class:`YamlTextError`.

    `tagged` makes a value from a tag such as ``!secret`` and its text.
    """
    from ruamel.yaml.constructor import SafeConstructor

    class Constructor(SafeConstructor):
        def flatten_mapping(self, node: Node) -> None:
            """Resolve merges and repeated keys. The last one wins, also of several ``<<``."""
            merged: list[tuple[Node, Node]] = []
            for key, item in node.value:
                if key.tag == _MERGE_TAG:
                    for other in reversed(item.value) if item.id == "sequence" else [item]:
                        if other.id != "mapping":
                            raise ValueError("only maps can be merged")
                        self.flatten_mapping(other)
                        merged += other.value
            own = [(key, item) for key, item in node.value if key.tag != _MERGE_TAG]
            node.value = list({key.value: (key, item) for key, item in merged + own}.values())

        def construct_integer(self, node: Node) -> Any:
            """A leading zero makes an octal number."""
            return int(node.value, 8) if re.fullmatch("[-+]?0[0-7]+", node.value) else self.construct_yaml_int(node)

        def construct_tagged(self, name: str, node: Node) -> Any:
            return tagged(f"!{name}", node.value if node.id == "scalar" else "")

    Constructor.add_constructor(f"{STANDARD_TAG}int", Constructor.construct_integer)
    Constructor.add_multi_constructor("!", Constructor.construct_tagged)
    return load(text, Constructor, allow_duplicate_keys=True)


def compose(text: str) -> Node | None:
    """Parse a file of one document to nodes, with tags and line numbers. Raises YamlTextError, RecursionError."""
    with _ruamel(text) as parser:
        root: Node | None = parser.compose(text)
    return root


def compose_all(text: str) -> list[Node]:
    """Parse each document to nodes. Raises YamlTextError, RecursionError."""
    with _ruamel(text) as parser:
        return list(parser.compose_all(text))


def with_entry(text: str, key: str, value: Any) -> str | None:
    """Set a key of a file's map, or remove it for None, and keep the comments. Raises YamlTextError.

    Returns None if there is nothing to remove.
    """
    with _ruamel(text, kind="rt") as parser:
        content = parser.load(text) or {}
    if value is not None:
        content[key] = value
    elif content.pop(key, None) is None:
        return None
    out = io.StringIO()
    parser.dump(content, out)
    return out.getvalue()


def dump(document: dict[str, Any], is_one_line: Callable[[dict[Any, Any]], bool]) -> str:
    """Format nested maps in block style, except for those that `is_one_line` picks. Keys keep their types."""
    from ruamel.yaml.comments import CommentedMap

    def styled(value: Any) -> Any:
        if not isinstance(value, dict):
            return value
        found = CommentedMap({key: styled(part) for key, part in value.items()})
        if is_one_line(value):
            found.fa.set_flow_style()
        return found

    out = io.StringIO()
    with _ruamel("", kind="rt") as writer:
        writer.width = 1000
        writer.representer.ignore_aliases = lambda _data: True
        writer.dump(styled(document), out)
    return out.getvalue()


@contextmanager
def _ruamel(text: str, constructor: type[SafeConstructor] | None = None, kind: str = "safe") -> Iterator[YAML]:
    """Provide a parser for `text`, and turn its errors into one line. The kind ``rt`` keeps comments and styles."""
    from ruamel.yaml import YAML
    from ruamel.yaml.error import MarkedYAMLError, YAMLError

    _refuse_false_spaces(text)
    parser = YAML(typ=kind, pure=True)
    if constructor is not None:
        parser.Constructor = constructor
    try:
        yield parser
    except MarkedYAMLError as err:
        mark = err.problem_mark or err.context_mark
        problem = " ".join(str(err.problem or err.context).split())
        line = 0 if mark is None else mark.line + 1
        raise YamlTextError(problem, line, _space_hint(text, line)) from None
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


# -- libyaml -----------------------------------------------------------------------------------------------------


class Map(dict[str, Any]):
    """A map with the line of each key."""

    __slots__ = ("lines",)

    def __init__(self) -> None:
        self.lines: dict[str, int] = {}


class Dialect(NamedTuple):
    """The meaning of scalars and tags in a kind of file, and its limits. The functions raise ValueError."""

    scalar: Callable[[str, str | None], Any]
    """Makes the value of an unquoted scalar from its text and its tag."""
    check_tag: Callable[[str, str | None], None]
    """Takes a tag, and the text that follows it if that is a scalar."""
    max_depth: int
    max_aliased: int
    """Aliases may repeat this many items in all. Without a limit, a few lines could expand to any size."""


def located_documents(text: str, dialect: Dialect) -> list[Any]:
    """Parse each document to values whose maps are :class:`Map`. Raises YamlTextError."""
    with _libyaml(text) as parser:
        return _Builder(iter(parser.get_event, None), dialect).documents()


def located_nodes(text: str) -> list[Node]:
    """Parse a text that :func:`located_documents` has accepted to nodes, whose marks say where to edit it."""
    roots = []
    with _libyaml(text) as parser:
        while parser.check_node():
            roots.append(parser.get_node())
    return roots


def line_of_bare_anchor(text: str) -> int | None:
    """Find the first anchor without a value, which is how YAML reads an unquoted word that starts with ``&``."""
    from yaml import ScalarEvent

    with _libyaml(text) as parser:
        for event in iter(parser.get_event, None):
            if isinstance(event, ScalarEvent) and event.anchor and not event.value:
                return _line(event)
    return None


@contextmanager
def _libyaml(text: str) -> Iterator[Any]:
    """Provide a parser, and turn its errors into one line."""
    import yaml

    _refuse_false_spaces(text)
    try:
        yield getattr(yaml, "CBaseLoader", yaml.BaseLoader)(text)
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
        raise YamlTextError(why, line + 1, _space_hint(text, line + 1)) from None
    except yaml.reader.ReaderError as error:
        line = text.encode().count(b"\n", 0, error.position)
        raise YamlTextError(f"not valid YAML: {error.reason}", line + 1) from None


def _line(event: Any) -> int:
    return int(event.start_mark.line) + 1


class _Builder:
    """Builds values straight from events, which spares the time and memory of nodes."""

    def __init__(self, stream: Iterator[Any], dialect: Dialect) -> None:
        from yaml import events

        self._events: Final = events
        self._stream: Final = stream
        self._dialect: Final = dialect
        self._anchors: Final[dict[str, tuple[Any, int]]] = {}
        self._items = 0
        self._aliased = 0

    def documents(self) -> list[Any]:
        starts = (event for event in self._stream if isinstance(event, self._events.DocumentStartEvent))
        return [self._value(next(self._stream), 0) for _ in starts]

    def _value(self, event: Any, depth: int) -> Any:
        sort, before = type(event), self._items
        self._items += 1
        if sort is self._events.AliasEvent:
            return self._alias(event)
        is_scalar = sort is self._events.ScalarEvent
        try:
            if event.tag is not None:
                self._dialect.check_tag(event.tag, event.value if is_scalar else None)
            if is_scalar:
                value = event.value if event.style else self._dialect.scalar(event.value, event.tag)
        except ValueError as error:
            raise YamlTextError(str(error), _line(event)) from None
        if not is_scalar:
            if depth > self._dialect.max_depth:
                raise YamlTextError(f"nested more than {self._dialect.max_depth} levels deep", _line(event))
            value = self._map(depth + 1) if sort is self._events.MappingStartEvent else self._list(depth + 1)
        if event.anchor is not None:
            self._anchors[event.anchor] = value, self._items - before
        return value

    def _alias(self, event: Any) -> Any:
        if event.anchor not in self._anchors:
            raise YamlTextError(f"no complete anchor &{event.anchor} precedes this alias", _line(event))
        value, size = self._anchors[event.anchor]
        self._items += size
        self._aliased += size
        if self._aliased > self._dialect.max_aliased:
            raise YamlTextError(f"aliases repeat more than {self._dialect.max_aliased} items", _line(event))
        return value

    def _list(self, depth: int) -> list[Any]:
        found = []
        while type(event := next(self._stream)) is not self._events.SequenceEndEvent:
            found.append(self._value(event, depth))
        return found

    def _map(self, depth: int) -> Map:
        found = Map()
        while type(event := next(self._stream)) is not self._events.MappingEndEvent:
            if type(event) is not self._events.ScalarEvent:
                raise YamlTextError("a key must be text", _line(event))
            key = event.value
            if key in found:
                raise YamlTextError(f"{key}: it is in line {found.lines[key]} already", _line(event))
            found.lines[key] = event.start_mark.line + 1
            found[key] = self._value(next(self._stream), depth)
        if _MERGE_KEY in found:
            merged, line = found.pop(_MERGE_KEY), found.lines.pop(_MERGE_KEY)
            for other in merged if isinstance(merged, list) else [merged]:
                if not isinstance(other, Map):
                    raise YamlTextError(f"{_MERGE_KEY}: expected the alias of a map", line)
                for key in [key for key in other if key not in found]:
                    found[key], found.lines[key] = other[key], other.lines[key]
        return found
