"""The law that nothing is left on. Pure; it shares no code with nodes or agents.

A scenario names the value at which each output rests, and ends with a house that needs no heat, water or power.
Whatever was edited, paused or removed on the way, all outputs must then be at rest.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from .journal import Journal
from .wiring import Channel


def nothing_loses_its_owner(journal: Journal) -> Iterator[str]:
    """Nothing that kvnode has switched on stays on without a rule or a controller that would switch it off."""
    for output in (*journal.channels.values(), *journal.replaced.values()):
        path = output.path.removeprefix("former.")
        if path in journal.rests and output.value != journal.rests[path] and not _is_left_by_person(journal, output):
            yield f"{output.path} is left at {output.value} since {output.moves[-1].time:.1f} s, without an owner"


def _is_left_by_person(journal: Journal, output: Channel) -> bool:
    """Return True if the last change of an output was a person's, at the device or by a command."""
    changes = [move for before, move in zip(output.moves, output.moves[1:], strict=False) if move.value != before.value]
    if not changes or changes[-1].cause != "agent":
        return True
    commands = (command for command in journal.commands if output.path.endswith(command.path))
    return any(command.value == output.value and command.time >= changes[-1].time - 1 for command in commands)


LAWS: Final = (nothing_loses_its_owner,)
