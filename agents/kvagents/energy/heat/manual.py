"""Detects that a device has been switched by hand. Pure."""

from __future__ import annotations

import math
from typing import Final

NOTICE_S: Final = 60
LEAVE_S: Final = 7200


class Manual:
    """Compares the read-back of a switch with its last `command`."""

    def __init__(self) -> None:
        self.command: bool | None = None
        self.is_active = False
        self.until = -math.inf
        self.read_back: bool | None = None
        """The read-back that contradicted the command. It is unknown after a restart."""
        self._agreed = math.inf

    def step(self, read_back: float | None, now: float) -> None:
        """Update `is_active`."""
        if self.is_active or read_back is None or self.command is None or bool(read_back) == self.command:
            self._agreed = now
        elif now - self._agreed >= NOTICE_S:
            self.until = now + LEAVE_S
            self.read_back = bool(read_back)
        self.is_active = now < self.until
