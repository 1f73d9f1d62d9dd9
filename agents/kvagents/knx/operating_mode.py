"""Runs the operating mode of a thermostat."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

import anyio

from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import Payload
from kvagents.knx.point import ServedPoint
from kvagents.knx.running_points import ModeWrite, points_on
from kvnode.core.path import Path


class ServedMode(ServedPoint):
    """Serves an operating mode, and notes its commands for the setpoints that have to wait for them."""

    def begin(self) -> Callable[[], None]:
        """Show the setpoints that there is a mode."""
        self._note(ModeWrite(-math.inf, is_change=False))
        return super().begin()

    async def _send(self, payload: Payload) -> None:
        self._note(ModeWrite(anyio.current_time(), is_change=payload != self._reported))
        await super()._send(payload)

    def _note_wall_switch(self, asked: Any = None) -> None:
        self._note(ModeWrite(anyio.current_time(), is_change=True))
        super()._note_wall_switch(asked)

    def _note(self, write: ModeWrite) -> None:
        points_on(self._bus, self.point.bus).mode_writes[room_of(self.point)] = write


def room_of(point: KnxPoint) -> Path:
    """Return the path that a mode shares with the setpoint of its thermostat."""
    return point.path.parent if point.input is None else point.input.dest.parent
