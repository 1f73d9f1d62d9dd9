"""Turns entries into boards. An entry with ``port`` is a board; those below it have ``driver`` or ``rule``. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework import (
    AttributeProblem,
    Checker,
    Config,
    Converter,
    Failed,
    Input,
    Output,
    Plan,
    Problem,
    applicable,
    not_configured,
    read_converter,
    read_input,
    read_output,
    read_rules,
    shown,
)
from kvagents.framework.toolbox.counter import check_reversible
from kvagents.satellite.layout import Wiring, encode
from kvnode.core.path import Path

TCP: Final = "tcp"
MAX_CHANNELS: Final = 128
MAX_RULES: Final = 32
PING_S: Final = 5.0
HINT: Final = '{"port": "/dev/ttyUSB0", "dest": "home.attic"}, and below it {"driver": "ds18b20", "pin": 4}'
BUSES: Final = {"ds18b20": "1-Wire", "bme280": "I2C", "sht3x": "I2C", "dht22": "DHT"}
"""Channels on the same kind of bus may share pins."""

_MEASURING: Final = frozenset({*BUSES, "adc", "counter"})
_LEVEL: Final = ("active_low", "bias", "debounce")
_I2C: Final = ("interval", "scl", "address", "quantity")
_OPTIONS: Final = {
    "input": _LEVEL,
    "edges": (*_LEVEL, "edges"),
    "counter": (*_LEVEL, "edges", "interval"),
    "output": ("active_low",),
    "relay": ("active_low", "min_on", "min_off"),
    "pwm": ("active_low", "frequency"),
    "adc": ("interval",),
    "ds18b20": ("interval", "address"),
    "dht22": ("interval", "quantity"),
    "bme280": _I2C,
    "sht3x": _I2C,
    "custom": ("interval", "options"),
}
_ANY_OPTION: Final = frozenset(key for keys in _OPTIONS.values() for key in keys)
_TIMES: Final = ("interval", "debounce", "min_on", "min_off")


@dataclass(frozen=True, slots=True)
class Channel:
    """One input or output. `input` carries its value to the tree, and `output` its commands from there."""

    path: Path
    wiring: Wiring
    converter: Converter
    input: Input | None
    output: Output | None


@dataclass(frozen=True, slots=True)
class Board:
    """One satellite. `file` is None while an entry has a mistake, because half a configuration may be unsafe."""

    path: Path
    port: str
    baud: int
    trial_s: float
    ping_s: float
    channels: tuple[Channel, ...]
    file: bytes | None

    @property
    def name(self) -> str:
        """Such as ``house.attic``."""
        return str(Path(self.path[2:]))


def plan_boards(config: Config, checker: Checker) -> Plan[Board]:
    """One binding for each board."""
    if not list(config):
        return not_configured(config, HINT)
    config = checker.in_seconds(config)
    problems = checker.problems(config)
    bad = {problem.path for problem in problems}
    members: dict[Path, list[Path]] = {}
    for path in config:
        if bad.isdisjoint(config.chain(path)) and config.inherited(path).get("enabled", True):
            if (top := config.above(path, "port")) is not None:
                members.setdefault(top, []).append(path)
            elif config.own(path).keys() & {"pin", "rule"}:
                problems.append(Problem(path, "missing; set it in the board's entry, above this one", "port"))
    boards: dict[Path, Board] = {}
    for top, paths in members.items():
        board = _read_board(config, top, paths, problems)
        if other := next((other for other in boards.values() if other.port == board.port != TCP), None):
            problems.append(Problem(top, f"already used by {other.name}", "port"))
        else:
            boards[top] = board
    return Plan(boards, tuple(problems))


def output_value(driver: str, value: Any) -> float:
    """Check a value for an output, and return it in the board's form. Raises Failed."""
    if driver == "relay":
        if value not in (True, False):
            raise Failed("value", f"expected true or false, not {shown(value)}")
        return bool(value)
    if not isinstance(value, (int, float)) or not 0 <= value <= 100:
        raise Failed("value", f"expected a number from 0 to 100, not {shown(value)}")
    return value * 100 if driver == "pwm" and isinstance(value, bool) else value


def _read_board(config: Config, top: Path, paths: Sequence[Path], problems: list[Problem]) -> Board:
    attributes = config.inherited(top)
    channels = _read_channels(config, paths, problems)
    rules: list[list[Any]] = []
    for path in paths:
        with _reported(path, problems):
            if config.own(path).keys() & {"rule", "input", "output"}:
                if len(rules) == MAX_RULES:
                    raise AttributeProblem("rule", f"a board has at most {MAX_RULES} rules")
                rules.append(_read_rule(config.inherited(path), top, channels))
    file = None
    if not any(problem.path.is_below(top) for problem in problems):
        file = encode([channel.wiring for channel in channels], rules, _ms(attributes.get("host_required", 0)))
    ping_s = min([PING_S, *(channel.output.rules.fail_safe_after_s / 3 for channel in channels if channel.output)])
    baud, trial_s = attributes.get("baud", 115_200), attributes.get("trial", 60)
    return Board(top, attributes["port"], baud, trial_s, ping_s, tuple(channels), file)


def _read_channels(config: Config, paths: Sequence[Path], problems: list[Problem]) -> list[Channel]:
    """Return the valid channels in the order of the board's file, and add the mistakes to `problems`."""
    channels: list[Channel] = []
    users: dict[int, Channel] = {}
    for path in paths:
        own = config.own(path)
        is_channel = own.keys() & {"pin", "driver", "quantity", "address"} and "rule" not in own
        if is_channel and not config.has_below(path):
            with _reported(path, problems):
                if len(channels) == MAX_CHANNELS:
                    raise AttributeProblem("driver", f"a board has at most {MAX_CHANNELS} channels")
                channels.append(_claim_pins(_read_channel(config, path), users))
        elif is_channel and "pin" in own and config.inherited(path).get("driver") not in BUSES:
            problems.append(Problem(path, "only a sensor bus can have entries below it; move them beside it", "pin"))
    return sorted(channels, key=lambda channel: channel.wiring)


def _read_channel(config: Config, path: Path) -> Channel:
    given = config.inherited(path)
    name, pin = _required(given, "driver"), int(_required(given, "pin"))
    if unused := _ANY_OPTION.intersection(config.own(path)).difference(_OPTIONS[name]):
        raise AttributeProblem(min(unused), f"the {name} driver takes only {', '.join(_OPTIONS[name])}")
    options = {key: _ms(given[key]) if key in _TIMES else given[key] for key in _OPTIONS[name] if key in given}
    driver = _required(given, "module") if name == "custom" else {"edges": "counter", "output": "relay"}.get(name, name)
    has_fail_safe = "fail_safe" in (given if "src" in given else config.own(path))
    is_output = driver in ("relay", "pwm") or (name == "custom" and has_fail_safe)
    is_number = driver not in ("input", "relay")
    converter = read_converter(applicable(config, path, is_number=is_number), both_ways=is_output)
    if name == "edges":
        options = {"debounce": 20, "interval": 0, **options}
    if driver == "counter":
        check_reversible(converter)
    if name in BUSES:
        _check_sensor(name, options)
    if is_output:
        options["fail_safe"] = output_value(driver, 0)
        if "fail_safe" in given:
            with _blamed("fail_safe"):
                options["fail_safe"] = output_value(driver, converter.to_device(given["fail_safe"]))
            options["fail_safe_after"] = _ms(read_rules(given).fail_safe_after_s)
    elif "src" in config.own(path):
        raise AttributeProblem("src", "this channel is an input and takes no commands")
    with _blamed("options"):
        wiring = Wiring.of(driver, options, pin)
    output = read_output(config, path, is_number=is_number) if is_output else None
    return Channel(path, wiring, converter, read_input(config, path, speaks=True, is_number=is_number), output)


def _check_sensor(driver: str, options: dict[str, Any]) -> None:
    if options.get("quantity") == "pressure" and driver != "bme280":
        raise AttributeProblem("quantity", f"a {driver} measures temperature and humidity")
    address = options.get("address")
    is_rom = isinstance(address, str) and len(address) == 16
    if address is not None and is_rom != (driver == "ds18b20"):
        raise AttributeProblem("address", f"not an address on {BUSES[driver]}; kv satellite scan lists them")
    if BUSES[driver] == "I2C":
        _required(options, "scl")
        if isinstance(address, str):
            options["address"] = int(address, 16)


def _claim_pins(channel: Channel, users: dict[int, Channel]) -> Channel:
    bus, pins = BUSES.get(channel.wiring.driver), channel.wiring.pins
    if len(set(pins)) < len(pins):
        raise AttributeProblem("scl", f"must differ from pin {pins[0]}, which is SDA")
    for pin in pins:
        other = users.setdefault(pin, channel)
        if other is not channel and not (bus and (bus, pins) == (BUSES.get(other.wiring.driver), other.wiring.pins)):
            raise AttributeProblem("pin", f"pin {pin} is already used by {other.path}")
    return channel


def _read_rule(given: Mapping[str, Any], top: Path, channels: Sequence[Channel]) -> list[Any]:
    names = [str(Path(channel.path[len(top) :])) for channel in channels]
    for key in ("input", "output"):
        if str(_required(given, key)) not in names:
            raise AttributeProblem(key, f"this board has no channel {shown(given[key])}")
    kind = _required(given, "rule")
    input = names.index(str(given["input"]))
    output = names.index(str(given["output"]))
    source, target = channels[input], channels[output]
    if target.wiring.is_input or input == output:
        raise AttributeProblem("output", "expected an output other than the rule's input")
    with _blamed("value"):
        value = target.converter.to_device(given["value"]) if "value" in given else True
        value = output_value(target.wiring.driver, value)
    if source.converter.expr is not None and source.converter.inverse is None:
        raise AttributeProblem("input", "the board compares raw readings, so this channel's expr needs an inverse")
    raw = source.converter.to_device
    on_number = kind == "interlock" and source.wiring.driver not in ("input", "relay")
    if on_number and isinstance(given.get("limit", True), bool) and source.wiring.driver in _MEASURING:
        raise AttributeProblem("limit", "this input is a number; give the value at which the output must be off")
    direction = []
    with _blamed("limit"):
        limit = release = raw(given["limit"]) if "limit" in given else True
        if kind in ("below", "above"):
            sign = 1 if kind == "below" else -1
            release = raw(_required(given, "limit") + sign * given.get("hysteresis", 0))
            kind = "below" if raw(given["limit"] + sign) > limit else "above"  # a falling scale reverses it
        elif on_number and not isinstance(limit, bool):
            release = raw(given["limit"] - given.get("hysteresis", 0))
            # Firmware that cannot compare with a limit rejects this argument, instead of ignoring the interlock.
            direction = [1 if raw(given["limit"] - 1) < limit else -1]
    return [kind, input, output, limit, release, value, _ms(given.get("for", 0)), *direction]


def _required(attributes: Mapping[str, Any], key: str) -> Any:
    if key not in attributes:
        raise AttributeProblem(key, "missing")
    return attributes[key]


def _ms(seconds: float) -> int:
    return round(seconds * 1000)


@contextmanager
def _blamed(key: str) -> Iterator[None]:
    try:
        yield
    except (Failed, TypeError, ValueError) as error:
        raise AttributeProblem(key, str(error)) from None


@contextmanager
def _reported(path: Path, problems: list[Problem]) -> Iterator[None]:
    try:
        yield
    except AttributeProblem as error:
        problems.append(Problem(path, str(error), error.key))
