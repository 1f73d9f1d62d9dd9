"""Converts colours between lamps and the tree, where they are maps of ``red``, ``green`` and ``blue`` up to 255."""

from __future__ import annotations

import colorsys
from collections.abc import Sequence
from typing import Final

from kvagents.framework import Failed, shown
from kvagents.framework.toolbox.checks import CHANNELS

MODES: Final = {"rgb": "rgb", "rgbw": "rgbw", "rgbww": "rgbcw", "hs": "hs", "xy": "xy"}
"""The colour modes in order of preference, each with the letters of its channels."""
_TO_XYZ: Final = ((0.664511, 0.154324, 0.162028), (0.283881, 0.668433, 0.047685), (0.000088, 0.072310, 0.986039))
_FROM_XYZ: Final = ((1.656492, -0.354851, -0.255038), (-0.707196, 1.655397, 0.036152), (0.051713, -0.121364, 1.011530))
"""Wide-gamut RGB with the white point D65, as Zigbee lamps use it."""


def to_mode(mode: str, rgb: Sequence[int]) -> Sequence[float]:
    """Convert a colour to the channels of a mode."""
    if mode == "hs":
        hue, saturation, _ = colorsys.rgb_to_hsv(*(channel / 255 for channel in rgb))
        return round(hue * 360, 3), round(saturation * 100, 3)
    if mode == "xy":
        x, y, z = _product(_TO_XYZ, [_linear(channel / 255) for channel in rgb])
        return (round(x / (x + y + z), 3), round(y / (x + y + z), 3)) if any(rgb) else (0.0, 0.0)
    if mode == "rgbw":
        return scaled([*(channel - min(rgb) for channel in rgb), min(rgb)], max(rgb))
    return [*rgb, 0, 0] if mode == "rgbww" else rgb


def from_mode(mode: str, channels: Sequence[float]) -> dict[str, int]:
    """Convert the channels of a mode to a colour."""
    if len(channels) != len(MODES[mode]) or not all(0 <= channel <= 360 for channel in channels):
        raise Failed("bad_message", f"the message has an invalid value: {shown(channels)} is not a colour in {mode}")
    if mode == "hs":
        rgb = [round(share * 255) for share in colorsys.hsv_to_rgb(channels[0] / 360, channels[1] / 100, 1)]
    elif mode == "xy":
        x, y = channels[0], max(channels[1], 1e-9)
        shares = [max(0.0, _gamma(share)) for share in _product(_FROM_XYZ, (x / y, 1, (1 - x - y) / y))]
        rgb = [int(share / max(1.0, *shares) * 255) for share in shares]
    else:
        rgb = scaled([channel + max(channels[3:], default=0) for channel in channels[:3]], max(channels))
    return dict(zip(CHANNELS, rgb, strict=True))


def scaled(channels: Sequence[float], top: float) -> list[int]:
    """Scale channels so that the largest is `top`."""
    return [round(channel * top / max(channels)) if any(channels) else 0 for channel in channels]


def _product(matrix: Sequence[Sequence[float]], vector: Sequence[float]) -> list[float]:
    return [sum(factor * item for factor, item in zip(row, vector, strict=True)) for row in matrix]


def _linear(share: float) -> float:
    return float(((share + 0.055) / 1.055) ** 2.4) if share > 0.04045 else share / 12.92


def _gamma(share: float) -> float:
    return float(1.055 * share ** (1 / 2.4) - 0.055) if share > 0.0031308 else 12.92 * share
