"""Parses entries below ``agent.mqtt``: values in messages, and bridges to other brokers. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, Literal

from kvagents.framework.planning.attributes import Input, Output, read_input, read_output
from kvagents.framework.planning.config import Config
from kvagents.framework.planning.convert import AttributeProblem
from kvagents.mqtt.ports import PORT, TLS_PORT
from kvagents.mqtt.session.topics import FilterError, fits, parse_filter
from kvagents.mqtt.tree.paths import TYPED, TopicError, path_of, topic_of
from kvnode.client import Address, AddressError, parse_address
from kvnode.core.path import Path
from kvnode.data.kinds import kinds

_NOTHING: Final = '""'
"""The notation for an empty prefix in mosquitto.conf."""

Direction = Literal["in", "out", "both"]


@dataclass(frozen=True, slots=True)
class Command:
    """Where and how commands for a value are published."""

    path: Path
    field: str | None
    retain: bool


@dataclass(frozen=True, slots=True)
class Reading:
    """A value in the messages of a topic."""

    path: Path | None
    field: tuple[str | int, ...]
    type: str | None
    """The type required by the kind or the table, or None to infer it from the payload."""
    available: Path | None
    input: Input | None
    output: Output | None
    command: Command | None
    bridge: Path | None = None
    """The entry of a bridge that imports the topic."""


@dataclass(frozen=True, slots=True)
class Exchange:
    """A bridged topic: a filter without prefixes, plus the local and remote prefixes.

    Without `levels`, the prefixes are the two topics themselves.
    """

    levels: tuple[str, ...]
    direction: Direction
    qos: int
    here: str
    there: str

    def to_there(self, topic: str) -> str | None:
        """Map a local topic to the remote one, or None if it is not exported."""
        return self._moved(topic, self.here, self.there) if self.direction != "in" else None

    def to_here(self, topic: str) -> str | None:
        """Map a remote topic to the local one, or None if it is not imported."""
        return self._moved(topic, self.there, self.here) if self.direction != "out" else None

    def imports(self, topic: str) -> bool:
        """Return True if messages for this local topic are brought in."""
        return self.direction != "out" and self._moved(topic, self.here, self.there) is not None

    def _moved(self, topic: str, old: str, new: str) -> str | None:
        if not self.levels:
            return new if topic == old else None
        rest = topic.removeprefix(old)
        if not topic.startswith(old) or not rest or not fits(self.levels, rest):
            return None
        return new + rest


@dataclass(frozen=True, slots=True)
class Bridge:
    """A remote broker and the topics exchanged with it."""

    address: Address
    tls: bool
    client_id: str
    exchanges: tuple[Exchange, ...]
    secrets: str
    """The key of the user and password in the secrets file."""


Spec = Reading | Bridge
_OWN: Final = frozenset({"topic", "field", "command_topic", "bridge"})
"""An entry with none of these attributes only provides defaults for the entries below it."""


def read_spec(config: Config, path: Path) -> Spec | None:
    """Parse an entry's effective attributes. Raises :class:`AttributeProblem`."""
    own, attributes = config.own(path), config.inherited(path)
    if not own.keys() & _OWN:
        return None
    return _bridge(path, attributes) if "bridge" in own else _reading(config, path, attributes)


def _reading(config: Config, path: Path, attributes: dict[str, Any]) -> Reading | None:
    input, output = read_input(config, path, speaks=True), read_output(config, path)
    if input is None and output is None:
        return None
    if input is not None and input.kind == "button":
        input = replace(input, is_event=True)
    if input is not None and "topic" not in attributes:
        raise AttributeProblem("dest", "a topic is required to read the value from")
    command = None
    if output is not None:
        if "command_topic" not in attributes:
            raise AttributeProblem("src", "a command_topic is required to publish commands to")
        where, retain = _path(attributes, "command_topic"), bool(attributes.get("command_retain", False))
        command = Command(where, attributes.get("command_field"), retain)
    kind = kinds().get(str(attributes.get("kind")))
    type_ = None if kind is None else kind.type
    if "table" in attributes:
        type_ = "text" if isinstance(attributes["table"], dict) else None
    topic = _path(attributes, "topic") if "topic" in attributes and input is not None else None
    available = _path(attributes, "available") if "available" in attributes else None
    return Reading(topic, _field(attributes.get("field")), type_, available, input, output, command)


def through_bridges(bindings: Mapping[Path, Spec]) -> dict[Path, Spec]:
    """Note for each value the bridge that its messages may come through."""
    bridges = {path: spec for path, spec in bindings.items() if isinstance(spec, Bridge)}
    found = dict(bindings)
    for path, spec in bindings.items() if bridges else ():
        if isinstance(spec, Reading) and spec.path is not None and (topic := topic_of(spec.path)):
            bringing = (at for at, bridge in bridges.items() if any(one.imports(topic) for one in bridge.exchanges))
            found[path] = replace(spec, bridge=next(bringing, None))
    return found


def _path(attributes: dict[str, Any], key: str) -> Path:
    topic = attributes[key]
    if topic.startswith(TYPED):
        raise AttributeProblem(key, f"topics below {TYPED} are already values in the tree")
    try:
        return path_of(topic)
    except TopicError as error:
        raise AttributeProblem(key, f"{topic}: {error}") from None


def _field(given: Any) -> tuple[str | int, ...]:
    if given is None:
        return ()
    return tuple(given.split(".")) if isinstance(given, str) else tuple(given)


def _bridge(path: Path, attributes: dict[str, Any]) -> Bridge:
    tls = bool(attributes.get("tls", False))
    try:
        address = parse_address(attributes["bridge"], TLS_PORT if tls else PORT)
    except AddressError as error:
        raise AttributeProblem("bridge", str(error)) from None
    if not attributes.get("topics"):
        raise AttributeProblem("bridge", "the bridge has no topics to exchange")
    exchanges = tuple(read_exchange(text) for text in attributes["topics"])
    client_id = attributes.get("client_id") or f"kvnode-{'-'.join(map(str, path[2:]))}"
    return Bridge(address, tls, client_id, exchanges, attributes["bridge"])


def read_exchange(text: str) -> Exchange:
    """Parse ``PATTERN [in|out|both [QOS [LOCAL-PREFIX [REMOTE-PREFIX]]]]``. Raises AttributeProblem."""
    words = [quoted or word for quoted, word in re.findall(r'"([^"]+)"(?!\S)|(\S+)', text)]
    pattern, direction, qos, here, there = [*words, *["", "out", "0", "", ""][len(words) :]][:5]
    here, there = ("" if prefix == _NOTHING else prefix for prefix in (here, there))
    if len(words) > 5 or direction not in ("in", "out", "both") or qos not in ("0", "1", "2"):
        raise AttributeProblem("topics", f"{text!r} is not PATTERN, then in, out or both, a QoS, and two prefixes")
    if pattern == _NOTHING and not (here and there):
        raise AttributeProblem("topics", f"{text!r}: the empty pattern needs both a local and a remote topic")
    try:
        parsed = parse_filter(pattern if pattern != _NOTHING else here)
    except FilterError as error:
        raise AttributeProblem("topics", f"{text!r}: {error}") from None
    if parsed.group or any(char in here + there for char in "+#"):
        raise AttributeProblem("topics", f"{text!r}: shared subscriptions and wildcards in prefixes are not allowed")
    levels = () if pattern == _NOTHING else parsed.levels
    return Exchange(levels, direction, int(qos), here, there)  # type: ignore[arg-type]  # as checked above
