"""Loads a node's configuration from a YAML file, the environment and the command line, in rising precedence.

Each source is validated separately against ``schema/node.schema.json``, so that an error points to the place to fix.
Each error is one line, ``FILE:LINE: KEY: expected ...``, with the variable or flag in place of the file where
applicable. The origin of every setting is recorded for ``kv node run --show-config``.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, fields, is_dataclass
from difflib import get_close_matches
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgspec

from kvnode.core.path import PathError
from kvnode.data.checking.conforms import Mistake, mistakes
from kvnode.data.checking.durations import read_durations
from kvnode.data.checking.padded_numbers import read_padded_numbers
from kvnode.data.schemas import read_schema
from kvnode.data.text.scalars import ScalarError, plain_scalar
from kvnode.data.text.wildcards import star_advice
from kvnode.transport.address import AddressError, parse_address, parse_peer

from .model import NodeConfig
from .view import expand_view

if TYPE_CHECKING:
    from .yaml import Key

ENV_PREFIX: Final = "KVNODE_"
FILE_VARIABLE: Final = "KVNODE_CONFIG"
DEFAULT_ORIGIN: Final = "default"


class ConfigError(Exception):
    """The configuration is invalid. `lines` has one line per problem."""

    def __init__(self, lines: list[str]) -> None:
        super().__init__("\n".join(lines))
        self.lines = lines


@dataclass(frozen=True, slots=True)
class Settings:
    """A validated configuration, with the origin of each setting (by dotted key) and any warnings."""

    config: NodeConfig
    origins: Mapping[str, str]
    warnings: tuple[str, ...] = ()

    def rows(self) -> Iterator[tuple[str, Any, str]]:
        """Yield every setting as (key, value, origin), in schema order."""
        for key, value in _flat(self.config):
            yield key, value, self.origins.get(key, DEFAULT_ORIGIN)


def load(
    file: Path | None = None, *, env: Mapping[str, str] | None = None, flags: Mapping[str, Any] | None = None
) -> Settings:
    """Read and check the configuration.

    `file` is the YAML file; without it the variable KVNODE_CONFIG may name one. `env` is the environment (default:
    this process's). `flags` maps dotted keys to values from the command line; None and () mean "not given". Raises
    :class:`ConfigError` with everything that is wrong.
    """
    env = os.environ if env is None else env
    if file is None and env.get(FILE_VARIABLE):
        file = Path(env[FILE_VARIABLE])
    sources = [_env_source(env), _flag_source(flags or {})]
    if file is not None:
        sources.insert(0, _file_source(file))
    for source in sources:
        source.document = read_padded_numbers(source.document, read_schema("node"))
        source.document = read_durations(source.document, read_schema("node"))
    errors = [line for source in sources for line in _schema_errors(source)]
    if errors:
        raise ConfigError(errors)
    return _combine(sources, _unknown_variables(env))


# -- sources -------------------------------------------------------------------------------------------------


@dataclass(slots=True)
class _Source:
    """Settings from one source. `place` supplies the prefix for a key in messages."""

    document: Any
    lines: Mapping[Key, int] = field(default_factory=dict)
    file: str = ""
    names: Mapping[str, str] = field(default_factory=dict)

    def place(self, key: Key) -> str:
        if not self.file:
            return self.names.get(_dotted(key[:2]), self.names.get(_dotted(key[:1]), ""))
        while key not in self.lines:
            key = key[:-1]
        return f"{self.file}:{self.lines[key]}"


def _file_source(path: Path) -> _Source:
    from kvnode.data.text.yaml_text import YamlTextError

    from .yaml import read_yaml

    try:
        document = read_yaml(path)
    except YamlTextError as error:
        place = f"{path}:{error.line}" if error.line else f"{path}"
        raise ConfigError([f"{place}: {error.problem}"]) from None
    return _Source({} if document.value is None else document.value, document.lines, file=str(path))


def _env_source(env: Mapping[str, str]) -> _Source:
    document: dict[str, Any] = {}
    names: dict[str, str] = {}
    for key, schema in leaves():
        variable = variable_of(key)
        if env.get(variable):  # Compose passes an unset variable as an empty one
            _put(document, key, _from_text(env[variable], schema))
            names[key] = variable
    return _Source(document, names=names)


def _flag_source(flags: Mapping[str, Any]) -> _Source:
    document: dict[str, Any] = {}
    given = {key: value for key, value in flags.items() if value is not None and value != ()}
    for key, value in given.items():
        _put(document, key, list(value) if isinstance(value, tuple) else value)
    return _Source(document, names={key: flag_of(key) for key in given})


def _from_text(text: str, schema: Mapping[str, Any]) -> Any:
    """Convert a variable's text to its key's type. Unconvertible text is left as is, to fail validation."""
    if schema.get("type") == "array":
        return [item for item in re.split(r"[,\s]+", text) if item]
    if schema.get("type") in ("integer", "boolean", ["boolean", "string"]):
        with suppress(ScalarError):
            return plain_scalar(text.strip())
    return text


def _unknown_variables(env: Mapping[str, str]) -> list[str]:
    """Return warnings for variables that look mistyped.

    Others with our prefix are ignored, because container managers set some.
    """
    known = {variable_of(key) for key, _ in leaves()} | {FILE_VARIABLE}
    out = []
    for variable in sorted(env):
        if not variable.startswith(ENV_PREFIX) or variable in known:
            continue
        close = get_close_matches(variable, known, n=1, cutoff=0.85)
        if close:
            out.append(f"{variable}: not a setting, ignored; did you mean {close[0]}?")
    return out


# -- checks --------------------------------------------------------------------------------------------------


def _schema_errors(source: _Source) -> list[str]:
    lines = [_describe(source, mistake) for mistake in mistakes(source.document, read_schema("node"))]
    return [text for _, text in sorted(lines)]


def _describe(source: _Source, mistake: Mistake) -> tuple[int, str]:
    """Return the message for a mistake, with its line number for sorting."""
    key = mistake.key
    if mistake.known is not None:
        text = _instead_of(str(key[-1]), mistake.known)
    else:
        text = f"expected {mistake.rule.get('x-expected', 'something else')}, found {_shown(mistake.found)}"
    parts = [part for part in (source.place(key), _dotted(key), text) if part]
    return source.lines.get(key, 0), ": ".join(parts)


def _instead_of(name: str, known: Sequence[str]) -> str:
    close = get_close_matches(name, known, n=1)
    hint = f"did you mean {close[0]}?" if close else f"one of {', '.join(known)}"
    return f"expected a known key; {hint}"


def _shown(value: Any) -> str:
    if isinstance(value, dict):
        return "a mapping"
    if isinstance(value, list):
        return "a list"
    if value is None:
        return "nothing"
    text = repr(value) if isinstance(value, str) else str(value).lower()
    return text if len(text) <= 40 else text[:40] + "..."


def _combine(sources: list[_Source], warnings: list[str]) -> Settings:
    merged: dict[str, Any] = {}
    origins: dict[str, str] = {}
    for source in sources:
        for key, _ in leaves():
            value = _take(source.document, key)
            if value is not None:
                if key == "data":
                    value = os.path.expanduser(value)  # no shell expands ~ in a file
                # JSON Schema accepts 1e3 as an integer, and all numeric settings are integers.
                _put(merged, key, int(value) if isinstance(value, float) else value)
                origins[key] = source.place(tuple(key.split(".")))
    missing = [_missing(key) for key in _required(merged) if not merged.get(key)]
    if missing:
        raise ConfigError(missing)
    config = msgspec.convert(merged, NodeConfig)
    errors = [f"{origins.get(key, DEFAULT_ORIGIN)}: {key}: {text}" for key, text in _cross_checks(config)]
    if errors:
        raise ConfigError(errors)
    stars = [f"{origins['view']}: view: {advice}" for advice in map(star_advice, config.view) if advice]
    return Settings(config, origins, (*warnings, *stars))


def _required(merged: Mapping[str, Any]) -> tuple[str, ...]:
    return ("name",) if merged.get("store") == "memory" else ("name", "data")


def _missing(key: str) -> str:
    expected = next(schema for name, schema in leaves() if name == key)["x-expected"]
    return f"{key}: expected {expected}: give {flag_of(key)}, {variable_of(key)} or the key {key} of the file"


def _cross_checks(config: NodeConfig) -> Iterator[tuple[str, str]]:
    """Yield (key, text) for each violated constraint that a schema cannot express."""
    addresses = {
        "listen": [config.listen],
        "peers": config.peers,
        "advertise": config.advertise,
        "http": [] if config.http == "none" else [config.http],
    }
    try:
        expand_view(config.name, config.view)
    except PathError as error:
        yield "view", f"expected patterns, such as home.attic.#: {error}"
    bad = False
    for key, texts in addresses.items():
        for text in texts:
            try:
                (parse_peer if key == "peers" else parse_address)(text)
            except AddressError as error:
                bad = True
                yield key, str(error) if text.startswith("serial:/") else f"expected HOST:PORT: {error}"
    if bad:
        return
    ports = [address.path for address in config.peer_addresses if address.kind == "serial"]
    for port in sorted({port for port in ports if ports.count(port) > 1}):
        yield "peers", f"expected each serial port once, found {port} {ports.count(port)} times"
    if not config.listen_address.is_loopback and not config.insecure and not config.encrypted:
        yield (
            "listen",
            f"expected a loopback address, because {config.listen_address.host} is open to the network, and this node "
            "is not in a secured cluster: start it on loopback (in a container, with KVNODE_LISTEN=127.0.0.1:27590), "
            "run kv cluster secure or kv node join there, and start it again; "
            "or let anyone read and write everything with --insecure (insecure: true, KVNODE_INSECURE=true)",
        )
    if config.mdns is True and not config.encrypted:
        yield (
            "mdns",
            "expected false, because a node announces itself only in a secured cluster; join one first",
        )
    if config.http_address is not None and not config.http_address.is_loopback:
        yield "http", f"expected a loopback address such as 127.0.0.1:27591, found {config.http!r}"


# -- keys ----------------------------------------------------------------------------------------------------


def leaves() -> Iterator[tuple[str, Mapping[str, Any]]]:
    """Yield every setting as (dotted key, schema), in schema order."""
    for name, schema in read_schema("node")["properties"].items():
        if "properties" in schema:
            for inner, inner_schema in schema["properties"].items():
                yield f"{name}.{inner}", inner_schema
        else:
            yield name, schema


def variable_of(key: str) -> str:
    """Return the environment variable of a setting, such as KVNODE_LOG_LEVEL for ``log.level``."""
    return ENV_PREFIX + key.replace(".", "_").upper()


_FLAGS: Final = {"peers": "--peer", "sockets": "--user-socket"}


def flag_of(key: str) -> str:
    """Return the flag of a setting, such as --log-level for ``log.level``. List flags, like --peer, are singular."""
    return _FLAGS.get(key) or "--" + key.replace(".", "-").replace("_", "-")


def _dotted(key: Key) -> str:
    out = ""
    for part in key:
        out += f"[{part}]" if isinstance(part, int) else f".{part}" if out else part
    return out


def _put(document: dict[str, Any], key: str, value: Any) -> None:
    *outer, name = key.split(".")
    for part in outer:
        document = document.setdefault(part, {})
    document[name] = value


def _take(document: Any, key: str) -> Any:
    for part in key.split("."):
        if not isinstance(document, dict) or part not in document:
            return None
        document = document[part]
    return document


def _flat(value: Any, prefix: str = "") -> Iterator[tuple[str, Any]]:
    for item in fields(value):
        inner = getattr(value, item.name)
        if is_dataclass(inner):
            yield from _flat(inner, f"{prefix}{item.name}.")
        else:
            yield prefix + item.name, inner
