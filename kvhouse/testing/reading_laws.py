"""The tree shows what a device said, and sums skip a meter's zeros. Pure; it shares no code with nodes or agents."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from .journal import Journal, Sum
from .laws import REACTION_S, _channels
from .wiring import Channel

SUM_AGE_S: Final = 20.0
"""A sum may be this old, since a rule computes it again only at intervals while its meter stands still."""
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
        steps = list(_steps(journal.channels[total.meter]))
        for look in journal.looks:
            if look.time < total.added_at + total.period_s + SUM_AGE_S:
                continue
            least, most = _bounds(total, steps, look.time)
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


def _bounds(total: Sum, steps: list[tuple[float, float]], now: float) -> tuple[float, float]:
    """Return the sum of the steps that are surely in the period, and of all that may be."""
    begin = now - total.period_s
    sure = [size for time, size in steps if begin + REACTION_S < time < now - REACTION_S]
    possible = [size for time, size in steps if begin - SUM_AGE_S < time <= now]
    return sum(sure), sum(possible)
