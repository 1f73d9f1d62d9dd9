"""Derives the reading of a group from those of its members, whichever agents provide them.

A bus knows little about a group. A KNX central address keeps the last value that was sent to it, and Zigbee2MQTT
gives a group of blinds the position that any member has reported last.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from statistics import fmean
from typing import TYPE_CHECKING, Any, Final

from kvagents.framework.driving.followed_devices import GroupWiring
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.readings.feed import Feed
from kvnode.core.path import Path
from kvnode.data.sources import Quality

if TYPE_CHECKING:
    from kvagents.framework.link import Link

_MEMBERS: Final = "members"


def position_of(positions: Sequence[float]) -> int:
    """Return the mean position of some blinds. It is at an end only if all of them are."""
    if len(set(positions)) == 1:
        return round(positions[0])
    return min(max(round(fmean(positions)), 1), 99)


async def follow_members(link: Link, entry: Path, wiring: GroupWiring, on_value: Callable[[Any], None]) -> None:
    """Pass each derived reading to the group's feed, if it has one, and to `on_value`, until cancelled."""

    def show(value: Any) -> None:
        input = link.outputs.inputs.get(entry)
        feed = None if input is None else link.open_feeds.get(input.dest)
        if isinstance(feed, Feed):
            feed.show(value)
        on_value(value)

    if wiring.is_cover:
        await _follow_blinds(link, entry, wiring.members, show)
    else:
        await _follow_switches(link, wiring.members, show)


async def _follow_blinds(link: Link, entry: Path, members: Sequence[Path], show: Callable[[Any], None]) -> None:
    """Show the members' position in place of the one that the bus reports for the group, until cancelled."""
    try:
        async with link.inputs({str(path): path for path in members}) as inputs:
            while True:
                blinds = inputs.now()
                unknown = [name for name, blind in blinds.items() if not (blind.is_fresh and is_number(blind.value))]
                if unknown:
                    link.reporter.doubt(
                        entry, Quality.UNKNOWN, f"the position of {unknown[0]} is not known", topic=_MEMBERS
                    )
                else:
                    link.outputs.derived[entry] = position_of([blind.value for blind in blinds.values()])
                    show(link.outputs.derived[entry])
                    link.reporter.trust(entry, topic=_MEMBERS)
                await inputs.changed_or_aged()
    finally:
        link.outputs.derived.pop(entry, None)
        link.reporter.trust(entry, topic=_MEMBERS)


async def _follow_switches(link: Link, members: Sequence[Path], show: Callable[[Any], None]) -> None:
    """Show a group as on when a member comes on, and as off when the last one goes off, until cancelled.

    In between, a write to the group counts, because a member without a state address does not report its effect.
    """
    async with link.inputs({str(path): path for path in members}) as inputs:
        were_on: set[str] = set()
        while True:
            are_on = {name for name, member in inputs.now().items() if member.value is True}
            if are_on - were_on:
                show(True)
            elif were_on and not are_on:
                show(False)
            were_on = are_on
            await inputs.changed()
