"""The tree shows what a device said, and sums skip a meter's zeros. Pure; it shares no code with nodes or agents."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from .journal import Journal
from .laws import REACTION_S, _channels, _edges
from .wiring import Channel

SUM_AGE_S: Final = 60.0
"""While its meter stands still, a rule computes a sum again only at this interval."""
_ROUNDING: Final = 1e-6


def tree_holds_last_report(journal: Journal) -> Iterator[str]:
    """The tree has the last report of each input, fresh or not, unless a fault can have kept it away."""
    for look in journal.looks:
        begin = look.time - REACTION_S
        if any(not fault.program.startswith("rules/") for fault in journal.troubles(begin, look.time)):
            continue
        for channel in _channels(journal, "contact", "sensor"):
            if channel.path not in look.values or begin < channel.moves[0].time:
                continue
            shown = look.values[channel.path]
            if shown not in channel.between(begin, look.time):
                reported = channel.at(look.time)
                yield f"{look.host} shows {channel.path} as {shown} at {look.time:.1f} s, but it reported {reported}"


def zeros_change_no_sum(journal: Journal) -> Iterator[str]:
    """A rule's ``change_over`` is what the meter has counted in that period, as if it had never read zero."""
    for total in journal.sums:
        meter = journal.channels[total.meter]
        steps = list(_steps(meter))
        for look in journal.looks:
            oldest = _computed_since(meter, look.time) - total.period_s - REACTION_S
            if oldest < max(total.added_at, journal.rules_began_at):  # the period may not be recorded yet
                continue
            newest = look.time - total.period_s + REACTION_S
            least = sum(size for time, size in steps if newest < time < look.time - REACTION_S)
            most = sum(size for time, size in steps if oldest < time <= look.time)
            shown = look.values.get(total.path)
            if shown is None or not least - _ROUNDING <= shown <= most + _ROUNDING:
                yield f"{total.path} is {shown} at {look.time:.1f} s, but {total.meter} counted {least:g} to {most:g}"


LAWS: Final = (tree_holds_last_report, zeros_change_no_sum)


def _steps(meter: Channel) -> Iterator[tuple[float, float]]:
    """Yield the time and the size of each step. After a drop, the meter has counted from zero."""
    readings = [move for move in meter.moves if move.value != 0]
    for before, reading in pairwise(readings):
        has_restarted = reading.value < before.value
        yield reading.time, reading.value if has_restarted else reading.value - before.value


def _computed_since(meter: Channel, now: float) -> float:
    """Return the earliest time at which the sum that is shown `now` can have been computed."""
    changes = [edge.time for edge in _edges(meter) if edge.time < now - REACTION_S]
    return max([now - SUM_AGE_S, *changes])
