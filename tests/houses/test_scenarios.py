"""Plays each file in ``scenarios``."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvnode.testing.house import play

SCENARIOS = sorted((Path(__file__).parent / "scenarios").glob("*.txt"))


@pytest.mark.parametrize("file", SCENARIOS, ids=lambda file: file.stem)
def test_scenario(file: Path) -> None:
    play(file.read_text())
