"""Pairs and devices from the names, roles and objects that electricians use."""

from __future__ import annotations

from pathlib import Path as FilePath

import pytest

from kvagents.framework.planning.config import Config
from kvagents.knx.agent import Knx
from kvagents.knx.ets import read_export
from kvagents.knx.ets_entries import as_before, changes, entries
from kvagents.knx.ets_group import Function, Group, Linked
from kvagents.knx.ets_house import with_states
from kvnode.core.path import Path
from tests.cli.fake import reading

ROOT, SRC = Path.parse("agent.knx.house"), Path(("set",))


def named(*rows: str) -> list[Group]:
    """Groups from "Main|Middle|Name|type", at the addresses 0/0/1 and up."""
    cells = [row.split("|") for row in rows]
    return [Group(number, tuple(names), dpt or None) for number, (*names, dpt) in enumerate(cells, 1)]


def imported(groups: list[Group]) -> dict[str, dict]:
    return {str(Path(path[3:])): entry for path, entry in entries(with_states(groups), ROOT, SRC).items()}


def pairs(groups: list[Group]) -> dict[int, int]:
    return {group.address: group.state for group in with_states(groups) if group.state}


@pytest.mark.parametrize(
    ("command", "status"),
    [
        ("EG|Küche|Decke Schalten|1.001", "EG|Küche|Decke RM|1.011"),
        ("EG|Küche|Decke Ein/Aus|1.001", "EG|Küche|Decke Schaltstatus|1"),
        ("EG|Küche|Decke E/A|1", "EG|Küche|Rückmeldung Decke (E/A)|1.001"),
        ("Licht|Schalten|Küche|1.001", "Licht|Rückmeldung Schalten|Kueche|1.001"),
        ("Licht|Schalten|Küche|1.001", "Licht|Status|Küche|"),
        ("Licht|Wert|Küche|5.001", "Licht|RM Wert|Küche|5"),
        ("Licht|Dimmwert|EG-Flur-Dimmwert|5.001", "Licht|Status Dimmwert|EG-Flur-Status-Dimmwerrt|5.001"),
        ("A|B|Steckdose Schalten|", "A|B|Steckdose Schalten Status|"),
        ("Licht|EG|Küche|1.001", "Licht|Status|Küche|1.001"),
        ("Licht|EG|Küche|1.001", "Status|Licht EG|Küche|1.001"),
        ("Blinds|Hall|HallBlindPosition|5.001", "Blinds|Hall|HallBlindPositionFeedback|5.001"),
        ("Heizung|Bad|Sollwert|9.001", "Heizung|Bad|Aktueller Sollwert|9.001"),
        ("Heizung|Bad|Sperre|1.003", "Heizung|Bad|Sperre Status|1.003"),
    ],
)
def test_usual_names_are_paired(command: str, status: str):
    assert pairs(named(command, status)) == {1: 2}


@pytest.mark.parametrize(
    "rows",
    [
        ("Licht|Schalten|Bad|1.001", "Heizung|Status|Bad|1.001"),
        ("Licht|Sperren|Bad|1.001", "Licht|Status|Bad|1.001"),
        ("EG|Bad|Decke|1.001", "EG|Küche|Decke Status|1.001", "EG|Küche|Wand|1.001"),
        ("A|B|Raum 1 Lampe 2|1.001", "A|B|Raum 2 Lampe 1 Status|1.001"),
        ("A|B|Rollo Lamelle|5.001", "A|B|Rollo Position Status|5.001"),
        ("A|B|Rollo Auf/Ab|1.008", "A|B|Rollo Status|1.011"),
        ("A|B|Lamp|1.001", "A|B|Lamp|1.001", "A|B|Lamp status|1.001"),
    ],
)
def test_a_doubtful_status_stays_alone_and_takes_no_commands(rows: tuple[str, ...]):
    found = with_states(named(*rows))
    assert [group.state for group in found] == [None] * len(rows)
    assert [group.is_set for group in found if "status" in str(group.path)] == [False]


HOUSE = named(
    "Licht|Schalten|Flur|1.001",
    "Licht|Status|Flur|1.001",
    "Licht|Wert|Flur|5.001",
    "Licht|Dimmen|Flur|3",
    "Rollladen|Bad|Fenster Auf/Ab|1",
    "Rollladen|Bad|Fenster Stopp|1",
    "Rollladen|Bad|Fenster Position Status|5.001",
    "Heizung|Bad|Temperatur Ist|9",
    "Heizung|Bad|Temperatur Soll|9.001",
)


def test_names_form_devices_in_which_only_commands_take_commands():
    found = imported(HOUSE)
    assert found["licht.flur"]["light"] == {"switch": "0/0/1", "switch_state": "0/0/2", "brightness": "0/0/3"}
    assert found["rollladen.bad.fenster"]["cover"] == {"move": "0/0/5", "stop": "0/0/6", "position_state": "0/0/7"}
    assert found["heizung.bad.climate"]["climate"] == {"temperature_state": "0/0/8", "setpoint": "0/0/9"}
    written = entries(with_states(HOUSE), ROOT, SRC)
    plan = Knx().plan(Config(ROOT, {ROOT: {"host": "gateway", "dest": "home", "read": 600}, **written}))
    assert not plan.problems
    assert {point.address for point in plan.bindings.values() if point.output} == {1, 3, 4, 5, 6, 9}
    assert {point.state_address for point in plan.bindings.values() if point.read_s} == {2, 3, 7, 8, 9}
    assert not changes(written, written)


def test_a_placeholder_without_a_type_is_left_out():
    assert not imported(named("Licht|Status Schalten|--- Reserve ---|"))


def test_addresses_of_an_earlier_import_keep_their_entries():
    there = {ROOT / "old": {"address": "0/0/1", "dpt": "1.001"}}
    found = changes(entries(as_before(with_states(HOUSE), there), ROOT, None), there)
    assert found[ROOT / "old"] == {"address": "0/0/1", "dpt": "1.001", "state_address": "0/0/2"}
    assert not any("light" in entry for entry in found.values())


@pytest.mark.parametrize(("type", "part"), [("FT-2", "brightness"), ("FT-6", "brightness_state")])
def test_roles_need_neither_names_nor_types(type: str, part: str):
    roles = enumerate(("SwitchOnOff", "InfoOnOff", "ActualDimmingValue"), 1)
    groups = [Group(n, (f"x{n}",), None, room="Loft", function=Function("F", "Desk", type, role)) for n, role in roles]
    light = {"switch": "0/0/1", "switch_state": "0/0/2", part: "0/0/3"}
    assert imported(groups) == {"loft.desk": {"light": light, "src": "set.loft.desk"}}


def test_the_channel_of_an_actuator_pairs_despite_a_wall_switch_and_a_central_address():
    def linked(channel: str, text: str, *, listens: bool) -> Linked:
        return Linked(channel, text, "1 Bit", listens, not listens)

    obeys = linked("A", "Switch", listens=True)
    objects = [
        (obeys, linked("wall", "Switch", listens=False)),
        (linked("A", "Status", listens=False), linked("wall", "Status", listens=True)),
        (obeys, linked("B", "Switch", listens=True)),
    ]
    groups = [Group(n, (f"x{n}",), None, True, objects=found) for n, found in enumerate(objects, 1)]
    assert pairs(groups) == {1: 2}


def test_main_types_and_unknown_subtypes_are_taken():
    groups = read_export(b"a;1/0/1;DPT-1\nb;1/0/2;DPT-3\nc;1/0/3;DPST-9-999\nd;1/0/4;DPT-17")
    assert [entry["dpt"] for entry in imported(groups).values()] == ["1.001", "3.007", "9", "17.001"]


def test_guesses_and_omissions_are_listed(tmp_path: FilePath, kv, fake):
    fake.put(reading("agent.knx.house", {"dest": "home"}))
    file = tmp_path / "house.csv"
    file.write_text("Lamp;1/0/1;DPT-1\nLamp RM;1/0/2;DPT-1\nSpare;1/0/3;\n")
    told = kv("knx", "import", str(file), "house").err
    assert "guessed: 1/0/1 Lamp: the type is 1.001" in told
    assert "guessed: 1/0/1 Lamp: its status is 1/0/2, by name" in told
    assert "left out: 1/0/3 Spare" in told
    assert '"light"' in kv("get", "agent.knx.house.lamp").out


def test_an_import_into_the_folder_of_a_house(tmp_path: FilePath, kv, fake):
    file = tmp_path / "house.csv"
    file.write_text("Lamp;1/0/1;DPST-1-1\n")
    assert kv("knx", "import", str(file), "house", "--into", str(tmp_path), "--dest", "home").code == 0
    written = (tmp_path / "knx-house.yaml").read_text()
    assert "agent.knx.house.lamp:\n    address: 1/0/1\n" in written
    assert '"@.about.home.lamp":\n    name: Lamp\n' in written
    assert not fake.entries


def test_a_room_designator_is_not_a_status():
    found = imported(
        named(
            "Licht|Schalten|=EG +RM2 H1 Schalten|1.001",
            "Licht|Rückmeldungen|=EG +RM2 H1 Schalten RM|1.001",
            "Licht|Dimmen|=EG +RM2 H1 Dimmen absolut|5.001",
            "Beschattung|EG|RM3 Bad:(Jalousie Auf/Ab)|1.008",
            "Beschattung|EG|RM3 Bad:(Jalousie Stop)|1.007",
        )
    )
    assert [entry.get("light") or entry["cover"] for entry in found.values()] == [
        {"switch": "0/0/1", "switch_state": "0/0/2", "brightness": "0/0/3"},
        {"move": "0/0/4", "stop": "0/0/5"},
    ]


def test_an_ambiguous_part_costs_only_itself():
    rows = ("Rollo Auf/Ab|1.008", "Rollo Stop|1.007", "Rollo Position|5.001", "Rollo Höhe|5.001")
    covers = [entry["cover"] for entry in imported(named(*rows)).values() if "cover" in entry]
    assert covers == [{"move": "0/0/1", "stop": "0/0/2"}]


@pytest.mark.parametrize(
    ("row", "takes_commands"),
    [
        ("EG|Flur|Bewegungsmelder|1.001", False),
        ("Ground|Hall|Motion|1.001", False),
        ("Melden|Fenster|Küche|1.001", False),
        ("Přítomnost|Chodba|1.001", False),
        ("Wetter|Windalarm|1.001", False),
        ("EG|Flur|Bewegungsmelder sperren|1.001", True),
        ("EG|Flur|Licht über BWM|1.001", True),
        ("EG|Flur|Decke|1.001", True),
    ],
)
def test_a_sensor_takes_no_commands(row: str, takes_commands: bool):
    (entry,) = imported(named(row)).values()
    assert ("src" in entry) is takes_commands


@pytest.mark.parametrize(("listener", "takes_commands"), [("Anzeige", False), ("Kanal A Schalten", True)])
def test_a_detector_is_a_sensor_unless_it_switches_an_actuator(listener: str, takes_commands: bool):
    objects = (Linked("1", "Ausgang Präsenz", "1 Bit", False, True), Linked("2", listener, "1 Bit", True, False))
    (entry,) = imported([Group(1, ("Flur",), "1.001", listens=True, objects=objects)]).values()
    assert ("src" in entry) is takes_commands
