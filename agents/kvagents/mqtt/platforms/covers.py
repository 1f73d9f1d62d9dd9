"""Covers and valves."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from kvagents.framework import Failed
from kvagents.framework.toolbox.checks import truth, within
from kvagents.mqtt.fields import NOTHING
from kvnode.model.device_classes import HALF_OPEN

from .parts import (
    STATE,
    AnnouncedPart,
    Context,
    EntitySettings,
    Messages,
    NotUnderstood,
    Parse,
    Sender,
    Write,
    either,
    in_field,
    numbers,
    press,
    words,
    writer,
)

_STATES: Final = ("open", "opening", "closed", "closing", "stopped")
_STATE: Final = ("state_topic", "value_template")
_ENDS: Final = {"open": 100, "closed": 0}


class PositionRange(NamedTuple):
    """The device's values for 0 and 100 percent."""

    low: float
    high: float

    def percent(self, value: float) -> int:
        """Convert a device's value."""
        return min(100, max(0, int((value - self.low) * 100 // (self.high - self.low))))

    def value(self, percent: float) -> float:
        """Convert a percentage."""
        return (self.high - self.low) * percent / 100 + self.low


def span_of(low: float, high: float) -> PositionRange:
    """Return a span. Raises :class:`NotUnderstood` if it is empty."""
    if low == high:
        raise NotUnderstood("its range is empty")
    return PositionRange(low, high)


def _limits(settings: EntitySettings) -> dict[str, float]:
    defaults = {"position_open": 100, "position_closed": 0, "tilt_min": 0, "tilt_max": 100}
    return {key: settings.number(key, default) for key, default in defaults.items()}


def _positioner(send: Sender | None, span: PositionRange, variable: str, limits: dict[str, float]) -> Write | None:
    if send is None:
        return None

    def write(value: Any, context: Context) -> Messages:
        percent = round(within(value, 0, 100))
        return send(round(span.value(percent)), context, **{variable: percent}, **limits)

    return write


def _status(settings: EntitySettings) -> dict[str, str]:
    return {settings.text(f"state_{name}", name): name for name in _STATES}


def _payload(settings: EntitySettings, name: str) -> str | None:
    """Return the payload of a command. A null means that the device lacks the command."""
    given = settings.values.get(f"payload_{name}", name.upper())
    return None if given is None else str(given)


def _opener(settings: EntitySettings) -> Write | None:
    """Return the writer for a cover that takes no position, such as a garage door."""
    payloads = {100: _payload(settings, "open"), 0: _payload(settings, "close")}
    known = {end: payload for end, payload in payloads.items() if payload is not None}

    def convert(value: Any) -> str:
        if within(value, 0, 100) not in known:
            raise Failed("bad_value", f"this cover takes no position: set it to {' or '.join(map(str, known))}")
        return known[value]

    return writer(settings.sender("command_topic"), convert) if known else None


def cover(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """The position, the tilt, the commands to move and stop, and the reported status."""
    limits = _limits(settings)
    span = span_of(limits["position_closed"], limits["position_open"])
    position = ("position_topic", "position_template")
    readers = settings.readers(*position, in_field("position", numbers(span.percent)), **limits)
    write = _positioner(settings.sender("set_position_topic", "set_position_template"), span, "position", limits)
    ends = {word: _ENDS.get(status, HALF_OPEN) for word, status in _status(settings).items()}
    readers = readers or settings.readers(*_STATE, words(ends))
    write = write or _opener(settings)
    yield AnnouncedPart(STATE, readers, write, "cover", travels=True)

    if settings.has("tilt_status_topic") or settings.has("tilt_command_topic"):
        tilt = span_of(limits["tilt_min"], limits["tilt_max"])
        readers = settings.readers("tilt_status_topic", "tilt_status_template", numbers(tilt.percent), **limits)
        if not readers:
            parse = in_field("tilt_position", numbers(tilt.percent), or_whole=False)
            readers = settings.readers(*position, parse, **limits)
        send = settings.sender("tilt_command_topic", "tilt_command_template")
        write = _positioner(send, tilt, "tilt_position", limits)
        yield AnnouncedPart("tilt", readers, write, "percent", travels=True)

    send = settings.sender("command_topic")
    up, down, stop = (_payload(settings, name) for name in ("open", "close", "stop"))
    if up is not None and down is not None:
        yield AnnouncedPart("move", (), writer(send, either(down, up)), "move", is_action=True)
    elif (only := up or down) is not None:
        yield press("open" if up else "close", send, only, kind=None)
    if stop is not None:
        yield press("stop", send, stop)
    yield AnnouncedPart("status", settings.readers(*_STATE, words(_status(settings))), kind="text")


def valve(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """Open or closed, and the position if the valve has one."""
    limits, send = _limits(settings), settings.sender("command_topic", "command_template")

    def part(name: str, parse: Parse, write: Write | None, kind: str) -> AnnouncedPart:
        return AnnouncedPart(name, settings.readers(*_STATE, parse, **limits), write, kind, travels=True)

    if settings.flag("reports_position"):
        span, status = span_of(limits["position_closed"], limits["position_open"]), _status(settings)

        def position(convert: type) -> Parse:
            parse = numbers(lambda raw: convert(span.percent(raw)))
            return in_field("position", lambda text: NOTHING if text in status else parse(text))

        move = _positioner(send, span, "position", limits)
        fully = None if move is None else lambda value, context: move(100 if truth(value) else 0, context)
        yield part(STATE, position(bool), fully, "switch")
        yield part("position", position(int), move, "percent")
    else:
        states = {settings.text("state_open", "open"): True, settings.text("state_closed", "closed"): False}
        opened, closed = _payload(settings, "open"), _payload(settings, "close")
        write = None if opened is None or closed is None else writer(send, either(opened, closed))
        yield part(STATE, in_field("state", words(states)), write, "switch")
        if write is None and (only := opened or closed) is not None:
            yield press("open" if opened else "close", send, only)
    if settings.has("payload_stop"):
        yield press("stop", send, settings.text("payload_stop"))
