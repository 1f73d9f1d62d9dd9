"""Planted bugs: each breaks a law of the simulation, and what plants them notices when one does not apply."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from kvnode.core import coverage, state
from kvnode.core.entry import Merged, Siblings, Version
from kvnode.core.gc import GarbageCollector
from tests.harness.sim import __main__ as command
from tests.harness.sim import laws, run
from tests.harness.sim.mutants import MUTANTS, Mutant, NotPlanted, Patch, catch, planted
from tests.harness.sim.mutants.hunting import TRACES, Run, races, trace
from tests.harness.sim.mutants.merging import merge_by_arrival

SHORT_SEED = 31
BY_NAME = {mutant.name: mutant for mutant in MUTANTS}
TRY_FIRST = {
    "merge-by-arrival": "seed 31",
    "deletes-win": "seed 31",
    "vector-truncated": "seed 4",
    "only-the-winner-superseded": "seed 6",
    "tick-reused": "seed 44",
    "acknowledged-before-persist": "seed 15",
    "volatile-dots-persisted": "seed 4",
    "ranges-before-versions": "seed 33",
    "pause-outlives-its-session": "seed 3",
    "readings-stored-late": "seed 7",
    "estimate-united": "seed 3",
    "estimate-without-holes": "seed 3",
    "tombstone-dropped-early": "seed 13",
    "tombstone-dropped-beside-a-sibling": "seed 3",
    "expired-by-own-clock": "seed 33",
    "stripped-too-early": "seed 6",
    "verdict-while-behind": "seed 13",
    "drop-untold": "seed 3",
    "event-delivered-twice": "seed 8",
    "watch-marker-too-early": "seed 46",
    "resume-off-by-one": "seed 2",
}
"""One of the mutant's own runs that is known to catch it. This only saves time: if it misses, the others follow."""


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_the_simulation_catches(mutant: Mutant) -> None:
    runs = sorted(mutant.runs, key=lambda one: one.name != TRY_FIRST.get(mutant.name))
    outcome = catch(replace(mutant, runs=runs))
    assert outcome.law is not None, f"survived {outcome.tries} runs: {mutant.about}"


@pytest.mark.slow
def test_only_the_invariants_catch_a_pause_that_outlives_its_session() -> None:
    with planted(BY_NAME["pause-outlives-its-session"].patches):
        report = run(3)
    assert {broken.law for broken in report.broken} == {"peer-state"}


@pytest.mark.slow
@pytest.mark.parametrize("file", sorted(TRACES.iterdir()), ids=lambda file: file.stem)
def test_the_traces_hold_on_the_code_as_it_is(file: Path) -> None:
    assert trace(file.name)[0].do() == []


def test_the_races_hold_on_the_code_as_it_is() -> None:
    for one in races(5):
        assert one.do() == []


# -- planting --------------------------------------------------------------------------------------------------


def merge_without_types(siblings, new):  # type: ignore[no-untyped-def]  # the point of it
    return merge_by_arrival(siblings, new)


def merge_with_a_default(siblings: Siblings, new: Version | None = None) -> Merged:
    raise AssertionError


@pytest.mark.parametrize(
    ("patch", "says"),
    [
        (Patch(state, "merge_them", merge_by_arrival), "is no longer a function"),
        (Patch(state, "SYSTEM", merge_by_arrival), "is no longer a function"),
        (Patch(state, "merge", merge_without_types), "signature"),
        (Patch(state, "merge", merge_with_a_default), "signature"),
    ],
)
def test_what_does_not_fit_is_not_planted(patch: Patch, says: str) -> None:
    before = vars(state)["merge"]
    with pytest.raises(NotPlanted, match=says), planted((Patch(state, "merge", merge_by_arrival), patch)):
        raise AssertionError
    assert vars(state)["merge"] is before


def test_the_code_is_as_before_afterwards() -> None:
    before, method = vars(state)["merge"], GarbageCollector.is_stable
    with planted(BY_NAME["merge-by-arrival"].patches + BY_NAME["stripped-too-early"].patches) as outcome:
        assert vars(state)["merge"] is not before
        run(SHORT_SEED)
    assert (vars(state)["merge"], GarbageCollector.is_stable) == (before, method)
    assert outcome.calls["kvnode.core.state.merge"] > 0


def test_a_mutant_that_never_ran_is_not_caught() -> None:
    idle = Mutant("idle", BY_NAME["merge-by-arrival"].patches, [Run("nothing", lambda: [("law", "broken anyhow")])])
    with pytest.raises(NotPlanted, match="never executed"):
        catch(idle)


@pytest.mark.slow
def test_a_mutant_that_fails_by_itself_is_not_caught() -> None:
    def merge(siblings: Siblings, new: Version) -> Merged:
        raise KeyError("a slip in the mutant, not a bug")

    with pytest.raises(NotPlanted, match="crashes in"):
        catch(Mutant("slip", (Patch(state, "merge", merge),), BY_NAME["merge-by-arrival"].runs))


def test_a_run_that_breaks_laws_anyhow_is_no_evidence() -> None:
    def broken() -> list[tuple[str, str]]:
        run(SHORT_SEED)
        return [("law", "broken with and without it")]

    assert catch(Mutant("innocent", BY_NAME["stripped-too-early"].patches, [Run("run", broken)])).law is None


def test_a_checker_that_relies_on_replaced_code_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    def hit(name: str) -> None:
        """Does nothing."""

    def judge() -> list[tuple[str, str]]:
        laws.check(SimpleNamespace())  # type: ignore[arg-type]  # replaced below
        return []

    code = compile("def check(world):\n    coverage.hit('strip')", "laws", "exec")
    space = {"__name__": laws.__name__, "coverage": coverage}
    exec(code, space)
    monkeypatch.setattr(laws, "check", space["check"])
    with pytest.raises(NotPlanted, match=r"laws\.check calls kvnode\.core\.coverage\.hit"):
        catch(Mutant("shared", (Patch(coverage, "hit", hit),), [Run("judge", judge)]))


# -- the command -----------------------------------------------------------------------------------------------


def test_the_command_prints_a_table(capsys: pytest.CaptureFixture[str]) -> None:
    assert command.main(["--mutants", "acknowledged-before-persist"]) == 0
    head, row, total = capsys.readouterr().out.splitlines()
    assert head.split() == ["mutant", "caught", "by", "runs", "seconds", "in"]
    assert row.split()[:2] == ["acknowledged-before-persist", "ack"]
    assert total.startswith("1 mutants, 0 survived")


def test_the_command_knows_its_mutants() -> None:
    with pytest.raises(SystemExit, match="no such mutants: mutant-of-the-week; there are: acknowledged-before-persist"):
        command.main(["--mutants", "mutant-of-the-week"])
