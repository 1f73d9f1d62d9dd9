"""The entries behind the first screen of the rooms.

A page needs seconds to load the points of a large house. It asks for these few while its scripts are still loading, and
shows them until its watches have caught up.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from kvagents.web.descriptions import device_row
from kvagents.web.feeds import MAX_ROWS, stream_row
from kvagents.web.outline import Outline
from kvnode.client import MISSING, Change, Client, Uptodate
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import SYSTEM
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.device_model import find_devices
from kvnode.model.points import TYPES, Points
from kvnode.model.sources import STATUS

MAX_PLACES: Final = 30
MAX_POINTS: Final = 150
FIRST_BOARD: Final = Path(("web", "board", "home"))
ROOM_ORDER: Final = Path(("web", "rooms"))


class FirstView(NamedTuple):
    """The points of the first rooms with their values, as rows of a stream, and the devices that they form."""

    rows: list[bytes]
    devices: list[dict[str, Any]]


async def first_view(kv: Client) -> FirstView:
    """Read the first rooms. Raises KvError."""
    about = await _current(kv, [Pattern.below(ABOUT)], MAX_ROWS)
    order = await _current(kv, [Pattern.exact(ROOM_ORDER)], 1)
    rooms = [name for change in order.values() if isinstance(change.value, list) for name in change.value]
    places = first_places({path: change.value for path, change in about.items()}, rooms)
    sources = await _current(kv, [Pattern.below(Path(SOURCES + place)) for place in places], MAX_POINTS)
    if len(places) < MAX_PLACES and len(sources) < MAX_POINTS:  # the screen has room for devices without a room
        async with kv.tree(SOURCES, keys=True) as declared:
            others = []
            async for row in declared:
                others.append(row.path)
                if len(others) >= MAX_POINTS:
                    break
        wanted = [path for path in others if path not in sources][: MAX_POINTS - len(sources)]
        sources |= await _current(kv, map(Pattern.exact, wanted), MAX_POINTS)
    points = [Path(path[len(SOURCES) :]) for path in sources]
    values = await _current(kv, map(Pattern.exact, [FIRST_BOARD, *points]), MAX_POINTS + 1)
    described = {(*ABOUT, *point[:size]) for point in points for size in range(1, len(point) + 1)}
    entries = [*(about[path] for path in about if path in described), *sources.values()]
    index = Points()
    for change in (*entries, *(await _current(kv, map(Pattern.below, (STATUS, TYPES)), MAX_ROWS)).values()):
        index.take(change.path, change.value)
    now = SYSTEM.now()
    rows = [stream_row(str(change.path), change) for change in entries]
    for path, change in (values | order).items():
        rows.append(stream_row(str(path), change, index.judge(path, change, now).row()))
    devices = Outline(index.statuses).applied_to(find_devices(index))
    return FirstView(rows, [device_row(device) for device in devices.values()])


def first_places(about: Mapping[Path, Any], rooms: Sequence[Any] = ()) -> list[Path]:
    """Return the paths whose `area` comes first, given the entries of ``@.about`` and the order of rooms."""
    areas = {
        path: value["area"]
        for path, value in about.items()
        if isinstance(value, dict) and isinstance(value.get("area"), str)
    }
    ranks = {str(name).casefold(): at for at, name in enumerate(rooms)}
    keys = {area: (ranks.get(area.strip().casefold(), len(rooms)), _natural(area)) for area in set(areas.values())}
    return [Path(path[len(ABOUT) :]) for path in sorted(areas, key=lambda path: keys[areas[path]])[:MAX_PLACES]]


def _natural(name: str) -> str:
    """Return a sort key that puts "Room 2" before "room 10"."""
    return re.sub(r"[0-9]+", lambda digits: digits[0].zfill(12), name.strip().casefold())


async def _current(kv: Client, patterns: Iterable[Pattern], limit: int) -> dict[Path, Change]:
    found: dict[Path, Change] = {}
    if wanted := list(patterns):
        async with kv.follow(wanted, latest=True, events=False) as items:
            async for item in items:
                if isinstance(item, Change) and item.value is not MISSING:
                    found[item.path] = item
                if isinstance(item, Uptodate) or len(found) >= limit:
                    break
    return found
