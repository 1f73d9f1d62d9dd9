"""Carries out the steps of a run, and collects the resulting commands and events. Pure."""

from __future__ import annotations

from collections.abc import Container, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.planning.expression import Expression
from kvagents.rules.facts import Facts, Unknown
from kvagents.rules.language import Rule, Send, Write
from kvagents.rules.outputs import Outputs
from kvagents.rules.running import Running
from kvagents.rules.state import MAX_RUNS
from kvnode.core.path import Path


@dataclass(slots=True)
class Act:
    """The commands and events that one rule produced. Write its state in the same batch."""

    rule: Rule
    writes: dict[Path, Any] = field(default_factory=dict)
    events: list[tuple[Path, Any]] = field(default_factory=list)


class Steps:
    """The runs of all rules of one engine."""

    def __init__(self, facts: Facts, outputs: Outputs) -> None:
        self._facts: Final = facts
        self._outputs: Final = outputs
        self._acts: dict[Path, Act] = {}

    def take(self) -> list[Act]:
        """Return the actions collected since the last call."""
        acts, self._acts = self._acts, {}
        return list(acts.values())

    def commands(self, running: Running) -> dict[Path, Any]:
        """The commands that a rule is about to write."""
        return self._act(running).writes

    def start(
        self,
        running: Running,
        did: str,
        why: str,
        now: datetime,
        given: Mapping[str, Any],
        returned: frozenset[Path] = frozenset(),
    ) -> None:
        """Start ``do`` or ``else``. `returned` are paths that another rule has taken back."""
        rule, state = running.rule, running.state
        steps = rule.do if did == "do" else rule.otherwise
        own = {act.command for step in steps for act in step.acts if isinstance(act, Write)}
        self.interrupt(running, now, except_for=own)
        if did == "do":
            state.wants = {}
        state.runs = [running.record(did, why, self._facts, now, given), *state.runs][:MAX_RUNS]
        running.begin(steps, now, given, returned)
        state.finish = self._final_values(running, now)
        self.advance(running, now)

    def advance(self, running: Running, now: datetime) -> None:
        """Take the steps that are due."""
        while running.steps and running.step_at is not None and running.step_at <= now:
            for act in running.steps.popleft().acts:
                try:
                    self._carry_out(running, act, now)
                except Unknown as error:
                    running.trouble = ("input", f"{act.path} is not set: {error}")
            running.step_at = running.step_at + timedelta(seconds=running.steps[0].wait_s) if running.steps else None
            running.state.finish = self._final_values(running, now)

    def interrupt(self, running: Running, now: datetime, except_for: Container[Path] = ()) -> None:
        """Drop the remaining steps, and set each value to what they would have left behind."""
        writes = {write.command: write for write in running.rule.writes}
        for command, value in running.state.finish.items():
            if command not in writes:  # the rule has been edited since
                self.commands(running)[command] = value
            elif command not in except_for:
                self._outputs.set(running, writes[command], value, now, self.commands)
        running.state.finish = {}
        running.steps.clear()
        running.step_at = None

    def _act(self, running: Running) -> Act:
        return self._acts.setdefault(running.rule.path, Act(running.rule))

    def _carry_out(self, running: Running, act: Write | Send, now: datetime) -> None:
        value, run = self._value(running, act.value, now), running.state.runs[0]
        if isinstance(act, Send):
            run.sent[act.path] = value
            self._act(running).events.append((act.path, value))
            self._outputs.caused(act.path, running.chain, now)
        elif act.path not in running.returned:
            run.wrote[act.path] = value
            self._outputs.set(running, act, value, now, self.commands)

    def _final_values(self, running: Running, now: datetime) -> dict[Path, Any]:
        found: dict[Path, Any] = {}
        for step in running.steps:
            for act in step.acts:
                if isinstance(act, Write):
                    with suppress(Unknown):
                        found[act.command] = self._value(running, act.value, now)
        return found

    def _value(self, running: Running, value: Any, now: datetime) -> Any:
        if not isinstance(value, Expression):
            return value
        return self._facts.evaluate(running.rule, value, now, running.given)
