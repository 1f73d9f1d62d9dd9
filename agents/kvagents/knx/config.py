"""Parses points (entries with an ``address``: one group address and its meaning) and their buses. Pure.

Lights, covers and thermostats have several addresses. One map lists them, and expands to a child entry for each::

    agent.knx.house.kitchen   {"light": {"switch": "1/0/1", "switch_state": "1/1/1", "brightness": "1/2/1"}}

An address can be a list. The point then uses the first, and only listens to the others.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from kvagents.framework import (
    AttributeProblem,
    Checker,
    Config,
    Details,
    Filter,
    Input,
    Output,
    Plan,
    attribute_errors,
    from_celsius,
    not_configured,
    read_bindings,
    read_input,
    read_output,
    read_path,
)
from kvagents.knx.datapoints import Datapoint, address_number, address_pattern, kind_of, type_number
from kvnode.core.path import Path
from kvnode.data.text.host_port import split_host
from kvnode.model.device_model.thermostats import HVAC_MODE
from kvnode.model.kinds import device_types, kind
from kvnode.model.sources import PartOf

DEFAULT_PORT: Final = 3671
DEFAULT_RATE: Final = 32
"""A line carries about 40 telegrams a second. This leaves a fifth of it free."""
DEFAULT_READ_S: Final = 3600.0
HINT: Final = '{"host": "gateway.lan"}, and below it {"address": "1/2/3", "dpt": "9.001", "dest": "home.kitchen.temp"}'

DEVICES: Final[Mapping[str, Mapping[str, Mapping[str, Any]]]] = {
    "light": {
        "switch": {"dpt": "1.001", "kind": "light"},
        "brightness": {"dpt": "5.001", "kind": "brightness"},
        "colour_temp": {"dpt": "7.600", "kind": "colour_temp"},
        "colour": {"dpt": "232.600"},
    },
    "cover": {
        "move": {"dpt": "1.008", "kind": "move"},
        "stop": {"dpt": "1.007", "kind": "button"},
        "position": {"dpt": "5.001", "kind": "cover"},
        "tilt": {"dpt": "5.001", "kind": "percent", "confirm": False},
    },
    "climate": {
        "temperature": {"dpt": "9.001", "kind": "temperature"},
        "setpoint": {"dpt": "9.001", "kind": "setpoint"},
        "mode": {"dpt": "20.102"},
        "valve": {"dpt": "5.001", "kind": "percent"},
    },
    "scene": {"number": {"dpt": "17.001"}},
}
"""The parts of each multi-address device, with their default attributes."""
MEASUREMENTS: Final = ("temperature", "valve")
"""The parts that a thermostat sends by itself. Their telegrams do not mean that a person has operated it."""
STATE: Final = "_state"
EVENT: Final = Path(("home", "knx", "event"))
SEND: Final = Path(("home", "knx", "send"))
"""The paths of the events that report a telegram, and that ask for one."""
CELSIUS_TYPES: Final = ("9.001", "14.068")
BUTTON_TYPES: Final = ("1", "2", "3", "17", "18")
"""Main types that buttons send: switching, forcing, dimming steps and scenes."""
SCENE_TYPES: Final = ("17", "18")
ACTION_TYPES: Final = frozenset({"1.007", "1.008", "1.015", "1.016", "1.017", "3", "17", "18"})
"""Types and main types that set something off: step, up and down, reset, acknowledge, trigger, dimming, scenes."""


@dataclass(frozen=True, slots=True)
class Bus:
    """Connection parameters of a bus: a gateway, or multicast routing."""

    host: str | None = None
    port: int = DEFAULT_PORT
    transport: str = "udp"
    routing: str | None = None
    """The multicast group."""
    local_ip: str | None = None
    secure: bool = False
    rate: float = DEFAULT_RATE

    def __str__(self) -> str:
        return f"{self.host}:{self.port}" if self.host else f"routing {self.routing}"


@dataclass(frozen=True, slots=True)
class Travel:
    """The times in which a blind goes all the way, the address that stops it, and that of a short press."""

    down_s: float
    up_s: float
    stop: int | None
    step: int | None = None
    further_stops: tuple[int, ...] = ()
    """The other addresses that stop it."""

    @property
    def stops(self) -> tuple[int, ...]:
        """All addresses that stop it."""
        own = (address for address in (self.stop, self.step) if address is not None)
        return *own, *self.further_stops


@dataclass(frozen=True, slots=True)
class Shift:
    """The shift of a setpoint, in kelvin. Without a `datapoint`, the size of its reports shows its type."""

    state_address: int
    datapoint: Datapoint | None
    step: float | None
    min: float
    max: float


@dataclass(frozen=True, slots=True)
class KnxPoint:
    """One group address. States arrive on `state_address`, which defaults to the same address."""

    path: Path
    bus_path: Path
    bus: Bus
    address: int
    state_address: int
    datapoint: Datapoint
    input: Input | None
    output: Output | None
    respond: bool = False
    read_s: float | None = DEFAULT_READ_S
    cooldown_s: float = 0.0
    confirm: bool = True
    """If True, a command waits for the actuator to report it at `state_address`."""
    siblings: tuple[Path, ...] = ()
    """The entries of the other parts of its device, which a telegram to `address` operates too."""
    reset_after_s: float = 0.0
    travel: Travel | None = None
    shift: Shift | None = None
    listens_to: tuple[int, ...] = ()
    """The other addresses that its device obeys like `address`, such as central ones."""
    further_states: tuple[int, ...] = ()
    """The other addresses at which its state is reported."""
    is_secured: bool = False
    """True if `address` is known to use KNX Data Secure."""


@dataclass(frozen=True, slots=True)
class TelegramLog:
    """The newest telegram of each group address, below `dest`. `known` has name and type of configured addresses."""

    path: Path
    bus_path: Path
    bus: Bus
    dest: Path
    known: tuple[tuple[int, str, Datapoint], ...]


@dataclass(frozen=True, slots=True)
class TelegramExchange:
    """The patterns of the addresses whose telegrams are `events`, with their types, and those that it `sends` to.

    Other buses send to the addresses in `elsewhere`.
    """

    bus_path: Path
    bus: Bus
    events: tuple[tuple[str, Datapoint | None], ...]
    sends: frozenset[int]
    elsewhere: frozenset[int] = frozenset()


@dataclass(frozen=True, slots=True)
class BusClock:
    """The addresses that are sent the time in a `zone`, each with its part: ``time``, ``date`` or ``datetime``."""

    bus_path: Path
    bus: Bus
    parts: tuple[tuple[int, str], ...]
    zone: str


Binding = KnxPoint | TelegramLog | TelegramExchange | BusClock


def plan(config: Config, checker: Checker) -> Plan[Binding]:
    """Turn the configuration entries into bindings."""
    if not list(config):
        return not_configured(config, HINT)
    config = checker.in_seconds(config)
    problems = checker.problems(config)
    bad = {problem.path for problem in problems}
    good = config
    if bad:
        entries = {path: config.value(path) for path in config if bad.isdisjoint(config.chain(path))}
        good = Config(config.root, entries, config.tree, memo=config.memo)
    points = read_bindings(_with_devices(good), lambda config, path: config.read_if_changed(read_point, path))
    logs: Plan[TelegramLog] = Plan({})
    if any("log" in good.own(path) for path in good):
        logs = read_bindings(good, lambda config, path: _read_log(config, path, points.bindings))
    exchanges: Plan[TelegramExchange] = Plan({})
    if any(good.own(path).keys() & {"events", "sends"} for path in good):
        exchanges = read_bindings(good, _read_exchange)
    sends = frozenset(address for exchange in exchanges.bindings.values() for address in exchange.sends)
    exchanged = {path / "single telegrams": replace(one, elsewhere=sends) for path, one in exchanges.bindings.items()}
    clocks: Plan[BusClock] = Plan({})
    if any("clock" in good.own(path) for path in good):
        clocks = read_bindings(good, _read_clock)
    timed = {path / "bus clock": clock for path, clock in clocks.bindings.items()}
    return Plan(
        {**points.bindings, **logs.bindings, **exchanged, **timed},
        tuple(dict.fromkeys((*problems, *points.problems, *logs.problems, *exchanges.problems, *clocks.problems))),
        volatile=tuple(f"{log.dest}.#" for log in logs.bindings.values()),
    )


def _read_log(config: Config, path: Path, points: Mapping[Path, KnxPoint]) -> TelegramLog | None:
    dest = read_path(config, path, "log") if "log" in config.own(path) else None
    if dest is None:
        return None
    bus_path, bus = read_bus(config, path)
    if bus_path != path or path in points:
        raise AttributeProblem("log", "must be set on the bus's entry, which has host or routing but no address")
    known = {
        address: (address, str(Path(point.path[len(config.root) :])), point.datapoint)
        for point in points.values()
        for address in (point.address, point.state_address)
        if point.bus_path == bus_path
    }
    return TelegramLog(path, bus_path, bus, dest, tuple(known[address] for address in sorted(known)))


def _read_exchange(config: Config, path: Path) -> TelegramExchange | None:
    own = config.own(path)
    key = next((key for key in ("events", "sends") if key in own), None)
    if key is None:
        return None
    bus_path, bus = read_bus(config, path)
    if bus_path != path:
        raise AttributeProblem(key, "must be set on the bus's entry, which has host or routing")
    with attribute_errors("events"):
        events = tuple(
            (address_pattern(str(text)), None if dpt is True else Datapoint(type_number(dpt)))
            for text, dpt in own.get("events", {}).items()
        )
    with attribute_errors("sends"):
        sends = frozenset(address_number(str(text)) for text in own.get("sends", ()))
    return TelegramExchange(bus_path, bus, events, sends)


def _read_clock(config: Config, path: Path) -> BusClock | None:
    given = config.own(path).get("clock")
    if given is None:
        return None
    from kvagents.framework.planning.time_attributes import read_place

    bus_path, bus = read_bus(config, path)
    if bus_path != path:
        raise AttributeProblem("clock", "must be set on the bus's entry, which has host or routing")
    parts = [(address, part) for part in given for address in _read_addresses(given[part], "clock")]
    if len(dict(parts)) < len(parts):
        raise AttributeProblem("clock", "time, date and datetime each need an address of their own")
    return BusClock(bus_path, bus, tuple(parts), read_place(config.inherited(path), needs_zone=True).zone)


def _with_devices(config: Config) -> Config:
    """Expand lights and similar devices into one entry per address."""
    devices = [path for path in config if not DEVICES.keys().isdisjoint(config.own(path))]
    if not devices:
        return config
    entries = {path: config.value(path) for path in config}
    for path in devices:
        for device, parts in DEVICES.items():
            for name, attributes in _parts(config.own(path).get(device), parts):
                handed_down = _handed_down(config.own(path), name) if attributes.get("src", True) else {}
                entries[path / name] = {**attributes, **handed_down, **config.own(path / name)}
    return Config(config.root, entries, config.tree, memo=config.memo)


def _handed_down(device: Mapping[str, Any], part: str) -> dict[str, Any]:
    """Return the attributes beside a map that apply to a part which takes commands."""
    attributes = {}
    if "shift" in device and part == "setpoint":
        attributes["shift"] = device["shift"]
    if "secure" in device and device.keys().isdisjoint(("host", "routing")):
        attributes["secure"] = device["secure"]
    return attributes


def _parts(given: Any, parts: Mapping[str, Mapping[str, Any]]) -> Iterator[tuple[str, dict[str, Any]]]:
    if not isinstance(given, Mapping):
        return
    for name, attributes in parts.items():
        address, state = given.get(name), given.get(name + STATE)
        if address is None and state is None:
            continue
        found = {**attributes, "address": address if address is not None else state}
        if state is not None:
            found["state_address"] = state
        if address is None:
            found["src"] = False  # a status address takes no commands
        yield name, found


def read_point(config: Config, path: Path) -> KnxPoint | None:
    """Parse the effective attributes at `path` as a point, or return None if they do not describe one."""
    if "address" not in config.own(path):
        return None
    attributes = config.inherited(path)
    own = config.own(path)
    has_bus = "host" in own or "routing" in own
    bus_path, bus = config.read_once(read_bus, path if has_bus else config.parent(path))
    datapoint, meaning = _read_type(attributes)
    address, *listens_to = _read_addresses(own["address"], "address")
    state, *further_states = _read_addresses(own.get("state_address"), "state_address") or [address]
    main_type = datapoint.number.partition(".")[0]
    is_action = main_type in ACTION_TYPES or datapoint.number in ACTION_TYPES
    is_number = main_type not in ("1", "16")
    input = read_input(config, path, speaks=True, is_number=is_number)
    output = read_output(config, path, is_action=is_action, takes_text=main_type not in ("1", "5"), is_number=is_number)
    if input is None and output is None:
        raise AttributeProblem(
            "address",
            "an address needs dest or src: the path of its value or of its commands, such as dest: home.hall.temp",
        )
    if datapoint.number in CELSIUS_TYPES:
        input = input and replace(input, converter=from_celsius(input.converter, input.unit))
        output = output and replace(output, converter=from_celsius(output.converter, output.unit))
    device = _device_of(config, path)
    if input is not None:
        filter = input.filter
        if main_type in BUTTON_TYPES and "heartbeat" not in attributes:
            # A repeated "on" is a new press: the lamp may have been switched off in between.
            filter = Filter(filter.delta, heartbeat_s=0.0)
        name = meaning if input.kind is None and input.unit is None else input.kind
        details = _as_part(input.details, input.dest, path, device)
        if datapoint.number == "20.102":
            details = replace(details, device_class=HVAC_MODE)
        is_key = is_action and state == address and (output is None or main_type in SCENE_TYPES)
        is_event = is_key or name == "button" or own.get("each_telegram", False)
        input = replace(input, filter=filter, kind=name, is_event=is_event, details=details)
        if is_event and "stale_after" not in attributes:
            input = replace(input, stale_after_s=None)
    elif output is not None and output.state is not None:
        details = _as_part(output.details, output.state, path, device)
        output = replace(output, kind=meaning if output.unit is None else output.kind, details=details)
    read = attributes.get("read", DEFAULT_READ_S)
    if state == address and (is_action or attributes.get("action") or meaning == "button"):
        read = own.get("read", False)  # a button would answer with its last telegram, and actuators may obey that
    if own.keys() & {"each_telegram", "reset_after"}:
        read = False  # the answer would be ignored
    return KnxPoint(
        path=path,
        bus_path=bus_path,
        bus=bus,
        address=address,
        state_address=state,
        datapoint=datapoint,
        input=input,
        output=output,
        respond=attributes.get("respond", False),
        read_s=None if read is False else DEFAULT_READ_S if read is True else float(read),
        cooldown_s=float(attributes.get("cooldown", 0)),
        confirm=attributes.get("confirm", meaning != "cover"),
        siblings=_siblings_of(path, device, own),
        reset_after_s=_read_reset(own, datapoint, has_input=input is not None),
        travel=_read_travel(own, meaning, has_input=input is not None),
        shift=_read_shift(own, address, is_reported=input is not None and state != address),
        listens_to=tuple(listens_to),
        further_states=tuple(further_states),
        is_secured=own.get("secure", False) and not has_bus,
    )


def _read_reset(own: Mapping[str, Any], datapoint: Datapoint, *, has_input: bool) -> float:
    if "reset_after" in own and not (datapoint.is_binary and has_input):
        raise AttributeProblem(
            "reset_after", "needs a value that is read, and is on or off, such as one with kind: motion"
        )
    return float(own.get("reset_after", 0))


def _read_travel(own: Mapping[str, Any], meaning: str | None, *, has_input: bool) -> Travel | None:
    given = own.get("travel")
    if given is None:
        return None
    if meaning != "cover" or not has_input:
        raise AttributeProblem("travel", "needs a value of the kind cover: add kind: cover, or remove travel")
    stops = _read_addresses(given.get("stop"), "travel")
    steps = _read_addresses(given.get("step"), "travel")
    return Travel(
        down_s=given["down"],
        up_s=given.get("up", given["down"]),
        stop=next(iter(stops or steps), None),
        step=next(iter(steps), None),
        further_stops=(*stops[1:], *steps[1:]),
    )


def _read_shift(own: Mapping[str, Any], command_address: int, *, is_reported: bool) -> Shift | None:
    given = own.get("shift")
    if given is None:
        return None
    if not is_reported:
        raise AttributeProblem("shift", "needs the state_address of the setpoint, such as state_address: 3/0/2")
    with attribute_errors("shift"):
        address = address_number(str(given.get("state_address", command_address)))
        datapoint = Datapoint(type_number(given["dpt"])) if "dpt" in given else None
    if datapoint is not None and datapoint.number not in ("1.007", "6.010", "9.002"):
        raise AttributeProblem("shift", "its dpt is 1.007, 6.010 or 9.002")
    if datapoint is None and "state_address" not in given:
        raise AttributeProblem("shift", "needs a dpt, or the state_address that reports the shift")
    return Shift(address, datapoint, given.get("step"), given.get("min", -6), given.get("max", 6))


def _device_of(config: Config, path: Path) -> str | None:
    """Return the type of the map that the entry at `path` is a part of."""
    above = config.own(config.parent(path))
    return next((type for type in DEVICES if type in above and path[-1] in DEVICES[type]), None)


def _siblings_of(path: Path, device: str | None, own: Mapping[str, Any]) -> tuple[Path, ...]:
    is_only_status = own.get("src") is False and own.get("state_address") == own["address"]
    if device is None or is_only_status or path[-1] in MEASUREMENTS:
        return ()
    return tuple(path.parent / part for part in DEVICES[device] if part != path[-1])


def _as_part(details: Details, point: Path, path: Path, device: str | None) -> Details:
    """Name the device of a part, unless its value was sent elsewhere."""
    if device not in device_types() or point[-1] != path[-1]:
        return details
    return replace(details, device=PartOf(point.parent, device))


def _read_type(attributes: Mapping[str, Any]) -> tuple[Datapoint, str | None]:
    """Return the data point type and the value kind. Either can be derived from the other."""
    given = attributes.get("kind")
    with attribute_errors("kind"):
        meant = None if given is None else kind(given)
    if "dpt" in attributes:
        with attribute_errors("dpt"):
            number = type_number(attributes["dpt"])
    elif meant is not None and meant.knx is not None:
        number = meant.knx.type
    else:
        raise AttributeProblem("address", "the data point type is missing: give a dpt, such as 9.001, or a kind")
    name = kind_of(number) if meant is None else meant.name
    found = meant if meant is not None else None if name is None else kind(name)
    return Datapoint.of(number, found, inverted=attributes.get("invert", False)), name


def _read_addresses(given: Any, key: str) -> list[int]:
    """Parse an address or a list of them, and drop repetitions."""
    if given is None:
        return []
    with attribute_errors(key):
        numbers = [address_number(str(text)) for text in (given if isinstance(given, list) else [given])]
    return list(dict.fromkeys(numbers))


def read_bus(config: Config, path: Path) -> tuple[Path, Bus]:
    """Return the nearest entry with ``host`` or ``routing``, and the bus that it configures."""
    givers = [(giver, key) for key in ("host", "routing") if (giver := config.above(path, key)) is not None]
    if not givers:
        raise AttributeProblem("address", "no bus is configured: give the host of a gateway, or routing")
    giver, key = max(givers, key=lambda found: len(found[0]))
    if len(givers) > 1 and givers[0][0] == givers[1][0]:
        raise AttributeProblem("routing", "cannot be combined with host: give one of them")
    attributes = config.inherited(giver)
    shared = {
        "local_ip": attributes.get("local_ip"),
        "secure": attributes.get("secure", False),
        "rate": float(attributes.get("rate", DEFAULT_RATE)),
    }
    if key == "routing":
        group = attributes["routing"]
        return giver, Bus(routing="224.0.23.12" if group is True else str(group), **shared)
    with attribute_errors("host"):
        host, port = parse_host(attributes["host"])
    return giver, Bus(host=host, port=port, transport=attributes.get("transport", "udp"), **shared)


def parse_host(text: str) -> tuple[str, int]:
    """Host and port of ``HOST`` or ``HOST:PORT``. Raises ValueError."""
    host, port = split_host(text, DEFAULT_PORT)
    if ":" in host:
        raise ValueError(f"expected HOST or HOST:PORT, not {text!r}: KNX/IP does not support IPv6")
    return host, port
