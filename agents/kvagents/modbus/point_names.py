"""Finds the patterns and entries that name no point of their device's description. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from kvagents.framework import Config, Problem
from kvagents.modbus.descriptions import Description
from kvagents.modbus.devices_below import find_devices
from kvnode.core.path import Path, Pattern
from kvnode.data.text.spelling import did_you_mean
from kvnode.data.text.wildcards import star_advice
from kvnode.model.literals import UNKNOWN_NAME


def unknown_points(config: Config) -> Iterator[Problem]:
    """Yield a warning for each item of ``points``, and each entry below a device, that matches nothing."""
    devices, _ = find_devices(config)
    for top, device in devices.items():
        names = _names_of(device)
        given = config.own(top).get("points", [])
        for text in [given] if isinstance(given, str) else given:
            if not any(map(Pattern(text).matches, names)):
                yield Problem(top, star_advice(text) or _missing(text, names), "points", UNKNOWN_NAME, is_warning=True)
        for path in config.below(top):
            has_register = not config.inherited(path).keys().isdisjoint(("register", "sunspec"))
            if has_register or config.has_below(path) or config.above(path, "device") != top:
                continue
            name = Path(path[len(top) :])
            if not any(known.is_below(name) for known in names):
                yield Problem(path, _missing(str(name), names), code=UNKNOWN_NAME, is_warning=True)


def _names_of(device: Description) -> list[Path]:
    names = list(device.points)
    for name, group in device.groups.items():
        texts = [name, *group.get("values", ()), *group.get("commands", {}).values(), group.get("contested", name)]
        names += map(Path.parse, texts)
    return names


def _missing(text: str, names: list[Path]) -> str:
    return f"the device has no point {text}{did_you_mean(text, [str(name) for name in names])}"
