"""The laws of a house whose agents have standbys. Pure.

The first two take away an excuse: they judge the outputs by the ordinary laws again, as if certain faults had been
harmless.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from . import cause_laws, laws
from .journal import Fault, Journal
from .laws import REACTION_S, _channels, _clear_edges, _edges, _is_calm_around, _rules, _sides_at
from .wiring import Channel

OUTAGE_S: Final = 6.0
"""The time in which another host has taken over."""
REPORT_S: Final = 60.0
"""The time in which people learn that a host is down."""
FLAP_S: Final = 300.0
"""An error that returns within this time causes no new message."""
_LOSSES: Final = ("off", "asleep", "unplugged")


@dataclass(slots=True)
class _Takeover(Fault):
    """The loss of a host, whose effects end when another one has taken over."""

    @property
    def recovered(self) -> float:
        """The end of the outage."""
        return self.begin + OUTAGE_S


def idle_hosts_do_not_matter(journal: Journal) -> Iterator[str]:
    """The loss and the return of a host on which no agent is active change nothing."""
    idle = [fault for fault in _lone_losses(journal) if fault.places.isdisjoint(fault.busy_hosts)]
    yield from _judge(journal, idle, [], (*cause_laws.LAWS, laws.delays_last))


def outages_are_bounded(journal: Journal) -> Iterator[str]:
    """The house works again soon after the loss of any host whose agents all have standbys, and its return is quiet."""
    losses = _lone_losses(journal)
    takeovers: list[Fault] = [_Takeover(fault.kind, fault.places, fault.begin, fault.begin) for fault in losses]
    yield from _judge(journal, losses, takeovers, (*cause_laws.LAWS, _presses_are_announced))


def messages_go_once(journal: Journal) -> Iterator[str]:
    """A message is sent once, unless both sides of a cut reach the phone. The loss of another host drops none.

    Nor does a cut or a pulled cable.
    """
    for inbox in _channels(journal, "inbox"):
        causes: dict[str, list[float]] = defaultdict(list)
        for event in [event for event in journal.events if event.path == inbox.path]:
            causes[event.value].append(event.time)
            troubles = journal.troubles(event.time - REACTION_S, event.time + REACTION_S)
            troubles = [fault for fault in troubles if fault.kind not in ("cut", "loud cut") or journal.cards]
            own = [fault for fault in troubles if event.host in fault.places and fault.kind != "unplugged"]
            is_heard = not own and all(one in _lone_losses(journal) for one in troubles)
            if is_heard and not _deliveries(inbox, event.value):
                yield f"{inbox.path} did not get the message of {event.time:.1f} s"
        for _, _, source in _rules(journal, "announces"):
            causes[source.path] += [edge.time for edge in _edges(source) if edge.value]
        for text, times in causes.items():
            sent = _deliveries(inbox, text)
            if sent and len(sent) > sum(_sides_at(journal, inbox, time, sent[-1]) for time in times):
                yield f"{inbox.path} got {text} once too often, last at {sent[-1]:.1f} s"
    yield from _presses_are_announced(journal)


def dead_hosts_are_reported(journal: Journal) -> Iterator[str]:
    """Within a minute, one message names a host that is lost, unless it has only just returned from another loss."""
    for inbox in _channels(journal, "inbox"):
        for fault in [one for one in _lone_losses(journal) if one.end > one.begin + REPORT_S]:
            (host,) = fault.places
            times = [move.time for move in inbox.writes if f"{host} is down" in move.value]
            count = sum(fault.begin <= time <= fault.begin + REPORT_S for time in times)
            has_flapped = any(host in one.places and 0 <= fault.begin - one.end < FLAP_S for one in journal.faults)
            is_known = has_flapped and any(time < fault.begin for time in times)
            if count > 1 or not (count or is_known):
                yield f"{inbox.path} got {count} messages about the loss of {host} at {fault.begin:.1f} s"


def history_is_kept(journal: Journal) -> Iterator[str]:
    """Each change in a healthy house stays on record, unless two hosts get a new card."""
    for path, points in (journal.recorded or {}).items():
        for edge in _clear_edges(journal.channels[path]):
            lost = {host for time, host in journal.cards if time > edge.time}
            is_kept = _is_calm_around(journal, edge.time) and len(lost) < 2
            if is_kept and not any(
                value == edge.value and 0 <= time - edge.time + 1 <= REACTION_S for time, value in points
            ):
                yield f"the history of {path} lacks its change at {edge.time:.1f} s"


LAWS: Final = (
    idle_hosts_do_not_matter,
    outages_are_bounded,
    messages_go_once,
    dead_hosts_are_reported,
    history_is_kept,
)


def _presses_are_announced(journal: Journal) -> Iterator[str]:
    for _, inbox, source in _rules(journal, "announces"):
        for edge in _clear_edges(source):
            is_sent = any(time >= edge.time for time in _deliveries(inbox, source.path))
            if edge.value and _is_calm_around(journal, edge.time) and not is_sent:
                yield f"{inbox.path} got no message for the press at {edge.time:.1f} s"


def _deliveries(inbox: Channel, text: str) -> list[float]:
    """Return the time of each delivery of a text. Several may be combined in one message, each on a line."""
    lines = [(move.time, line) for move in inbox.writes for line in move.value.splitlines()]
    undated = [(time, re.sub(r" \([^()]* UTC\)$", "", line)) for time, line in lines]
    return [time for time, line in undated if line.endswith((text, f"{text} was pressed"))]


def _lone_losses(journal: Journal) -> list[Fault]:
    """Return the losses of a host that can be replaced, in an otherwise healthy house."""
    return [
        fault
        for fault in journal.faults
        if fault.kind in _LOSSES
        and fault.places <= journal.replaceable
        and journal.troubles(fault.begin, fault.recovered) == [fault]
        and not any(  # what a person does at a lost host arrives late
            command.host in fault.places and fault.begin - laws.REACTION_S <= command.time <= fault.recovered
            for command in journal.commands
        )
    ]


def _judge(
    journal: Journal, removed: list[Fault], added: list[Fault], by: tuple[Callable[[Journal], Iterator[str]], ...]
) -> Iterator[str]:
    if removed:
        milder = replace(journal, faults=[*(fault for fault in journal.faults if fault not in removed), *added])
        for law in by:
            yield from law(milder)
