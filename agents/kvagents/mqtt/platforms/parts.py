"""The parts of an entity, and the means to build them from its settings."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from kvagents.framework import Failed, shown
from kvagents.framework.toolbox.checks import one_of, truth
from kvagents.framework.toolbox.topics import TYPED
from kvagents.mqtt.fields import NOTHING
from kvagents.mqtt.session.topics import parse_filter
from kvagents.mqtt.tree.paths import path_of

STATE: Final = "state"
"""The name of the part that stands for the entity as a whole."""
UNKNOWN: Final = "None"
"""The text with which a device says that it has no value."""


class NotUnderstood(ValueError):
    """A discovery message that cannot be expressed as a binding. The error text is one line."""


@dataclass(slots=True)
class Context:
    """The means to render templates, and a part's memory of earlier messages."""

    render: Callable[[str, Mapping[str, Any], str | None], str]
    memory: dict[str, Any] = field(default_factory=dict)


Parse = Callable[[str], Any]
Messages = list[tuple[str, str]]
"""Topics and payloads to publish, in order."""
Write = Callable[[Any, Context], Messages]
Keys = tuple[str, str, str, str]
"""The names of the settings for a part's state topic and template, and for its command topic and template."""


class TopicReader(NamedTuple):
    """Reads the messages that match a filter.

    `read` returns the value, None if the device has none, or ``NOTHING`` if the message is about something else.
    """

    filter: str
    read: Callable[[str, Context], Any]


@dataclass(frozen=True, slots=True)
class AnnouncedPart:
    """One point of an entity. `readers` and `write` raise :class:`Failed`."""

    name: str
    readers: tuple[TopicReader, ...] = ()
    write: Write | None = None
    kind: str | None = None
    unit: str | None = None
    min: float | None = None
    max: float | None = None
    options: tuple[str, ...] = ()
    is_event: bool = False
    is_action: bool = False
    answers: bool = True
    """False if the device's report cannot confirm a command."""
    travels: bool = False
    """True if that report comes only when a motor has arrived."""
    join: Write | None = None
    """Sets this part together with others. It takes their values by name."""
    notes: tuple[TopicReader, ...] = ()
    """Readers that only fill the memory, for commands that depend on another part."""
    may_be_target: bool = False
    """True if its kind is that of a sensor, but the device does not say that it measures it."""


@dataclass(frozen=True, slots=True)
class Sender:
    """Publishes values to a topic, through a template if there is one."""

    topic: str
    template: str | None

    def __call__(self, value: Any, context: Context, **variables: Any) -> Messages:
        """Return the message for a value."""
        if self.template is None:
            return [(self.topic, "" if value is None else str(value))]
        return [(self.topic, context.render(self.template, {"value": value, **variables}, None))]


class EntitySettings:
    """An entity's settings, with abbreviations expanded. Its methods raise :class:`NotUnderstood`."""

    def __init__(self, values: Mapping[str, Any]) -> None:
        self.values: Final = values

    def has(self, key: str) -> bool:
        """Return True if a setting is given and not empty."""
        return self.values.get(key) not in (None, "")

    def text(self, key: str, default: str = "") -> str:
        """Return a setting as text."""
        return default if self.values.get(key) is None else str(self.values[key])

    def flag(self, key: str) -> bool:
        """Return a setting that is true or false."""
        return self.text(key).lower() in ("true", "1", "yes", "on", "enable")

    def number(self, key: str, default: float) -> float:
        """Return a numeric setting."""
        try:
            return as_number(self.text(key)) if self.has(key) else default
        except Failed:
            raise NotUnderstood(f"its {key} is not a number") from None

    def texts(self, key: str, default: tuple[str, ...] = ()) -> tuple[str, ...]:
        """Return a setting that is one text or a list of them."""
        given = self.values.get(key)
        if given is None or given == "":
            return default
        return tuple(dict.fromkeys(map(str, given))) if isinstance(given, list) else (str(given),)

    def on_off(self) -> tuple[str, str]:
        """Return the payloads for on and off."""
        return self.text("payload_on", "ON"), self.text("payload_off", "OFF")

    def filters(self, key: str) -> tuple[str, ...]:
        """Return the topic filters of a setting."""
        for topic in self.texts(key):
            try:
                parse_filter(topic)
                path_of(topic)
            except ValueError as error:
                raise NotUnderstood(f"its {key} is not valid: {error}") from None
            if topic.startswith(TYPED):
                raise NotUnderstood(f"its {key} is below {TYPED}, where the values of the tree are")
        return self.texts(key)

    def readers(self, topic: str, template: str, parse: Parse, /, **variables: Any) -> tuple[TopicReader, ...]:
        """Return readers for the settings named `topic` and `template`. An empty result is not passed to `parse`."""
        source = self.text(template)

        def read(payload: str, context: Context) -> Any:
            text = context.render(source, variables, payload) if source else payload
            return parse(text) if text.strip() else NOTHING

        return tuple(TopicReader(one, read) for one in self.filters(topic))

    def sender(self, topic: str, template: str = "") -> Sender | None:
        """Return a sender for the settings named `topic` and `template`, or None if there is no such topic."""
        found = self.filters(topic)
        if any(char in "".join(found) for char in "+#"):
            raise NotUnderstood(f"its {topic} has a wildcard")
        return Sender(found[0], self.text(template) or None) if found else None

    def first(self, *keys: str) -> str:
        """Return the first of these names for which there is a setting."""
        return next((key for key in keys if self.has(key)), keys[0])


def writer(send: Sender | None, convert: Callable[[Any], Any], **variables: Any) -> Write | None:
    """Return a function that converts a command and sends it, or None without a sender."""
    if send is None:
        return None
    return lambda value, context: send(convert(value), context, **variables)


def press(name: str, send: Sender | None, payload: str, kind: str | None = "button", **variables: Any) -> AnnouncedPart:
    """Return a button that sends `payload`. The command false is a release, and sends nothing."""
    if send is None:
        return AnnouncedPart(name)

    def write(value: Any, context: Context) -> Messages:
        return [] if value is False else send(payload, context, **variables)

    return AnnouncedPart(name, write=write, kind=kind, is_action=True)


def remembered(readers: tuple[TopicReader, ...], key: str) -> tuple[TopicReader, ...]:
    """Return readers that put their values into the memory."""

    def noting(reader: TopicReader) -> TopicReader:
        def note(payload: str, context: Context) -> Any:
            if (value := reader.read(payload, context)) not in (None, NOTHING):
                context.memory[key] = value
            return NOTHING

        return TopicReader(reader.filter, note)

    return tuple(map(noting, readers))


# -- from the device -------------------------------------------------------------------------------------------------


def words(meanings: Mapping[str, Any]) -> Parse:
    """Return a parser for fixed words. It ignores others, because entities often share a topic."""
    booleans = {word.lower(): value for word, value in meanings.items() if word in ("True", "False")}
    known = {UNKNOWN: None, **booleans, **meanings}
    return lambda text: known.get(text, NOTHING)


def as_number(text: str) -> float:
    """Parse a finite number, as an integer if it is written as one."""
    try:
        number = float(text)
    except ValueError:
        number = math.nan
    if not math.isfinite(number):
        raise Failed("bad_message", f"the message has an invalid value: {shown(text)} is not a number")
    return int(text) if text.strip().removeprefix("-").isdecimal() and abs(number) < 2**63 else number


def numbers(convert: Callable[[float], Any] | None = None) -> Parse:
    """Return a parser for numbers."""

    def parse(text: str) -> Any:
        if text.strip().lower() in ("none", "null", "nan", "unknown", "unavailable"):
            return None
        return as_number(text) if convert is None else convert(as_number(text))

    return parse


def as_map(text: str) -> dict[str, Any] | None:
    """Parse a JSON map. Return None for any other text."""
    try:
        found = json.loads(text)
    except (ValueError, RecursionError):
        return None
    return found if isinstance(found, dict) else None


def in_field(name: str, parse: Parse, *, or_whole: bool = True) -> Parse:
    """Return a parser for a field of a JSON map. With `or_whole`, any other text is the value itself."""

    def parse_field(text: str) -> Any:
        found = as_map(text)
        if found is None:
            return parse(text) if or_whole else NOTHING
        return parse(str(found[name])) if name in found else NOTHING

    return parse_field


# -- to the device ---------------------------------------------------------------------------------------------------


def either(true: str, false: str) -> Callable[[Any], str]:
    """Return a converter from true and false to these words."""
    return lambda value: true if truth(value) else false


def control(
    name: str, settings: EntitySettings, keys: Keys, parse: Parse, convert: Callable[[Any], Any], **details: Any
) -> AnnouncedPart:
    """Return a part whose states go through `parse`, and its commands through `convert`."""
    state_topic, state_template, command_topic, command_template = keys
    write = writer(settings.sender(command_topic, command_template), convert)
    return AnnouncedPart(name, settings.readers(state_topic, state_template, parse), write, **details)


def choice(
    name: str, settings: EntitySettings, keys: Keys, options: tuple[str, ...], kind: str = "choice"
) -> AnnouncedPart:
    """Return a choice among `options`."""
    if not options:
        return AnnouncedPart(name)
    parse = words({option: option for option in options})
    return control(name, settings, keys, parse, one_of(options), kind=kind, options=options)


def compact(value: Any) -> str:
    """Encode JSON without spaces."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
