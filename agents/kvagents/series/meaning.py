"""The metadata of a series, and unit conversion. Pure."""

from __future__ import annotations

from typing import Final

import msgspec

from kvagents.framework.past.flows import QUARTER, QUARTERS, Flows, Quarter
from kvagents.framework.past.track import Span, Track
from kvnode.model.units import Convert

LINES: Final = "lines"
"""The record type of a series of the logbook. It has no hourly statistics, and is not listed with the values."""


class About(msgspec.Struct, frozen=True, omit_defaults=True):
    """The metadata needed to interpret the values of a series."""

    record: str = "gauge"
    unit: str | None = None
    kind: str | None = None
    wraps: float | None = None
    sections: tuple[tuple[int, str], ...] = ()
    """Earlier units that could not be converted, each with the time when it ended."""


def converted_track(track: Track, convert: Convert) -> Track:
    """Convert a track to another unit."""
    return Track(track.times, list(map(convert, track.values)))


def converted_hour(hour: Span, convert: Convert) -> Span:
    """Convert an hour's statistics to another unit."""
    low, mean, high, last = map(convert, hour[2:6])
    return hour._replace(low=low, mean=mean, high=high, last=last, gain=convert(hour.gain) - convert(0))


def converted_quarter(quarter: Quarter, convert: Convert) -> Quarter:
    """Convert a quarter hour to another unit."""
    factor = convert(1) - convert(0)
    return Quarter(quarter.forward * factor, quarter.backward * factor, quarter.covered_s)


def converted_flows(page: int, flows: Flows, since: int, convert: Convert) -> Flows:
    """Convert a page to another unit, from a time on."""
    quarters = enumerate(flows.quarters(), page * QUARTERS)
    return Flows.of(converted_quarter(one, convert) if at >= since // QUARTER else one for at, one in quarters)
