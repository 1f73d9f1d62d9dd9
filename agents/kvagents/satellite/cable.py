"""A board's serial port, and the restarts that it has to outlast."""

from __future__ import annotations

import math
from typing import Final

from kvnode.transport.address import LineSettings
from kvnode.transport.serial_port import SerialPort

RESTART_S: Final = 15.0
"""Time for a board to start and for its USB port or Wi-Fi to come back. A silent board gets as long."""


class PlannedRestart:
    """Tells a restart that the board has announced from an outage."""

    def __init__(self) -> None:
        self._back_by = -math.inf

    def note_state(self, state: str) -> None:
        """Note the state of a connected board."""
        self._back_by = math.inf if state == "restarting" else -math.inf

    def excuses_absence(self, now: float) -> bool:
        """Note that the board is away, and return True if it may still be restarting."""
        self._back_by = min(self._back_by, now + RESTART_S)
        return now < self._back_by


class Cable:
    """A serial port that is opened on demand, because a Pico's goes away at each reset."""

    def __init__(self, device: str, baud: int) -> None:
        self.restart: Final = PlannedRestart()
        self._device: Final = device
        self._settings: Final = LineSettings(baud)
        self._port: SerialPort | None = None

    def port(self) -> SerialPort:
        """Return the open port. Raises PortError."""
        if self._port is None:
            self._port = SerialPort(self._device, self._settings)
        return self._port

    def close(self) -> None:
        """Release the port, so that it can come back under the same name."""
        if self._port is not None:
            self._port.close()
            self._port = None
