"""What faults really do: each effect is shown by some run, so that a fault that has none is noticed."""

from __future__ import annotations

from collections import Counter

import pytest

from tests.harness.sim import Config, run
from tests.harness.sim import __main__ as command
from tests.harness.sim.happened import ALL

LARGE = {"more than twelve nodes", "link between partial replicas"}
TRY_FIRST = {5, 16, 18, 23, 27, 31, 36, 39, 40, 43, 52}
"""Seeds that are known to show all other effects. This only saves time: if they miss one, the other seeds follow."""


@pytest.mark.slow
def test_every_effect_of_a_fault_is_shown() -> None:
    """Small clusters with many faults, and one large one with links between partial replicas."""
    shown: Counter[str] = Counter()
    small = Config(nodes=(5, 6), operations=(10, 20), faults=(12, 16), span_ms=10_000)
    for seed in sorted(range(1, 60), key=lambda seed: seed not in TRY_FIRST):
        shown.update(run(seed, small).happened)
        if shown.keys() >= ALL - LARGE:
            break
    shown.update(run(13, Config(nodes=(13, 13), operations=(3, 3), faults=(0, 0), span_ms=1_000)).happened)
    assert sorted(ALL - shown.keys()) == []
    assert sorted(shown.keys() - ALL) == [], "list them in happened.py"


@pytest.mark.slow
def test_seeds_tell_what_faults_did(capsys: pytest.CaptureFixture[str]) -> None:
    assert command.main(["--seeds", "1..2", "--jobs", "1"]) == 0
    out = capsys.readouterr().out
    for part in ("nodes: ", "fault effects: ", "fault effects not seen: "):
        assert part in out


@pytest.mark.slow
def test_a_long_run_in_which_a_fault_did_nothing_fails(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(command, "LONG", 2)
    monkeypatch.setattr("tests.harness.sim.coverage.ALL", frozenset())  # no marks are missed
    assert command.main(["--seeds", "1..2", "--jobs", "1"]) == 1
    assert "BROKEN faults: 2 seeds should show every fault effect" in capsys.readouterr().out
