"""Derives the reading of a group from those of its members, whichever agents provide them.

A bus knows little about a group. A KNX central address keeps the last value that was sent to it, and Zigbee2MQTT
gives a group of blinds the position that any member has reported last.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from statistics import fmean
from typing import TYPE_CHECKING, Any, Final

from kvagents.framework.driving.followed_devices import GroupWiring
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.readings.feed import Feed
from kvnode.core.path import Path
from kvnode.model.quality import DISABLED, Verdict
from kvnode.model.sources import Quality

if TYPE_CHECKING:
    from kvagents.framework.link import Link
    from kvagents.framework.readings.inputs import Known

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

    try:
        if wiring.is_cover:
            await _follow_blinds(link, entry, wiring.members, show)
        elif wiring.is_reported:
            await _check_switches(link, entry, wiring.members)
        else:
            await _follow_switches(link, entry, wiring.members, show)
    finally:
        link.outputs.derived.pop(entry, None)
        _set_doubt(link, entry, None)


async def _follow_blinds(link: Link, entry: Path, members: Sequence[Path], show: Callable[[Any], None]) -> None:
    """Show the members' position in place of the one that the bus reports for the group, until cancelled."""
    async with link.inputs({str(path): path for path in members}) as inputs:
        while True:
            blinds = _enabled(inputs.now())
            unknown = [name for name, blind in blinds.items() if not (blind.is_fresh and is_number(blind.value))]
            if unknown:
                _set_doubt(link, entry, Verdict(Quality.UNKNOWN, f"the position of {unknown[0]} is not known"))
            else:
                link.outputs.derived[entry] = position_of([blind.value for blind in blinds.values()])
                show(link.outputs.derived[entry])
                _set_doubt(link, entry, None)
            await inputs.changed_or_aged()


async def _follow_switches(link: Link, entry: Path, members: Sequence[Path], show: Callable[[Any], None]) -> None:
    """Show a group as on while a member is known to be on, and as off while all are known to be off, until cancelled.

    If a member has no reading, it cannot report the effect of a write to the group. Then that write counts, until a
    member comes on or the last one goes off.
    """
    derived = link.outputs.derived
    async with link.inputs({str(path): path for path in members}) as inputs:
        were_on: set[str] = set()
        while True:
            switches = _enabled(inputs.now())
            has_unread_member = _has_unread_member(link, entry)
            if has_unread_member:
                switches = {name: switch for name, switch in switches.items() if switch.value is not None}
            are_on = _known_to_be_on(switches)
            doubt = _doubt_about(switches)
            before = derived.pop(entry, None)
            if doubt is None and has_unread_member:
                if are_on - were_on or (were_on and not are_on):
                    show(bool(are_on))
                were_on = are_on
            elif doubt is None:
                derived[entry] = bool(are_on)
                if derived[entry] != before:
                    show(derived[entry])
            _set_doubt(link, entry, doubt)
            await inputs.changed_or_aged()


async def _check_switches(link: Link, entry: Path, members: Sequence[Path]) -> None:
    """Distrust a gateway's reading of a group while it depends on a lost member, until cancelled."""
    async with link.inputs({str(path): path for path in members}) as inputs:
        while True:
            _set_doubt(link, entry, _doubt_about(_enabled(inputs.now())))
            await inputs.changed_or_aged()


def _enabled(members: Mapping[str, Known]) -> Mapping[str, Known]:
    """Leave out the members whose entries are disabled, unless all are."""
    return {name: member for name, member in members.items() if not member.reason.startswith(DISABLED)} or members


def _has_unread_member(link: Link, entry: Path) -> bool:
    relatives = link.outputs.devices.relatives(entry)
    return relatives is not None and not relatives.members <= link.outputs.inputs.keys()


def _known_to_be_on(switches: Mapping[str, Known]) -> set[str]:
    return {name for name, switch in switches.items() if switch.is_fresh and switch.value is True}


def _doubt_about(switches: Mapping[str, Known]) -> Verdict | None:
    """Return why it is open whether any member is on, or None if that is known.

    A lost member makes the group ``missing``, so that a rule can still toggle it by its last command.
    """
    doubtful = {name: switch.freshness for name, switch in switches.items() if not switch.is_fresh}
    if not doubtful or _known_to_be_on(switches):
        return None
    for name, quality in doubtful.items():
        if quality is not Quality.UNKNOWN:
            return Verdict(Quality.MISSING, f"its member {name} is {quality}")
    return Verdict(Quality.UNKNOWN, f"its member {min(doubtful)} is unknown")


def _set_doubt(link: Link, entry: Path, doubt: Verdict | None) -> None:
    if doubt is None:
        link.reporter.trust(entry, topic=_MEMBERS)
    else:
        link.reporter.doubt(entry, doubt.quality, doubt.reason, topic=_MEMBERS)
