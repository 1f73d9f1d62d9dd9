"""Compare the commands that devices get from a commit with those from earlier releases, in mirrored random houses.

Examples:
  python -m tests.compare_releases /tmp/houses                      HEAD against the last two releases
  python -m tests.compare_releases /tmp/houses --show edits-3       one house, step by step

Each version plays the stories with its own simulator. The folder keeps the records, so that a second run plays only
what has changed.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import zipfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from enum import Enum
from hashlib import blake2b
from itertools import pairwise
from pathlib import Path
from typing import Any, Final, NamedTuple

from kvhouse.testing.__main__ import _ALL_FAMILIES
from kvhouse.testing.mirror_steps import CHECK_MIRRORED
from kvhouse.testing.mirrors import random_mirror
from kvhouse.testing.scenario import CHECK
from kvnode.testing.console import command_parser, say
from tests.support.history import built_wheel, git
from tests.support.releases import COMMITS, VERSIONS, environment_of
from tests.support.rule_steps import entries_of

PLAYER: Final = Path(__file__).parent / "support" / "story_player.py"
TOLERANCE_S: Final = 4.0
"""A command may move by this much. It is a little more than the interval at which devices are polled."""
_LEFT_OUT: Final = re.compile(r"\S+ rests at .+|\S+ loses its rule.*|latency .+")
"""Older simulators lack these steps. All but ``latency`` only inform the laws."""
_NEW_RULES: Final = re.compile(r"rule \S+ becomes .+|add up .+")
_ENDING: Final = ("recover", "run 65 s", "look")
"""This replaces the check of the laws, which differ between releases. Most holds have run out by then."""
_OLDER_LIBRARIES: Final = {"1.0.0": "pymodbus==3.16.3"}
"""The locked version of a library, for a release that cannot use today's."""
Record = Mapping[str, Any]


class Move(NamedTuple):
    """A value that a point was given. The cause ``ignored`` marks a command that the device has lost or refused."""

    time: float
    value: Any
    cause: str


class Difference(Enum):
    """How the commands for an output differ, from the gravest to the slightest."""

    UNPLAYABLE = "a version cannot play the story"
    END = "the device ends in another state"
    CHANGES = "the device goes another way to the same state"
    REPEATS = "only commands that change nothing differ"
    TIMES = "the same commands come at other times"
    NONE = "the same commands"


def stories(count: int) -> dict[str, str]:
    """Return mirrored houses by their names. The families take turns."""
    families = list(_ALL_FAMILIES)
    texts = {}
    for number in range(count):
        family = families[number % len(families)]
        seed = number // len(families) + 1
        text = random_mirror(_ALL_FAMILIES[family](seed), seed)
        texts[f"{family}-{seed}"] = "\n".join([f"# seed {seed}", *portable_steps(text), ""])
    return texts


def portable_steps(story: str) -> Iterator[str]:
    """Yield the steps in a form that all releases can take."""
    lines = [line.removeprefix("unrelated ") for line in story.splitlines() if not _LEFT_OUT.fullmatch(line)]
    entries = iter(entries_of([line for line in lines if _NEW_RULES.fullmatch(line)]))
    for line in lines:
        if _NEW_RULES.fullmatch(line):
            path, entry = next(entries)
            yield f"entry {path} {json.dumps(entry)}"
        elif line.startswith("check "):
            yield from _ENDING if line in (CHECK, CHECK_MIRRORED) else ["look"]
        else:
            yield line


def records_of(version: str, texts: Mapping[str, str], folder: Path) -> dict[str, Record]:
    """Play the stories that a release or commit has not yet played, and return the records of all."""
    commit = git("rev-parse", "--verify", COMMITS.get(version, version))
    place = folder / commit / "release"
    if not place.exists():
        _unpack(commit, place, _OLDER_LIBRARIES.get(version))
    files = {name: _story_file(name, text, folder) for name, text in texts.items()}
    records = {name: folder / commit / f"{file.stem}.json" for name, file in files.items()}
    missing = [files[name] for name, record in records.items() if not record.exists()]
    if missing:
        say(f"{version} plays {len(missing)} houses")
        environment = os.environ | environment_of(place) | {"PYTHONHASHSEED": "1"}
        if subprocess.call([sys.executable, PLAYER, folder / commit, *missing], env=environment):
            raise SystemExit(f"the simulator of {version} has failed")
    return {name: json.loads(record.read_text()) for name, record in records.items()}


def _unpack(commit: str, place: Path, library: str | None) -> None:
    wheel = built_wheel(commit)
    if library is not None:
        subprocess.run([sys.executable, "-m", "pip", "install", "--quiet", "--target", place, library], check=True)
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(place)


def _story_file(name: str, text: str, folder: Path) -> Path:
    file = folder / f"{name}-{blake2b(text.encode(), digest_size=4).hexdigest()}.txt"
    if not file.exists():
        file.write_text(text)
    return file


def differences(old: Record, new: Record) -> dict[str, Difference]:
    """Return the outputs whose commands differ. For a story that cannot be played, the key is the reason."""
    failure = old.get("failure") or new.get("failure")
    if failure:
        return {failure: Difference.UNPLAYABLE}
    by_path = {path: _difference(_moves(old, path), _moves(new, path)) for path in new["moves"]}
    return {path: difference for path, difference in by_path.items() if difference is not Difference.NONE}


def _moves(record: Record, path: str) -> list[Move]:
    return [Move(*move) for move in record["moves"][path]]


def _difference(old: Sequence[Move], new: Sequence[Move]) -> Difference:
    if _commanded(old) == _commanded(new):
        pairs = zip(_commands(old), _commands(new), strict=True)
        is_shifted = any(abs(before.time - after.time) > TOLERANCE_S for before, after in pairs)
        return Difference.TIMES if is_shifted else Difference.NONE
    old_states = _states(old)
    new_states = _states(new)
    if old_states[-1] != new_states[-1]:
        return Difference.END
    return Difference.REPEATS if old_states == new_states else Difference.CHANGES


def _commands(moves: Sequence[Move]) -> list[Move]:
    return [move for move in moves if move.cause in ("agent", "ignored")]


def _commanded(moves: Sequence[Move]) -> list[Any]:
    return [move.value for move in _commands(moves)]


def _states(moves: Sequence[Move]) -> list[Any]:
    values = [move.value for move in moves if move.cause != "ignored"]
    return [values[0], *(value for before, value in pairwise(values) if value != before)]


def report(old: Mapping[str, Record], new: Mapping[str, Record]) -> Iterator[str]:
    """Yield a line for each output that differs, and then count the houses by their gravest difference."""
    counts = Counter[Difference]()
    for name, record in new.items():
        by_path = differences(old[name], record)
        for path, difference in by_path.items():
            yield f"  {name} {path}: {difference.value}"
        counts[min(by_path.values(), key=list(Difference).index, default=Difference.NONE)] += 1
    for difference in Difference:
        yield f"{counts[difference]:5} houses: {difference.value}"


def timeline(records: Mapping[str, Record]) -> Iterator[str]:
    """Yield the steps of one house, and between them the commands, warnings and errors of each version."""
    events = []
    for version, record in records.items():
        if "failure" in record:
            yield f"{version}: {record['failure']}"
            continue
        steps = record["steps"]
        said = [(time, f"error {text}") for text, time in record["errors"].items()]
        said += [(time, f"warning {text}") for time, texts in record["warnings"] for text in texts]
        for path in record["moves"]:
            said += [(move.time, f"{path} <- {move.value}") for move in _commands(_moves(record, path))]
        for time, text in said:
            number = sum(began <= time for began, _ in steps) - 1
            events.append((number, time, f"{'':8}{version:>10} {time:7.1f}  {text}"))
    played = [record for record in records.values() if "steps" in record]
    for number, (time, line) in enumerate(played[-1]["steps"] if played else ()):
        events.append((number, -1, f"{time:7.1f} {line}"))
    yield from (text for _, _, text in sorted(events))


def main() -> None:
    """Run the command."""
    parser = command_parser("tests.compare_releases", __doc__)
    parser.add_argument("folder", type=Path, help="gets the stories and their records")
    parser.add_argument("--commit", default="HEAD", help="default: %(default)s")
    parser.add_argument("--against", nargs="+", default=VERSIONS[-2:], metavar="VERSION", help="default: %(default)s")
    parser.add_argument("--houses", type=int, default=200, help="default: %(default)s")
    parser.add_argument("--show", metavar="HOUSE", help="print what each version does in this house")
    args = parser.parse_args()
    texts = stories(args.houses)
    if args.show is not None:
        if args.show not in texts:
            parser.error(f"{args.show} is not among these houses")
        texts = {args.show: texts[args.show]}
    records = {version: records_of(version, texts, args.folder.resolve()) for version in (*args.against, args.commit)}
    if args.show is not None:
        say("\n".join(timeline({version: houses[args.show] for version, houses in records.items()})))
        return
    for version in args.against:
        say(f"{args.commit} against {version}")
        say("\n".join(report(records[version], records[args.commit])))


if __name__ == "__main__":
    main()
