"""Edits of the tree are written back into the files, in place."""

from __future__ import annotations

from pathlib import Path as FilePath

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvhouse.editing.exporting import new_file, written_back
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvnode.client import ABSENT
from kvnode.core.path import Path

P = Path.parse
TEXT = (FilePath(__file__).parents[1] / "fixtures/house-1/house.yaml").read_text(encoding="utf-8")
STYLES = """\
rules:
  block:  # first
    in: home.hall  # second
    while: >
      motion
    do:
      - lamp: true
      - wait: 5  # third
    # fourth
  inline: {in: home, while: "motion", rank: 0x10, do: {lamp: true}}
  flow: &shared {in: home.hall, while: motion, do: {lamp: true}}  # fifth
  merged:
    <<: *shared
    rank: 1
agents: {mqtt: {}, series: {keep: 400d}, knx: }
values:
  home.bare:
  home.named:
    name: Größe  # sixth
"""


def house_of(text: str):
    return compile_house(merge({"house.yaml": text}))


def after(text: str, path: str, change) -> str:
    house = house_of(text)
    value = ABSENT if change is ABSENT else house.entries.get(P(path), {}) | change
    return written_back(house, {"house.yaml": text}, {P(path): value})["house.yaml"]


@pytest.mark.parametrize("newline", ["\n", "\r\n"], ids=["lf", "crlf"])
@pytest.mark.parametrize(
    ("path", "change", "old", "new"),
    [
        ("agent.rules.house.hall", {"while": "not motion"}, "while: motion", "while: not motion"),
        ("agent.rules.house.hall", {"linger": 300}, "{lamp: false}\n", "{lamp: false}\n    linger: 300\n"),
        ("@.about.home.hall.lamp", {"name": "on"}, "name: Décke", 'name: "on"'),
        ("@.about.home.pump", {"area": "Cellar"}, "mode: write}}", "mode: write}, area: Cellar}"),
        ("agent.gpio.house.home-pump", {"line": "r2"}, "line: relay", "line: r2"),
        ("agent.gpio.house.home-pump", ABSENT, ", set: true, gpio: {line: relay, mode: write}", ", missing: true"),
        ("agent.series.house", {"keep": "30d"}, "400d", "30d"),
        ("web.board.home", ABSENT, "  web.board.home: {title: Home, tiles: [{path: home.hall.lamp}]}\n", ""),
    ],
)
def test_only_the_edited_words_change(path: str, change, old: str, new: str, newline: str) -> None:
    expected = TEXT.replace(old, new)
    assert after(TEXT.replace("\n", newline), path, change) == expected.replace("\n", newline)


VALUES = st.recursive(
    st.booleans() | st.integers(-9, 9) | st.text(max_size=8) | st.sampled_from(["on", "5 min", "a: b", "#x", "*y"]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(["a", "b.c", "no"]), inner, max_size=2),
    max_leaves=4,
)


@pytest.mark.slow
@given(
    st.sampled_from(["rules.house.block", "rules.house.inline", "rules.house.merged", "series.house", "knx.house"]),
    st.dictionaries(st.sampled_from(["in", "while", "do", "rank", "keep"]), VALUES, min_size=1),
)
def test_the_files_compile_to_the_edited_entry_and_keep_the_comments_of_others(name: str, value: dict) -> None:
    house, path = house_of(STYLES), P(f"agent.{name}")
    text = written_back(house, {"house.yaml": STYLES}, {path: value})["house.yaml"]
    assert house_of(text).entries == house.entries | {path: value}
    assert all(f"# {word}" in text for word in ("fourth", "fifth", "sixth"))


def test_new_entries_are_written_in_the_sections_that_people_use() -> None:
    entries = {
        P("agent.rules.house.porch"): {"while": "motion", "do": {"lamp": True}},
        P("agent.mqtt.house.plug"): {"adopt_device": "0x12", "dest": "home.plug"},
        P("@.about.home.plug"): {"name": "Washer", "area": "Cellar"},
    }
    text = new_file(entries, {}, house_of("zone: UTC"))
    assert "rules:\n  porch:\n    while: motion\n    do:\n      lamp: true\n" in text
    assert "values:\n  home.plug:\n    name: Washer\n    area: Cellar\n" in text
    assert house_of(text).entries == entries
