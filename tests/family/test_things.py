"""Every sort of thing through every client. ``tests/family/things`` has the rows, the clients and the contract."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from kvnode.model.kinds import device_types
from tests.agents.hass.proof.install import install
from tests.family.test_family import IN_THE_FAMILYS_HOUSE, live
from tests.family.things.home_assistant import RELEASE
from tests.family.things.rows import BESIDE_THE_MODEL, CLIENTS, ROWS

MANUAL = Path(__file__).parents[2] / "docs/reference/clients.md"
MARKS = [pytest.mark.timeout(3600), pytest.mark.proof, pytest.mark.integration, *IN_THE_FAMILYS_HOUSE]


def test_each_sort_has_a_row() -> None:
    assert {row.sort for row in ROWS} == {*device_types(), *BESIDE_THE_MODEL}


def test_the_manual_lists_the_refused_pairs() -> None:
    section = MANUAL.read_text().partition("## Refused commands")[2].partition("\n## ")[0]
    _, *lines = [line for line in section.splitlines() if line.startswith("| ")]
    listed = set()
    for line in lines:
        sorts, clients, _ = line.strip("| ").split(" | ")
        for sort in sorts.split(", "):
            listed |= {(sort, client) for client in (CLIENTS if clients == "all" else clients.split(", "))}
    assert listed == {(row.sort, client) for row in ROWS for client in row.refused}


@pytest.mark.parametrize("story", [pytest.param(name, marks=MARKS) for name in ("every_client", "home_assistant")])
def test_the_contract(story: str, capfd: pytest.CaptureFixture[str]) -> None:
    if story == "home_assistant":
        install(RELEASE)
    done = live(1, story)
    with capfd.disabled():
        sys.stdout.write(f"\n{done.stdout}")
    assert done.returncode == 0, done.stderr
