"""Finds the devices whose readings are overdue for no known reason. Pure."""

from __future__ import annotations

from collections.abc import Mapping

from kvnode.core.path import Path
from kvnode.model.quality import Verdict, covering
from kvnode.model.sources import Quality, Source


def overdue_by_device(
    heard_at: Mapping[Path, float], sources: Mapping[Path, Source], causes: Mapping[Path, Verdict], now: float
) -> dict[Path, list[Path]]:
    """Return the overdue points that `causes` do not explain. A point without a device forms a group of its own."""
    down = {entry: cause for entry, cause in causes.items() if cause.quality is not Quality.UNKNOWN}
    overdue: dict[Path, list[Path]] = {}
    for point, last_reading_at in heard_at.items():
        source = sources[point]
        is_stale = source.stale_after_s is not None and now - last_reading_at > source.stale_after_s
        if is_stale and covering(down, source.config) is None:
            device = point if source.device is None else source.device.path
            overdue.setdefault(device, []).append(point)
    return overdue
