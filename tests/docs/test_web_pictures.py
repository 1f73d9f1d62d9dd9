"""The guide to the web interface shows the pictures that ``make screenshot`` makes, and no others."""

from __future__ import annotations

import re

from tests.docs.sources import ROOT
from tests.family.stories.guided_tour import PICTURES

FILES = sorted((ROOT / "docs/pictures/web").iterdir())
MAX_BYTES = 55_000


def test_the_guide_shows_each_picture_once_with_an_alt_text() -> None:
    guide = (ROOT / "docs/agents/web.md").read_text(encoding="utf-8")
    shown = re.findall(r"!\[[^]]+\]\(([^)]+)\)", guide)
    assert sorted(shown) == sorted(["../web.png", *(f"../pictures/web/{name}.png" for name in PICTURES)])


def test_the_folder_holds_exactly_these_pictures() -> None:
    assert {file.name for file in FILES} == {f"{name}.png" for name in PICTURES}, "run `make screenshot`"


def test_the_pictures_are_small() -> None:
    assert [file.name for file in FILES if file.stat().st_size > MAX_BYTES] == []
