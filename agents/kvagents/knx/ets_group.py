"""A group address of an ETS file, with everything that the file says about it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from kvnode.core.path import Path

_COMMANDS: Final = ("1.", "2.", "3.", "5.001", "7.600", "9.001", "17.", "18.", "20.102", "232.600", "251.600")
"""Types that are typically commands. Most others belong to sensors."""
_SENSORS: Final = ("1.002", "1.005", "1.011", "1.018", "1.019", "9.001")
"""Types that count as commands only if the project shows an actuator listening."""


@dataclass(frozen=True, slots=True)
class Function:
    """An ETS function, such as a dimmable light, and the role that a group address has in it."""

    id: str
    name: str
    type: str
    role: str


@dataclass(frozen=True, slots=True)
class Linked:
    """A communication object that is linked to a group address. `channel` includes the address of its device."""

    channel: str
    text: str
    size: str
    listens: bool
    sends: bool
    addresses: tuple[int, ...] = ()
    """All group addresses that it is linked to."""

    @property
    def device(self) -> str:
        """The individual address of its device."""
        return self.channel.partition(" ")[0]


@dataclass(frozen=True, slots=True)
class Member:
    """The light, cover or climate map that a group address belongs to. `names` are those of the whole device."""

    type: str
    names: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ShiftAddresses:
    """The address that takes the shift of a setpoint, its type, and the address that reports the shift."""

    address: int
    dpt: str
    state: int


@dataclass(frozen=True, slots=True)
class Group:
    """A group address, with its `names` from the main group down.

    `listens` is True if a device accepts writes to it, and None if the file has no flags.
    """

    address: int
    names: tuple[str, ...]
    dpt: str | None
    listens: bool | None = None
    state: int | None = None
    """The address at which its state is reported."""
    room: str | None = None
    function: Function | None = None
    objects: tuple[Linked, ...] = ()
    part: str | None = None
    """Its purpose, such as ``brightness``."""
    is_status: bool = False
    is_sensor: bool = False
    device: Member | None = None
    listens_to: tuple[int, ...] = ()
    """The other addresses that its actuators obey, such as central ones."""
    guesses: tuple[str, ...] = ()
    """The conclusions that the file does not state, for the user to check."""
    shift: ShiftAddresses | None = None
    """For an address that reports a setpoint, the shift through which that is set."""
    unsupported_dpt: str | None = None
    """The type that the file gives, if it cannot be decoded. `dpt` is None then."""
    is_secured: bool = False
    """True if it uses KNX Data Secure. With a `shift`, this is about the address of that."""
    has_secured_state: bool = False
    setpoint_words: frozenset[str] | None = None
    """For a setpoint that the user's pattern or its objects reveal, the words that do not name its thermostat."""

    @property
    def path(self) -> Path:
        """The names as a path."""
        return path_of(self.names)

    @property
    def is_set(self) -> bool:
        """True if the address accepts commands."""
        if self.shift is not None:
            return True
        if self.dpt is None or self.is_status or self.is_sensor or self.part in ("temperature", "valve"):
            return False
        if self.listens is False and not (self.function and self.function.role and self.part):
            return False
        if self.part in ("setpoint", "shift"):
            return True
        return self.dpt.startswith(_COMMANDS) and (self.listens is True or self.dpt not in _SENSORS)


def path_of(names: Iterable[str]) -> Path:
    """Turn names into a path, in lower case and with underscores for spaces and control characters."""
    return Path(tuple(re.sub(r"[\s\x00-\x1f]+", "_", name.strip().lower()) or "_" for name in names))
