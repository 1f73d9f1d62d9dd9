"""The laws hold in random houses. ``make houses`` runs many more."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvnode.testing.house import play
from kvnode.testing.house.__main__ import main
from kvnode.testing.house.generate import generate


@pytest.mark.parametrize("seed", range(1, 5))
def test_the_laws_hold(seed: int) -> None:
    assert play(generate(seed), seed=seed).looks


def test_a_seed_gives_one_history() -> None:
    first, second = (play(generate(5), seed=5) for _ in range(2))
    assert first.history() == second.history()


def test_the_command_names_a_failing_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("logging.basicConfig", lambda **_: None)
    file = tmp_path / "one.txt"
    file.write_text("hosts pi\r\nexpect x = 1\r\n", encoding="utf-8-sig")
    assert main([str(file)]) == 1
    assert "one.txt: line 2, at 12:00:00 UTC: expect x = 1: it has no value" in capsys.readouterr().out
