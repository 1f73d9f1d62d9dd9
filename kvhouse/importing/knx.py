"""Converts Home Assistant's ``knx:`` section. An entity with an unknown key is left out, since it might mean more."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from xknx.dpt.dpt import DPTBase

from kvagents.knx.config import DEFAULT_PORT
from kvagents.knx.datapoints import address_number, address_pattern, address_text, kind_of, type_number
from kvagents.modbus.importing.draft import flag, number, require_known
from kvagents.rules.home_assistant.syntax import Unsupported, listed, mapping, require_readable, seconds
from kvagents.rules.home_assistant.triggers import TELEGRAM
from kvhouse.importing.draft import STATE, Draft, DraftPart
from kvnode.data.text.host_port import join_host
from kvnode.model.device_classes import BINARY_KINDS, MEASUREMENT, meaning_of
from kvnode.model.kinds import kinds
from kvnode.model.sources import ALWAYS_CHANGING

NO_GATEWAY: Final = "knx.invalid"
KEYRING: Final = "house.knxkeys"
_IP_SECURE_KEYS: Final = {
    "user_id": "user_id",
    "user_password": "user_password",
    "device_authentication": "device_password",
    "backbone_key": "backbone_key",
    "sync_latency_tolerance": "latency_ms",
}
"""Home Assistant's names for the keys of KNX IP Secure, and those of the secrets file."""
_COSMETIC: Final = {
    *("name", "unique_id", "default_entity_id", "device", "device_class", "state_class", "mode", "step"),
    *("temperature_step", "travelling_time_up", "travelling_time_down"),
}
"""Keys that only shape Home Assistant's display, or its estimate of a position that the blind reports."""
_EXTRAS: Final = {
    *("context_timeout", "individual_colors", "min", "max", "min_temp", "max_temp", "default_controller_mode"),
    *("setpoint_shift_mode", "setpoint_shift_min", "setpoint_shift_max", "operation_modes", "controller_modes"),
    *("fan_max_step", "fan_speed_mode", "fan_zero_mode", "min_kelvin", "max_kelvin"),
}
"""Keys for further features, as is any unused address. The other parts of the entity mean the same without them."""
_CATEGORIES: Final = {"config": "setting", "diagnostic": "diagnostic"}
_TRAVEL_S: Final = 25
"""Home Assistant's default."""
_WEATHER: Final = {
    **{f"brightness_{side}": "9.004" for side in ("north", "east", "south", "west")},
    **{f"{what}_alarm": "1.005" for what in ("rain", "frost", "wind")},
    "temperature": "9.001",
    "wind_speed": "9.005",
    "wind_bearing": "5.003",
    "air_pressure": "9.006",
    "humidity": "9.007",
    "day_night": "1.024",
}


def add_knx(draft: Draft) -> None:
    """Add the entities of all ``knx:`` sections, and their agent."""
    settings: dict[str, Any] = {}
    events: dict[str, Any] = {}
    clock: dict[str, list[str]] = {}
    for key, given in draft.source.items("knx"):
        if key in _DOMAINS or key == "knx":
            draft.add_all("knx", key, draft.source.revealed(given), _convert)
        elif key in ("tunneling", "routing"):
            revealed = draft.source.revealed(given)
            settings = {"connection_type": key} | (revealed if isinstance(revealed, dict) else {})
        elif key in ("event", "event_filter"):
            events |= _events(draft.source.revealed(given), draft.left)
        elif key == "expose":
            _add_clock(draft.source.revealed(given), clock, draft.left)
        else:
            draft.left.append(f"knx: {key}: not imported")
    for stored in draft.source.integrations:
        if stored.get("domain") == "knx":
            settings = mapping(stored.get("data"))
    draft.left += [f"knx: {id}: it is not in the YAML files" for id in draft.unmatched("knx")]
    if settings or events or clock or any(entity.section == "knx" for entity in draft.entities):
        draft.agents["knx"] = _bus(settings, draft.pending) | ({"events": events} if events else {})
        if clock:
            draft.agents["knx"]["clock"] = {part: texts if texts[1:] else texts[0] for part, texts in clock.items()}
        _add_keys(draft, settings)


def _add_clock(exposed: Any, clock: dict[str, list[str]], left: list[str]) -> None:
    """Add the addresses to which Home Assistant sends the time, and note the other exposed values."""
    for given in listed(exposed):
        try:
            item = mapping(given)
            part = str(item.get("type")).lower()
            if part not in ("time", "date", "datetime") or "entity_id" in item:
                name = item.get("entity_id", item.get("address"))
                raise ValueError(f"{name}: not imported; see Buttons and displays in the KNX guide")
            require_readable([item.get("address")])
            address = address_text(address_number(str(item.get("address"))))
            if any(address in addresses for addresses in clock.values()):
                raise ValueError(f"{address} is listed twice")
            clock.setdefault(part, []).append(address)
        except (ValueError, Unsupported) as error:
            left.append(f"knx: expose: {error}")


def _add_keys(draft: Draft, settings: Mapping[str, Any]) -> None:
    """Carry over the keyring and the passwords of KNX Secure, and note what is missing."""
    bus = draft.agents["knx"]
    name = bus.get("host", "routing")
    tasks = [draft.pending["knx"]] if "knx" in draft.pending else []
    secret = {}
    if bus.get("secure"):
        secret = {ours: settings[theirs] for theirs, ours in _IP_SECURE_KEYS.items() if settings.get(theirs)}
    if stored_name := settings.get("knxkeys_filename"):
        secret |= {"keyring": KEYRING, "keyring_password": settings.get("knxkeys_password")}
        if keyring := draft.source.stored_file(str(stored_name)):
            draft.secret_files[KEYRING] = keyring
        else:
            tasks.append(f"The KNX keyring .storage/{stored_name} is missing. Put it beside secrets.yaml as {KEYRING}.")
        draft.to_do.append(
            "Devices with KNX Data Secure obey only the senders that ETS has linked to them. Link a tunnel for this "
            f"house, and export the keyring again as {KEYRING}; see KNX Secure in the KNX guide."
        )
    if secret:
        draft.secrets["knx"] = {name: secret}
        if name == NO_GATEWAY:
            tasks.append("Replace it in secrets.yaml too, and add secure: true if the gateway demands keys.")
    elif bus.get("secure"):
        tasks.append("Put the keys for KNX IP Secure in secrets.yaml.")
    if tasks:
        draft.pending["knx"] = " ".join(tasks)


def _events(given: Any, left: list[str]) -> dict[str, Any]:
    """Return the addresses whose telegrams are events, each with its type or true."""
    events: dict[str, Any] = {}
    for item in listed(given):
        block = item if isinstance(item, dict) else {"address": item}
        for address in listed(block.get("address")):
            try:
                require_readable([address, block.get("type")])
                events[address_pattern(str(address))] = type_number(block["type"]) if block.get("type") else True
            except (ValueError, Unsupported) as error:
                left.append(f"knx: event: {error}")
    return events


def _bus(settings: Mapping[str, Any], pending: dict[str, str]) -> dict[str, Any]:
    how, host, port = str(settings.get("connection_type")), settings.get("host"), settings.get("port", DEFAULT_PORT)
    if how.startswith("routing"):
        bus: dict[str, Any] = {"routing": settings.get("multicast_group") or True}
    elif how.startswith("tunneling") and isinstance(host, str) and isinstance(port, int):
        bus = {"host": host if port == DEFAULT_PORT else join_host(host, port)}
        bus |= {"transport": "tcp"} if "tcp" in how else {}
    else:
        pending["knx"] = f"In house.yaml, replace {NO_GATEWAY} with the KNX gateway, which kv knx scan finds."
        return {"host": NO_GATEWAY}
    if how.endswith("secure"):
        bus["secure"] = True
    return bus


class _Settings:
    """The settings of an entity. It remembers which keys have been used."""

    def __init__(self, given: Mapping[str, Any]) -> None:
        self.given: Final = given
        self.used = {"sync_state", "respond_to_read", "entity_category"}
        self.notes: Final[list[str]] = []

    def get(self, key: str, default: Any = None) -> Any:
        self.used.add(key)
        return self.given.get(key, default)

    def inverted(self, key: str, *, usually: bool = False) -> dict[str, Any]:
        self.used.add(key)
        return {"invert": True} if flag(self.given, key) != usually else {}

    def limits(self, low: str, high: str) -> dict[str, Any]:
        """Return the limits at these keys."""
        self.used |= {low, high}
        return {ours: number(self.given, key) for ours, key in (("min", low), ("max", high)) if key in self.given}

    def part(self, name: str, command: str, state: str, kind: str | None, dpt: str, **more: Any) -> Iterator[DraftPart]:
        """Yield the part whose addresses are at the keys `command` and `state`, if it has any.

        Like Home Assistant, it asks only a state address for its value, since actuators may obey other answers.
        """
        address = self.addresses(command)
        state_address = self.addresses(state)
        if address is None and state_address is None:
            return
        known = kinds().get(kind or "")
        own = {"kind": kind, "unit": more.pop("unit", None), "set": True if address else None}
        limits = more.pop("limits", {})
        own |= limits if address else {}
        is_scaled = known is not None and known.knx is not None and known.knx.type == dpt and known.knx.scale != 1
        shown_unit = _unit_of(dpt) if is_scaled else None
        binding = {
            "address": address or state_address,
            "state_address": state_address if address and state_address != address else None,
            "dpt": None if known and known.knx and known.knx.type == dpt else dpt,
            "category": _CATEGORIES.get(str(self.given.get("entity_category"))),
            "respond": True if address and flag(self.given, "respond_to_read") else None,
            "read": self._read_s() if state_address else None if kind in ("move", "button") else False,
        }
        yield DraftPart(name, _present(own), "knx", _present(binding) | more, shown_unit)

    def addresses(self, key: str) -> str | list[str] | None:
        """Return the address at a key, or its list if it has passive addresses too."""
        texts = [str(address) for address in listed(self.get(key)) if address is not None]
        return texts if len(texts) > 1 else next(iter(texts), None)

    def address(self, key: str) -> str | None:
        """Return the first address at a key, and note that any others are left out."""
        first, *passive = listed(self.get(key)) or [None]
        if passive and (note := f"does not listen to {', '.join(map(str, passive))}") not in self.notes:
            self.notes.append(note)
        return None if first is None else str(first)

    def _read_s(self) -> float | None:
        given = str(self.given.get("sync_state", True)).lower().split()
        if given[-1:] and given[-1].isdecimal():
            return None if given == ["1"] else int(given[-1]) * 60 or False
        return {"init": 0, "false": False, "no": False, "off": False}.get(" ".join(given))


def _present(attributes: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in attributes.items() if value is not None}


def _unit_of(dpt: str) -> str | None:
    transcoder = DPTBase.parse_transcoder(dpt)
    return None if transcoder is None else transcoder.unit or None


def _convert(domain: str, given: Mapping[str, Any]) -> tuple[list[DraftPart], list[str]]:
    settings = _Settings(given)
    parts = list(_DOMAINS[domain](settings)) if domain in _DOMAINS else []
    rest = sorted(given.keys() - settings.used - _COSMETIC)
    require_known(dict.fromkeys(rest), _EXTRAS | {key for key in rest if key.endswith("_address")})
    if not parts or (domain == "light" and parts[0].name != STATE):
        raise ValueError("it has no address that can be used")
    return parts, [*settings.notes, *([f"lacks {', '.join(rest)}"] if rest else [])]


def _binary_sensor(settings: _Settings) -> Iterator[DraftPart]:
    kind = BINARY_KINDS.get(str(settings.get("device_class")))
    known = kinds()[kind].knx if kind else None
    more = settings.inverted("invert")
    if settings.get("reset_after"):
        more["reset_after"] = seconds(settings.get("reset_after"))
    parts = settings.part(STATE, "", "state_address", kind, known.type if known else "1.002", **more)
    settings.used.add("ignore_internal_state")
    counts_presses = bool(settings.given.get("context_timeout"))
    return _with_telegrams(parts) if counts_presses or flag(settings.given, "ignore_internal_state") else parts


def _with_telegrams(parts: Iterator[DraftPart]) -> Iterator[DraftPart]:
    """Add the part that has each telegram. The state stays a value of its own, which is read at the start."""
    for part in parts:
        yield part
        binding = {key: value for key, value in part.binding.items() if key != "read"}
        own = {key: value for key, value in part.own.items() if key in ("kind", "unit")}
        yield part._replace(name=TELEGRAM, own=own, binding=binding | {"each_telegram": True, "category": "diagnostic"})


def _typed(settings: _Settings, name: str, command: str, state: str, dpt: str) -> Iterator[DraftPart]:
    """A type with a kind of its own is converted to that kind's unit. Any other keeps the unit of Home Assistant."""
    kind, unit = kind_of(dpt), settings.get("unit_of_measurement", _unit_of(dpt))
    meant = meaning_of(str(settings.get("device_class", "")), str(unit or ""), is_setting=bool(command)).kind
    if kind not in (None, "choice") and unit == _unit_of(dpt):
        known = kinds()[meant].knx if meant else None
        return settings.part(name, command, state, meant if known and known.type == dpt else kind, dpt)
    if kind not in (None, "choice", "count"):
        raise ValueError(f"its unit {unit} is not that of the type {dpt}")
    kind = meant or ("count" if kind and not unit else None)
    is_usual = kind is not None and kinds()[kind].unit == unit
    return settings.part(name, command, state, kind, dpt, unit=None if is_usual else unit)


def _sensor(settings: _Settings) -> Iterator[DraftPart]:
    parts = _typed(settings, STATE, "", "state_address", type_number(settings.get("type")))
    if settings.given.get("state_class") != MEASUREMENT:
        parts = map(_without_age_limit, parts)
    settings.used.add("always_callback")
    return _with_telegrams(parts) if flag(settings.given, "always_callback") else parts


def _without_age_limit(part: DraftPart) -> DraftPart:
    """Keep a temperature or a humidity fresh, since it may be a target that is sent only when it changes."""
    if part.own.get("kind") not in ALWAYS_CHANGING:
        return part
    return part._replace(binding=part.binding | {"stale_after": None})


def _number(settings: _Settings) -> Iterator[DraftPart]:
    for part in _settable(None)(settings):
        is_converted = part.shown_unit is not None
        yield part if is_converted else part._replace(own=part.own | settings.limits("min", "max"))


def _settable(dpt: str | None) -> Callable[[_Settings], Iterator[DraftPart]]:
    return lambda settings: _typed(settings, STATE, "address", "state_address", type_number(settings.get("type", dpt)))


def _weather(settings: _Settings) -> Iterator[DraftPart]:
    for name, dpt in _WEATHER.items():
        yield from _typed(settings, name, "", f"address_{name}", dpt)


def _switch(settings: _Settings) -> Iterator[DraftPart]:
    return settings.part(STATE, "address", "state_address", "switch", "1.001", **settings.inverted("invert"))


def _light(settings: _Settings) -> Iterator[DraftPart]:
    yield from settings.part(STATE, "address", "state_address", "light", "1.001")
    yield from settings.part("brightness", *_pair("brightness"), "brightness", "5.001")
    mode = str(settings.get("color_temperature_mode", "absolute")).lower()
    if dpt := {"absolute": "7.600", "absolute_float": "9"}.get(mode):
        limits = settings.limits("min_kelvin", "max_kelvin")
        yield from settings.part("colour_temp", *_pair("color_temperature"), "colour_temp", dpt, limits=limits)
    yield from settings.part("colour", *_pair("color"), None, "232.600")


def _pair(name: str) -> tuple[str, str]:
    return f"{name}_address", f"{name}_state_address"


def _cover(settings: _Settings) -> Iterator[DraftPart]:
    """Home Assistant counts both position and tilt from closed, and KNX from open. The kind cover turns it round."""
    settings.used.add("move_short_address")
    stop = "stop_address" if "stop_address" in settings.given else "move_short_address"
    direction, position = settings.inverted("invert_updown"), settings.inverted("invert_position")
    if settings.given.keys().isdisjoint(_pair("position")):
        times = {way: number(settings.given, f"travelling_time_{way}", _TRAVEL_S) for way in ("down", "up")}
        step = settings.addresses("move_short_address") if stop == "stop_address" else None
        travel = _present(times | {"stop": settings.addresses(stop), "step": step})
        yield from settings.part("position", "move_long_address", "", "cover", "5.001", travel=travel, **direction)
    else:
        yield from settings.part("position", *_pair("position"), "cover", "5.001", **position)
    yield from settings.part("move", "move_long_address", "", "move", "1.008", **direction)
    yield from settings.part("stop", stop, "", "button", "1.007")
    tilt = settings.inverted("invert_angle", usually=True)
    yield from settings.part("tilt", *_pair("angle"), "percent", "5.001", confirm=False, **tilt)


def _climate(settings: _Settings) -> Iterator[DraftPart]:
    """A thermostat with a setpoint shift is set through that."""
    yield from settings.part("temperature", "", "temperature_address", "temperature", "9.001")
    command, state = _pair("target_temperature")
    more: dict[str, Any] = {"limits": settings.limits("min_temp", "max_temp")}
    dpt = {"DPT9002": "9.002", "DPT6010": "6.010"}.get(str(settings.get("setpoint_shift_mode")).upper())
    step = number(settings.given, "temperature_step", 0.1)
    if "setpoint_shift_address" in settings.given:
        command, reported = _pair("setpoint_shift")
        shift = _present({"state_address": settings.address(reported), "dpt": dpt, "step": step})
        more["shift"] = shift | settings.limits("setpoint_shift_min", "setpoint_shift_max")
        command = command if "state_address" in shift and state in settings.given else ""
    if not command:
        del more["shift"]
    yield from settings.part("setpoint", command, state, "setpoint", "9.001", **more)
    if dpt is not None:
        scale = {"scale": step} if dpt == "6.010" else {}
        yield from settings.part("shift", *_pair("setpoint_shift"), None, dpt, unit="K", **scale)
    yield from settings.part("preset", *_pair("operation_mode"), None, "20.102")
    yield from settings.part("power", *_pair("on_off"), "switch", "1.001", **settings.inverted("on_off_invert"))
    yield from settings.part("valve", "", "command_value_state_address", "percent", "5.001")
    yield from settings.part("humidity", "", "humidity_state_address", "humidity", "9.007")


def _fan(settings: _Settings) -> Iterator[DraftPart]:
    yield from settings.part(STATE, *_pair("switch"), "fan", "1.001")
    if settings.get("max_step"):
        most = number(settings.given, "max_step")
        steps = {"expr": f"floor(value * 100 / {most})", "inverse": f"ceil(value * {most} / 100)"}
        yield from settings.part("speed", "address", "state_address", "percent", "5.010", **steps)
    else:
        yield from settings.part("speed", "address", "state_address", "percent", "5.001")
    yield from settings.part("oscillation", *_pair("oscillation"), "switch", "1.001")


def _select(settings: _Settings) -> Iterator[DraftPart]:
    if settings.get("payload_length") != 1:
        raise ValueError("only a payload_length of 1 is supported")
    options = [mapping(one) for one in listed(settings.get("options"))]
    table = {str(number(one, "payload")): str(one.get("option")) for one in options}
    return settings.part(STATE, "address", "state_address", "choice", "5.010", table=table)


def _sender(settings: _Settings, dpt: str, payload: Any) -> Iterator[DraftPart]:
    """A button that always sends the same payload. Other payloads at its address are not presses."""
    for part in settings.part(STATE, "address", "", "button", dpt, action=True, expr="True", inverse=str(payload)):
        yield part._replace(is_write_only=True)


def _scene(settings: _Settings) -> Iterator[DraftPart]:
    settings.used.add("scene_number")
    return _sender(settings, "17.001", number(settings.given, "scene_number"))


def _button(settings: _Settings) -> Iterator[DraftPart]:
    if "value" in settings.given:
        settings.used.add("value")
        return _sender(settings, type_number(settings.get("type")), number(settings.given, "value"))
    payload, length = settings.get("payload", 1), settings.get("payload_length", 0)
    if length != 1 and (length, payload) not in ((0, 0), (0, 1)):
        raise ValueError("only a payload of one bit or one byte is supported")
    return _sender(settings, "5.010" if length else "1.017", payload)


_DOMAINS: Final[Mapping[str, Callable[[_Settings], Iterator[DraftPart]]]] = {
    "binary_sensor": _binary_sensor,
    "button": _button,
    "climate": _climate,
    "cover": _cover,
    "date": _settable("11.001"),
    "datetime": _settable("19.001"),
    "fan": _fan,
    "light": _light,
    "number": _number,
    "scene": _scene,
    "select": _select,
    "sensor": _sensor,
    "switch": _switch,
    "text": _settable("16.001"),
    "time": _settable("10.001"),
    "weather": _weather,
}
