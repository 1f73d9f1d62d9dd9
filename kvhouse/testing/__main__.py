"""Check the laws on random houses, or play scenario files.

Examples:
  python -m kvhouse.testing --seeds 1..2000         on all cores
  python -m kvhouse.testing --seed 47               print one house; shrink it if it breaks a law
  python -m kvhouse.testing hall.txt --log          play a scenario, with the log of all programs
"""

from __future__ import annotations

import asyncio
import gc
import logging
import sys
import warnings
from collections import Counter
from collections.abc import Callable
from functools import cache, partial
from importlib.metadata import entry_points
from pathlib import Path as FilePath
from typing import Final
from unittest.mock import patch

from kvnode.data.system.small_files import read_text
from kvnode.data.text.encodings import NotText
from kvnode.testing.console import add_seed_options, command_parser, each_seed, say, seed_range

from . import (
    generate_ailments,
    generate_chatter,
    generate_derived,
    generate_edits,
    generate_endings,
    generate_gaps,
    generate_gateways,
    generate_mechanisms,
    generate_meetings,
    generate_meters,
    generate_owners,
    generate_restarts,
    generate_rivals,
    generate_sites,
    generate_standbys,
    generate_trials,
    twin,
)
from .generate import generate
from .laws import Broken
from .mirrors import mirror_half
from .network import OWNER
from .scenario import ScenarioError, play
from .search import Trial, breaches, judge, shrink

_GC_EVERY = 100_000
"""The allocations between two garbage collections. The default costs a twentieth of the time."""
_FAMILIES: Final = {
    "plain": generate,
    "gateways": generate_gateways.generate,
    "standbys": generate_standbys.generate,
    "mechanisms": generate_mechanisms.generate,
    "meetings": generate_meetings.generate,
    "ailments": generate_ailments.generate,
    "rivals": generate_rivals.generate,
}
_ALL_FAMILIES: Final = _FAMILIES | {
    "derived": generate_derived.generate,
    "trials": generate_trials.generate,
    "edits": generate_edits.generate,
    "owners": generate_owners.generate,
    "endings": generate_endings.generate,
    "meters": generate_meters.generate,
    "gaps": generate_gaps.generate,
    "chatter": generate_chatter.generate,
    "restarts": generate_restarts.generate,
    "sites": generate_sites.generate,
}


def generate_any(seed: int) -> str:
    """Return a house. Of sixteen, two have derived values, one a trial and one edits. Other families take turns."""
    if seed % 8 == 0:
        return generate_derived.generate(seed)
    if seed % 16 == 4:
        return generate_trials.generate(seed)
    if seed % 16 == 12:
        return generate_edits.generate(seed)
    return generate_in_turn(seed)


def generate_in_turn(seed: int) -> str:
    """Return a house of the families that take turns."""
    families = list(_FAMILIES.values())
    return families[seed % len(families)](seed)


def main(argv: list[str] | None = None) -> int:
    """Run the command. Return 0 if all went well."""
    parser = command_parser("kvhouse.testing", __doc__)
    parser.add_argument("files", nargs="*", type=FilePath, metavar="FILE", help="play these scenarios")
    add_seed_options(parser, "1..20")
    parser.add_argument("--seed", type=int, help="run this house alone, or play the files with this seed")
    parser.add_argument(
        "--only", choices=_ALL_FAMILIES, help="use houses of this family; by default, each seed chooses its family"
    )
    parser.add_argument("--shrink", type=int, default=60, metavar="RUNS", help="default: %(default)s")
    parser.add_argument("--log", action="store_true", help="show the log of all programs")
    parser.add_argument("--twin", action="store_true", help="play the files with each fault, and compare the devices")
    args = parser.parse_args(argv)
    try:
        seeds = seed_range(args.seeds)
    except SystemExit as refusal:
        parser.error(str(refusal))
    _set_up_logging(args.log)
    if args.twin:
        if not args.files:
            parser.error("--twin needs a FILE")
        return max([_compare_twins(file) for file in args.files])
    if args.files:
        return max([_play(file, args.seed or 0) for file in args.files])
    make = partial(_house_or_image, _ALL_FAMILIES.get(args.only, generate_any))
    if args.seed is not None:
        return _one(make(args.seed), args.seed, args.shrink)
    return _many(make, seeds, args.jobs)


def _house_or_image(family: Callable[[int], str], seed: int) -> str:
    return mirror_half(family(seed), seed)


class _Log(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        if (owner := OWNER.get()) is not None and not owner.is_dead and record.threadName == "MainThread":
            time = asyncio.get_running_loop().time()
            say(f"{time:8.2f} {owner.name:20} {record.getMessage()} {getattr(record, 'path', '')}")


def _set_up_logging(is_shown: bool) -> None:
    logging.basicConfig(
        level=logging.INFO if is_shown else logging.CRITICAL, handlers=[_Log()] if is_shown else [logging.NullHandler()]
    )


def _play(file: FilePath, seed: int) -> int:
    try:
        play(read_text(file), seed=seed)
    except (ScenarioError, OSError, NotText) as error:
        say(f"{file}: {error}")
        return 1
    say(f"{file}: ok")
    return 0


def _compare_twins(file: FilePath) -> int:
    differences = 0
    try:
        story = twin.Story.parse(read_text(file))
        for fault in twin.FAULTS:
            findings = list(twin.findings(story, [fault]))
            differences += len(findings)
            for line in findings or [f"{fault}: ok"]:
                say(f"{file}: {line}")
    except (ScenarioError, OSError, ValueError) as error:
        say(f"{file}: {error}")
        return 1
    return int(differences > 0)


def _one(text: str, seed: int, budget: int) -> int:
    broken = breaches(text, seed)
    if broken and budget:
        say(f"# {broken[0].law} is broken; shrinking")
        text = shrink(text, broken[0].law, seed, budget)
        broken = breaches(text, seed)
    say(text + ("\n".join(f"# {one}" for one in broken) or "# all laws hold"))
    return int(bool(broken))


def _judge(make: Callable[[int], str], seed: int) -> Trial:
    try:
        return judge(make(seed), seed)
    except ScenarioError as error:  # one house must not end a long run
        return Trial([Broken("steps_work", str(error))], [], {})


def _set_up_worker() -> None:
    _set_up_logging(False)
    warnings.filterwarnings("ignore", "coroutine 'XKNX.stop' was never awaited")  # from a killed agent's finalizer
    patch("importlib.metadata.entry_points", cache(entry_points)).start()  # each call reads all packages
    gc.freeze()
    gc.set_threshold(_GC_EVERY)


def _many(make: Callable[[int], str], seeds: range, jobs: int) -> int:
    laws, faults, judged, failed = Counter[str](), Counter[str](), Counter[str](), 0
    trials = each_seed(partial(_judge, make), seeds, jobs, set_up=_set_up_worker)
    for done, (seed, trial) in enumerate(zip(seeds, trials, strict=True), 1):
        failed += bool(trial.broken)
        laws.update(one.law for one in trial.broken)
        faults.update(fault.kind for fault in trial.faults)
        judged.update(trial.judged)
        for one in trial.broken:
            say(f"--seed {seed}: {one}")
        if done % 50 == 0:
            say(f"{done} of {len(seeds)} houses, {failed} broke a law")
    say(f"houses: {len(seeds)}, of which {failed} broke a law")
    say(_tally("faults", faults))
    checks = judged.pop("laws", 0)
    say(f"law checks: {checks}, over " + ", ".join(f"{count} {what}" for what, count in judged.items()))
    say(_tally("violations", laws))
    return int(bool(failed))


def _tally(what: str, counts: Counter[str]) -> str:
    parts = ", ".join(f"{name} {count}" for name, count in counts.most_common())
    return f"{what}: {counts.total()}" + (f" ({parts})" if parts else "")


if __name__ == "__main__":
    sys.exit(main())
