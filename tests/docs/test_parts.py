"""A user of the store and the agents never needs a page or a command of the house.

A page outside the house's part may point into it only where it says that this is for a house, so that such a user can
skip it. Steps that run a house's commands say so too, or have a counterpart under "Without a house".
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest
from ruamel.yaml import YAML

from tests.docs.sources import ROOT

CODE_BLOCK = re.compile(r"(?ms)^ *```.*?^ *```$")
LINK_TARGET = re.compile(r"\]\(([^)#]*)[^)]*\)")
SENTENCE_END = re.compile(r"(?<=[.?])\s+(?=[A-Z`\[*])|\n\n|\n(?= *(?:\||\* |\d+\. ))")
HOUSE_COMMAND = re.compile(r"\bkv (?:init|up|plan|apply|trial|rename)\b")
GENERATED = ("reference/cli.md", "reference/agents/")
"""These list all commands."""


class Section(NamedTuple):
    """The text under a heading, with that heading and those above it."""

    headings: str
    prose: str
    code: str


def pages_in(nav: Any) -> Iterator[str]:
    if isinstance(nav, str):
        yield nav
        return
    for entry in nav.values() if isinstance(nav, dict) else nav:
        yield from pages_in(entry)


PARTS = {title: nav for part in YAML(typ="safe").load(ROOT / "mkdocs.yml")["nav"] for title, nav in part.items()}
HOUSE_PAGES = set(pages_in(PARTS["The house"]))
ALL_PAGES = {str(page.relative_to(ROOT / "docs")) for page in (ROOT / "docs").rglob("*.md")}
OTHER_PAGES = sorted(page for page in ALL_PAGES - HOUSE_PAGES if not page.startswith(("examples/", *GENERATED)))


def sections_of(text: str) -> Iterator[Section]:
    text = CODE_BLOCK.sub(lambda block: block[0].replace("\n#", "\n #"), text)  # a comment is not a heading
    headings: list[str] = []
    for marks, heading, body in re.findall(r"(?ms)^(#+) (.*?)\n(.*?)(?=^#+ |\Z)", text):
        headings[len(marks) - 1 :] = [heading]
        yield Section(". ".join(headings[1:]), CODE_BLOCK.sub("", body), "".join(CODE_BLOCK.findall(body)))


def is_for_a_house(text: str) -> bool:
    """Return True if the words that a reader sees speak of a house, apart from code and "without a house"."""
    words = re.sub(r"`[^`]*`|(?i:without a house)", "", LINK_TARGET.sub("", " ".join(text.split())))
    return re.search(r"(?i)\bhouses?\b", words) is not None


def needs_a_house(page: str, text: str) -> list[str]:
    """Return the sentences and commands of a page that lead to the house without saying so."""
    found = []
    for section in sections_of(text):
        if is_for_a_house(section.headings):
            continue
        for sentence in SENTENCE_END.split(section.prose):
            targets = {os.path.normpath(f"{page}/../{target}") for target in LINK_TARGET.findall(sentence)}
            if targets & HOUSE_PAGES and not is_for_a_house(sentence):
                found.append(" ".join(sentence.split()))
        is_quick_start = section.headings == "Quick start" and "\n## Without a house\n" in text
        if not is_quick_start and "without a house" not in " ".join(section.prose.lower().split()):
            found += HOUSE_COMMAND.findall(section.code)
    return found


def test_the_manual_has_four_parts() -> None:
    assert list(PARTS) == ["Start", "The cluster", "The agents", "The house", "Maintenance"]


def test_no_other_page_depends_on_the_house() -> None:
    found = {page: needs_a_house(page, (ROOT / "docs" / page).read_text(encoding="utf-8")) for page in OTHER_PAGES}
    assert {page: places for page, places in found.items() if places} == {}


@pytest.mark.parametrize(
    ("text", "is_reported"),
    [
        ("It needs [rights](../reference/house.md#rights).", True),
        ("A house grants them. See [rights](../reference/house.md#rights).", True),
        ("Without a house, see `house` in [rights](../reference/house.md).", True),
        ("In a house, it has [rights](../reference/house.md#rights).", False),
        ("## In a house\n\n### Rights\n\nSee [rights](../reference/house.md).", False),
        ("## In a house\n\n## Rights\n\nSee [rights](../reference/house.md).", True),
        ("```sh\n# a house\nkv apply\n```", True),
        ("```sh\nkv apply\n```\n\nWithout a house, use `kv set`.", False),
        ("## Quick start\n\n```console\n$ kv up\n```", True),
        ("## Quick start\n\n```console\n$ kv up\n```\n\n## Without a house\n", False),
    ],
)
def test_a_dependency_on_the_house_is_noticed(text: str, is_reported: bool) -> None:
    assert bool(needs_a_house("agents/knx.md", f"# KNX\n\n{text}\n")) is is_reported
