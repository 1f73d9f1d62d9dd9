"""Parses entries below ``agent.mqtt``: values in messages, adopted devices, and bridges to other brokers. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final, Literal

from kvagents.framework import (
    AttributeProblem,
    Config,
    Details,
    Input,
    Output,
    attribute_errors,
    attribute_path,
    read_bindings,
    read_input,
    read_output,
    read_path,
)
from kvagents.framework.toolbox.adoption import device_of
from kvagents.framework.toolbox.topics import EXACT, TYPED
from kvagents.mqtt.adoption.gateways import DISCOVERY, is_address, questions
from kvagents.mqtt.discovery import checksum, command_topic_keys, map_in, path_in
from kvagents.mqtt.platforms import STATE, AnnouncedPart, NotUnderstood, parts_of
from kvagents.mqtt.platforms.availability import availability_readers
from kvagents.mqtt.platforms.parts import EntitySettings, TopicReader
from kvagents.mqtt.platforms.purpose import device_class_of, is_option
from kvagents.mqtt.ports import PORT, TLS_PORT
from kvagents.mqtt.session.topics import FilterError, before_wildcard, fits, parse_filter
from kvagents.mqtt.tree.paths import TopicError, path_of, topic_of
from kvnode.client import Address, parse_address
from kvnode.core.path import Path, Pattern
from kvnode.model.kinds import kinds
from kvnode.model.sources import PartOf

_NOTHING: Final = '""'
"""The notation for an empty prefix in mosquitto.conf."""

PRESS_S: Final = 2.0
"""A trigger says nothing of a release, so one follows after this time."""

Direction = Literal["in", "out", "both"]


@dataclass(frozen=True, slots=True)
class Command:
    """Where and how commands for a value are published."""

    path: Path
    field: str | None
    retain: bool
    template: str | None = None


@dataclass(frozen=True, slots=True)
class TopicValue:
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
    template: str | None = None


@dataclass(frozen=True, slots=True)
class Announcement:
    """The state of the announcement that an entry follows; see :mod:`.adoption.lifecycle`."""

    checksum: int | None = None
    """None if the user has written or edited the settings."""
    since: float = 0
    is_withdrawn: bool = False


@dataclass(frozen=True, slots=True)
class Adopted:
    """One part of an entity that a device has announced. The fields that are not compared follow from `entity`."""

    entity: Mapping[str, Any]
    part_name: str
    input: Input | None
    output: Output | None
    part: AnnouncedPart = field(compare=False)
    availability: tuple[TopicReader, ...] = field(compare=False)
    availability_mode: str
    refresh: tuple[tuple[str, str], ...]
    """The messages that make the device report its state."""
    announcement: Announcement
    retain: bool
    off_delay_s: float
    reads: tuple[Pattern, ...]
    writes: tuple[Pattern, ...]
    """With `reads`, the topics that it uses."""
    label: str
    """The name and the path of its device, for messages."""
    bridge: Path | None = None


@dataclass(frozen=True, slots=True)
class AdoptionRequest:
    """Asks to adopt one `device` at `dest`, or all whose topics match `levels` below it."""

    path: Path
    device: str | None
    levels: tuple[str, ...]
    dest: Path


@dataclass(frozen=True, slots=True)
class Discovery:
    """Follows announcements and requests, on behalf of the agent at `root`. It `lists` the new devices."""

    root: Path
    prefix: str
    lists: bool
    places: tuple[tuple[Path, Path], ...] = field(default=(), compare=False)
    """The subtrees in which devices may get new points, each with an entry that says so."""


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


Spec = TopicValue | Bridge | Adopted | AdoptionRequest | Discovery
_OWN: Final = frozenset({"topic", "field", "command_topic", "bridge"})
"""An entry with none of these attributes only provides defaults for the entries below it."""


def read_spec(config: Config, path: Path) -> Spec | None:
    """Parse an entry's effective attributes. Raises :class:`AttributeProblem`."""
    own, attributes = config.own(path), config.inherited(path)
    if "entity" in own:
        return _adopted(config, path, own)
    if "adopt" in own or "adopt_device" in own:
        return _request(config, path, own)
    if not own.keys() & _OWN:
        return None
    return _bridge(path, attributes) if "bridge" in own else _reading(config, path, attributes)


def _reading(config: Config, path: Path, attributes: dict[str, Any]) -> TopicValue | None:
    input, output = read_input(config, path, speaks=True), read_output(config, path)
    if input is None and output is None:
        return None
    if input is not None and input.kind == "button":
        input = replace(input, is_event=True)
    if input is not None and "topic" not in attributes:
        raise AttributeProblem("dest", "a topic is required to read the value from, such as topic: attic/temp")
    command = None
    if output is not None:
        if "command_topic" not in attributes:
            raise AttributeProblem(
                "src", "a command_topic is required to publish commands to, such as cmnd/attic/POWER"
            )
        where, retain = _path(attributes, "command_topic"), bool(attributes.get("command_retain", False))
        command = Command(where, attributes.get("command_field"), retain, attributes.get("command_template"))
    kind = kinds().get(str(attributes.get("kind")))
    type_ = None if kind is None else kind.type
    if "table" in attributes:
        type_ = "text" if isinstance(attributes["table"], dict) else None
    topic = _path(attributes, "topic") if "topic" in attributes and input is not None else None
    available = _path(attributes, "available") if "available" in attributes else None
    selected, template = _field(attributes.get("field")), attributes.get("template")
    return TopicValue(topic, selected, type_, available, input, output, command, template=template)


def _adopted(config: Config, path: Path, own: Mapping[str, Any]) -> Adopted:
    entity, name, settings = own["entity"], own.get("part", STATE), EntitySettings(own["entity"])
    try:
        parts, availability = parts_of(entity), availability_readers(entity)
        off_delay_s = settings.number("off_delay", 0) if settings.text("platform") == "binary_sensor" else 0
        asks = [EntitySettings(one) for one in entity.get("refresh") or () if isinstance(one, dict)]
        refresh = tuple((send.topic, one.text("payload")) for one in asks if (send := one.sender("topic")))
    except (NotUnderstood, TypeError) as error:
        raise AttributeProblem("entity", str(error)) from None
    if settings.text("platform") == "device_automation":
        off_delay_s = PRESS_S
    if name not in parts:
        raise AttributeProblem("part", f"the entity has only these parts: {', '.join(parts)}")
    part = parts[name]
    refresh += tuple(questions(entity, own.get("device", {}).get("id", ""), [one.filter for one in availability]))
    device = _device(own, read_path(config, path, "dest"), name)
    input, output = _flows(config, path, part, _details(config, own, part, device))
    commanded = command_topic_keys(entity)
    sent = [topic for topic, _ in refresh] + [topic for key in commanded if output for topic in settings.texts(key)]
    heard = [reader.filter for reader in (*availability, *part.notes, *part.readers)]
    return Adopted(
        entity,
        name,
        input,
        output,
        part,
        availability,
        availability_mode=settings.text("availability_mode", "latest"),
        refresh=refresh,
        announcement=_announcement(own),
        retain=settings.flag("retain"),
        off_delay_s=off_delay_s,
        reads=tuple(_pattern(topic) for topic in heard),
        writes=tuple(_pattern(topic) for topic in sent),
        label=_label(own),
    )


def _label(own: Mapping[str, Any]) -> str:
    device = own.get("device", {})
    place = device.get("path") or own.get("dest")
    return f"{device['name']} ({place})" if device.get("name") else str(place)


def _announcement(own: Mapping[str, Any]) -> Announcement:
    marks = own.get("announced", {})
    is_followed = bool(marks) and marks.get("checksum") == checksum(own["entity"])
    return Announcement(marks["checksum"] if is_followed else None, marks.get("since", 0), "withdrawn" in marks)


def _pattern(topic: str) -> Pattern:
    """Return the paths that a subscription to a filter follows."""
    levels = tuple(topic.split("/"))
    fixed = before_wildcard(levels)
    with attribute_errors("entity", topic):
        exact = Pattern.exact(Path((EXACT, *fixed)))
    return exact if fixed == levels else Pattern(f"{exact.text}.#")


def _flows(config: Config, path: Path, part: AnnouncedPart, announced: Details) -> tuple[Input | None, Output | None]:
    """Return a part's input and output. One that the device does not report shows its last command."""
    input, output = read_input(config, path, speaks=True), read_output(config, path, is_action=part.is_action)
    if input is None:
        raise AttributeProblem(
            "entity", "a dest is required: the path of the entity's value, such as dest: home.hall.lamp"
        )
    if output is not None and part.write is None:
        raise AttributeProblem("src", "this part takes no commands; remove src")
    details = replace(announced, category=input.details.category or announced.category)
    is_measured = part.write is None and not part.may_be_target and details.category is None
    if not is_measured and config.attribute(path, "stale_after") is None:
        input = replace(input, stale_after_s=None)
    converter = input.converter
    if part.options and not converter.pairs:
        converter = replace(converter, pairs=tuple((option, option) for option in part.options))
    if part.readers:
        return replace(input, converter=converter, is_event=part.is_event, details=details), output
    return None, output and replace(output, state=input.dest, converter=converter, details=details)


def _details(config: Config, own: Mapping[str, Any], part: AnnouncedPart, device: PartOf | None) -> Details:
    entity = own["entity"]
    if device is not None and (members := EntitySettings(entity).texts("group")):
        points = config.read_once(_points_by_entity, config.root)
        known = (points.get(f"{entity['platform']} {member}") for member in members)
        device = replace(device, members=tuple(point for point in known if point is not None))
    category = "setting" if is_option(entity, str(own.get("device", {}).get("id"))) else None
    is_main = part.name == STATE and map_in(own, "announced").get("main") is True
    return Details(part.min, part.max, device, category, device_class_of(entity), is_main)


def _points_by_entity(config: Config, root: Path) -> dict[str, Path | None]:
    """Return the main value of each adopted entity, by its id."""
    entries = (config.own(path) for path in config.below(root))
    mains = (entry for entry in entries if entry.get("part") == STATE)
    return {str(map_in(entry, "announced").get("id")): path_in(entry, "dest") for entry in mains}


def _device(own: Mapping[str, Any], dest: Path | None, part: str) -> PartOf | None:
    given = own.get("device", {})
    path = attribute_path("device", given["path"]) if "path" in given else Path(())
    whole = PartOf(path, None, given.get("name"), given.get("maker"), given.get("model"))
    return device_of(whole, own["entity"].get("platform"), dest, "" if part == STATE else part) if dest else None


def _request(config: Config, path: Path, own: Mapping[str, Any]) -> AdoptionRequest:
    key = "adopt" if "adopt" in own else "adopt_device"
    if "dest" not in own:
        raise AttributeProblem(key, "a dest is required to put the values below, such as dest: home")
    with attribute_errors(key):
        levels = parse_filter(own["adopt"]).levels if "adopt" in own else ()
    return AdoptionRequest(path, own.get("adopt_device"), levels, attribute_path("dest", own["dest"]))


def requests_in(config: Config) -> list[AdoptionRequest]:
    """Return the requests that are valid and enabled. Those for one device come first."""

    def read(config: Config, path: Path) -> AdoptionRequest | None:
        own = config.own(path)
        is_request = isinstance(own.get("adopt", own.get("adopt_device")), str) and "entity" not in own
        return _request(config, path, own) if is_request and isinstance(own.get("dest"), (str, Path)) else None

    return sorted(read_bindings(config, read).bindings.values(), key=lambda request: request.device is None)


def with_discovery(config: Config, bindings: Mapping[Path, Spec]) -> dict[Path, Spec]:
    """Replace the requests by the binding that serves them. An agent with only hand-written entries has none."""
    found: dict[Path, Spec] = {path: spec for path, spec in bindings.items() if not isinstance(spec, AdoptionRequest)}
    has_requests = len(found) < len(bindings)
    has_adopted = any(isinstance(spec, Adopted) for spec in found.values())
    is_manual = any(config.own(path).keys() & _OWN for path in config)
    lists = has_requests or config.own(config.root).get("discovery", has_adopted or not is_manual) is True
    if lists or has_adopted:
        given = (config.own(path).get("discovery_prefix") for path in config)
        prefix = next((one for one in given if isinstance(one, str)), DISCOVERY)
        try:
            _pattern(f"{prefix}/#")
        except AttributeProblem:
            prefix = DISCOVERY
        found[config.root / "discovering devices"] = Discovery(config.root, prefix, lists, tuple(_places(config)))
    return found


def _places(config: Config) -> Iterator[tuple[Path, Path]]:
    """Yield an entry and the path of each device, or the path above it if it will move when it gets a name."""
    found: dict[Path, Path] = {}
    for path in config:
        own = config.own(path)
        place = path_in(own, "dest") if "adopt_device" in own else path_in(map_in(own, "device"), "path")
        if place:
            found.setdefault(place.parent if len(place) > 1 and is_address(str(place[-1])) else place, path)
    return ((entry, place) for place, entry in found.items())


def through_bridges(bindings: Mapping[Path, Spec]) -> dict[Path, Spec]:
    """Note for each value the bridge that its messages may come through."""
    bridges = {path: spec for path, spec in bindings.items() if isinstance(spec, Bridge)}
    found = dict(bindings)
    if not bridges:
        return found
    for path, spec in bindings.items():
        if isinstance(spec, (TopicValue, Adopted)) and (topic := _topic_read(spec)):
            bringing = (at for at, bridge in bridges.items() if any(one.imports(topic) for one in bridge.exchanges))
            found[path] = replace(spec, bridge=next(bringing, None))
    return found


def _topic_read(spec: TopicValue | Adopted) -> str | None:
    if isinstance(spec, Adopted):
        return next((reader.filter for reader in spec.part.readers), None)
    return None if spec.path is None else topic_of(spec.path)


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
    with attribute_errors("bridge"):
        address = parse_address(attributes["bridge"], TLS_PORT if tls else PORT)
    if not attributes.get("topics"):
        raise AttributeProblem(
            "bridge", "the bridge has no topics to exchange; list them, as in topics: [sensors/# in 1]"
        )
    exchanges = tuple(read_exchange(text) for text in attributes["topics"])
    client_id = attributes.get("client_id") or own_client_id(path)
    return Bridge(address, tls, client_id, exchanges, attributes["bridge"])


def read_exchange(text: str) -> Exchange:
    """Parse ``PATTERN [in|out|both [QOS [LOCAL-PREFIX [REMOTE-PREFIX]]]]``. Raises AttributeProblem."""
    words = [quoted or word for quoted, word in re.findall(r'"([^"]+)"(?!\S)|(\S+)', text)]
    defaults = ["", "out", "0", "", ""]
    pattern, direction, qos, here, there = words[:5] + defaults[len(words) :]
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
    return Exchange(levels, direction, int(qos), here, there)


def own_client_id(bridge: Path) -> str:
    """Return the client id of a bridge that is not given one."""
    return f"kvnode-{'-'.join(map(str, bridge[2:]))}"
