"""The laws hold in random houses. ``make houses`` runs many more."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvhouse.testing import play
from kvhouse.testing.__main__ import main
from kvhouse.testing.generate import generate
from kvhouse.testing.laws import LAWS
from kvhouse.testing.mirrors import Side, mirror
from kvhouse.testing.scenario import MORE_LAWS


@pytest.mark.slow
@pytest.mark.parametrize("seed", [466, 1810])
def test_the_laws_hold(seed: int) -> None:
    assert play(generate(seed), seed=seed).looks


@pytest.mark.slow
def test_the_laws_hold_in_a_mirror_image() -> None:
    assert play(mirror(generate(559), Side.BOTH), seed=559).looks


@pytest.mark.slow
def test_a_seed_gives_one_history() -> None:
    first, second = (play(generate(1916), seed=1916) for _ in range(2))
    assert first.history() == second.history()


@pytest.mark.proof
def test_the_command_ends_with_its_counts(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("logging.basicConfig", lambda **_: None)
    assert main(["--seeds", "1282..1283"]) == 0
    houses, faults, checks, violations = capsys.readouterr().out.splitlines()
    assert (houses, violations) == ("houses: 2, of which 0 broke a law", "violations: 0")
    assert faults.startswith("faults: ")
    assert checks.startswith(f"law checks: {2 * len(LAWS + MORE_LAWS)}, ")


def test_malformed_seeds_are_a_usage_error(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match=r"^2$"):
        main(["--seeds", "many"])
    assert "'many' is not a range of numbers" in capsys.readouterr().err


def test_the_command_names_a_failing_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("logging.basicConfig", lambda **_: None)
    file = tmp_path / "one.txt"
    file.write_text("hosts pi\r\nexpect x = 1\r\n", encoding="utf-8-sig")
    assert main([str(file)]) == 1
    assert "one.txt: line 2, at 12:00:00 UTC: expect x = 1: it has no value" in capsys.readouterr().out
