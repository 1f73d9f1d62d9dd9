"""The exercises in CONTRIBUTING.md still fit the code."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
TEXT = (ROOT / "CONTRIBUTING.md").read_text()
DIFFS = re.findall(r"`([\w/]+\.(?:py|js))`[^\n]*\n\n```diff\n(.*?)```", TEXT, re.DOTALL)


def test_each_exercise_has_a_diff():
    assert len(DIFFS) == 4


@pytest.mark.parametrize(("file", "diff"), DIFFS, ids=[file for file, _ in DIFFS])
def test_a_diff_applies(file, diff):
    before = "".join(line[1:] for line in diff.splitlines(keepends=True) if not line.startswith("+"))
    assert (ROOT / file).read_text().count(before) == 1
