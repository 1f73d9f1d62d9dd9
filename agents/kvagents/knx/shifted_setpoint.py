"""A setpoint that is set by sending its distance from a base, which the thermostat keeps to itself.

The base is the reported setpoint less the reported shift. It moves with the operating mode, so it is computed for each
command. But after a write, one report can be ahead of the other, and a retry would add the shift twice. So the base is
kept until the setpoint has followed.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Final

import anyio
from xknx.dpt.payload import DPTArray

from kvagents.framework import Failed, Link
from kvagents.knx.bus import Heard, KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import Datapoint, Payload, address_text
from kvagents.knx.point import ANSWER_S, ServedPoint
from kvagents.knx.state_reader import StateReader

_STEPS: Final = Datapoint("6.010")
_KELVIN: Final = Datapoint("9.002")
_ROUNDING_K: Final = 0.05


class ShiftedSetpoint(ServedPoint):
    """Serves a point with ``shift``."""

    def __init__(self, point: KnxPoint, link: Link, bus: KnxConnection) -> None:
        super().__init__(point, link, bus)
        assert point.shift is not None
        self._shift: Final = point.shift
        self._has_status: Final = point.shift.state_address != point.address
        self._type = point.shift.datapoint
        self._shift_k: float | None = None
        self._base: float | None = None
        self._sent_k: float | None = None
        """The last shift that was sent, until the setpoint changes."""
        self._base_until = -math.inf
        """Up to this time, the report of the shift may still be on its way."""

    def begin(self) -> Callable[[], None]:
        """Follow the shift too."""
        self._ends.append(self._bus.on(self._shift.state_address, self._hear_shift))
        reader = StateReader(
            self._point, self._link, self._bus, self._shift.state_address, answers=None, need=self._need
        )
        self._ends.append(reader.end)
        return super().begin()

    def _hear_shift(self, heard: Heard) -> None:
        if not isinstance(heard.payload, DPTArray):
            return
        datapoint = _STEPS if len(heard.payload.value) == 1 else _KELVIN  # some take steps, but report kelvin
        self._type = self._shift.datapoint or datapoint
        try:
            self._shift_k = self._kelvin(datapoint, heard.payload)
        except ValueError as error:
            self._link.failed(self._point.path, "type", f"a telegram to {address_text(heard.address)}: {error}")

    def _kelvin(self, datapoint: Datapoint, payload: Payload) -> float:
        number: float = datapoint.decode(payload)
        return number * self._shift.step if datapoint == _STEPS else number

    def _hear(self, heard: Heard) -> None:
        before = self._reported
        super()._hear(heard)
        if self._reported == before or self._sent_k is None:
            return
        if self._base is not None and abs(self._setpoint() - self._base - self._sent_k) < _ROUNDING_K:
            self._shift_k = self._sent_k
        self._sent_k = None

    def _setpoint(self) -> float:
        if self._reported is None:
            raise _unreported(self._point.state_address)
        return float(self._point.datapoint.decode(self._reported))

    async def _send(self, payload: Payload) -> None:
        is_settled = self._sent_k is None and anyio.current_time() >= self._base_until
        if self._base is None or is_settled:
            self._base = await self._find_base()
        wanted_k = self._point.datapoint.decode(payload) - self._base
        await self._write_shift(min(max(wanted_k, self._shift.min), self._shift.max))

    async def _find_base(self) -> float:
        """Compute the base. A thermostat that cannot report its shift is first set to no shift."""
        setpoint = self._setpoint()
        if self._shift_k is not None:
            return setpoint - self._shift_k
        if self._has_status:
            raise _unreported(self._shift.state_address)
        await self._write_shift(0)
        with anyio.move_on_after(ANSWER_S):  # it reports nothing if it had no shift
            while self._sent_k is not None:
                self._heard = anyio.Event()
                await self._heard.wait()
        return self._setpoint()

    async def _write_shift(self, shift_k: float) -> None:
        if self._type is None:
            raise _unreported(self._shift.state_address)
        try:
            payload = self._type.encode(round(shift_k / self._shift.step) if self._type == _STEPS else shift_k)
        except ValueError as error:
            raise Failed("value", str(error)) from None
        sent_k = self._kelvin(self._type, payload)
        self._sent_k = sent_k
        self._base_until = anyio.current_time() + ANSWER_S
        await super()._send(payload)
        if not self._has_status:
            self._shift_k = sent_k


def _unreported(address: int) -> Failed:
    return Failed("no_answer", f"the shift cannot be computed until {address_text(address)} has reported")
