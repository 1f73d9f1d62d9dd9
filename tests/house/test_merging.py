"""The page and the files each edit some attributes of an entry."""

from __future__ import annotations

import json
from pathlib import Path as FilePath

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvhouse.planning.merging import merged
from kvnode.core.path import Path
from kvnode.model.applied import digest
from tests.house.test_export_command import HOUSE, Kv, exported, file, kv
from tests.support.commands import kv_here

__all__ = ["file", "kv", "kv_here"]

ENTRY = Path.parse("@.about.home.lamp")
entries = st.dictionaries(st.sampled_from("abcd"), st.sampled_from(["x", "y", 1, True]))


@given(entries, entries, entries)
def test_a_merge_by_hash_is_the_merge_with_the_applied_entry(applied, in_files, in_tree) -> None:
    expected, has_conflict = {}, False
    for key in "abcd":
        old, ours, theirs = (repr(entry.get(key)) for entry in (applied, in_files, in_tree))
        has_conflict |= old not in (ours, theirs)
        winner = in_tree if ours == old else in_files
        expected |= {key: winner[key]} if key in winner else {}
    found = merged(ENTRY, in_files, in_tree, digest(ENTRY, applied))
    assert digest(ENTRY, found) == digest(ENTRY, None if has_conflict else expected)


def value(kv: Kv, path: str):
    return json.loads(kv("--format", "json", "get", path).out)


@pytest.mark.integration
def test_a_name_from_the_page_outlasts_each_edit_of_the_files_line(kv: Kv, file: FilePath) -> None:
    named = {"name": "Lamp", "area": "Den"}
    kv("set", str(ENTRY), named)
    for line, options in (({"type": "plug"}, ()), ({"type": "light"}, ()), ({"type": "light"}, ("--force",)), ({}, ())):
        file.write_text(f"{HOUSE}  home.lamp: {json.dumps(line)}\n")
        kv("apply", "--yes", *options)
        assert value(kv, str(ENTRY)) == named | line
    assert "Lamp" in exported(kv)


@pytest.mark.integration
@pytest.mark.parametrize(("name", "options"), [("File", ["--force"]), ("Page", [])])
def test_force_or_agreement_settles_an_attribute_that_both_have_changed(kv: Kv, file: FilePath, name, options) -> None:
    kv("set", "@.about.home.armed", {"kind": "switch", "name": "Page", "initial": True, "area": "Hall"})
    file.write_text(HOUSE.replace("name: Armed", "name: File"))
    with pytest.raises(AssertionError, match="changed outside the files too"):
        kv("apply", "--yes")
    file.write_text(HOUSE.replace("name: Armed", f"name: {name}"))
    kv("apply", "--yes", *options)
    assert value(kv, "@.about.home.armed") == {"kind": "switch", "name": name, "initial": True, "area": "Hall"}


@pytest.mark.integration
def test_a_helper_keeps_its_temperature_in_a_new_unit(kv: Kv, file: FilePath) -> None:
    for line in ("{kind: setpoint, initial: 20}", "{kind: setpoint, unit: °F}"):
        file.write_text(f"{HOUSE}  home.goal: {line}\n")
        kv("apply", "--yes")
    assert value(kv, "home.goal") == 68
    file.write_text(HOUSE.replace("°C", "°F"))
    with pytest.raises(AssertionError, match=r"the text at home\.heating is in °C"):
        kv("apply", "--yes")


@pytest.mark.integration
def test_the_locale_from_the_page_is_exported(kv: Kv) -> None:
    for tag in ("en-US", "de-DE"):
        kv("set", "@.locale", tag)
        assert exported(kv).count(f"locale: {tag}\n") == 1


@pytest.mark.integration
def test_a_group_sets_its_members_and_reads_as_they_do(kv: Kv) -> None:
    kv("set", "home.all", True)  # as release 0.6 has left it
    kv("set", "@.about.home.lamp", {"kind": "light"})
    kv("set", "@.about.home.all", {"members": ["home.armed", "home.lamp"]})
    kv("set", "home.all", "off")
    assert [value(kv, f"home.{name}") for name in ("armed", "lamp", "all")] == [False, False, False]
    kv("set", "home.lamp", "on")
    assert value(kv, "home.all") is True
