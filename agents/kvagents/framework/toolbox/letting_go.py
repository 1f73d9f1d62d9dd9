"""Carries out the :mod:`.partings` of an entry: it sends the last values, and reports the outputs that stay."""

from __future__ import annotations

import logging
from collections.abc import Collection
from typing import TYPE_CHECKING

from kvagents.framework.toolbox.left_outputs import report_left
from kvagents.framework.toolbox.partings import (
    Describe,
    Fate,
    Parting,
    Verdict,
    Way,
    fate_of,
    last_value,
    last_write,
    without_idle_parts,
)
from kvnode.client import Client, Put, Refused
from kvnode.core.path import Path
from kvnode.data.lateness import AGAIN
from kvnode.model.holds import ENDED, Decision, Intent, Mark, with_rest
from kvnode.model.outcomes import unmarked

if TYPE_CHECKING:
    from kvnode.client.points import PointState

log = logging.getLogger(__name__)


async def read_fates(
    kv: Client, partings: Collection[Parting], describe: Describe | None = None
) -> list[tuple[Fate, PointState]]:
    """Judge the partings of one entry by their devices. Raises KvError.

    Before an edit, `describe` gives the outputs as they will be declared.
    """
    states = {parting.output: await kv.point(parting.output) for parting in partings}
    describe = describe or (lambda output: states[output].point)
    fates = []
    for parting in without_idle_parts(partings, describe):
        state = states[parting.output]
        if (fate := fate_of(parting, state, describe(parting.output))) is not None:
            fates.append((fate, state))
    return fates


async def let_go(kv: Client, entry: Path, partings: Collection[Parting]) -> list[Fate]:
    """End the outputs of the entry at a path, and return what has become of them. Raises KvError."""
    fates = []
    for fate, state in await read_fates(kv, partings):
        parting = fate.parting
        try:
            if (write := _last_command(fate, state)) is not None:
                await kv.batch([write], author=_author(fate, state))
        except Refused as error:
            log.warning("the node refuses a last value: %s", error, extra={"path": str(parting.output)})
            if fate.verdict is Verdict.MOVES and parting.value is not None:
                await report_left(kv, entry, state, parting.value)
            continue
        if fate.verdict is Verdict.STAYS:
            await report_left(kv, entry, state, fate.value)
        fates.append(fate)
    return fates


def _last_command(fate: Fate, state: PointState) -> Put | None:
    """Return the write for a fate. Behind a person's value, it replaces the wish that a release would bring back."""
    point = state.point
    if fate.verdict is Verdict.STAYS:
        return None
    if fate.parting.way is Way.RUNS and last_value(fate.parting, point) is None:
        return None  # the end of its hold is enough
    value = fate.value
    if value is None and _is_own_wish(fate.parting, state):
        value = fate.parting.value
    if value is None:
        return None
    return Put(point.command or point.path, value, raw=point.command is None)


def _is_own_wish(parting: Parting, state: PointState) -> bool:
    last = last_write(state)
    return last is not None and unmarked(last.author) in parting.authors and Mark.of(last.author).intent is Intent.WISH


def _author(fate: Fate, state: PointState) -> str:
    author = fate.parting.authors[0]
    if state.point.command in (None, state.point.path):
        return author + AGAIN  # no rule moves a door for it
    manual_change_id = (state.decision or Decision()).manual_change_id
    after: tuple[str, ...] = ()
    if fate.value is None:
        after = (ENDED,)
    elif fate.verdict is Verdict.MOVES and manual_change_id is not None:
        after = (manual_change_id,)
    return Mark(Intent.WISH, after).on(with_rest(author, True) if fate.value is True else author)
