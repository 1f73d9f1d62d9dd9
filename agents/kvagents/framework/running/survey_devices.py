"""The points and uses that follow from annotations: doors of a relay and contacts, and groups. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from kvagents.framework.planning.declare import sources_of
from kvagents.framework.planning.door_flows import door_flows
from kvagents.framework.planning.use import ADOPTS, READS, WRITES, Use
from kvnode.core.path import Path, Pattern
from kvnode.data.subtrees import ABOUT
from kvnode.model.about import About
from kvnode.model.device_model import find_devices
from kvnode.model.device_model.doors import DOOR
from kvnode.model.points import Points
from kvnode.model.sources import Source


class AnnotatedDevices:
    """The annotations among some `entries`, as far as the agents of devices act on them."""

    def __init__(self, entries: Mapping[Path, Any]) -> None:
        self._abouts: Final = {
            Path(path[len(ABOUT) :]): About.from_value(value) for path, value in entries.items() if path[:2] == ABOUT
        }
        self._doors: Final = {path for path, about in self._abouts.items() if about.type == DOOR}

    def door_points(self, sources: Mapping[Path, Source]) -> dict[Path, Source]:
        """Return the points that the agents of relays will provide for their doors."""
        if not self._doors:
            return {}
        index = Points()
        index.sources.update({path: source for path, source in sources.items() if self._is_in_door(path)})
        index.abouts.update({path: about for path, about in self._abouts.items() if self._is_in_door(path)})
        points: dict[Path, Source] = {}
        for device in find_devices(index).values():
            if device.wiring is not None:
                relay = sources[device.wiring.relay]
                points |= sources_of(relay.agent, door_flows(device.wiring, relay.config))
        return points

    def _is_in_door(self, path: Path) -> bool:
        return any(path[:size] in self._doors for size in range(1, len(path) + 1))

    def uses(self, sources: Mapping[Path, Source], known: Sequence[Use]) -> Iterator[Use]:
        """Yield what the agents of outputs read and write because of annotations, beside the `known` uses."""
        for path, source in sources.items():
            if source.relay is not None:
                entry = sources[source.relay].config
                use = Use(entry, WRITES, path, annotation=ABOUT / path.parent)
                yield use
                yield use._replace(mode=READS, target=Pattern.below(path.parent))
                if source.set is not None:
                    yield use._replace(mode=READS, target=source.set, takes_commands=True)
            elif source.set is not None:
                yield from self._of_output(source.config, path)
        wired = [path for path, about in self._abouts.items() if about.contacts or about.members]
        for use in known:
            if use.name == ADOPTS:
                for path in filter(use.pattern.matches, wired):
                    yield from self._of_wiring(use.entry, path)

    def _of_output(self, entry: Path, point: Path) -> Iterator[Use]:
        yield from self._of_wiring(entry, point)
        above = self._abouts.get(point.parent)
        if above is not None and _may_describe_device(above):
            yield Use(entry, READS, ABOUT / point.parent)
            yield from self._of_wiring(entry, point.parent)

    def _of_wiring(self, entry: Path, device: Path) -> Iterator[Use]:
        if (about := self._abouts.get(device)) is not None:
            for path in (*about.contacts, *about.members):
                if path[0] not in {"@", "agent"}:
                    yield Use(entry, READS, Pattern.below(path), annotation=ABOUT / device)


def _may_describe_device(about: About) -> bool:
    """Return False for the annotation of a room."""
    is_named_in_room = about.name and about.area
    return bool(about.type or about.members or is_named_in_room) or about.entrance is not None
