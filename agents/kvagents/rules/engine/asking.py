"""The questions that a run asks, and the names ``answer`` and ``answered`` in its later steps.

A run keeps its question among its given values, so another instance goes on waiting for the same one. A question that
the run reads is open for as long as the run waits for the answer.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from typing import Any

from kvagents.framework.planning.expression import Expression
from kvagents.framework.toolbox.inbox import KEPT, Answer, Question, entry_of
from kvagents.rules.model.current_run import QUESTION, TWIN
from kvagents.rules.model.running import Running
from kvagents.rules.parsing.rule import UNANSWERED, Rule, Step
from kvnode.core.path import Path


class Asking:
    """The questions of all runs of one engine."""

    def __init__(self) -> None:
        self._answers: dict[Path, Answer] = {}

    def take(self, entry: Path, value: Any, now: datetime) -> None:
        """Note an entry below ``@.inbox``."""
        question = Question.from_value(value)
        if question is not None and question.answer is not None:
            self._answers = {path: answer for path, answer in self._answers.items() if now - answer.time < KEPT}
            self._answers[entry] = question.answer

    def ask(self, running: Running, path: Path, message: Mapping[str, Any], now: datetime) -> dict[str, Any]:
        """Return a message with the ID and the end of its question. Raises AttributeProblem."""
        expires = Question.of(message, now).expires
        id = secrets.token_hex(16)
        if running.run.steps and any(reads_answer(running.rule, expression) for expression in running.rule.expressions):
            waits_until = now + timedelta(seconds=_waiting_s(running.rule, running.run.steps))
            expires = min(expires, waits_until) if "expires" in message else waits_until
            running.run.ask(entry_of(path, id))
        return {**message, QUESTION: id, "expires": expires}

    def receive(self, running: Running) -> None:
        """Give a run the answer to its question, if there is one, and note in its trace who has answered."""
        if QUESTION not in running.run.given or not running.run.steps:
            return
        entries = [running.run.given[key] for key in (QUESTION, TWIN) if key in running.run.given]
        answered = next((entry for entry in entries if entry in self._answers), None)
        if answered is not None:
            running.run.on_answer(answered, self._answers[answered])


def reads_answer(rule: Rule, expression: Expression | None) -> bool:
    """Return True if an expression depends on the answer."""
    return expression is not None and bool((UNANSWERED.keys() & expression.used) - rule.inputs.keys())


def _waiting_s(rule: Rule, steps: Iterable[Step]) -> float:
    """Return the longest time until the run's wait for the answer is over, or else the run itself."""
    total_s = 0.0
    for step in steps:
        total_s += step.wait_s
        if reads_answer(rule, step.until):
            break
    return total_s
