"""A simulated blind that takes its time, and reports only its position. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from kvagents.knx.datapoints import Datapoint, Payload, address_number

MOVE: Final = address_number("2/2/1")
STOP: Final = address_number("2/2/2")
POSITION: Final = address_number("2/2/3")
POSITION_STATE: Final = address_number("2/2/4")
STEP_PERCENT: Final = 10
_PERCENT: Final = Datapoint("5.001")


@dataclass
class Blind:
    """It counts as KNX does: 0 % is up, and 100 % is down. It is at rest exactly if it is at its `target`."""

    position: float = 0
    target: float = 0

    def state(self) -> Payload:
        """Return the value at `POSITION_STATE`."""
        return _PERCENT.encode(self.position)

    def obey(self, address: int, payload: Payload) -> None:
        """Take a write to any address."""
        try:
            if address == MOVE:
                self.target = 100 if Datapoint("1.008").decode(payload) else 0
            elif address == STOP:
                self.target = self.position
            elif address == POSITION:
                self.target = _PERCENT.decode(payload)
        except ValueError:
            return

    def step(self) -> bool:
        """Move towards the target. Return False if it is there already."""
        distance = self.target - self.position
        self.position += max(-STEP_PERCENT, min(STEP_PERCENT, distance))
        return distance != 0
