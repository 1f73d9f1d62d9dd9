"""Rules that set an output on a condition of several switches: their text, and when the condition was true. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, NamedTuple

from .wiring import Channel


class Term(NamedTuple):
    """A part of a condition: the switch at `path` has this `value`."""

    path: str
    value: bool

    def __str__(self) -> str:
        return self.path if self.value else f"not {self.path}"


class Span(NamedTuple):
    """A time in which a condition did not change."""

    begin: float
    end: float


class Condition(NamedTuple):
    """A rule that sets its `output` to `value` when all `terms` are true, or when one is if it `needs_any`.

    With a value `otherwise`, it merely follows its inputs. If it `is_triggered`, only its first term starts it.
    """

    output: str
    value: Any
    terms: tuple[Term, ...]
    needs_any: bool = False
    is_triggered: bool = False
    otherwise: Any = None
    is_safety: bool = False
    name: str = ""

    @property
    def only_protects(self) -> bool:
        """True for a safety rule that only switches off. It may act in doubt."""
        return self.is_safety and self.value is False and self.otherwise is None

    def entry(self) -> dict[str, Any]:
        """Return the rule as a user writes it."""
        entry: dict[str, Any] = {"do": {self.output: self.value}}
        texts = [str(term) for term in self.terms]
        if self.is_triggered:
            entry["when"] = [{"becomes": texts[0]}]
            if texts[1:]:
                entry["if"] = " and ".join(texts[1:])
        else:
            entry["while"] = (" or " if self.needs_any else " and ").join(texts)
        if self.otherwise is not None:
            entry["else"] = {self.output: self.otherwise}
            entry["stale"] = "keep"
        if self.is_safety:
            entry["level"] = "safety"
        return entry

    def spans(self, inputs: Mapping[str, Channel], *, is_true: bool = True) -> list[Span]:
        """Return the times in which the condition was true, or false, given the history of its inputs."""
        channels = [inputs[term.path] for term in self.terms]
        changes = sorted((move.time, channel.path, move.value) for channel in channels for move in channel.moves)
        values = {channel.path: channel.moves[0].value for channel in channels}
        combine = any if self.needs_any else all
        spans = []
        began = None
        for time, path, value in changes:
            values[path] = value
            is_inside = combine(values[term.path] == term.value for term in self.terms) == is_true
            if is_inside and began is None:
                began = time
            elif not is_inside and began is not None:
                spans.append(Span(began, time))
                began = None
        if began is not None:
            spans.append(Span(began, math.inf))
        return spans


def parse_condition(output: str, value: Any, form: str, text: str, otherwise: Any, *, is_safety: bool) -> Condition:
    """Read a text such as ``home.door and not home.key``. `form` is ``while`` or ``when``. Raises ValueError."""
    needs_any = " or " in text
    is_triggered = form == "when"
    if needs_any and (is_triggered or " and " in text):
        raise ValueError("'or' works only after 'while', and without 'and'")
    if is_triggered and otherwise is not None:
        raise ValueError("'else' works only after 'while'")
    parts = text.split(" or " if needs_any else " and ")
    terms = tuple(Term(part.removeprefix("not "), not part.startswith("not ")) for part in parts)
    return Condition(
        output, value, terms, needs_any=needs_any, is_triggered=is_triggered, otherwise=otherwise, is_safety=is_safety
    )
