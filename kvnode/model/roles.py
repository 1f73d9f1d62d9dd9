"""The roles that kinds of agents declare."""

from __future__ import annotations

from enum import Enum, auto


class Role(Enum):
    """The part that an agent plays in a house. Its rights follow from this."""

    DRIVER = auto()
    """Provides the values of devices or services, and carries out their commands."""
    CONTROLLER = auto()
    """Reads and commands any value. Its commands are a program's, so they give way to a hold."""
    RECORDER = auto()
    """Reads any value, and commands none."""
    RELAY = auto()
    """Shows any value to people, and passes their commands on."""
