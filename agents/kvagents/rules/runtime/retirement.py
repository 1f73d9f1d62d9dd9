"""Ends a rule that has been deleted, disabled or broken, from its stored state alone.

The rule's outputs get their ends, as if it had lost its sensors. So nothing depends on its text, or on whether the
agent was running at the time of the edit. ``kv apply`` does the same for the rules of an agent that it removes.

A safety rule may go while the danger remains. So its holds are first marked: their values stay when they end.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Final

import anyio

from kvagents.rules.arbitration import bids
from kvagents.rules.engine import footprints
from kvagents.rules.engine.endings import ends_of
from kvagents.rules.model.footprint import Setting
from kvagents.rules.model.state import State
from kvagents.rules.parsing.rule import author_of
from kvnode.client import Change, Client, Del, Put, Uptodate
from kvnode.client.points import PointState
from kvnode.core.path import Path
from kvnode.data.lateness import AGAIN
from kvnode.model.holds import Decision, Intent, Mark, SafetyHold, is_automatic, with_rest
from kvnode.model.outcomes import COMMANDS, unmarked
from kvnode.model.sources import Quality

LEARNING_S: Final = 5.0
"""The wait for a running agent to record that a hold stays. One of 1.0.0 never does."""


def holds_of(holders: Collection[str], entries: Mapping[Path, object]) -> list[SafetyHold]:
    """Pick the safety holds of some holders from the entries below ``@.holds``."""
    holds = (SafetyHold.from_entry(path, value) for path, value in entries.items() if path[-1] in holders)
    return [hold for hold in holds if hold is not None]


async def retire(
    kv: Client, path: Path, state: State, holds: Iterable[SafetyHold], inherited: Collection[Path] = ()
) -> None:
    """End the rule at `path`, except at the outputs that other rules have `inherited`. Raises KvError.

    Its `state` is updated, so that a second call does nothing, and the rule sets its values again if it comes back.
    """
    author = author_of(path)
    ends = ends_of(state)
    for output, setting in ends.items():
        if output not in inherited and await _end(kv, setting, await kv.point(output), author, state):
            bids.on_retired(state, [output])
        footprints.on_retired(state, {output: setting})
    running = {setting.command for setting in state.footprint.values() if setting.needs_owner}
    for hold in holds:
        if hold.src in running:
            await kv.batch([Del(hold.path)], author=author)
        elif not hold.stays:
            await kv.batch([Put(hold.path, replace(hold, then={}, stays=True).entry())], author=author)


async def _end(kv: Client, setting: Setting, point: PointState, author: str, state: State) -> bool:
    """Write the end of one output. Return False if another rule or a person has the device, or nothing does."""
    is_device = setting.command != point.point.path
    if is_device and point.point.command != setting.command:
        return False  # its agent has ended the value
    last = point.command if is_device else point.reading
    is_own = last is None or unmarked(last.author) in (author, *state.former_authors)
    if not is_own and _has_passed_on(setting, point):
        return False
    decision = point.decision or Decision()
    known = () if last is None else Mark.of(last.author).after
    is_overruled = not decision.admits(known) and setting.value is not None and decision.goal != setting.value
    if not is_device:
        author += AGAIN  # no other rule moves a door for it
    else:
        # Behind a manual change, it still replaces the old wish, which a release would bring back.
        after = () if is_overruled or decision.manual_change_id is None else (decision.manual_change_id,)
        author = Mark(Intent.WISH, after).on(with_rest(author, True) if setting.end is True else author)
    await kv.batch([Put(setting.command, setting.end)], author=author)
    return not is_overruled


def _has_passed_on(setting: Setting, point: PointState) -> bool:
    """Return True if a write by somebody else goes before the rule's end. A device's agent judges a person's."""
    last = point.command or point.reading
    if last is None or setting.value is None or setting.needs_owner:
        return False
    return is_automatic(last.author) or (last.value != setting.value and point.result is None)


async def lift(kv: Client, holds: Collection[SafetyHold], outputs: Iterable[Path], limit_s: float = math.inf) -> None:
    """Delete marked holds once their agents know that they stay. Wait for an agent that is away. Raises KvError."""
    if not holds:
        return
    qualities = [(await kv.point(output)).verdict.quality for output in outputs]
    with anyio.move_on_after(limit_s if Quality.LOST in qualities else LEARNING_S):
        await _until_learned(kv, {hold.holder for hold in holds})
    await kv.batch([Del(hold.path) for hold in holds], author=next(iter(holds)).holder)


async def _until_learned(kv: Client, holders: Collection[str]) -> None:
    unaware: set[Path] = set()
    is_current = False
    async with kv.watch(COMMANDS) as items:
        async for item in items:
            if isinstance(item, Change):
                decision = Decision.from_record(item.value) or Decision()
                is_unaware = decision.safety in holders and not decision.stays
                (unaware.add if is_unaware else unaware.discard)(item.path)
            is_current |= isinstance(item, Uptodate)
            if is_current and not unaware:
                return
