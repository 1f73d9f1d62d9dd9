"""The steps of a scenario that :mod:`.mirrors` has mirrored. Importing this module registers them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple
from unittest.mock import patch

from kvnode.data.text.yaml_text import native_documents

from . import devices, edit_laws, laws
from .opposites import Mirror, inverse_rule
from .reflection import mirrors_of, reflected
from .scenario import CHECK, MORE_LAWS, LawsBroken, _Player, _step

PREFIX: Final = "mirrored "
CHECK_MIRRORED: Final = "check mirrored laws"
INPUTS: Final = ("contact", "alarm", "sensor")
_OUTPUTS: Final = ("relay", "setpoint", "blind", "tilt", "door", "group")
_SWITCHES: Final = ("contact", "alarm", "relay", "group")
_WIRE: Final = re.compile(rf"({'|'.join(INPUTS + _OUTPUTS)}) (\S+) on (\S+)(?: (.+))?")


class Point(NamedTuple):
    """Something that is wired to a device."""

    role: str
    path: str
    device: str
    attributes: dict[str, Any]

    @classmethod
    def parse(cls, line: str) -> Point | None:
        """Return the point that a step wires, if it has a role that can be mirrored."""
        match = _WIRE.fullmatch(line)
        if match is None:
            return None
        role, path, device, attributes = match.groups()
        return cls(role, path, device, next(native_documents(attributes or "{}")))

    @property
    def mirror(self) -> Mirror:
        """Its mirror. The limits of a number map to each other, and temperatures turn around 20 °C."""
        if self.role in _SWITCHES:
            return Mirror(None)
        if self.attributes.get("unit") == "°C" or self.attributes.get("kind") == "temperature":
            return Mirror(40)
        return Mirror(self.attributes.get("min", 0) + self.attributes.get("max", 100))


@_step(f"{PREFIX}TEXT")
async def _mirrored(player: _Player, line: str) -> None:
    point = Point.parse(line)
    if point is None:
        await _add_inverse_rule(player, line)
    else:
        await _wire_mirrored(player, line, point)


async def _wire_mirrored(player: _Player, line: str, point: Point) -> None:
    """Wire a point that begins with the opposite value. A GPIO output cannot: it is off until its agent drives it."""
    house = player._house
    is_gpio = house.device(point.device).kind == "gpio"
    at_first = devices._AT_FIRST.get(point.role, False)
    if not is_gpio or point.role != "relay":
        at_first = point.mirror.opposite(at_first)
    with patch.dict(devices._AT_FIRST, {point.role: at_first}):
        await player._dispatch(line)
    channel = house.channel(point.path)
    channel.mirror = point.mirror
    if is_gpio and point.role == "contact":  # the chip is running already, so its pin must be pulled
        await house.turn(point.path, at_first)
        channel.moves.pop()


async def _add_inverse_rule(player: _Player, line: str) -> None:
    """Take a step that adds a rule. The journal gets that rule, and the house its inverse."""
    load = player._house.load
    mirrors = mirrors_of(player.journal)

    async def load_inverse(entries: Mapping[str, Any], host: str | None = None) -> None:
        inverses = dict(entries)
        for path, entry in entries.items():
            if isinstance(entry, dict):
                inverses[path] = inverse_rule(entry, mirrors)
        await load(inverses, host)

    with patch.object(player._house, "load", load_inverse):
        await player._dispatch(line)


@_step(CHECK_MIRRORED)
async def _check_mirrored(player: _Player) -> None:
    with suppress(LawsBroken):  # this ends the faults and completes the record, but judges it the wrong way round
        await player._dispatch(CHECK)
    assert player.judged is not None
    player.judged = reflected(player.judged)
    broken = laws.broken_laws(edit_laws.without_due_errors(player.judged), MORE_LAWS)
    broken += laws.first_breaches(player.judged, [edit_laws.edits_name_what_stays])
    if broken:
        raise LawsBroken(broken, player.judged)
