"""Finds the entries that the steps of a scenario write for their rules, without a running house."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any
from unittest.mock import MagicMock

import anyio

from kvhouse.testing.house import NOON
from kvhouse.testing.mirror_steps import PREFIX, Point
from kvhouse.testing.scenario import _Player
from kvhouse.testing.wiring import Channel


def entries_of(lines: Iterable[str]) -> list[tuple[str, dict[str, Any]]]:
    """Return the path and entry of each rule that these steps add. They may also wire mirrored points."""
    written: list[tuple[str, dict[str, Any]]] = []

    async def load(entries: Mapping[str, Any], host: str | None = None) -> None:
        written.extend((path, entry) for path, entry in entries.items() if isinstance(entry, dict))

    async def take_steps() -> None:
        house = MagicMock(load=load, now=NOON, age_s=0.0, devices={}, channels={})
        player = _Player(house, {}, (), watches=False)
        for line in lines:
            point = Point.parse(line.removeprefix(PREFIX))
            if point is None:
                await player._dispatch(line)
            else:
                house.channels[point.path] = Channel(point.path, "relay", point.device, 0, {}, mirror=point.mirror)

    anyio.run(take_steps)
    return written
