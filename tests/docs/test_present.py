"""The manual describes this release. Earlier ones belong in CHANGELOG.md, and targets and commits in the history."""

from __future__ import annotations

import re

import pytest

from tests.docs.test_files import BLOCK
from tests.docs.test_layout import PAGES

ABOUT_VERSIONS = ("docs/how-to/upgrade.md", "docs/how-to/upgrade-from-0.md", "docs/reference/compatibility.md")
RELEASE = re.compile(
    r"\b(releases?|versions?|kvnode|since|(nodes?|clients?|agents?|hosts?) (of|up to|runs)) 0\.\d"
    r"|(?<![\d.])0\.[1-9]\d?\.\d(?!\.?\d)(?<!libsml 0\.1\.1)"
    r"|\b0\.\d+ or (older|earlier|newer|later)\b",
    re.IGNORECASE,
)
DIARY = re.compile(
    r"\bdevelopment versions?\b|\bissue #?\d"
    r"|\btargets? (is|are|was|were) (not )?(met|missed)\b|\| (met|missed) \|"
    r"|(?<![\w~.#/-])(?=\d*[a-f])(?=[a-f]*\d)([0-9a-f]{7,10}|[0-9a-f]{40})\b"
)


def matches(pattern: re.Pattern[str], exempt: tuple[str, ...] = ()) -> list[str]:
    prose = {name: BLOCK.sub("", text) for name, text in PAGES.items() if name not in exempt}
    return [f"{name}: {match[0]}" for name, text in prose.items() for match in pattern.finditer(text)]


def test_only_the_pages_on_upgrades_name_releases() -> None:
    assert matches(RELEASE, ABOUT_VERSIONS) == []


def test_no_page_names_targets_commits_or_issues() -> None:
    assert matches(DIARY) == []


@pytest.mark.parametrize(
    "text",
    ["Nodes up to 0.7 ignore it", "| 0.7.0 | now |", "as of `557cd9c4`", "The target was missed", "| 2 s | met |"],
)
def test_history_is_recognised(text: str) -> None:
    assert RELEASE.search(text) or DIARY.search(text)
