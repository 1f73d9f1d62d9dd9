"""Setpoints in a language that the ETS import does not know."""

import pytest

from kvagents.knx.ets import read_file
from kvagents.knx.ets_entries import changes, entries
from kvagents.knx.ets_group import Group, Linked
from kvagents.knx.ets_house import with_states
from kvagents.knx.ets_setpoints import possible_setpoints
from kvnode.core.path import Path
from tests.agents.knx.test_project import HOUSE, project
from tests.cli.fake import reading

EXPORT = """Chauffage;3/-/-
Etage;3/0/-
Température salon;3/0/1;;;;DPST-9-1
Consigne salon;3/0/2;;;;DPST-9-1
Consigne atteinte;3/0/3;;;;DPST-1-2
"""
LATER = "Consigne bureau;3/0/20;;;;DPST-9-1\n"


def linked(flags, text="", device="1.1.1"):
    return Linked(f"{device} A", text, "2 Bytes", listens="W" in flags, sends="T" in flags)


@pytest.mark.parametrize(
    ("objects", "verdict"),
    [
        ([linked("W", "Consigne")], "set"),
        ([linked("W"), linked("WT", device="1.1.2")], "set"),
        ([linked("WT", "Basic setpoint")], "set"),
        ([linked("W"), linked("T", device="1.1.2")], "listed"),
        ([linked("W", "Temperatura exterior")], "listed"),
        ([linked("WT")], "listed"),
        ([linked("WT", "Setpoint shift: temperature value")], "listed"),
        ([], "listed"),
        ([linked("T", "Temperatura")], "measured"),
    ],
)
def test_objects_decide_unless_they_leave_a_doubt(objects, verdict):
    listens = any(each.listens for each in objects) if objects else None
    groups = with_states([Group(1, ("Température salon",), "9.001", listens, objects=tuple(objects))])
    assert (groups[0].is_set, bool(possible_setpoints(groups))) == (verdict == "set", verdict == "listed")
    (entry,) = entries(groups, Path(("knx",)), None).values()
    assert entry.get("kind") == {"set": "setpoint", "listed": None, "measured": "temperature"}[verdict]


def test_a_new_import_gives_a_sensor_its_kind_unless_it_has_one():
    path = Path(("knx", "water"))
    bare = {"address": "0/0/1", "dpt": "9.001"}
    wanted = {path: bare | {"kind": "temperature"}}
    assert changes(wanted, {path: bare}) == wanted
    assert changes(wanted, {path: bare | {"kind": "setpoint"}}) == {}


def test_a_pattern_may_match_the_objects_of_an_unnamed_address():
    thermostat = linked("WT", "Consigne")
    groups = [
        Group(1, ("Adresse 1",), None, True, objects=(thermostat,)),
        Group(2, ("Adresse 2",), None, True, objects=(thermostat, linked("T", "Mesure", "1.1.2"))),
    ]
    assert [group.is_set for group in with_states(groups, "consigne")] == [True, False]


def test_the_flags_of_a_project_reveal_a_setpoint(tmp_path):
    house = HOUSE.replace("DPST-1-1", "DPST-9-1").replace('"Lamp"', '"Consigne"')
    (setpoint,) = (group for group in read_file(project(tmp_path / "a.knxproj", house)) if group.is_set)
    assert (setpoint.address, setpoint.part) == (2049, "setpoint")
    assert "by its flags" in setpoint.guesses[0]


@pytest.fixture
def run_import(kv, fake, tmp_path):
    fake.put(reading("agent.knx.house", {"host": "gateway.example", "dest": "home"}))

    def run(export, *options):
        file = tmp_path / "addresses.csv"
        file.write_text(export, encoding="utf-8")
        return kv("knx", "import", str(file), "house", "--src", "home.set", *options)

    return run


def commanded(result):
    return [taken["address"] for row in result.json for taken in row.get("commands", ())]


@pytest.mark.parametrize("pattern", ["Consigne*", "CONSIGNE", "*/etage/cons*", "3/0/2*", "3/0/2 | 3/0/20"])
def test_a_pattern_corrects_an_import_and_is_remembered(run_import, kv, pattern):
    assert "may be a setpoint: 3/0/2 Chauffage/Etage/Consigne salon" in run_import(EXPORT).err
    assert commanded(run_import(EXPORT, "--setpoints", pattern, "--format", "json")) == ["3/0/2"]
    assert commanded(run_import(EXPORT + LATER, "--format", "json")) == ["3/0/20"]
    assert "no problems" in kv("agent", "check", "knx", "house").out


def test_a_named_setpoint_joins_its_thermostat(run_import, fake):
    assert "may be" not in run_import(EXPORT, "--setpoints", "Consigne*").err
    entry = fake.entries[Path.parse("agent.knx.house.chauffage.etage.salon")].value
    assert entry["climate"] == {"temperature_state": "3/0/1", "setpoint": "3/0/2"}


def test_a_dry_run_or_a_pattern_without_a_match_is_not_remembered(run_import):
    assert "matches no temperature" in run_import(EXPORT, "--setpoints", "atteinte").err
    run_import(EXPORT, "--setpoints", "Consigne*", "--dry-run")
    assert commanded(run_import(EXPORT, "--format", "json")) == []


def test_the_folder_of_a_house_remembers_too(run_import, tmp_path):
    run_import(EXPORT, "--setpoints", "Consigne*", "--into", str(tmp_path))
    run_import(EXPORT + LATER, "--into", str(tmp_path))
    later = (tmp_path / "knx-house-2.yaml").read_text()
    assert "home.set.chauffage.etage.consigne_bureau" in later
    assert "Consigne*" in later
