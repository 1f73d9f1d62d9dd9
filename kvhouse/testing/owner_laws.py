"""The law that nothing is left on. Pure; it shares no code with nodes or agents.

A scenario names the value at which each output rests, and ends with a house that needs no heat, water or power.
Whatever was edited, paused or removed on the way, all outputs must then be at rest.

A mirrored output rests at "on". An edit starts nothing, so that one may stay off instead, if kvnode says so, or while a
rule is paused: that one is still its owner, and switches it on when the pause ends.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from .journal import Journal
from .wiring import Channel


def nothing_loses_its_owner(journal: Journal) -> Iterator[str]:
    """Nothing that kvnode has switched on stays on without a rule or a controller that would switch it off."""
    is_paused = any(end > journal.end for end in journal.pauses_end)
    for output in (*journal.channels.values(), *journal.replaced.values()):
        path = output.path.removeprefix("former.")
        if path not in journal.rests or output.value == journal.rests[path]:
            continue
        is_kept_off = output.value < journal.rests[path] and (is_paused or _is_named(journal, path))
        if not is_kept_off and not _is_left_by_person(journal, output):
            yield f"{output.path} is left at {output.value} since {output.moves[-1].time:.1f} s, without an owner"


def _is_named(journal: Journal, path: str) -> bool:
    """Return True if the warning of an edit, or an error that is still open, says that an output stays."""
    texts = [warning for _, warnings in journal.edits for warning in warnings]
    if journal.looks:
        texts += journal.looks[-1].errors.values()
    return any(f"{path} stays " in text for text in texts)


def _is_left_by_person(journal: Journal, output: Channel) -> bool:
    """Return True if the last change of an output was a person's, at the device or by a command."""
    changes = [move for before, move in zip(output.moves, output.moves[1:], strict=False) if move.value != before.value]
    if not changes or changes[-1].cause != "agent":
        return True
    commands = (command for command in journal.commands if output.path.endswith(command.path))
    return any(command.value == output.value and command.time >= changes[-1].time - 1 for command in commands)


LAWS: Final = (nothing_loses_its_owner,)
