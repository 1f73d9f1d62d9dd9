"""Defines a mutant, and runs it until it breaks a law.

Most are tested with the simulator's first seeds, which also run in CI. A bug that needs a rare condition uses a
configuration that makes it common. One that needs a particular sequence of events uses a scenario.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import Any, Final, NamedTuple, TypeVar

from ..generate import Config, Span, generate
from ..plan import parse
from ..races import race
from ..run import run_plan
from ..scenario import play
from .planting import NotPlanted, Patch, planted

TRACES: Final = Path(__file__).with_name("traces")
"""Scenarios (.txt) and plans (.plan) that pass on the unmodified code."""
MANY: Final = (100, 140)
"""More operations than usual."""
_CRASHED: Final = "no-crash"

_Replacement = TypeVar("_Replacement", bound=Callable[..., Any])
Broken = list[tuple[str, str]]
"""Violations, as pairs of law and description."""


class Run(NamedTuple):
    """A named, repeatable test run."""

    name: str
    do: Callable[[], Broken]


def seeds(most: int, config: Config | None = None) -> list[Run]:
    """Return runs for seeds 1 to `most`."""

    def simulate(seed: int) -> Broken:
        report = run_plan(generate(seed, config), most_broken=1)
        return [(b.law, b.text) for b in report.broken]

    return [Run(f"seed {seed}", partial(simulate, seed)) for seed in range(1, most + 1)]


def dense(kinds: str, faults: Span = (3, 5), operations: Span = (60, 90)) -> list[Run]:
    """Return runs with three nodes, many writes in a short time, and only these kinds of faults."""
    only = frozenset(kinds.split())
    return seeds(40, Config(nodes=(3, 3), operations=operations, faults=faults, span_ms=6_000, only=only))


def trace(name: str) -> list[Run]:
    """Return the run for a scenario or plan file."""
    file = TRACES / name

    def stage() -> Broken:
        text = file.read_text(encoding="utf-8")
        if file.suffix == ".plan":
            return [(b.law, b.text) for b in run_plan(parse(text), most_broken=1).broken]
        found = play(text)
        return [("scenario", found)] if found else []

    return [Run(file.stem, stage)]


def races(most: int) -> list[Run]:
    """Return runs in which clients race on one driver."""
    return [Run(f"race {seed}", partial(_race, seed)) for seed in range(1, most + 1)]


def _race(seed: int) -> Broken:
    return [("cas", text) for text in race(seed)]


@dataclass(frozen=True, slots=True)
class Mutant:
    """A planted bug: its name, its patches, and the runs that should catch it."""

    name: str
    patches: tuple[Patch, ...]
    runs: list[Run]

    @property
    def about(self) -> str:
        """The bug in a sentence."""
        return " ".join((self.patches[0].replacement.__doc__ or "").split())


BY_NAME: Final[dict[str, Mutant]] = {}


def bug(
    name: str, owner: type | ModuleType, function: str, runs: list[Run] | None = None
) -> Callable[[_Replacement], _Replacement]:
    """Register a replacement for `function` as a mutant. Further ones with the same `name` are planted with it."""

    def register(replacement: _Replacement) -> _Replacement:
        mutant = BY_NAME.get(name) or Mutant(name, (), runs or seeds(60))
        BY_NAME[name] = replace(mutant, patches=(*mutant.patches, Patch(owner, function, replacement)))
        return replacement

    return register


class HuntResult(NamedTuple):
    """The result for a mutant: the law that caught it (None if it survived), where, and the runs and CPU time used."""

    law: str | None
    where: str
    text: str
    tries: int
    seconds: float


def catch(mutant: Mutant) -> HuntResult:
    """Run the mutant until it breaks a law in a run that passes without it.

    Raises NotPlanted if the mutant does not apply, or crashes.
    """
    began = time.process_time()
    idle: list[str] = []
    for tries, run in enumerate(mutant.runs, 1):
        with planted(mutant.patches) as outcome:
            broken = run.do()
        outcome.check_laws()
        idle = outcome.idle if tries == 1 else [where for where in idle if where in outcome.idle]
        if not broken or outcome.idle:
            continue
        law, text = broken[0]
        if law == _CRASHED:
            raise NotPlanted(f"{mutant.name} crashes in {run.name}: {text}")
        if run.do():
            continue
        return HuntResult(law, run.name, text, tries, time.process_time() - began)
    if idle:
        raise NotPlanted(f"{mutant.name}: never executed: {', '.join(idle)}")
    return HuntResult(None, "", "", len(mutant.runs), time.process_time() - began)
