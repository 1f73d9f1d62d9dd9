"""Waits until agents have declared their new points. Until then, no client knows where their commands go."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from kvagents.framework.toolbox.adoption import requested_places
from kvnode.client import Change, Client
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.model.sources import Source


@dataclass
class PendingPoints:
    """The points that are not declared yet."""

    points: dict[Path, Source] = field(default_factory=dict)
    """Each point as it is planned."""
    devices: dict[Path, Path] = field(default_factory=dict)
    """The place of each device that an entry asks for. Only its agent knows which points it has."""

    def __bool__(self) -> bool:
        return bool(self.points or self.devices)

    def paths(self) -> list[Path]:
        """Return the paths of the points and devices, in order."""
        return sorted({*self.points, *self.devices.values()}, key=lambda path: path.key)

    def expect_devices(self, entries: Mapping[Path, Any]) -> None:
        """Add the devices that these entries ask for."""
        for path, entry in entries.items():
            for place in requested_places({path: entry}):
                self.devices[path] = place

    def on_declared(self, point: Path, source: Source) -> None:
        """Note a declaration. One from before the point has got its command path does not count."""
        if point in self.points and self.points[point].set in (None, source.set):
            del self.points[point]
        for entry, place in list(self.devices.items()):
            if point.is_below(place) or source.config.is_below(entry):
                del self.devices[entry]

    async def wait(self, client: Client) -> None:
        """Return once nothing is pending. The caller limits the time. Raises KvError."""
        if not self:
            return
        async with client.watch(SOURCES) as items:
            async for item in items:
                if isinstance(item, Change) and (source := Source.from_value(item.value)) is not None:
                    self.on_declared(Path(item.path[len(SOURCES) :]), source)
                if not self:
                    return
