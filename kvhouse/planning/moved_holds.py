"""Lets a safety rule take its holds along when an edit places it in another agent, as adding a host can.

The former agent would release the device seconds before the next one has started.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from kvagents.framework.running.edits import STATES
from kvhouse.planning.checks import RULES
from kvhouse.planning.tree import rows_below
from kvnode.cli.connecting.session import CommandSession
from kvnode.client import Del, Put
from kvnode.core.path import Path
from kvnode.model.holds import HOLDS


class Handover(NamedTuple):
    """The holds and states to transfer when a batch moves rules between agents."""

    writes: list[Put]
    """The new holds and states, which belong into that batch."""
    former_holds: set[Path]
    """These must go later, since the former agent would write them again until it has dropped their rules."""


async def plan_handover(link: CommandSession, writes: Sequence[Put | Del]) -> Handover:
    """Find the holds of the rules that a batch moves."""
    moves = _moved_rules(writes)
    if not moves:
        return Handover([], set())
    holds = {path: row.value for path, row in (await rows_below(link, HOLDS)).items()}
    states = {path: row.value for path, row in (await rows_below(link, STATES)).items()}
    return _handover(moves, holds, states)


def _moved_rules(writes: Sequence[Put | Del]) -> dict[Path, Path]:
    """Return the new path of each rule that is deleted in one agent, and written under its name in another."""
    written = {}
    deleted = []
    for write in writes:
        path = write.path
        if not isinstance(path, Path) or not path.is_below(RULES):
            continue
        if isinstance(write, Put):
            written[path[3:]] = path
        else:
            deleted.append(path)
    return {path: written[path[3:]] for path in deleted if path[3:] in written}


def _handover(moves: Mapping[Path, Path], holds: Mapping[Path, Any], states: Mapping[Path, Any]) -> Handover:
    from kvagents.rules.model.state import state_of  # needs the extra of the rules
    from kvagents.rules.parsing.rule import author_of

    handover = Handover([], set())
    for old, new in moves.items():
        stored = states.get(state_of(old))
        state = dict(stored) if isinstance(stored, dict) else {}
        holder = state.pop("holder", None) or author_of(old)
        own_holds = [path for path in holds if path[-1] == holder]
        if own_holds and state:  # a rule with ``until`` may be active although its cause is gone
            handover.writes.append(Put(state_of(new), state))
        for path in own_holds:
            if holder != author_of(new):
                handover.writes.append(Put(path.parent / (author_of(new),), holds[path]))
                handover.former_holds.add(path)
    return handover
