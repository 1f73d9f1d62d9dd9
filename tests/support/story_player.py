"""Play stories with the simulator of whichever release is first on the path, and record the commands to the devices.

:mod:`tests.compare_releases` runs this file as a script. Each ``NAME.txt`` among its arguments gets a ``NAME.json`` in
the folder that comes first. The first line of a story is ``# seed N``.
"""

from __future__ import annotations

import json
import sys
from importlib import import_module
from operator import itemgetter
from pathlib import Path
from typing import Any
from unittest.mock import patch

import anyio

import kvhouse.testing
from kvhouse.testing import devices, scenario
from kvhouse.testing.__main__ import _set_up_worker
from kvhouse.testing.wiring import Channel

TODAY = Path(__file__).parents[2] / "kvhouse" / "testing"


class _MirrorableChannel(Channel):
    mirror = None


async def _bounce(player: Any, path: str, count: str, interval_ms: str) -> None:
    for _ in range(int(count)):
        await player._house.turn(path, not player._house.channel(path).value)
        await anyio.sleep(int(interval_ms) / 1000)


def _add_missing_steps() -> None:
    """Teach an older simulator to mirror and to bounce. Its own steps and modules come first."""
    patch.object(devices, "Channel", _MirrorableChannel).start()
    kvhouse.testing.__path__.append(str(TODAY))
    import_module("kvhouse.testing.mirror_steps")
    scenario._step("bounce NAME COUNT times every COUNT ms")(_bounce)


def record(story: str) -> dict[str, Any]:
    """Return the time of each step, the moves of each point, and what the house has said."""
    steps = []
    take = scenario._Player.take

    async def note_and_take(player: Any, line: str) -> None:
        steps.append((anyio.current_time(), line))
        await take(player, line)

    try:
        with patch.object(scenario._Player, "take", note_and_take):
            journal = scenario.play(story, seed=int(story.split()[2]))
    except Exception as error:  # one story must not end a long run
        return {"failure": f"{type(error).__name__}: {error}"}
    end, _ = steps[-1]
    moves: dict[str, list[tuple[float, Any, str]]] = {}
    for channel in (*journal.channels.values(), *journal.replaced.values()):
        ignored = [(move.time, move.value, "ignored") for move in channel.ignored]
        own = sorted([*channel.moves, *ignored], key=itemgetter(0))
        moves.setdefault(channel.path, [move for move in own if move[0] < end])
    errors = {text: look.time for look in journal.looks for text in look.errors.values()}
    return {"steps": steps, "moves": moves, "errors": errors, "warnings": journal.edits}


def main() -> None:
    """Run the script."""
    folder, *stories = map(Path, sys.argv[1:])
    _set_up_worker()
    _add_missing_steps()
    for story in stories:
        (folder / f"{story.stem}.json").write_text(json.dumps(record(story.read_text())))


if __name__ == "__main__":
    main()
