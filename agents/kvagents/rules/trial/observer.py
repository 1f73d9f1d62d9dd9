"""Connects the judge to the running rules and to the tree, and keeps the events of rules on trial to their agent."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import ExitStack, asynccontextmanager
from datetime import datetime
from typing import Any, Final

import anyio

from kvagents.framework import Link, WatchItem
from kvagents.framework.toolbox.inbox import asks
from kvagents.framework.toolbox.inbox_writes import keep_unsent
from kvagents.rules.engine.acts import Act
from kvagents.rules.engine.engine import Engine
from kvagents.rules.parsing.rule import AUTHOR, Aggregate, Rule, Send, Write
from kvagents.rules.trial.effects import NOTIFY, shown_at
from kvagents.rules.trial.judge import Judge, actions_of
from kvagents.rules.trial.shadow import reaches_out
from kvagents.rules.trial.tally import Tally, tally_of
from kvnode.client import ABSENT, Change, EventItem, Uptodate
from kvnode.core.path import Path
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.literals import literal_text
from kvnode.model.sources import Quality

SETTLE_EVERY_S: Final = 1.0
LONGEST_CAUSE: Final = 200


class Observer:
    """Observes the rules of one engine."""

    def __init__(self, engine: Engine) -> None:
        self._engine: Final = engine
        self._judge: Final = Judge(self._is_lost)
        self._links: Final[dict[Path, Link]] = {}
        self._heard: Final[dict[Path, WatchItem]] = {}
        """The last item at each output, because several rules report the same one."""
        self._mirrored: Final[set[Path]] = set()
        """The helpers that Home Assistant still owns. A rule on trial treats them like devices."""
        self._wake: Final = Wakeup()
        engine.facts.before_race = self._before_race

    @asynccontextmanager
    async def observing(self, rule: Rule, link: Link) -> AsyncIterator[None]:
        """Judge a rule on trial during the block. An edited rule starts afresh."""
        async with link.inputs({"tally": tally_of(rule.path)}) as inputs:
            tally = Tally.from_value(inputs.now()["tally"].value)
        if tally.written != rule.written:
            tally = Tally(rule.written)
            link.tell(tally_of(rule.path), tally.value())
        self._judge.add(rule, tally)
        with ExitStack() as stack:
            stack.callback(self._judge.remove, rule)
            self._links[rule.path] = link
            stack.callback(self._links.pop, rule.path)
            helpers = {write.path for write in rule.writes if not reaches_out(write)}
            for path in dict.fromkeys(map(shown_at, actions_of(rule))):
                stack.callback(self._follow_output(path, link, is_helper=path in helpers))
            for trigger in rule.triggers:
                stack.callback(self._follow_trigger(rule, trigger, link))
            yield

    def _follow_output(self, path: Path, link: Link, *, is_helper: bool) -> Callable[[], None]:
        is_live = False

        def hear(item: WatchItem) -> None:
            nonlocal is_live
            is_live |= isinstance(item, Uptodate)
            if not isinstance(item, (Change, EventItem)):
                return
            if is_helper and item.author.startswith("hass/"):
                self._mirrored.add(path)
            elif is_helper or item.author.startswith(AUTHOR):
                return
            if item.value is ABSENT:
                self._judge.knows(path, None)
            elif not is_live:
                self._judge.knows(path, item.value)
            elif self._heard.get(path) is not item:
                self._heard[path] = item
                self._judge.observe(path, item.value, link.wall())
                self._wake.set()

        return link.subscribe(path, hear)

    def _follow_trigger(self, rule: Rule, trigger: Path | Aggregate, link: Link) -> Callable[[], None]:
        is_live = False

        def hear(item: WatchItem) -> None:
            nonlocal is_live
            is_live |= isinstance(item, Uptodate)
            if not is_live or not isinstance(item, (Change, EventItem)) or item.value is ABSENT:
                return
            if isinstance(trigger, Path) or trigger.matches(item.path):
                text = f"{item.path} = {literal_text(item.value)}"
                self._judge.triggered(rule, item.path, text[:LONGEST_CAUSE], link.wall())

        if isinstance(trigger, Path):
            return link.subscribe(trigger, hear)
        return link.subscribe(trigger.pattern.prefix, hear, below=True)

    def _is_lost(self, path: Path) -> bool:
        return self._engine.facts[path].problem in (Quality.LOST, Quality.STALE)

    def _before_race(self, rule: Rule, path: Path) -> Any:
        is_own_output = any(path.is_below(write.path) or write.path.is_below(path) for write in rule.writes)
        if not is_own_output or path in rule.triggers or rule.path not in self._links:
            return None
        return self._judge.comparison.before_race(path, self._links[rule.path].wall())

    def take(self, act: Act, now: datetime) -> None:
        """Judge a rule's step. If the rule is on trial, remove all from the step that could reach out."""
        if not self._links:
            return
        rule = act.rule
        writes = {write.command: write for write in rule.writes}
        values: list[tuple[Write | Send, Any]] = [(Send(path, value), value) for path, value in act.events]
        for command, value in act.writes.items():
            if command in writes and (reaches_out(writes[command]) or command in self._mirrored):
                values.append((writes[command], value))
        runs = self._engine.state(rule.path).runs
        if runs and (act.writes or act.events):
            self._judge.acted(rule, runs[0].why, values, now)
            self._wake.set()
        if rule.is_on_trial:
            self._hold_back(act, now)

    def _hold_back(self, act: Act, now: datetime) -> None:
        rule = act.rule
        allowed = {write.command for write in rule.writes} - self._mirrored
        if rule.computes:  # it writes to the values themselves
            allowed = {write.path for write in rule.writes if not reaches_out(write)}
        act.writes = {path: value for path, value in act.writes.items() if path in allowed}
        for path, value in act.events:
            if path.is_below(NOTIFY) or asks(path, value):
                keep_unsent(self._links[rule.path], path, value, rule.author)
            self._engine.on_event(path, value, now, rule.author, only_on_trial=True)
        act.events = []

    async def run(self) -> None:
        """Store the tallies as their verdicts fall due, until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._judge.is_waiting and self._links:
                now = next(iter(self._links.values())).wall()
                for rule, tally in self._judge.settle(now).items():
                    self._links[rule].tell(tally_of(rule), tally.value(), lazy=True)
                await anyio.sleep(SETTLE_EVERY_S)
