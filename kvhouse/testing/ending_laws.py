"""The laws of a rule that is deleted, disabled or broken. Pure; it shares no code with nodes or agents.

A scenario says when an output loses its only rule, which is not in the middle of a sequence. Nobody sets the output
afterwards.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from .journal import Journal
from .wiring import Channel, Move


def ending_starts_nothing(journal: Journal) -> Iterator[str]:
    """The end of a rule moves an output only towards off, and never against its fail-safe value. Setpoints are free."""
    for output, time in _orphans(journal):
        for before, move in _changes_since(output, time):
            is_off = move.value < before.value and output.attributes.get("fail_safe") is not True
            if not is_off and output.attributes.get("unit") != "°C":
                yield f"{output.path} was set to {move.value} at {move.time:.1f} s, by the end of its rule"


def plan_names_what_moves(journal: Journal) -> Iterator[str]:
    """The plan names an output that will move, and only such a one, with its last value."""
    for output, time in _orphans(journal):
        has_moved = bool(_changes_since(output, time))
        if has_moved != _is_said(journal, time, output, "goes"):
            yield f"{output.path} has {'' if has_moved else 'not '}moved, but the plan said {_plan(journal, time)}"
        for line in (line for line in _plan(journal, time) if f"so {output.path} " in line):
            if not line.endswith((_state(output, "at"), _state(output, "to"))):
                yield f"{output.path} is {output.value}, but the plan said: {line}"


def errors_name_what_stays(journal: Journal) -> Iterator[str]:
    """An unfinished output moves or is named. The plan and a lasting error agree on all that stays."""
    errors = journal.looks[-1].errors.values() if journal.looks else ()
    for output, time in _orphans(journal):
        is_planned = _is_said(journal, time, output, "stays")
        has_error = any(text.startswith(f"left: {output.path} stays {_state(output, 'at')},") for text in errors)
        is_left = output.path in journal.unfinished and not _changes_since(output, time)
        if has_error != is_planned or (is_left and not has_error):
            yield f"{output.path} is {output.value}; the plan said {_plan(journal, time)}, and open are {list(errors)}"


LAWS: Final = (ending_starts_nothing, plan_names_what_moves, errors_name_what_stays)


def _orphans(journal: Journal) -> list[tuple[Channel, float]]:
    return [(journal.channels[path], time) for path, time in journal.orphaned_at.items()]


def _changes_since(output: Channel, time: float) -> list[tuple[Move, Move]]:
    changes = ((before, move) for before, move in pairwise(output.moves) if move.value != before.value)
    return [(before, move) for before, move in changes if move.time >= time]


def _plan(journal: Journal, time: float) -> list[str]:
    return next(lines for edited_at, lines in journal.edits if edited_at >= time)


def _is_said(journal: Journal, time: float, output: Channel, verb: str) -> bool:
    return any(f"{output.path} {verb} " in line for line in _plan(journal, time))


def _state(output: Channel, preposition: str) -> str:
    if isinstance(output.value, bool):
        return "on" if output.value else "off"
    return f"{preposition} {output.value}"
