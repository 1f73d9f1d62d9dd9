"""Record what simulated clusters and houses do, to show that a refactoring changes nothing.

Examples:
  python -m tests.recorder before       record 200 clusters and 40 houses in the folder "before"
  python -m tests.recorder after        the same, after the change
  diff -r before after                  prints nothing if all runs were the same
"""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Callable, Iterator
from functools import partial
from hashlib import blake2b
from pathlib import Path
from unittest.mock import patch

from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.parts import ErrorUpdate, Save
from kvagents.rules.engine.engine import Engine
from kvhouse.testing.__main__ import _set_up_worker, generate_any
from kvhouse.testing.scenario import LawsBroken, play
from kvnode.codec.peer import Encoder
from kvnode.core.effects import Send
from kvnode.core.path import Path as TreePath
from kvnode.testing.console import command_parser, each_seed, say, seed_range
from tests.harness.sim.host import Process
from tests.harness.sim.run import run

_PORT = re.compile(r"(?<=127\.0\.0\.1):\d+")
"""The kernel picks the ports, and some errors name them."""
_QUESTION = re.compile(r"\b[0-9a-f]{32}\b")
"""The ID of a question is secret, so no seed determines it."""


def record_cluster(seed: int) -> Iterator[str]:
    """Yield the simulator's trace, with a line for each message between nodes."""
    send = Process._send

    def log_and_send(process: Process, effect: Send) -> None:
        checksum = blake2b(Encoder().encode(effect.seq, effect.message), digest_size=8).hexdigest()
        process.world.log("message", process.label, effect.link, type(effect.message).__name__, checksum)
        send(process, effect)

    with patch.object(Process, "_send", log_and_send):
        report = run(seed, keep_trace=True)
    yield from report.trace
    yield f"{report.events} events, rare branches {report.marks}"
    yield from (f"broken {broken.law}" for broken in report.broken)


def record_house(seed: int) -> Iterator[str]:
    """Yield the records of outputs, the states of rules, what each device was sent and did, and what people saw."""
    lines: list[str] = []
    take_effects = DeviceMachine.effects

    def log_effects(machine: DeviceMachine) -> list[Save | ErrorUpdate]:
        effects = take_effects(machine)
        lines.extend(f"{machine.now} {effect}" for effect in effects)
        return effects

    take_changed = Engine.changed

    def log_states(engine: Engine) -> list[TreePath]:
        paths = take_changed(engine)
        for path in sorted(paths, key=str):
            state = json.dumps(engine.saved(path), default=str, sort_keys=True)
            lines.append(f"{path} {_QUESTION.sub('ID', state)}")
        return paths

    with patch.object(DeviceMachine, "effects", log_effects), patch.object(Engine, "changed", log_states):
        try:
            journal = play(generate_any(seed), seed=seed)
        except LawsBroken as error:
            journal = error.journal
            lines.extend(f"broken {broken.law}" for broken in error.broken)
    yield from (_PORT.sub(":PORT", line) for line in lines)
    for path, channel in journal.channels.items():
        yield from (f"{path} {move}" for move in channel.moves)
        yield from (f"{path} ignored {move}" for move in channel.ignored)
    yield from (f"{command} {outcome}" for command, outcome in journal.answers)
    for look in journal.looks:
        yield f"{look.time} {look.host} sees {look.values}, fresh {sorted(look.fresh)}, errors {list(look.errors)}"


def _write(record: Callable[[int], Iterator[str]], folder: Path, seed: int) -> int:
    lines = [f"{line}\n" for line in record(seed)]
    (folder / f"{seed}.txt").write_text("".join(lines))
    return len(lines)


def main() -> None:
    """Run the command."""
    parser = command_parser("tests.recorder", __doc__)
    parser.add_argument("folder", type=Path, help="gets a file for each run")
    parser.add_argument("--clusters", default="1..200", metavar="A..B", help="their seeds (default: %(default)s)")
    parser.add_argument("--houses", default="1..40", metavar="A..B", help="their seeds (default: %(default)s)")
    parser.add_argument("--only", choices=("clusters", "houses"))
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes to use (default: all cores)")
    args = parser.parse_args()
    if os.environ.get("PYTHONHASHSEED") != "1":  # the order of a set must be the same in both records
        os.execve(sys.executable, sys.orig_argv, os.environ | {"PYTHONHASHSEED": "1"})
    for name, record, seeds in (("clusters", record_cluster, args.clusters), ("houses", record_house, args.houses)):
        if args.only in (None, name):
            folder = args.folder / name
            folder.mkdir(parents=True, exist_ok=True)
            sizes = list(
                each_seed(partial(_write, record, folder), seed_range(seeds), args.jobs, set_up=_set_up_worker)
            )
            say(f"{len(sizes)} {name}, {sum(sizes)} lines")


if __name__ == "__main__":
    main()
