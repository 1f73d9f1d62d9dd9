"""Bindings: each entry with a ``channel`` is one input or output of a controller. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from kvagents.framework import AttributeProblem, Config, Input, Output, attribute_errors, read_input, read_output
from kvagents.framework.toolbox.counter import Counting, check_reversible, read_preset, read_rate
from kvagents.wago.protocol import Channel, parse_host
from kvnode.client import Address
from kvnode.core.path import Path

OUTPUT_MODES: Final = ("write", "oneshot", "pulse")


@dataclass(frozen=True, slots=True)
class ControllerConfig:
    """A controller, as configured at `path`."""

    path: Path
    address: Address
    poll_s: float
    ping_s: float
    may_write: bool = True


@dataclass(frozen=True, slots=True)
class LevelInput:
    """Report an input's level."""

    input: Input


@dataclass(frozen=True, slots=True)
class Metering:
    """Count an input's `edges`, given in the protocol's notation."""

    counting: Counting
    edges: str


@dataclass(frozen=True, slots=True)
class Switching:
    """Drive an output. `input` is where to report whether it is on."""

    mode: str
    output: Output
    input: Input | None
    on_s: float
    off_s: float


@dataclass(frozen=True, slots=True)
class WagoPoint:
    """A channel and what to do with it."""

    host: ControllerConfig
    channel: Channel
    active_low: bool
    job: LevelInput | Metering | Switching


def read_point(config: Config, path: Path) -> WagoPoint | None:
    """The binding at `path`; None if the entry only passes attributes down."""
    attributes, host = config.inherited(path), _read_host(config, path)
    if "channel" not in attributes:
        return None
    if host is None:
        raise AttributeProblem("channel", "a channel needs host, the controller's address, here or in an entry above")
    if "card" not in attributes:
        raise AttributeProblem("channel", f"a channel needs card; `kv wago list {host.address}` shows the cards")
    channel = Channel(int(attributes["card"]), int(attributes["channel"]))
    return WagoPoint(host, channel, attributes.get("active_low", False), _read_job(config, path))


def _read_host(config: Config, path: Path) -> ControllerConfig | None:
    host_path = config.above(path, "host")
    if host_path is None:
        return None
    attributes = config.inherited(host_path)
    for key in ("poll", "ping"):
        if config.above(path, key) != config.above(host_path, key):
            raise AttributeProblem(key, f"{key} applies to the whole controller: set it next to host, at {host_path}")
    with attribute_errors("host"):
        address = parse_host(attributes["host"])
    return ControllerConfig(host_path, address, attributes.get("poll", 0.02), attributes.get("ping", 5.0))


def _read_job(config: Config, path: Path) -> LevelInput | Metering | Switching:
    attributes = config.inherited(path)
    mode = attributes.get("mode", "read")
    is_number = mode in ("count", "oneshot")
    input = read_input(config, path, speaks=True, is_number=is_number)
    if mode in OUTPUT_MODES:
        output = read_output(config, path, is_action=mode == "oneshot", takes_text=False, is_number=is_number)
        if output is None:
            raise AttributeProblem("mode", f"{mode} needs src, the path that commands come from, such as home.pump.set")
        return Switching(mode, output, input, attributes.get("t_on", 1.0), attributes.get("t_off", 1.0))
    if input is None:
        raise AttributeProblem("mode", f"{mode} needs dest, the path that the value goes to, such as home.door")
    if mode == "read":
        return LevelInput(input)
    check_reversible(input.converter)
    rising, falling = ("-", "+") if attributes.get("active_low") else ("+", "-")
    edges = {"rising": rising, "falling": falling, "both": "*"}[attributes.get("edges", "rising")]
    times = attributes.get("interval", 1.0), attributes.get("idle", 300.0)
    return Metering(Counting(input, read_rate(config, path), read_preset(config, path), *times), edges)
