"""Turns the record of a mirrored house back, so that the laws can read it. Pure.

The laws say "on" for the value that an active rule sets, and "closed" for an active contact. In the reflected record
that is true of a mirrored house too, so no law needs a second version. Only the physics remain the other way round:
there, a power cut switches a mirrored relay *on*. A law that depends on them asks :attr:`.Channel.mirror`,
or reflects the record again to get the true values.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from .journal import Command, Journal, Look, Told
from .opposites import Mirror
from .wiring import Channel, Move

_STAYS: Final = re.compile(r"(?P<path>\S+) stays (?:(?P<switch>on|off)\b|at (?P<number>-?\d+(?:\.\d+)?))")


def mirrors_of(journal: Journal) -> dict[str, Mirror]:
    """Return the mirror of each point that has one."""
    return {path: channel.mirror for path, channel in journal.channels.items() if channel.mirror is not None}


def reflected(journal: Journal) -> Journal:
    """Return the record with the opposite of each value of a mirrored point. Reflecting it again undoes that."""
    if not mirrors_of(journal):
        return journal
    reflector = _Reflector(journal)
    recorded = None
    if journal.recorded is not None:
        recorded = {path: reflector.series(path, series) for path, series in journal.recorded.items()}
    return replace(
        journal,
        channels={path: reflector.channel(channel) for path, channel in journal.channels.items()},
        replaced={time: reflector.channel(channel) for time, channel in journal.replaced.items()},
        commands=[reflector.command(command) for command in journal.commands],
        acknowledged_holds=[reflector.command(hold) for hold in journal.acknowledged_holds],
        answers=[(reflector.command(command), outcome) for command, outcome in journal.answers],
        looks=[reflector.look(look) for look in journal.looks],
        last_looks=[reflector.look(look) for look in journal.last_looks],
        logbook=[reflector.told(told) for told in journal.logbook],
        edits=[(time, [reflector.text(line) for line in warnings]) for time, warnings in journal.edits],
        rests=reflector.values(journal.rests),
        recorded=recorded,
    )


class _Reflector:
    """Reflects each sort of record."""

    def __init__(self, journal: Journal) -> None:
        self._mirrors: Final = mirrors_of(journal)

    def value(self, path: str, value: Any) -> Any:
        mirror = self._mirrors.get(path.removeprefix("former."))
        return value if mirror is None else mirror.opposite(value)

    def values(self, values: Mapping[str, Any]) -> dict[str, Any]:
        return {path: self.value(path, value) for path, value in values.items()}

    def series(self, path: str, series: list[tuple[float, Any]]) -> list[tuple[float, Any]]:
        return [(time, self.value(path, value)) for time, value in series]

    def channel(self, channel: Channel) -> Channel:
        attributes = dict(channel.attributes)
        if "fail_safe" in attributes:
            attributes["fail_safe"] = self.value(channel.path, attributes["fail_safe"])
        moves = self._moves(channel.path, channel.moves)
        ignored = self._moves(channel.path, channel.ignored)
        return replace(channel, attributes=attributes, moves=moves, ignored=ignored)

    def _moves(self, path: str, moves: list[Move]) -> list[Move]:
        return [move._replace(value=self.value(path, move.value)) for move in moves]

    def command(self, command: Command) -> Command:
        return command._replace(value=self.value(command.path, command.value))

    def told(self, told: Told) -> Told:
        return told._replace(value=self.value(told.path, told.value))

    def look(self, look: Look) -> Look:
        return look._replace(
            values=self.values(look.values),
            holds=self.values(look.holds),
            errors={path: self.text(text) for path, text in look.errors.items()},
            told=tuple(self.told(told) for told in look.told),
        )

    def text(self, text: str) -> str:
        """Reflect the value at which a warning or an error says that a device stays."""
        return _STAYS.sub(self._staying, text)

    def _staying(self, match: re.Match[str]) -> str:
        path = match["path"]
        if path not in self._mirrors:
            return match[0]
        if match["switch"]:
            return f"{path} stays {'off' if match['switch'] == 'on' else 'on'}"
        return f"{path} stays at {self.value(path, float(match['number'])):g}"
