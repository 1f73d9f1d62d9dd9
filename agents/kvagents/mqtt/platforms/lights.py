"""Lights in their three schemas: ``json``, ``template`` and the default, ``basic``.

A schema provides the readers of each part, and one function that turns the light on with the given features, as the
action ``light.turn_on`` does. There, brightness is a *level* from 1 to 255.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

from kvagents.framework.planning.fade import FADE, Fade
from kvagents.framework.planning.profiles import MAIN
from kvagents.framework.toolbox.checks import CHANNELS, one_of, rgb_of, truth, within
from kvagents.mqtt.fields import NOTHING

from .colours import MODES, from_mode, scaled, to_mode
from .parts import (
    STATE,
    UNKNOWN,
    AnnouncedPart,
    Context,
    EntitySettings,
    Messages,
    NotUnderstood,
    Parse,
    Sender,
    TopicReader,
    as_map,
    as_number,
    compact,
    in_field,
    numbers,
    remembered,
    words,
)

FULL: Final = 255
_MIRED: Final = 1_000_000
_VARIABLES: Final = {
    "rgb": CHANNELS,
    "rgbw": (*CHANNELS, "white"),
    "rgbww": (*CHANNELS, "cold_white", "warm_white"),
    "hs": ("hue", "sat"),
    "xy": ("x", "y"),
}


@dataclass(slots=True)
class _Schema:
    """`on` takes the context, and features: `brightness`, `colour_temp`, `colour`, `effect` or `transition`."""

    on: Callable[..., Messages]
    off: Callable[..., Messages]
    readers: dict[str, tuple[TopicReader, ...]] = field(default_factory=dict)
    """The parts that the light has."""
    needs_memory: bool = False
    fades: bool = False
    """True if `on` and `off` take a `transition`."""


def light(settings: EntitySettings) -> Iterator[AnnouncedPart]:
    """The switch, and the brightness, colour temperature, colour and effect where the light has them."""
    schemas = {"basic": _basic, "default": _basic, "json": _json, "template": _template}
    name, send = settings.text("schema", "basic").lower(), settings.sender("command_topic")
    if name not in schemas or send is None:
        raise NotUnderstood("it has no command topic" if send is None else f"the schema {name} is not supported")
    schema = schemas[name](settings, send)
    readers = schema.readers
    notes: tuple[TopicReader, ...] = ()
    if schema.needs_memory:
        notes += remembered(readers.get("brightness", ()), "brightness")
        notes += remembered(readers.get("colour", ()), "colour")

    def switch(value: Any, context: Context) -> Messages:
        return schema.on(context) if truth(value) else schema.off(context)

    def dim(value: Any, context: Context) -> Messages:
        level = _level(within(value, 0, 100))
        return schema.on(context, brightness=level) if level else schema.off(context)

    def colour(value: Any, context: Context) -> Messages:
        return schema.on(context, colour=rgb_of(value))

    def effect(value: Any, context: Context) -> Messages:
        return schema.on(context, effect=one_of(settings.texts("effect_list"))(value))

    part = partial(AnnouncedPart, join=partial(_join, settings, schema), notes=notes)
    yield part(STATE, readers[STATE], switch, "light")
    if "brightness" in readers:
        yield part("brightness", readers["brightness"], dim, "brightness")
    if "colour_temp" in readers:
        yield replace(_colour_temp(settings, schema), **part.keywords)
    if "colour" in readers:
        yield part("colour", readers["colour"], colour)
    if "effect" in readers and settings.texts("effect_list"):
        effects = settings.texts("effect_list")
        yield part("effect", readers["effect"], effect, "choice", options=effects, answers=False)
    if schema.fades and "brightness" in readers:
        yield AnnouncedPart(FADE, write=partial(_fade, settings, schema), is_action=True)


def _fade(settings: EntitySettings, schema: _Schema, value: Any, context: Context) -> Messages:
    fade = Fade.from_value(value)
    if not fade.is_on:
        return schema.off(context, transition=fade.seconds)
    return _turn_on(settings, schema, fade.features, context, transition=fade.seconds)


def _join(settings: EntitySettings, schema: _Schema, values: dict[str, Any], context: Context) -> Messages:
    is_on = truth(values.get(MAIN, True)) and values.get("brightness") != 0
    return _turn_on(settings, schema, values, context) if is_on else schema.off(context)


def _turn_on(
    settings: EntitySettings, schema: _Schema, values: dict[str, Any], context: Context, **more: Any
) -> Messages:
    features = {name: given for name, given in values.items() if name in schema.readers}
    if "effect" in features:
        features["effect"] = one_of(settings.texts("effect_list"))(features["effect"])
    if "brightness" in features:
        features["brightness"] = max(1, _level(within(features["brightness"], 0, 100)))
    if "colour_temp" in features:
        features["colour_temp"] = _in_its_unit(settings, int(within(features["colour_temp"], 1, _MIRED)))
    if "colour" in features:
        features["colour"] = rgb_of(features["colour"])
    return schema.on(context, **more, **features)


def _in_its_unit(settings: EntitySettings, kelvin: int) -> int:
    return kelvin if settings.flag("color_temp_kelvin") else _MIRED // max(kelvin, 1)


def _level(percent: float) -> int:
    return round(FULL * percent / 100)


def _percent(scale: float) -> Parse:
    """Return a parser for a brightness. A zero is ignored, because the switch says that the light is off."""
    parse = numbers(lambda value: min(100, max(1, round(value * 100 / scale))) if value else NOTHING)
    return lambda text: NOTHING if text == UNKNOWN else parse(text)


def _scale(settings: EntitySettings) -> float:
    return max(1, settings.number("brightness_scale", FULL))


def _kelvin(settings: EntitySettings) -> Parse:
    is_kelvin = settings.flag("color_temp_kelvin")
    parse = numbers(lambda value: int(value if is_kelvin else _MIRED // value) if value > 0 else NOTHING)
    return lambda text: NOTHING if text == UNKNOWN else parse(text)


def _colour_temp(settings: EntitySettings, schema: _Schema) -> AnnouncedPart:
    most, least = settings.number("max_mireds", 0), settings.number("min_mireds", 0)
    low = _MIRED // most if most else settings.number("min_kelvin", 2_000)
    high = _MIRED // least if least else settings.number("max_kelvin", 6_535)

    def write(value: Any, context: Context) -> Messages:
        return schema.on(context, colour_temp=_in_its_unit(settings, int(within(value, low, high))))

    return AnnouncedPart("colour_temp", schema.readers["colour_temp"], write, "colour_temp", min=low, max=high)


def _effect(settings: EntitySettings) -> Parse:
    effects = settings.texts("effect_list")
    return lambda text: text if text in effects else NOTHING


def _json(settings: EntitySettings, send: Sender) -> _Schema:
    modes = settings.texts("supported_color_modes") or (("brightness",) if settings.flag("brightness") else ())
    mode, scale = next((name for name in MODES if name in modes), None), _scale(settings)

    def on(context: Context, **features: Any) -> Messages:
        message: dict[str, Any] = {"state": "ON"}
        if "colour" in features and mode is not None:
            message["color"] = dict(zip(MODES[mode], to_mode(mode, features["colour"]), strict=True))
        if "transition" in features:
            message["transition"] = features["transition"]
        if "brightness" in features:
            message["brightness"] = max(1, round(features["brightness"] * scale / FULL))
        if "colour_temp" in features:
            message["color_temp"] = features["colour_temp"]
        if "effect" in features:
            message["effect"] = features["effect"]
        return send(compact(message), context)

    def colour(text: str) -> Any:
        state = as_map(text) or {}
        given, channels = str(state.get("color_mode", mode)), state.get("color")
        if given not in MODES or not isinstance(channels, dict) or not channels.keys() >= set(MODES[given]):
            return NOTHING
        return from_mode(given, [as_number(str(channels[letter])) for letter in MODES[given]])

    def reading(name: str, parse: Parse) -> tuple[TopicReader, ...]:
        return settings.readers("state_topic", "", in_field(name, parse, or_whole=False))

    schema = _Schema(on, lambda context, **more: send(compact({"state": "OFF", **more}), context))
    schema.fades = settings.flag("transition") or not settings.has("transition")
    schema.readers[STATE] = reading("state", words({"ON": True, "OFF": False}))
    if set(modes) - {"onoff"}:
        schema.readers["brightness"] = reading("brightness", _percent(scale))
    if "color_temp" in modes:
        schema.readers["colour_temp"] = reading("color_temp", _kelvin(settings))
    if mode is not None:
        schema.readers["colour"] = settings.readers("state_topic", "", colour)
    if settings.flag("effect"):
        schema.readers["effect"] = reading("effect", _effect(settings))
    return schema


def _template(settings: EntitySettings, send: Sender) -> _Schema:
    if not settings.has("command_on_template") or not settings.has("command_off_template"):
        raise NotUnderstood("it lacks a template for on or off")
    turn_on, turn_off = (Sender(send.topic, settings.text(f"command_{word}_template")) for word in ("on", "off"))

    def on(context: Context, **features: Any) -> Messages:
        if "colour_temp" in features:
            features["color_temp"] = features.pop("colour_temp")
        if "colour" in features:
            hue, saturation = to_mode("hs", features.pop("colour"))
            features |= {"hue": hue, "sat": saturation, **from_mode("hs", (hue, saturation))}
        return turn_on(None, context, state=True, **features)

    def colour(payload: str, context: Context) -> Any:
        texts = [context.render(settings.text(f"{name}_template"), {}, payload) for name in CHANNELS]
        if "" in texts or UNKNOWN in texts:
            return NOTHING
        return from_mode("rgb", scaled([as_number(text) for text in texts], FULL))

    schema = _Schema(on, lambda context, **more: turn_off(None, context, state=False, **more))
    schema.fades = "transition" in settings.text("command_on_template")
    states = settings.readers("state_topic", "state_template", words({"on": True, "off": False}))
    schema.readers[STATE] = states if settings.has("state_template") else ()
    if settings.has("color_temp_template"):
        schema.readers["colour_temp"] = settings.readers("state_topic", "color_temp_template", _kelvin(settings))
    if all(settings.has(f"{name}_template") for name in CHANNELS):
        schema.readers["colour"] = tuple(TopicReader(topic, colour) for topic in settings.filters("state_topic"))
    if settings.has("brightness_template"):
        schema.readers["brightness"] = settings.readers("state_topic", "brightness_template", _percent(FULL))
    elif len(schema.readers) > 1:
        schema.readers["brightness"] = ()
    effects = settings.readers("state_topic", "effect_template", _effect(settings))
    schema.readers["effect"] = effects if settings.has("effect_template") else ()
    return schema


def _basic(settings: EntitySettings, send: Sender) -> _Schema:
    on, off = settings.on_off()
    commands = _BasicCommands(settings, send, on)
    mode, is_dimmed = commands.mode, settings.has("brightness_command_topic")

    def reading(feature: str, parse: Parse) -> tuple[TopicReader, ...]:
        return settings.readers(f"{feature}_state_topic", f"{feature}_value_template", parse)

    def channels(text: str) -> list[float]:
        return [as_number(word) for word in text.split(",")]

    def colour(name: str) -> Parse:
        if name.startswith("rgb") and not is_dimmed:
            return lambda text: from_mode(name, scaled(channels(text), FULL)) if any(channels(text)) else NOTHING
        return lambda text: from_mode(name, channels(text))

    schema = _Schema(commands.on, lambda context: send(off, context))
    schema.needs_memory = commands.order == "brightness" or not is_dimmed
    template = settings.first("state_value_template", "value_template")
    schema.readers[STATE] = settings.readers("state_topic", template, words({off: False, on: True}))
    if is_dimmed:
        schema.readers["brightness"] = reading("brightness", _percent(_scale(settings)))
    elif mode is not None and mode.startswith("rgb"):
        schema.readers["brightness"] = reading(mode, lambda text: _percent(FULL)(str(max(channels(text)))))
    if settings.has("color_temp_command_topic"):
        schema.readers["colour_temp"] = reading("color_temp", _kelvin(settings))
    if mode is not None:
        schema.readers["colour"] = tuple(reader for name in MODES for reader in reading(name, colour(name)))
    if settings.has("effect_command_topic"):
        schema.readers["effect"] = reading("effect", _effect(settings))
    return schema


class _BasicCommands:
    """Turns on a light that has a topic for each feature. Without one for brightness, its colour is scaled."""

    def __init__(self, settings: EntitySettings, send: Sender, payload_on: str) -> None:
        names = ("brightness", "color_temp", "effect", *MODES)
        found = {name: settings.sender(f"{name}_command_topic", f"{name}_command_template") for name in names}
        self._senders: Final = {name: sender for name, sender in found.items() if sender is not None}
        self._switch_on: Final = (send.topic, payload_on)
        self._scale: Final = _scale(settings)
        self.order: Final = settings.text("on_command_type", "last")
        self.mode: Final = next((name for name in MODES if name in self._senders), None)

    def on(self, context: Context, **features: Any) -> Messages:
        senders, messages = self._senders, []
        level = features.get("brightness") or _level(context.memory.get("brightness", 100))
        sets_level = "brightness" in features or self.order == "brightness"
        if "colour" in features or (sets_level and "brightness" not in senders):
            rgb = features.get("colour") or rgb_of(context.memory.get("colour", [FULL] * 3))
            messages += self._colour(rgb, FULL if "brightness" in senders else level, context)
        if sets_level and "brightness" in senders:
            messages += senders["brightness"](max(1, round(level / FULL * self._scale)), context)
        if "colour_temp" in features:
            messages += senders["color_temp"](features["colour_temp"], context)
        if "effect" in features:
            messages += senders["effect"](features["effect"], context)
        if self.order == "brightness" and messages:
            return messages
        return [self._switch_on, *messages] if self.order == "first" else [*messages, self._switch_on]

    def _colour(self, rgb: Sequence[int], level: int, context: Context) -> Messages:
        if self.mode is None:
            return []
        channels = to_mode(self.mode, rgb)
        if self.mode.startswith("rgb"):
            channels = [int(channel * level / FULL) for channel in channels]
        variables = dict(zip(_VARIABLES[self.mode], channels, strict=True))
        return self._senders[self.mode](",".join(map(str, channels)), context, **variables)
