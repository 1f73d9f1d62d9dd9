"""Selections and groups go by what a thing is, and open no entrance unasked."""

from __future__ import annotations

import pytest

from kvagents.rules.checking.meaning import meaning_of
from kvhouse.files.errors import Invalid
from kvnode.model.device_model import find_devices
from tests.house.test_doors_and_groups import DOOR, LAMP, P, checked, points


def bound(path: str, kind: str, more: str = "") -> str:
    return f"{path}: {{kind: {kind}, set: true, mqtt: {{topic: {path}, command_topic: {path}/set}}, {more}}}"


HOUSE = (
    *DOOR,
    LAMP,
    bound("home.den.position", "cover"),
    bound("home.den.plug", "switch"),
    bound("home.front.lock", "lock"),
    "home.go: {kind: button}",
    "home.both: {members: [home.west.lamp, home.den.plug]}",
    "home.nested: {members: [home.both, home.nested]}",
)


def lines_of(rule: str) -> list[str]:
    rules = checked(*HOUSE, rules=f"{{it: {rule}}}").survey.plans[P("agent.rules.house")]
    return list(meaning_of(*rules.plan.bindings.values()))


@pytest.mark.parametrize(
    ("action", "paths"),
    [
        ("blind in home: 100", ["home.den.position"]),
        ("blinds in home: 0", ["home.den.position"]),
        ("cover in home: 100", ["home.den.position"]),
        ("cover in home: {expr: value * 100}", ["home.den.position"]),
        ("home.+.position: open", ["home.den.position"]),
        ("switch in home: on", ["home.den.plug"]),
        ("light in home: on", ["home.west.lamp"]),
        ("cover in home: closed", ["home.den.position", "home.west.position"]),
        ("door in home: open", ["home.west.position"]),
        ("cover in home.west: open", ["home.west.position"]),
        ("lock in home: false", ["home.front.lock"]),
        ("home.+.lock: false", ["home.front.lock"]),
        ("home.nested: on", ["home.west.lamp", "home.den.plug"]),
    ],
)
def test_what_an_action_sets(action: str, paths: list[str]) -> None:
    lines = lines_of(f"{{when: home.go, do: {{{action}}}}}")
    assert [line.split()[1] for line in lines if line.startswith("do:")] == paths


def test_the_plan_says_what_a_selection_leaves_out() -> None:
    lines = lines_of("{when: home.go, do: {cover in home: 100}}")
    assert "cover in home leaves out home.west.position: West is an entrance" in lines


def test_a_rule_reads_a_group_as_any_of_its_members() -> None:
    assert lines_of("{while: home.both, do: {home.den.position: 0}}")[0] == "while any of home.west.lamp, home.den.plug"
    with pytest.raises(Invalid, match="a group without a value of its own"):
        lines_of("{when: home.both, do: {home.den.position: 0}}")


def test_a_rule_sets_the_mode_of_a_group_but_reads_that_of_a_member() -> None:
    values = (*HOUSE, bound("home.bath.mode", "climate"), "home.heating: {members: [home.bath]}")
    checked(*values, rules="{it: {when: home.go, do: {home.heating.mode: heat}}}")
    with pytest.raises(Invalid, match=r"name one, as home\.bath\.mode"):
        checked(*values, rules="{it: {while: home.heating.mode, do: {home.den.position: 0}}}")


def test_a_group_of_lamps_does_not_unlock_a_door() -> None:
    values = (*HOUSE, "home.mixed: {members: [home.west.lamp, home.front.lock, home.west.lamb]}")
    assert points(*values).group(P("home.mixed")).paths == [P("home.west.lamp")]
    warnings = "\n".join(checked(*values).warnings)
    assert "leaves out home.front.lock" in warnings
    assert "nothing provides the member home.west.lamb" in warnings


@pytest.mark.parametrize(
    ("path", "name", "is_way_in"),
    [
        ("home.a", "Rollladen Terrassentür", False),
        ("home.terrace_door", "Terrace door blind", False),
        ("home.a", "Jalousie Balkontuer", False),
        ("home.a", "Terrassentür", True),
        ("home.a", "Rollladen Garagentor", True),
        ("home.a", "Roller shutter door", True),
        ("home.gate", "Blind", True),
    ],
)
def test_a_blind_at_a_door_is_no_way_in(path: str, name: str, is_way_in: bool) -> None:
    (device,) = find_devices(points(bound(path, "cover", f"name: {name}"))).values()
    assert device.is_entrance == is_way_in


def with_thermostat(rule: str) -> str:
    parts = [bound(f"home.hall.heating.{name}", "setpoint") for name in ("setpoint_low", "setpoint_high")]
    house = (*HOUSE, *parts, "home.hall.heating: {type: climate, area: Hall}", bound("home.bath.goal", "setpoint"))
    rules = checked(*house, rules=f"{{it: {rule}}}").survey.plans[P("agent.rules.house")]
    return "\n".join(meaning_of(*rules.plan.bindings.values()))


@pytest.mark.parametrize("name", ["thermostat", "setpoint", "home.hall.heating", "home.hall.heating.setpoint"])
def test_a_rule_must_name_one_of_two_setpoints(name):
    with pytest.raises(Invalid, match=r"home\.hall\.heating\.setpoint_low"):
        with_thermostat(f"{{in: Hall, when: home.go, do: {{{name}: 21}}}}")


def test_a_selection_does_not_heat_and_cool_to_one_temperature():
    meaning = with_thermostat("{when: home.go, do: {setpoint in home: 17}}")
    assert "home.bath.goal" in meaning
    assert meaning.count("home.hall.heating.") == meaning.count("leaves out home.hall.heating.") == 2
