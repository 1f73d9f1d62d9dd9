"""Runs a mutant until it breaks a law."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from ..generate import Config, generate
from ..plan import parse
from ..races import race
from ..run import run_plan
from ..scenario import play
from .planting import NotPlanted, Patch, planted

TRACES: Final = Path(__file__).with_name("traces")
"""Scenarios (.txt) and plans (.plan) that pass on the unmodified code."""
_CRASHED: Final = "no-crash"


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


class HuntResult(NamedTuple):
    """The result for a mutant: the law that caught it (None if it survived), where, and the runs and CPU time used."""

    law: str | None
    where: str
    text: str
    tries: int
    seconds: float


Outcome = HuntResult  # its former name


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
