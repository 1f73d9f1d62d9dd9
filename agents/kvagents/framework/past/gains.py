"""Turns the readings of a counter into increases. Pure.

A reading that does not fit is judged by its neighbours, up to :data:`REACH` different readings on either side:

========== =====================================================================================
dip        low readings, then a jump back to the earlier level: they are left out
spike      high readings, then a drop back to the earlier level: they are left out
wrap       the register has passed its highest value
noise      a small decrease that does not rise steadily afterwards: it is left out
reset      a drop to near 0, which then counts on: the new reading has been consumed since
new meter  any other drop, or a rise that is far beyond the meter's pace: the step is not counted
========== =====================================================================================

So the last reading is only provisional, and the stored data never depends on a guess.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

import msgspec

REACH: Final = 12
NOISE: Final = 0.1
"""A decrease by less than this fraction may be noise. A drop to below this fraction of the old value may be a reset."""
JUMP: Final = 0.75
"""A glitch begins or ends with one step that covers this much of the distance."""
RESET_PACE: Final = 50
"""A first reading after a drop that would take this many times the meter's pace belongs to another meter."""
LEAP_PACE: Final = 1_000
"""The same for a rise."""
BRIEF: Final = 900_000_000
"""Up to three low readings within this many microseconds are a dip, however they return."""


class TrackChange(msgspec.Struct, frozen=True, gc=False):
    """A value that differs from the one before it, with its time and its position in the track."""

    value: float
    time: int
    at: int


def increases(readings: Sequence[TrackChange], wraps: float | None) -> list[tuple[int, float]]:
    """Return the position and the increase of each reading that counts."""
    counted = list(readings[:1])
    steps = [0.0] * len(counted)
    at = 1
    while at < len(readings):
        old, new = counted[-1], readings[at]
        at += 1
        step = new.value - old.value
        if step < 0:
            ahead = readings[at : at + REACH]
            if spike := _spike(counted, new):
                del counted[-spike:], steps[-spike:]
                step = new.value - counted[-1].value
            elif (dip := _dip(counted, new, ahead)) is not None:
                at += dip
                continue
            elif wraps is not None and _has_wrapped(old.value, new.value, wraps):
                step += wraps
            elif -step < NOISE * abs(old.value) and not _counts_on(old, new, ahead):
                continue
            else:
                is_reset = 0 < new.value < NOISE * old.value
                step = new.value if is_reset and not _is_too_fast(new.value, counted, new, ahead, RESET_PACE) else 0.0
        elif step > NOISE * new.value and _is_leap(counted, new, readings[at : at + REACH]):
            step = 0.0
        counted.append(new)
        steps.append(step)
    return [(reading.at, step) for reading, step in zip(counted, steps, strict=True)]


def _has_wrapped(old: float, new: float, wraps: float) -> bool:
    return old <= wraps and new + wraps - old < wraps / 2


def _dip(counted: Sequence[TrackChange], low: TrackChange, ahead: Sequence[TrackChange]) -> int | None:
    """Return how many of the readings `ahead` belong to the dip that begins with `low`, or None if it is not a dip."""
    level = counted[-1].value
    drop = level - low.value
    length = next((at for at, one in enumerate(ahead) if one.value >= level), None)
    if length is None:
        return None
    back, last = ahead[length], ahead[length - 1] if length else low
    usual = max(back.value - level, level - counted[-2].value if len(counted) > 1 else 0)
    is_brief = length < 3 and back.time - low.time <= BRIEF
    if is_brief and usual < NOISE * drop:
        return length
    if back.value - last.value < JUMP * drop:
        return None
    # A counter that restarts every day soon passes its old level too, but in steps of its usual size.
    has_restarted = any(second.value < NOISE * first.value for first, second in pairwise(counted[-REACH:]))
    return length if low.value >= NOISE * level or (drop > 2 * usual and not has_restarted) else None


def _spike(counted: Sequence[TrackChange], new: TrackChange) -> int:
    """Return how many of the last counted readings `new` shows to be a spike."""
    for length in range(1, min(len(counted), REACH + 1)):
        level = counted[-length - 1].value
        if level <= new.value:
            jump, rest = counted[-length].value - level, new.value - level
            is_sudden = jump >= JUMP * (counted[-1].value - level)
            return length if is_sudden and rest < min(jump / 3, level) else 0
    return 0


def _counts_on(old: TrackChange, new: TrackChange, ahead: Sequence[TrackChange]) -> bool:
    """Return whether the meter rises steadily from `new` without reaching `old`."""
    values = [one.value for one in ahead]
    return bool(values) and new.value < values[-1] and max(values) < old.value and len(set(values)) > len(values) / 2


def _is_leap(counted: Sequence[TrackChange], new: TrackChange, ahead: Sequence[TrackChange]) -> bool:
    """Return whether the meter goes on from a far higher reading at its usual pace."""
    rise = new.value - counted[-1].value
    if not ahead or not 0 < (ahead[0].value - new.value) * LEAP_PACE < rise:
        return False
    return _is_too_fast(rise, counted, new, ahead, LEAP_PACE)


def _is_too_fast(
    rise: float, counted: Sequence[TrackChange], new: TrackChange, ahead: Sequence[TrackChange], factor: int
) -> bool:
    """Return whether `rise`, up to `new`, is more than `factor` times what any step nearby suggests."""
    elapsed = new.time - counted[-1].time
    expected = [
        (second.value - first.value) * max(elapsed / max(second.time - first.time, 1), 1)
        for first, second in (*pairwise(counted[-REACH:]), *pairwise([new, *ahead]))
        if second.value > first.value
    ]
    return bool(expected) and rise > factor * max(expected)
