"""Group addresses from files that ETS has exported, as people save them."""

from __future__ import annotations

from pathlib import Path as FilePath

import pytest

from kvagents.knx.ets import EtsError, read_export, read_file
from kvagents.knx.ets_entries import changes, entries
from kvagents.knx.ets_group import Group
from kvagents.knx.ets_house import with_states
from kvnode.core.path import Path

ROOT = Path(("agent", "knx", "house"))
CSV = """"Main";"Middle";"Sub";"Address";"Central";"Unfiltered";"Description";"DatapointType";"Security"
"Lights";"";"";"1/-/-";"";"";"";"";"Auto"
"";"Switches";"";"1/0/-";"";"";"";"";"Auto"
"";"";"Küche";"1/0/1";"";"";"";"DPST-1-1";"Auto"
"";"";"Küche Status";"1/0/2";"";"";"";"DPST-1-1";"Auto"
"";"";"Outside";"1/0/3";"";"";"north; shaded";"DPST-9-1";"Auto"
"";"";"Spare";"1/0/4";"";"";"";"";"Auto"
"""
XML = """<?xml version="1.0" encoding="utf-8" standalone="yes"?>
<GroupAddress-Export xmlns="http://knx.org/xml/ga-export/01">
  <GroupRange Name="Lights" RangeStart="2048" RangeEnd="4095">
    <GroupRange Name="Switches" RangeStart="2048" RangeEnd="2303">
      <GroupAddress Name="Küche" Address="1/0/1" DPTs="DPST-1-1" />
      <GroupAddress Name="Küche Status" Address="1/0/2" DPTs="DPST-1-1" />
      <GroupAddress Name="Outside" Address="1/0/3" DPTs="DPST-9-1" />
      <GroupAddress Name="Spare" Address="1/0/4" />
    </GroupRange>
  </GroupRange>
</GroupAddress-Export>
"""
SAVED = {
    "utf-8": CSV.encode(),
    "with a mark": CSV.encode("utf-8-sig"),
    "windows": CSV.replace("\n", "\r\n").encode("cp1252"),
    "utf-16": CSV.encode("utf-16"),
    "commas": CSV.replace("north; shaded", "north").replace(";", ",").encode(),
    "tabs": CSV.replace("north; shaded", "north").replace(";", "\t").encode(),
    "a title and empty rows": b"My house\n\n" + CSV.replace("\n", "\n\n").encode(),
    "decomposed": CSV.replace("ü", "u\u0308").encode(),
    "xml": XML.encode(),
}


@pytest.mark.parametrize("data", SAVED.values(), ids=SAVED)
def test_exports_in_all_forms_say_the_same(data: bytes) -> None:
    found = entries(with_states(read_export(data)), ROOT, Path(("set",)))
    assert {str(Path(path[3:])): entry for path, entry in found.items()} == {
        "lights.switches.küche": {
            "address": "1/0/1",
            "dpt": "1.001",
            "state_address": "1/0/2",
            "src": "set.lights.switches.küche",
        },
        "lights.switches.outside": {"address": "1/0/3", "dpt": "9.001"},
    }


def test_importing_again_writes_only_what_changed_and_keeps_what_was_added() -> None:
    wanted = entries(with_states(read_export(CSV.encode())), ROOT, None)
    assert changes(wanted, wanted) == {}
    kitchen, moved = ROOT / "lights" / "switches" / "küche", ROOT / "mine"
    there = {moved: {**wanted[kitchen], "dest": "home.lamp"}}
    assert kitchen not in changes(wanted, there)
    assert moved not in changes(wanted, there), "an entry that was renamed stays where it is"
    changed = with_states([Group(0x0801, ("x",), "5.001")])
    assert changes(entries(changed, ROOT, None), there) == {moved: {**there[moved], "dpt": "5.001"}}


def test_two_groups_of_one_name_are_told_apart() -> None:
    same = [Group(number, ("a", "b"), "1.001") for number in (1, 2)]
    assert len({group.path for group in with_states(same)}) == 2


@pytest.mark.parametrize(
    ("data", "complaint"),
    [
        (b"", "no group address"),
        (b"just text", "no group address"),
        (b"<GroupAddress-Export><GroupRange>", "not an export"),
        (b'<!DOCTYPE a [<!ENTITY b "c">]><a/>', "entities"),
        ('<!DOCTYPE a [<!ENTITY b "c">]><a/>'.encode("utf-16"), "entities"),
        (b"PK\x03\x04 and then nothing", "not a project"),
    ],
)
def test_other_files_are_refused(tmp_path: FilePath, data: bytes, complaint: str) -> None:
    file = tmp_path / "file"
    file.write_bytes(data)
    with pytest.raises(EtsError, match=complaint) as told:
        read_file(file)
    assert "\n" not in str(told.value)


def test_a_state_joins_the_nearest_namesake_of_its_type() -> None:
    groups = [
        Group(1, ("Lights", "Switch", "Hall"), "1.001"),
        Group(2, ("Lights", "Dim", "Hall"), "5.001"),
        Group(3, ("Lights", "Reports", "Hall status"), "1.001"),
        Group(4, ("Sockets", "Switch", "Hall"), "1.001"),
        Group(5, ("Other", "Reports", "Hall status"), "1.001"),
    ]
    assert {group.address: group.state for group in with_states(groups)} == {1: 3, 2: None, 4: None, 5: None}


def test_a_reused_name_does_not_take_over_the_entry_of_another_address() -> None:
    src = Path(("set",))
    there = entries([Group(1, ("Lamp",), "1.001")], ROOT, src)
    wanted = entries([Group(1, ("Old lamp",), "1.001"), Group(2, ("Lamp",), "1.001")], ROOT, src)
    there |= changes(wanted, there)
    assert [entry["address"] for entry in there.values()] == ["0/0/1", "0/0/2"]
    assert len({entry["src"] for entry in there.values()}) == 2
    assert not changes(wanted, there)


def test_rearranged_columns_are_refused() -> None:
    with pytest.raises(EtsError, match="1/0/1: the columns must be in the order"):
        read_export(b"DPST-1-1;1/0/1;Lamp")


def test_a_control_character_in_a_name_does_not_reach_its_path() -> None:
    assert list(entries([Group(1, ("Hall\0lamp",), "1.001")], ROOT, None)) == [ROOT / ("hall_lamp",)]


def test_an_impossible_address_is_named() -> None:
    with pytest.raises(EtsError, match="not '1/9/3'"):
        read_export(CSV.replace("1/0/3", "1/9/3").encode())


@pytest.mark.parametrize(
    "text",
    [
        "Main;Middle;Sub;Main;Middle;Sub\nLights;;;1;;;\n;Hall;;1;0;;\n;;1/2;1;0;5;;;;DPST-1-1",
        "Lights;1;;;\nHall;1;0;;\n1/2;1;0;5;;;;DPST-1-1",
        "Lights;1/-/-\nHall;1/0/-\n1/2;1/0/5;;;;DPST-1-1",
    ],
    ids=["3/3", "1/3", "1/1"],
)
def test_each_csv_layout_with_a_name_that_looks_like_an_address(text: str) -> None:
    assert read_export(text.encode()) == [Group(0x0805, ("Lights", "Hall", "1/2"), "1.001")]


@pytest.mark.parametrize(
    ("name", "state"), [("EG_Flur_Status", 2), ("RM_EG_Flur", 2), ("EG_RM_Flur", 2), ("EG_Flur_Alarm", None)]
)
def test_states_in_names_with_underscores(name: str, state: int | None) -> None:
    assert with_states([Group(1, ("EG_Flur",), "1.001"), Group(2, (name,), "1.001")])[0].state == state
