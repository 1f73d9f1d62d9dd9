"""The report of a trial, for the terminal and the page."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, tzinfo
from typing import Any, Final

from kvagents.framework.tree.reads import values_below
from kvagents.rules.overview import RuleView, read_rules
from kvagents.rules.parsing.rule import RULES
from kvagents.rules.trial.tally import Tally, tally_of
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.text.times import short_duration
from kvnode.model.literals import literal_text
from kvnode.model.trial import NOTICE, TRIAL, TRIED, HouseTrial, hand_overs_in

LOOPS: Final = "control loops (heat, ems, pid) cannot be compared: their next step depends on their last one"
NO_TRIAL: Final = "there is no trial; to start one, apply trial: true in house.yaml, or run kv set @.trial true"


@dataclass(frozen=True, slots=True)
class RuleResult:
    """One rule in the report."""

    view: RuleView
    tally: Tally
    is_handed_over: bool
    now: datetime

    def value(self) -> dict[str, Any]:
        """Return the machine-readable form."""
        view = self.view
        facts = {"rule": view.name, "enabled": view.is_enabled, "problem": view.problem}
        counts = {key: value for key, value in self.tally.value().items() if key not in ("suspects", "earlier_s")}
        summary = {"verdict": self.tally.verdict, "apart_s": self.tally.apart_s(self.now)}
        return facts | {"handed_over": self.is_handed_over} | counts | summary

    def summary(self) -> Iterator[str]:
        """Yield the verdict, the rule's error, and the time for which each output would have differed."""
        state = "" if self.view.is_enabled else "disabled; "
        if self.is_handed_over:
            state += "handed over; "
        yield f"{self.view.name}: {state}{self.tally}"
        if self.view.problem:
            yield f"  error: {self.view.problem}"
        for path, length_s in self.tally.apart_s(self.now).items():
            yield f"  {path} would have differed for {short_duration(length_s)} in all"

    def lines(self, zone: tzinfo | None = None) -> Iterator[str]:
        """Yield the summary, and the differences below it."""
        yield from self.summary()
        for difference in self.tally.differences:
            house = "did nothing" if difference.house is None else f"set {literal_text(difference.house)}"
            would = "done nothing" if difference.would is None else f"set {literal_text(difference.would)}"
            yield f"  {difference.time.astimezone(zone):%Y-%m-%d %H:%M:%S}  {difference.cause}"
            yield f"    {difference.path}: the house {house}, kvnode would have {would}"
        if earlier := self.tally.differed - len(self.tally.differences):
            yield f"  and {earlier} before these"


@dataclass(frozen=True, slots=True)
class TrialReport:
    """The rules, those with differences first, and the other things that have been `handed_over`."""

    is_on: bool
    rules: list[RuleResult]
    handed_over: list[Path]

    def value(self) -> dict[str, Any]:
        """Return the machine-readable form."""
        rules = [rule.value() for rule in self.rules]
        return {"trial": self.is_on, "rules": rules, "handed_over": list(map(str, self.handed_over))}

    def lines(self, zone: tzinfo | None = None) -> Iterator[str]:
        """Yield the text for people."""
        if not self.is_on:
            yield NO_TRIAL
            return
        yield NOTICE
        for rule in self.rules:
            yield from rule.lines(zone)
        for path in self.handed_over:
            yield f"{path}: handed over"
        yield LOOPS


async def read_report(kv: Client) -> TrialReport:
    """Read the report. Raises KvError."""
    entries = await values_below(kv, TRIAL)
    trial = HouseTrial.of(entries)
    if not trial.is_on:
        return TrialReport(False, [], [])
    tallies = await values_below(kv, TRIED)
    results = []
    for view in await read_rules(kv):
        tally = Tally.from_value(tallies.get(tally_of(view.path))).judged()
        if "compute" not in view.entry:
            results.append(RuleResult(view, tally, not trial.holds_back(view.path), SYSTEM.now()))
    results.sort(key=lambda result: not result.tally.differed)
    others = [hand_over.of for hand_over in hand_overs_in(entries).values() if not hand_over.of.is_below(RULES)]
    return TrialReport(True, results, others)
