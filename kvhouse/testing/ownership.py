"""The steps by which an output changes its owner. They go through the code of ``kv apply`` and ``kv trial``."""

from __future__ import annotations

import io
from contextlib import redirect_stderr
from typing import Final

from kvhouse.planning.trial_records import clearing_writes
from kvhouse.trial.handing import RunningTrial
from kvnode.cli.connecting.session import CommandSession
from kvnode.client import Del, Put
from kvnode.model.trial import TRIAL

from .house import House
from .journal import Journal

TIMEOUT_S: Final = 30.0


async def switch_trial(house: House, journal: Journal, *, is_on: bool) -> None:
    """Start or end the trial."""
    async with house.client() as kv:
        clearing = await clearing_writes(CommandSession(kv, "", TIMEOUT_S), {TRIAL}, {})
        for path in house.channels:
            journal.note_owner(path, house.age_s, is_held_back=is_on)
        await kv.batch([Put(TRIAL, True) if is_on else Del(TRIAL), *clearing])


async def pass_output(house: House, journal: Journal, path: str, *, is_taken_back: bool) -> None:
    """Hand an output over with all its rules, or take it back."""
    rules = [f"rule{number}" for number, rule in enumerate(journal.rules, 1) if rule.output == path]
    journal.note_owner(house.channel(path).path, house.age_s, is_held_back=is_taken_back)
    async with house.client() as kv:
        link = CommandSession(kv, "", TIMEOUT_S)
        with redirect_stderr(io.StringIO()):
            if is_taken_back:
                await (await RunningTrial.read(link, None)).take_back(path, yes=True)
                return
            for subject in reversed(rules or [path]):  # a safety rule is written last, and must act first
                await (await RunningTrial.read(link, None)).hand_over(subject, yes=True)
