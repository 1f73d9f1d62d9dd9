"""Measure how many wrong lines the tests notice: a sample of mutmut's mutations in the code that decides.

The sample and the verdicts of a seed are kept in the work folder, so an interrupted run goes on where it stopped.
"""

from __future__ import annotations

import argparse
import fcntl
import json
import signal
import sys
import time
from dataclasses import asdict
from pathlib import Path

from tests.mutants import forks, sampling, tracing
from tests.mutants.judging import Judge
from tests.mutants.sampling import Mutant
from tests.mutants.scope import DECIDING, ROOT, WORK, files
from tests.mutants.selection import covering_tests, statement_at

CAUGHT = "caught"
SURVIVED = "survived"
GONE = "gone"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.mutants", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--size", type=int, default=100, help="the number of mutants (default: %(default)s)")
    parser.add_argument("--cap", type=float, default=20, help="CPU seconds for each mutant (default: %(default)s)")
    parser.add_argument("--survivors", type=int, nargs="*", metavar="N", help="run the survivors again, or these")
    parser.add_argument("--work", type=Path, default=WORK, help="the folder for traces and verdicts")
    return parser.parse_args()


def judge_mutant(mutant: Mutant, traces: list[tracing.Trace], judge: Judge) -> tuple[str, str]:
    """Return the outcome and its reason."""
    path = ROOT / mutant.file
    applied = mutant.applied_to(path.read_text()) if path.exists() else None
    if applied is None:
        return GONE, "the code has changed"
    source, line = applied
    tests = covering_tests(traces, mutant.file, statement_at(mutant.file, path.read_text(), line))
    if not tests:
        return SURVIVED, "no test covers it"
    try:
        code = compile(source, path, "exec", dont_inherit=True)
    except SyntaxError:
        return GONE, "it does not compile"
    verdict = judge.judge({mutant.file: code}, tests)
    if verdict.caught_by is None:
        return SURVIVED, f"{verdict.passed} of {len(tests)} covering tests have run"
    return CAUGHT, verdict.caught_by


def print_report(records: list[dict]) -> None:
    for number, record in enumerate(records, 1):
        if record["outcome"] == SURVIVED:
            mutant = Mutant(**record["mutant"])
            print(f"\n{number}. {mutant.file}:{mutant.line}: {record['reason']}\n{mutant.diff()}")
    judged = [record for record in records if record["outcome"] in (CAUGHT, SURVIVED)]
    at_first = sum(record["first_outcome"] == CAUGHT for record in records)
    by_now = sum(record["outcome"] == CAUGHT for record in records)
    print(f"\ncaught {at_first} of {len(records)}: {at_first / len(records):.0%}")
    if by_now != at_first or len(judged) != len(records):
        print(f"by now {by_now} are caught, {len(judged) - by_now} survive, and {len(records) - len(judged)} are gone")


def run(options: argparse.Namespace) -> None:
    work = options.work.resolve()
    saved = work / f"seed-{options.seed}-of-{options.size}.json"
    if saved.exists():
        print(f"going on with {saved}; delete it to start again")
        records = json.loads(saved.read_text())
    elif options.survivors is not None:
        sys.exit(f"seed {options.seed} has not run yet")
    else:
        sample = sampling.draw(options.seed, options.size, work)
        records = [{"mutant": asdict(mutant), "outcome": None} for mutant in sample]
        saved.write_text(json.dumps(records, indent=1))

    forks.preload(work)
    tracing.trace_changed_files(work)
    traces = list(tracing.saved_traces(work))
    judge = Judge(work, options.cap)
    for number, record in enumerate(records, 1):
        is_chosen = options.survivors == [] or number in (options.survivors or ())
        if record["outcome"] is not None and not (record["outcome"] == SURVIVED and is_chosen):
            continue
        mutant = Mutant(**record["mutant"])
        began = forks.cpu_seconds()
        outcome, reason = judge_mutant(mutant, traces, judge)
        seconds = forks.cpu_seconds() - began
        record.update(outcome=outcome, reason=reason, cpu_seconds=seconds)
        record.setdefault("first_outcome", outcome)
        saved.write_text(json.dumps(records, indent=1))
        print(f"{number:3} {outcome:8} {seconds:4.1f} s  {mutant.file}:{mutant.line}  {reason}", flush=True)
    print_report(records)


def main() -> None:
    options = parse_arguments()
    files(DECIDING)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    options.work.mkdir(parents=True, exist_ok=True)
    began = time.monotonic()
    with (options.work / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"another run uses {options.work}")
        try:
            run(options)
        except KeyboardInterrupt:
            sys.exit("interrupted; the same command goes on from here")
    seconds = time.monotonic() - began
    print(f"this run took {seconds:.0f} s, and {forks.cpu_seconds():.0f} s of CPU; the cap was {options.cap:g} s")


if __name__ == "__main__":
    main()
