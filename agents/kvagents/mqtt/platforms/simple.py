"""The platforms with one value, or hardly more."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from typing import Any

from kvagents.framework import Failed, shown
from kvagents.framework.toolbox.checks import truth, within
from kvagents.mqtt.fields import NOTHING
from kvnode.data.text.times import aware_time
from kvnode.model.device_classes import BINARY_KINDS, meaning_of

from .parts import (
    STATE,
    UNKNOWN,
    AnnouncedPart,
    Context,
    EntitySettings,
    Messages,
    NotUnderstood,
    TopicReader,
    as_number,
    choice,
    compact,
    control,
    either,
    in_field,
    numbers,
    press,
    words,
    writer,
)

_VALUE = ("state_topic", "value_template")
_COMMAND = ("command_topic", "command_template")
_KEYS = (*_VALUE, *_COMMAND)


def sensor(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """A number, a time or a text."""
    device_class, unit = settings.text("device_class"), settings.text("unit_of_measurement").strip()
    meaning = meaning_of(device_class, unit, state_class=settings.text("state_class"))
    if device_class == "timestamp":
        yield AnnouncedPart(STATE, settings.readers(*_VALUE, _time), kind="time")
    elif device_class in ("enum", "date"):
        yield AnnouncedPart(STATE, settings.readers(*_VALUE, _text), kind="text")
    elif meaning.kind or unit or settings.has("state_class"):
        readers = settings.readers(*_VALUE, numbers(meaning.to_tree))
        yield AnnouncedPart(STATE, readers, kind=meaning.kind, unit=meaning.unit, may_be_target=meaning.may_be_target)
    else:
        yield AnnouncedPart(STATE, settings.readers(*_VALUE, _number_or_text))


def _text(text: str) -> str | None:
    return None if text == UNKNOWN else text


def _number_or_text(text: str) -> Any:
    """Keep a text that only resembles a number, such as the version 1.10."""
    with suppress(Failed):
        if str(number := as_number(text)) == text:
            return number
    return _text(text)


def _time(text: str) -> datetime | None:
    if text == UNKNOWN:
        return None
    if found := aware_time(text):
        return found
    raise Failed("bad_message", f"the message has an invalid value: {shown(text)} is not a time with a zone")


def _on_and_off(settings: EntitySettings) -> tuple[str, str, dict[str, bool]]:
    """Return the payloads that switch on and off, and the meanings of the states."""
    on, off = settings.on_off()
    return on, off, {settings.text("state_off") or off: False, settings.text("state_on") or on: True}


def binary_sensor(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """True or false."""
    on, off = settings.on_off()
    readers = settings.readers(*_VALUE, words({off: False, on: True}))
    yield AnnouncedPart(STATE, readers, kind=BINARY_KINDS.get(settings.text("device_class")))


def switch(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """On or off."""
    on, off, states = _on_and_off(settings)
    yield control(STATE, settings, _KEYS, words(states), either(on, off), kind="switch")


def siren(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """On or off. Without a template, its commands are JSON."""
    on, off, states = _on_and_off(settings)
    start = settings.sender(*_COMMAND)
    stop = settings.sender("command_topic", settings.first("command_off_template", "command_template"))

    def write(value: Any, context: Context) -> Messages:
        send, word = (start, on) if truth(value) else (stop, off)
        assert send is not None
        if send.template is None:
            return send(compact({"state": word}), context)
        return [message for message in send(word, context, state=word) if message[1] not in ("", UNKNOWN)]

    readers = settings.readers("state_topic", "state_value_template", in_field("state", words(states)))
    yield AnnouncedPart(STATE, readers, write if start else None, "switch")


def lock(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """Locked or not, with the latch as a button. A jammed lock has no valid state."""
    meanings = {"jammed": None, "open": False, "opening": False, "unlocking": False, "unlocked": False, "locked": True}
    states = {settings.text(f"state_{name}", name.upper()): value for name, value in meanings.items()}
    send = settings.sender(*_COMMAND)
    convert = either(settings.text("payload_lock", "LOCK"), settings.text("payload_unlock", "UNLOCK"))
    readers = settings.readers(*_VALUE, words({settings.text("payload_reset", UNKNOWN): None, **states}))
    yield AnnouncedPart(STATE, readers, writer(send, convert, code=None), "lock")
    if settings.has("payload_open"):
        yield press("open", send, settings.text("payload_open"), code=None)


def button(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """A button, or a scene to recall."""
    is_scene = settings.text("platform") == "scene"
    payload = settings.text("payload_on", "ON") if is_scene else settings.text("payload_press", "PRESS")
    yield press(STATE, settings.sender(*_COMMAND), payload)


def number(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """A number to set."""
    meaning = meaning_of(settings.text("device_class"), settings.text("unit_of_measurement"), is_setting=True)
    low, high = meaning.to_tree(settings.number("min", 0)), meaning.to_tree(settings.number("max", 100))
    reset = settings.text("payload_reset", UNKNOWN)
    parse = numbers(meaning.to_tree)

    def read(text: str) -> Any:
        return None if text == reset else parse(text)

    def convert(value: Any) -> float:
        raw = float(meaning.to_device(within(value, low, high)))
        return int(raw) if raw.is_integer() else raw

    yield control(STATE, settings, _KEYS, read, convert, kind=meaning.kind, unit=meaning.unit, min=low, max=high)


def select(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """One of several texts."""
    if not settings.texts("options"):
        raise NotUnderstood("it has no options")
    yield choice(STATE, settings, _KEYS, settings.texts("options"))


def text(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """A text to set, or a notification to send."""
    is_message = settings.text("platform") == "notify"
    shortest, longest = settings.number("min", 0), settings.number("max", 65_535 if is_message else 255)

    def convert(value: Any) -> str:
        found = compact(value) if isinstance(value, (dict, list, bool)) else str(value)
        if not shortest <= len(found) <= longest:
            raise Failed("bad_value", f"the text must have {shortest:g} to {longest:g} characters")
        return found

    yield control(STATE, settings, _KEYS, _text, convert, kind="text", is_action=is_message)


def event(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """The type of each event, such as ``single`` or ``hold``."""
    types = settings.texts("event_types")
    parse = in_field("event_type", lambda name: name if name in types else NOTHING, or_whole=False)
    yield AnnouncedPart(STATE, settings.readers(*_VALUE, parse), kind="text", options=types, is_event=True)


def trigger(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """A press for each message, or for each one with the given payload. With ``event_types``, it has the payload."""
    if types := settings.texts("event_types"):
        readers = settings.readers("topic", "value_template", lambda name: name if name in types else NOTHING)
        yield AnnouncedPart(STATE, readers, kind="text", options=types, is_event=True)
        return
    if settings.has("payload"):
        wanted = settings.text("payload")
        readers = settings.readers("topic", "value_template", lambda found: True if found == wanted else NOTHING)
    else:
        readers = tuple(TopicReader(topic, lambda payload, context: True) for topic in settings.filters("topic"))
    yield AnnouncedPart(STATE, readers, kind="button", is_event=True)


def update(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """The installed and the latest version, and a button that installs it."""
    yield AnnouncedPart(STATE, settings.readers(*_VALUE, in_field("installed_version", _text)), kind="text")
    latest = settings.readers(*_VALUE, in_field("latest_version", _text, or_whole=False))
    latest += settings.readers("latest_version_topic", "latest_version_template", _text)
    yield AnnouncedPart("latest", latest, kind="text")
    if settings.has("payload_install"):
        yield press("install", settings.sender("command_topic"), settings.text("payload_install"))
