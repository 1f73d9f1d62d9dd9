"""Systems side by side: in each round every system runs once, in an order drawn anew, with all measures.

What the machine does besides then hits all of them alike, and a ratio is taken within a round.
"""

from __future__ import annotations

import os
import platform
import random
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final

import anyio
import msgspec

from bench.cluster import Cluster, running
from bench.stages import Stage
from kvnode.cli.benchmark.measures import Sizes
from kvnode.cli.benchmark.timing import Sample
from kvnode.data.system.versions import software

Say = Callable[[str], None]
_Runner = Callable[[Stage, dict[str, Sample]], Awaitable[str]]
BASELINE: Final = "baseline"


@dataclass(slots=True)
class Results:
    """All samples: by round, system, measure."""

    conditions: dict[str, str]
    rounds: list[dict[str, dict[str, Sample]]] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)

    def samples(self, system: str, measure: str) -> list[Sample]:
        """Return the samples of all rounds that have one."""
        return [r[system][measure] for r in self.rounds if measure in r.get(system, {})]

    def save(self, file: Path) -> None:
        """Write the results as JSON."""
        file.write_bytes(msgspec.json.format(msgspec.json.encode(self), indent=1) + b"\n")


def load_results(file: Path) -> Results:
    """Read a file written by :meth:`Results.save`."""
    return msgspec.json.decode(file.read_bytes(), type=Results)


@dataclass(frozen=True, slots=True)
class Baseline:
    """Another source `tree` of kvnode. Its own benchmark measures it with its own client, at the `sizes` given."""

    tree: Path
    sizes: Sequence[str]

    async def run(self, stage: Stage, into: dict[str, Sample]) -> str:
        """Run one stage. Return its error, or an empty string."""
        with tempfile.NamedTemporaryFile() as file:
            command = [sys.executable, "-m", "bench", "--systems", "kvnode", "--stages", stage.name, "--rounds", "1"]
            command += [*self.sizes, "--json", file.name]
            environment = os.environ | {"PYTHONPATH": f"{self.tree}{os.pathsep}{self.tree / 'agents'}"}
            done = await anyio.run_process(command, cwd=self.tree, env=environment, check=False)
            if done.returncode:
                return done.stderr.decode().strip().rpartition("\n")[2] or "it failed"
            into.update(load_results(Path(file.name)).rounds[0]["kvnode"])
        return ""


async def compare(
    systems: Sequence[type[Cluster]],
    stages: Sequence[Stage],
    sizes: Sizes,
    rounds: int,
    seed: int,
    say: Say,
    *,
    baseline: Baseline | None = None,
) -> Results:
    """Run them all. A system that fails in a stage is noted, and the rest goes on."""
    versions = {system.name: system.version() for system in systems if system.debian is not None}
    results = Results(_conditions(sizes, rounds, seed) | versions)
    started = time.monotonic()
    stolen_before = _stolen_s()
    rng = random.Random(seed)
    runners: dict[str, _Runner] = {system.name: partial(_stage, system, sizes) for system in systems}
    if baseline is not None:
        runners[BASELINE] = baseline.run
    for number in range(rounds):
        results.rounds.append({name: {} for name in runners})
        for stage in stages:
            for name in rng.sample(list(runners), len(runners)):
                began = time.monotonic()
                failure = await runners[name](stage, results.rounds[-1][name])
                took = f"{time.monotonic() - began:.1f} s, load {os.getloadavg()[0]:.1f}"
                say(f"round {number + 1}/{rounds} {stage.name:8s} {name:15s} {failure or took}")
                if failure:
                    results.failures.append(f"{name}, {stage.name}: {failure}")
    results.conditions["load at the end"] = load_average()
    results.conditions["steal time"] = f"{(_stolen_s() - stolen_before) / (time.monotonic() - started):.0%}"
    return results


async def _stage(system: type[Cluster], sizes: Sizes, stage: Stage, into: dict[str, Sample]) -> str:
    """Run one stage. Return its error, or an empty string."""
    try:
        async with running(system, wired=stage.wired) as cluster:
            await stage.run(cluster, sizes, into.__setitem__)
    except Exception as exc:  # of whatever client: noted, and the other systems go on
        return f"{type(exc).__name__}: {exc}"
    return ""


def _conditions(sizes: Sizes, rounds: int, seed: int) -> dict[str, str]:
    return {
        "date": datetime.now(UTC).isoformat(timespec="minutes"),
        "kvnode": software(),
        "machine": f"{os.cpu_count()} cores, {platform.system()} {platform.machine()}",
        "Python": platform.python_version(),
        "connections": "loopback; TLS and rights for kvnode, plain TCP for kvnode-plain and the other systems",
        "rounds": str(rounds),
        "seed": str(seed),
        "keys loaded": str(sizes.load),
        "load at the start": load_average(),
    }


def _stolen_s() -> float:
    """Return how long the hypervisor has kept each core waiting since boot. The load average does not show this."""
    ticks = int(Path("/proc/stat").read_text().split()[8])
    return ticks / os.sysconf("SC_CLK_TCK") / (os.cpu_count() or 1)


def load_average() -> str:
    return " ".join(f"{value:.1f}" for value in os.getloadavg())
