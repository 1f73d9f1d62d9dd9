"""The totals of meters as Prometheus needs them: they fall only when a meter has started again.

Prometheus takes any decrease of a counter for a reset. If a total of 14 000 kWh dips by 0.1 kWh, as a rounded or summed
one may, it counts the 14 000 again. So the exported total stays at its highest until the readings have caught up.

Prometheus compares each sample with the previous one from the same server, so each server remembers what it has
exported, also across its restarts. Writing that at every scrape would wear out an SD card. The file is written when the
server stops, and when a meter begins to lag behind its total.
"""

from __future__ import annotations

import json
import logging
import math
from pathlib import Path as FilePath
from typing import Final

import anyio.to_thread

from kvnode.core.path import Path
from kvnode.data.system.private_files import write_private
from kvnode.model.kinds import RESTARTED_BELOW

FILE: Final = "meter-totals.json"
MAX_METERS: Final = 10_000
"""Beyond this, the meter that has not been exported for the longest time is forgotten."""

log = logging.getLogger(__name__)


class MeterTotals:
    """The total that was last exported for each meter. Without a `folder`, they end with the server."""

    def __init__(self, folder: FilePath | None = None) -> None:
        self._file: Final = None if folder is None else folder / FILE
        self._totals: dict[str, float] = {}
        self._saved: dict[str, float] = {}
        self._has_unsaved_dip = False
        self._saving: Final = anyio.Lock()

    def export(self, path: Path, reading: float) -> float | None:
        """Return the sample for a meter's reading, or None if it gets none."""
        if reading == 0 or not math.isfinite(reading):
            return None
        name = str(path)
        total = self._totals.pop(name, reading)
        is_dip = total * RESTARTED_BELOW <= reading < total
        if not is_dip:
            total = reading
        elif self._saved.get(name) != total:
            self._has_unsaved_dip = True
        self._totals[name] = total
        if len(self._totals) > MAX_METERS:
            del self._totals[next(iter(self._totals))]
        return total

    async def load(self) -> None:
        """Read the totals of the last run. A missing or damaged file has none."""
        if self._file is None:
            return
        try:
            stored = json.loads(await anyio.Path(self._file).read_bytes())
            self._saved = {name: float(total) for name, total in stored.items()}
        except (OSError, ValueError, TypeError, AttributeError):
            return
        self._totals = dict(self._saved)

    async def save_dips(self) -> None:
        """Write the totals if a meter lags behind one that a power cut would lose."""
        if self._has_unsaved_dip:
            await self.save()

    async def save(self) -> None:
        """Write the totals if they have changed. A failure is only logged, since the metrics are still right."""
        async with self._saving:
            if self._file is None or self._totals == self._saved:
                return
            self._has_unsaved_dip = False
            self._saved = dict(self._totals)
            try:
                await anyio.to_thread.run_sync(write_private, self._file, json.dumps(self._saved).encode())
            except OSError as error:
                log.warning("cannot store the totals of the meters in %s: %s", self._file, error)
