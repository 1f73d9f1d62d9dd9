"""Simulate whole clusters: run seeds, replay one, shrink a failing one; or run plan and scenario files.

Examples:
  python -m tests.harness.sim --seeds 1..5000              all cores; shows what it covered
  python -m tests.harness.sim --seed 4711 --trace          one seed, with every event
  python -m tests.harness.sim --plan tests/sim/plans/*     plans that were kept as files
  python -m tests.harness.sim --scenario tests/sim/scenarios/*
  python -m tests.harness.sim --mutants                    plant bugs, and show which law catches each
  python -m tests.harness.sim --churn 1000000              check for growth under churn (takes minutes)
"""

from __future__ import annotations

import argparse
import time
from contextlib import closing
from functools import partial
from pathlib import Path as FilePath

from kvnode.testing.console import add_seed_options, command_parser, each_seed, say, seed_range, span

from .churn import churn
from .coverage import LONG, Coverage
from .faults import FAULTS
from .generate import Config, generate
from .mutants import MUTANTS, catch
from .plan import Plan, PlanError, parse
from .run import SimReport, run, run_plan
from .scenario import play
from .shrink import shrink

_MUTANT_ROW = "{:<36} {:<14} {:>4} {:>8}  {}"


def main(argv: list[str] | None = None) -> int:
    """Run the command. Return 0 if all laws held."""
    args = _parser().parse_args(argv)
    if args.scenario:
        return _scenarios(args.scenario)
    if args.churn:
        return _churn(args.churn)
    if args.mutants is not None:
        return _mutants(args.mutants)
    if args.plan:
        return max([_one(_read_plan(file), args, f"--plan {file}") for file in args.plan])
    config = _config(args)
    if args.seed is not None:
        return _one(generate(args.seed, config), args, f"--seed {args.seed}{_options(args)}")
    seeds = seed_range(args.seeds)
    if args.hashes:
        for seed in seeds:
            say(f"{seed} {run(seed, config).trace_hash}")
        return 0
    return _many(seeds, config, args)


def _parser() -> argparse.ArgumentParser:
    parser = command_parser("tests.harness.sim", __doc__)
    parser.add_argument("--seed", type=int, help="run this seed")
    add_seed_options(parser, "1..100")
    parser.add_argument("--plan", nargs="+", metavar="FILE", help="run these plans instead")
    parser.add_argument("--scenario", nargs="+", metavar="FILE", help="play these scenarios instead")
    parser.add_argument("--churn", type=int, metavar="CYCLES", help="run this many write/delete cycles instead")
    parser.add_argument("--mutants", nargs="*", metavar="NAME", help="run these planted bugs, or all, instead")
    parser.add_argument("--budget", type=float, metavar="SECONDS", help="stop starting new seeds after this time")
    parser.add_argument("--nodes", metavar="A..B", help="number of nodes (default: mostly 2 to 6, rarely up to 30)")
    parser.add_argument("--operations", metavar="A..B", help="number of client operations (default: 15..90)")
    parser.add_argument("--faults", metavar="A..B", help="number of faults (default: 0..10)")
    parser.add_argument("--only", metavar="KIND,KIND", help=f"inject only some of these faults: {', '.join(FAULTS)}")
    parser.add_argument("--partial", type=int, metavar="PERCENT", help="share of partial replicas (default: 8)")
    parser.add_argument("--no-codec", action="store_true", help="hand messages over as objects, not as bytes")
    parser.add_argument("--trace", action="store_true", help="print every event of the run")
    parser.add_argument("--hashes", action="store_true", help="only print each seed with the hash of its trace")
    parser.add_argument("--no-shrink", action="store_true", help="do not shrink the first failing seed")
    return parser


def _mutants(names: list[str]) -> int:
    """Run the named mutants, or all, and print a table of the results."""
    known = {mutant.name: mutant for mutant in MUTANTS}
    if unknown := set(names) - known.keys():
        raise SystemExit(f"no such mutants: {', '.join(sorted(unknown))}; there are: {', '.join(sorted(known))}")
    say(_MUTANT_ROW.format("mutant", "caught by", "runs", "seconds", "in"))
    results = []
    for name in names or known:
        result = catch(known[name])
        results.append(result)
        say(_MUTANT_ROW.format(name, result.law or "-", result.tries, f"{result.seconds:.1f}", result.where or "-"))
    survived = sum(result.law is None for result in results)
    seconds = sum(result.seconds for result in results)
    say(f"{len(results)} mutants, {survived} survived, {seconds:.0f} s of CPU time")
    return 1 if survived else 0


def _config(args: argparse.Namespace) -> Config:
    default = Config()
    only = frozenset(args.only.split(",")) if args.only else None
    if only and (unknown := only - FAULTS.keys()):
        raise SystemExit(f"unknown kinds of faults: {', '.join(sorted(unknown))}; known: {', '.join(FAULTS)}")
    return Config(
        nodes=span(args.nodes) if args.nodes else None,
        operations=span(args.operations) if args.operations else default.operations,
        faults=span(args.faults) if args.faults else default.faults,
        codec=not args.no_codec,
        only=only,
        partial=default.partial if args.partial is None else args.partial,
    )


def _read(file: str) -> str:
    try:
        return FilePath(file).read_text(encoding="utf-8-sig")
    except (OSError, UnicodeError) as error:
        raise SystemExit(f"{file}: {error}") from None


def _read_plan(file: str) -> Plan:
    try:
        return parse(_read(file))
    except PlanError as error:
        raise SystemExit(f"{file}: {error}") from None


def _one(plan: Plan, args: argparse.Namespace, again: str) -> int:
    report = run_plan(plan, keep_trace=args.trace)
    for line in report.trace:
        say(line)
    if args.seed is not None:
        say(str(plan))
    say(_line(report))
    if report.ok:
        return 0
    _failed(report, args, again)
    return 1


def _many(seeds: range, config: Config, args: argparse.Namespace) -> int:
    started = time.monotonic()
    failed: list[SimReport] = []
    covered = Coverage()
    with closing(each_seed(partial(run, config=config), seeds, args.jobs, chunk=4)) as reports:
        for report in reports:
            covered.add(report)
            if not report.ok:
                failed.append(report)
                say(_line(report))
            if args.budget and time.monotonic() - started > args.budget:
                break
    for line in covered.lines(time.monotonic() - started):
        say(line)
    say(f"failed seeds: {' '.join(str(r.plan.seed) for r in failed) or 'none'}")
    if failed:
        simplest = min(failed, key=lambda r: len(r.plan.steps))
        _failed(simplest, args, f"--seed {simplest.plan.seed}{_options(args)}")
    if covered.missed and config == Config() and covered.seeds >= LONG:
        say(f"BROKEN marks: {covered.seeds} seeds should take every rare branch, see kvnode/core/coverage.py")
        return 1
    if covered.idle and config == Config() and covered.seeds >= LONG:
        say(f"BROKEN faults: {covered.seeds} seeds should show every fault effect, see tests/harness/sim/happened.py")
        return 1
    return 1 if failed else 0


def _failed(report: SimReport, args: argparse.Namespace, again: str) -> None:
    """Print what broke, how to replay it, and a shrunk plan."""
    for broken in report.broken:
        say(f"  {broken}")
    say(f"replay: python -m tests.harness.sim {again}")
    if not args.no_shrink:
        small = shrink(report)
        say(f"shrunk to {len(small.plan.steps)} steps; in a file, --plan runs it:\n{small.plan}")
        for broken in small.broken:
            say(f"  {broken}")


def _churn(cycles: int) -> int:
    started = time.monotonic()
    done = churn(cycles)
    kept = ", ".join(f"{name} {count}" for name, count in done.most._asdict().items())
    say(f"{cycles} cycles in {time.monotonic() - started:.0f} s; peak sizes on any node: {kept}")
    say(f"memory: {done.memory_early_kb} kB after a tenth, {done.memory_kb} kB at the end")
    for problem in done.problems:
        say(f"BROKEN {problem}")
    return 1 if done.problems else 0


def _options(args: argparse.Namespace) -> str:
    given = (
        f" --{name} {value}"
        for name in ("nodes", "operations", "faults", "only", "partial")
        if (value := getattr(args, name)) is not None
    )
    return "".join(given) + (" --no-codec" if args.no_codec else "")


def _line(report: SimReport) -> str:
    verdict = "ok" if report.ok else "BROKEN " + ",".join(sorted({b.law for b in report.broken}))
    return (
        f"seed {report.plan.seed}: {verdict}; {len(report.plan.hosts)} nodes, {len(report.plan.steps)} steps, "
        f"{report.writes} writes, {report.events} events, {report.virtual_ms} ms, trace {report.trace_hash}"
    )


def _scenarios(files: list[str]) -> int:
    bad = 0
    for name in files:
        result = play(_read(name))
        say(f"{name}: {result or 'ok'}")
        bad += bool(result)
    return 1 if bad else 0


if __name__ == "__main__":
    raise SystemExit(main())
