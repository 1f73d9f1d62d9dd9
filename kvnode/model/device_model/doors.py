"""Recognises a door that is made of a relay and contacts.

The relay's agent provides two more points for such a door, its position and its movement. Their sources name the relay,
and so they join its device::

    home.garage            type: door
    home.garage.relay      the trigger: each pulse starts or stops the motor
    home.garage.contact    closed while the door is shut
    home.garage.position   the main part: 0 or 100
    home.garage.movement   opening, closing or stopped
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

from kvnode.core.path import Path
from kvnode.model.about import About
from kvnode.model.point import Point

from .model import Device, Devices, DoorWiring, Part
from .roles import PartRole

DOOR: Final = "door"
POSITION: Final = "position"
MOVEMENT: Final = "movement"
TRIGGER: Final = "trigger"
RELAY_KINDS: Final = ("switch", "button", None)
DEFAULT_TRAVEL_S: Final = 30.0
MAX_CONTACTS: Final = 2
_ENDS: Final = ("open", "closed", "close", "0", "100")
_ON: Final = ("true", "on", "yes", "1")
_OFF: Final = ("false", "off", "no")


def names_an_end(value: Any) -> bool:
    """Return True for a command that opens or closes a door."""
    return isinstance(value, (str, int)) and str(value).strip().lower() in _ENDS


def is_for_door(value: Any, *, relay_is_action: bool = False) -> bool:
    """Return True if a command at the path of both a door and its relay goes to the door.

    On and off do so too, and are refused there, since they would leave the relay on or close nothing. Only a relay that
    ends its own pulse can be pressed.
    """
    word = str(value).strip().lower()
    return names_an_end(value) or word in _OFF or (word in _ON and not relay_is_action)


def wiring_of(path: Path, parts: Sequence[Part], annotations: Sequence[About]) -> DoorWiring | None:
    """Return the wiring of the device at `path`, if it is such a door.

    It takes a stated type, because a buzzer has the same parts and similar names, and cannot close its door.
    """
    about = next((about for about in annotations if about.type), None)
    if about is None or about.type != DOOR or any(part.point.kind_name in ("cover", "move") for part in parts):
        return None
    relays = [part for part in parts if _may_be_relay(part)]
    if len(relays) > 1:
        relays = [part for part in relays if part.name == TRIGGER]
    contacts = about.contacts[:MAX_CONTACTS] or _sole_contact(parts)
    if not relays or not contacts:
        return None
    return DoorWiring(path, relays[0].path, contacts, about.travel or DEFAULT_TRAVEL_S)


def _may_be_relay(part: Part) -> bool:
    return part.role is PartRole.CONTROL and part.point.source is not None and part.point.kind_name in RELAY_KINDS


def _sole_contact(parts: Sequence[Part]) -> tuple[Path, ...]:
    contacts = tuple(part.path for part in parts if part.point.kind_name == "open")
    return contacts if len(contacts) == 1 else ()


def with_contacts(door: Device, devices: Devices) -> Device:
    """Replace the devices among a door's contacts by their points."""
    if door.wiring is None:
        return door
    contacts = []
    for path in door.wiring.contacts:
        sensor = devices.get(path)
        if sensor is None or sensor.main is None:
            contacts.append(path)
        else:
            contacts += _sole_contact(sensor.parts) or [sensor.main.path]
    return replace(door, wiring=door.wiring._replace(contacts=tuple(contacts)))


def with_point(door: Device, point: Point) -> Device:
    """Add the position or the movement to the device of its relay."""
    if point.kind_name != "cover":
        return replace(door, parts=(*door.parts, Part(point, MOVEMENT, "Movement", PartRole.READING)))
    assert point.source is not None
    position = Part(point, POSITION, "Position", PartRole.CONTROL)
    others = [replace(part, name=TRIGGER) if part.path == point.source.relay else part for part in door.parts]
    return replace(door, main=position, parts=(position, *others))
