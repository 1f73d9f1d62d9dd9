"""The questions that a run asks, and the names ``answer`` and ``answered`` in its later steps.

A run keeps its question among its given values, so another instance goes on waiting for the same one. A question that
the run reads is open for as long as the run waits for it.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.planning.expression import Expression
from kvagents.framework.toolbox.inbox import KEPT, Answer, Question, entry_of
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import answer_input
from kvagents.rules.parsing.rule import ANSWER, ANSWERED, UNANSWERED, Rule, Step
from kvnode.core.path import Path

QUESTION: Final = "question"
"""The key of the open question among the given values of a run, and of its ID in a message."""
TWIN: Final = "twin question"
"""The key of the same question as another host has asked it. An answer to either counts."""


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
            running.run.given = {**running.run.given, **UNANSWERED, QUESTION: entry_of(path, id)}
        return {**message, QUESTION: id, "expires": expires}

    def receive(self, running: Running) -> None:
        """Give a run the answer to its question, if there is one, and note in its trace who has answered."""
        if QUESTION not in running.run.given or not running.run.steps:
            return
        entries = [running.run.given[key] for key in (QUESTION, TWIN) if key in running.run.given]
        answered = next((entry for entry in entries if entry in self._answers), None)
        if answered is None:
            return
        answer = self._answers[answered]
        if answered == running.run.given[QUESTION]:  # or else it is withdrawn when the wait ends
            end(running)
        running.run.given = {**running.run.given, ANSWER: answer.action, ANSWERED: True}
        running.state.runs[0].inputs[ANSWER] = answer_input(answer.action, answer.by, answer.via, answer.time)


def end(running: Running) -> Path | None:
    """Make a run stop listening, and return the question that was still open."""
    entry: Path | None = running.run.given.get(QUESTION)
    if entry is not None:
        running.run.given = {name: value for name, value in running.run.given.items() if name not in (QUESTION, TWIN)}
    return entry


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
