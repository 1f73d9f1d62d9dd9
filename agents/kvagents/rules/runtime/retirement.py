"""Ends a rule that has been deleted, disabled or broken, from its stored state alone.

So nothing depends on its text, or on whether the agent was running at the time of the edit. ``kv apply`` does the same
for the rules of an agent that it removes.

A safety rule may go while the danger remains. So its holds are first marked: their values stay when they end.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

import anyio

from kvagents.framework.toolbox.letting_go import let_go
from kvagents.framework.toolbox.partings import Parting, Verdict, Way
from kvagents.rules.parsing.rule import author_of
from kvnode.client import Change, Client, Del, Put, Uptodate
from kvnode.core.path import Path
from kvnode.model.holds import Decision, SafetyHold
from kvnode.model.outcomes import COMMANDS
from kvnode.model.sources import Quality

LEARNING_S: Final = 5.0
"""The wait for a running agent to record that a hold stays. One of 1.0.0 never does."""


def holds_of(holders: Collection[str], entries: Mapping[Path, object]) -> list[SafetyHold]:
    """Pick the safety holds of some holders from the entries below ``@.holds``."""
    holds = (SafetyHold.from_entry(path, value) for path, value in entries.items() if path[-1] in holders)
    return [hold for hold in holds if hold is not None]


async def retire(kv: Client, rule: Path, partings: Collection[Parting], holds: Iterable[SafetyHold]) -> dict[Path, Any]:
    """Let go of the outputs of the rule at a path, and return the values that they have got. Raises KvError.

    Of its `holds`, those that run a device end if they may. The others are marked, so that their values stay.
    """
    author = author_of(rule)
    fates = await let_go(kv, rule, partings)
    staying = {fate.parting.output for fate in fates if fate.verdict is Verdict.STAYS}
    ending = {parting.command for parting in partings if parting.way is Way.RUNS and parting.output not in staying}
    for hold in holds:
        if hold.src in ending:
            await kv.batch([Del(hold.path)], author=author)
        elif not hold.stays:
            await kv.batch([Put(hold.path, replace(hold, then={}, stays=True).entry())], author=author)
    return {fate.parting.output: fate.value for fate in fates if fate.verdict is Verdict.MOVES}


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
