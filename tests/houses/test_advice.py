"""Following a printed remedy gives the house that its owner wanted. The tables are in ``advice``."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.houses.advice.following import Row, follow, rows
from tests.houses.advice.printed import listed, remedies

pytestmark = pytest.mark.slow

ROWS = list(rows())
LISTED = listed()
LONG = (
    "a run that was cut short is given up",
    "a meter promises the readings that ems needs",
    "a cable that loses packets is mended",
    "a loop gets the limits of its device",
    "a locked battery is unlocked",
)


def case(row: Row):
    return pytest.param(row, id=row.name, marks=pytest.mark.proof if row.name in LONG else ())


@pytest.mark.parametrize("row", [case(row) for row in ROWS])
def test_following_the_remedy(row: Row, tmp_path: Path) -> None:
    heard = "\n".join(follow(row, tmp_path))
    assert heard
    for text in (text for text, heading in LISTED.items() if heading == f"== {row.name}"):
        assert re.search(".*".join(map(re.escape, text.split("…"))), heard)


def test_each_remedy_of_plan_and_doctor_has_a_row_or_a_reason() -> None:
    found = remedies()
    unlisted = [remedy for remedy in found if remedy.source != "error" and remedy.text not in LISTED]
    assert not unlisted, "add a row for these, and list them in remedies.txt"
    gone = LISTED.keys() - {remedy.text for remedy in found}
    assert not gone, "remove these from remedies.txt"
    followed = {heading.removeprefix("== ") for heading in LISTED.values() if heading.startswith("== ")}
    assert followed.union(LONG) <= {row.name for row in ROWS}
