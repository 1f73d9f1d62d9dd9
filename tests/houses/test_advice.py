"""Following a printed remedy gives the house that its owner wanted. The tables are in ``advice``."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.houses.advice.following import Row, follow, rows
from tests.houses.advice.printed import listed, remedies, unheard

pytestmark = pytest.mark.slow

ROWS = list(rows())
LISTED = listed()
LONG = (
    "a run that was cut short is given up",
    "a meter promises the readings that ems needs",
    "a cable that loses packets is mended",
    "a loop gets the limits of its device",
    "a locked battery is unlocked",
    "a host that was removed is admitted again",
    "a value that was set aside is restored",
    "a host with a new card is linked to a peer",
    "a host that catches up is waited for",
    "a view is widened so that a rule runs there",
    "ems gets a mode that it knows",
    "a plan without a schedule agent is deleted",
    "a boiler that is too cool for pellets gets its fuel",
)


def case(row: Row):
    return pytest.param(row, id=row.name, marks=pytest.mark.proof if row.name in LONG else ())


@pytest.mark.parametrize("row", [case(row) for row in ROWS])
def test_following_the_remedy(row: Row, tmp_path: Path) -> None:
    heard = follow(row, tmp_path)
    assert heard
    assert not unheard(row.name, heard)


def test_each_remedy_of_plan_and_doctor_has_a_row_or_a_reason() -> None:
    found = remedies()
    unlisted = [remedy for remedy in found if remedy.source != "error" and remedy.text not in LISTED]
    assert not unlisted, "add a row for these, and list them in remedies.txt"
    gone = LISTED.keys() - {remedy.text for remedy in found}
    assert not gone, "remove these from remedies.txt"
    followed = {heading.removeprefix("== ") for heading in LISTED.values() if heading.startswith("== ")}
    source = "".join(file.read_text(encoding="utf-8") for file in Path(__file__).parent.glob("test_advice_*.py"))
    with_processes = {name.replace("_", " ") for name in re.findall(r"^def test_(\w+)", source, re.MULTILINE)}
    assert followed.union(LONG) <= {row.name for row in ROWS} | with_processes
