"""The laws of a house whose agents have standbys. Pure.

Each takes away an excuse: it judges the outputs by the ordinary laws again, as if certain faults had been harmless.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from . import laws
from .journal import Fault, Journal

OUTAGE_S: Final = 6.0
"""The time in which another host has taken over."""
_LOSSES: Final = ("off", "asleep", "unplugged")
_OF_OUTPUTS: Final = (laws.outputs_settle, laws.commands_work, laws.choices_stand, laws.actions_run_once)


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
    yield from _judge(journal, idle, [], (*_OF_OUTPUTS, laws.delays_last))


def outages_are_bounded(journal: Journal) -> Iterator[str]:
    """The house works again soon after the loss of any host whose agents all have standbys, and its return is quiet."""
    losses = _lone_losses(journal)
    takeovers: list[Fault] = [_Takeover(fault.kind, fault.places, fault.begin, fault.begin) for fault in losses]
    yield from _judge(journal, losses, takeovers, _OF_OUTPUTS)


LAWS: Final = (idle_hosts_do_not_matter, outages_are_bounded)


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
