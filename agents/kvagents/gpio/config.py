"""Turns each entry with a ``line`` into a binding for that pin. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from kvagents.framework import IDENTITY, AttributeProblem, Config, Input, Output, read_input, read_output, read_path
from kvagents.framework.toolbox.counter import check_reversible, read_preset, read_rate
from kvagents.gpio.chip import Settings
from kvnode.core.path import Path

OUTPUTS: Final = ("write", "oneshot", "pulse", "pwm")


@dataclass(frozen=True, slots=True)
class Times:
    """Durations in seconds, named after their attributes."""

    interval: float = 1.0
    long: float = 0.6
    gap: float = 0.35
    t_on: float = 1.0
    t_off: float = 1.0
    period: float = 10.0
    idle: float = 300.0


@dataclass(frozen=True, slots=True)
class Pin:
    """One line of a chip: its `mode`, behaviour and mapping to the tree."""

    path: Path
    chip: str
    chip_path: Path
    line: int | str
    mode: str
    settings: Settings
    times: Times
    input: Input | None = None
    rate: Input | None = None
    output: Output | None = None


def read_pin(config: Config, path: Path) -> Pin | None:
    """Parse the effective attributes at `path` as a pin, or return None if they do not describe one."""
    attributes = config.inherited(path)
    if "line" not in attributes:
        return None
    chip_path = config.above(path, "chip")
    if chip_path is None:
        raise AttributeProblem("line", "a line needs a chip, such as pinctrl-rp1")
    mode = attributes.get("mode", "read")
    is_output = mode in OUTPUTS
    input = None if is_output else read_input(config, path, speaks=True, is_number=mode == "count")
    output = read_preset(config, path) if mode == "count" else None
    if is_output:
        is_number = mode in ("pwm", "oneshot")
        output = read_output(config, path, is_action=mode == "oneshot", takes_text=False, is_number=is_number)
    if is_output and output is None:
        raise AttributeProblem("mode", f"{mode} needs src, the path that commands come from, such as home.pump.set")
    if not is_output and input is None:
        raise AttributeProblem("mode", f"{mode} needs dest, the path that the value goes to, such as home.door")
    if mode == "count" and input is not None:
        check_reversible(input.converter)
    if mode == "button" and input is not None:
        input = replace(input, is_event=True)
    if is_output and output is not None:
        output = _as_point(output, read_path(config, path, "dest"), is_switch=mode != "pwm")
    times = Times(**{key: float(attributes[key]) for key in Times.__slots__ if key in attributes})
    return Pin(
        path=path,
        chip=attributes["chip"],
        chip_path=chip_path,
        line=attributes["line"],
        mode=mode,
        settings=read_settings(attributes, mode),
        times=times,
        input=input,
        rate=read_rate(config, path) if mode == "count" else None,
        output=output,
    )


def _as_point(output: Output, dest: Path | None, *, is_switch: bool) -> Output:
    """A line that is set has no value but its state, so ``dest`` can name that. By default it is a switch."""
    is_plain = is_switch and output.converter == IDENTITY and output.kind is None and output.unit is None
    return replace(output, state=output.state or dest, kind="switch" if is_plain else output.kind)


def read_settings(attributes: Mapping[str, Any], mode: str) -> Settings:
    """Parse the settings for requesting the line."""
    return Settings(
        is_output=mode in OUTPUTS,
        edges=attributes.get("edges", "rising") if mode == "count" else "both",
        active_low=attributes.get("active_low", False),
        bias=attributes.get("bias"),
        drive=attributes.get("drive", "push-pull"),
        debounce_s=attributes.get("debounce", 0.02 if mode == "button" else 0.0),
    )
