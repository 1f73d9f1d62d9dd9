"""A house file's doors and groups, as the plan, the rights, the rules and both exports see them."""

from __future__ import annotations

from ipaddress import IPv4Address
from types import SimpleNamespace

import pytest

from kvagents.framework.running.rights import Rules, grants_of, rights_from
from kvagents.hass.devices import devices_of
from kvagents.hass.values import read_values
from kvagents.homekit.selection import Spec, select
from kvagents.rules.parsing.rooms import Room
from kvhouse.files.compiling import compile_house
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import merge
from kvhouse.planning import roster
from kvhouse.planning.checks import Checked, check
from kvhouse.planning.device_checks import index_of
from kvhouse.planning.tree import Tree
from kvnode.core.path import Path, Pattern
from kvnode.model.device_model import find_devices
from kvnode.model.points import Points

P = Path.parse
ALL = (Pattern("home.#"),)
RELAY = "kind: switch, set: true, mqtt: {topic: relay, command_topic: relay/set}"
CONTACT = "{kind: open, knx: {address: 1/0/1}}"
PARTS = (f"home.west.relay: {{{RELAY}}}", f"home.west.reed: {CONTACT}")
DOOR = ("home.west: {type: door}", *PARTS)
LAMP = "home.west.lamp: {kind: light, set: true, knx: {address: 1/0/2}}"


def broker_rules(house: Checked) -> Rules:
    return grants_of(house.survey, house.house.agents, house.survey.uses)["mqtt-house"]


def checked(*values: str, rules: str = "{}") -> Checked:
    text = f"agents: {{knx: {{host: gateway.lan}}}}\nrules: {rules}\nvalues:\n  " + "\n  ".join(values)
    return check(compile_house(merge({"house.yaml": text})))


def points(*values: str) -> Points:
    house = checked(*values)
    return index_of(house.house.entries, house.survey)


def entities(index: Points) -> dict[str, dict]:
    devices, _ = devices_of(read_values(index.sources, index.abouts, ALL)[0], index.abouts)
    return {entity.config["uniq_id"]: entity.config for device in devices for entity in device.entities}


def services(index: Points) -> list[str]:
    things, _ = select(index, Spec(IPv4Address(0), 0, ALL, (), (P("home.west"),)), ())
    return [function.service.name for thing in things for function in thing.functions]


@pytest.mark.parametrize(
    "values",
    [
        DOOR,
        (*DOOR, LAMP),
        [line.replace("switch", "button") for line in DOOR],
        (f"home.west: {{type: door, contacts: [home.reed], {RELAY}}}", f"home.reed: {CONTACT}"),
    ],
)
def test_a_relay_and_a_contact_are_a_garage_door_everywhere(values: tuple[str, ...]) -> None:
    index = points(*values)
    assert {index.commanded(P("home.west"), end) for end in (0, 100, "open", "Closed")} == {P("home.west.position")}
    assert index.commanded(P("home.west"), True) == P("home.west.position")
    assert set(services(index)) - {"Lightbulb"} == {"GarageDoorOpener", "ContactSensor"}
    cover = entities(index)["kv_home.west.position"]
    assert (cover["p"], cover["dev_cla"], "set_pos_t" in cover) == ("cover", "garage", False)


def test_a_buzzer_stays_a_buzzer() -> None:
    index = points("home.west: {name: Door opener, area: Hall}", *PARTS)
    assert P("home.west.position") not in index.sources
    assert services(index) == ["LockMechanism", "ContactSensor"]


def test_a_declared_door_keeps_its_id_in_home_assistant() -> None:
    motor = "home.west.motor: {kind: cover, set: true, knx: {address: 1/0/3}}"
    assert entities(points(motor))["kv_home.west.motor"]["dev_cla"] == "shutter"
    assert entities(points(DOOR[0], motor))["kv_home.west.motor"]["dev_cla"] == "garage"


def test_the_agent_of_the_relay_gets_the_rights_for_its_door() -> None:
    rights = rights_from(broker_rules(checked(*DOOR)))
    assert rights.may(P("home.west.position.set"), "write")
    assert rights.may(P("home.west.reed"), "read")
    assert not rights.may(P("home.west.reed"), "write")
    assert rights_from(broker_rules(checked(*DOOR[:2]))).may(P("@.about.home.west"), "read")


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ("travel: 20 s", "add type: door"),
        ("type: door, travel: soon", "20 s"),
        ("type: door, contacts: [a, b, c]", "one"),
    ],
)
def test_a_mistake_in_a_door_is_named(keys: str, message: str) -> None:
    with pytest.raises(Invalid, match=message):
        checked(f"home.west: {{{keys}}}", *PARTS)


@pytest.mark.parametrize(
    ("values", "warning"),
    [
        (("home.west: {type: door, contacts: [home.west.red]}", *PARTS), "did you mean home.west.reed"),
        ((*DOOR, f"home.west.top: {CONTACT}"), "several contacts"),
        ((LAMP, f"home.all: {{members: [home.west.lamp], {RELAY}}}"), "mqtt/house cannot command home.west.lamp"),
        (
            (LAMP, "home.all: {members: [home.west.lamp], kind: button, set: true, knx: {address: 0/0/1, dpt: 1}}"),
            "scene",
        ),
    ],
)
def test_the_plan_warns(values: tuple[str, ...], warning: str) -> None:
    (line,) = checked(*values).warnings
    assert warning in line


@pytest.mark.parametrize(("writer", "may_read"), [("owner", True), ("mqtt-house", False)])
def test_an_agent_gets_no_rights_from_its_own_annotation(writer: str, may_read: bool) -> None:
    house = checked(LAMP, f"home.all: {{members: [home.west.lamp], {RELAY}}}")
    row = SimpleNamespace(path=P("@.about.home.all"), principal=writer)
    tree = Tree({row.path: row}, None, [], {"mqtt-house": []}, lacks_servers=False)
    rules = roster.rights(house.survey, tree, house.house.agents)["mqtt-house"]
    assert rights_from(rules).may(P("home.west.lamp"), "read") is may_read


def test_a_group_of_one_agent_needs_no_warning() -> None:
    assert not checked(
        LAMP, "home.all: {members: [home.west.lamp], kind: switch, set: true, knx: {address: 0/0/1}}"
    ).warnings


def test_a_rule_that_cannot_close_its_door_gets_a_warning() -> None:
    rules = "{shut: {when: home.west.relay, do: {home.west: 0}}}"
    assert checked(*DOOR, rules=rules).warnings == []
    (line,) = checked(*DOOR[:2], "home.x: {kind: switch}", rules=rules.replace("home.west.relay", "home.x")).warnings
    assert "0 is not its position" in line


@pytest.mark.parametrize(
    ("name", "words"),
    [("Refrigerator", []), ("Skylight detector", ["window"]), ("Hoftor", ["door"]), ("Haustür", ["door"])],
)
def test_what_a_contact_is_fixed_to(name: str, words: list[str]) -> None:
    room = Room("Hall", list(find_devices(points(f"home.a: {{kind: open, name: {name}}}")).values()))
    assert [word for word in ("door", "window") if room.find(word)] == words


@pytest.mark.parametrize(
    ("name", "is_door"),
    [("Licht Haustür", False), ("Light at the gate", False), ("Haustür", True), ("Doorbell gate relay", True)],
)
def test_a_lamp_at_a_door_is_not_one(name: str, is_door: bool) -> None:
    assert find_devices(points(f"home.a: {{name: {name}, {RELAY}}}"))[P("home.a")].is_entrance is is_door
