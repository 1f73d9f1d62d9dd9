"""Plays each file in ``scenarios``."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvhouse.testing import play

SCENARIOS = sorted((Path(__file__).parent / "scenarios").glob("*.txt"))
SMOKE = ("both-sides-drive", "door-opens-once", "hold-and-interlock", "mqtt-plug", "press-during-a-takeover")


def case(file: Path):
    return pytest.param(file, id=file.stem, marks=pytest.mark.smoke if file.stem in SMOKE else ())


@pytest.mark.slow
@pytest.mark.parametrize("file", [case(file) for file in SCENARIOS])
def test_scenario(file: Path) -> None:
    play(file.read_text())
