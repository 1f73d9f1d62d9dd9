"""Finds the points that stay declared while their entries are disabled. Pure.

Switching a device off in the configuration keeps its facts: it is still a lock, and a command for it does not turn
into a plain write. But ``enabled: false`` also removes an adopted device, or hides a part of one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from kvagents.framework.planning.config import Config
from kvnode.core.path import Path
from kvnode.model.sources import Computed, Source


def disabled_points(config: Config, unplanned: Mapping[Path, Source], planned: Iterable[Source]) -> set[Path]:
    """Return those of the `unplanned` points that are only disabled. The others are removed."""
    candidates = {path: source for path, source in unplanned.items() if _is_disabled(config, source)}
    if not candidates:
        return set()
    hardware: set[Path | None] = set()
    in_use: set[Path] = set()
    for source in planned:
        hardware.add(_hardware(source))
        in_use.update(config.chain(source.config))
    hardware.discard(None)
    return {
        path
        for path, source in candidates.items()
        if source.config not in in_use  # its row in the status would cover the entries below it
        if _hardware(source) not in hardware or (source.set is not None and source.category is None)
    }


def _is_disabled(config: Config, source: Source) -> bool:
    if isinstance(source, Computed) or not source.config.is_below(config.root):
        return False
    if config.attribute(source.config, "enabled") is not False:
        return False
    is_adopted = any(config.attribute(source.config, key) for key in ("adopt_device", "announced"))
    return not is_adopted or config.above(source.config, "enabled") == config.root


def _hardware(source: Source) -> Path | None:
    return None if source.device is None else source.device.whole or source.device.path
