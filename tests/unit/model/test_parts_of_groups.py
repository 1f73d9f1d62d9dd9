"""A group that no bus has gets its parts from its members."""

import pytest

from kvnode.model.groups import Group, Member, reading_of
from kvnode.model.quality import FRESH
from kvnode.model.sources import PartOf, Source
from kvnode.model.with_groups import WithGroups
from tests.unit.model.test_devices import P, house

ALL = P("home.all")
BLIND = {"position": "cover", "stop": "button", "tilt": "percent"}


def grouped(type, first, second=None, members=("home.a", "home.b")):
    points = house({}, {"home.all": {"members": list(map(P, members))}})
    for device, parts in (("home.a", first), ("home.b", second or first)):
        for name, kind in parts.items():
            command = P(f"{device}.{name}.set")
            source = Source("knx/house", P("agent.knx.house"), kind=kind, set=command, device=PartOf(P(device), type))
            points.take(P(f"@.sources.{device}.{name}"), source.value())
    return points


@pytest.mark.parametrize(
    ("type", "parts"),
    [
        ("light", {"switch": "light", "brightness": "brightness", "colour_temp": "colour_temp", "colour": None}),
        ("light", {"brightness": "brightness", "colour_temp": "colour_temp"}),
        ("fan", {"switch": "fan", "speed": "percent"}),
        ("cover", BLIND),
        ("cover", {"move": "move", "stop": "button"}),
        ("climate", {"setpoint": "setpoint", "mode": "climate"}),
        ("climate", {"mode": "climate", "setpoint_low": "setpoint", "setpoint_high": "setpoint"}),
    ],
)
def test_a_group_is_one_device_with_the_parts_of_its_members(type, parts):
    points = grouped(type, parts)
    (group,) = [device for device in WithGroups(points).devices().values() if device.path.is_below(ALL)]
    assert (group.type.name, group.main.path) == (type, ALL)
    commanded = {part.name: points.group(part.path).paths for part in group.parts}
    assert commanded == {name: [P(f"home.a.{name}"), P(f"home.b.{name}")] for name in parts}


def test_a_member_that_is_named_by_its_position_is_stopped_too():
    points = grouped("cover", BLIND, members=("home.a.position", "home.b"))
    assert points.group(P("home.all.stop")).paths == [P("home.a.stop"), P("home.b.stop")]


def test_a_group_has_up_and_down_only_if_all_members_do():
    with_move = BLIND | {"move": "move"}
    assert len(grouped("cover", with_move).group(P("home.all.move")).points) == 2
    assert not grouped("cover", with_move, BLIND).group(P("home.all.move")).points


def test_a_helper_called_mode_stays_a_helper():
    points = grouped("cover", BLIND)
    points.take(P("@.about.home.all.mode"), {"kind": "choice", "options": ["summer", "winter"]})
    assert points.group(P("home.all.mode")) is None


@pytest.mark.parametrize(("modes", "shown"), [("off off heat", "heat"), ("cool heat heat", "heat"), ("off off", "off")])
def test_thermostats_show_their_most_common_mode_and_are_off_only_if_all_are(modes, shown):
    members = {P(f"home.room{number}"): Member(mode, FRESH) for number, mode in enumerate(modes.split())}
    assert reading_of(Group("climate", (), ()), members).value == shown


def test_further_parts_are_listed_on_request():
    points = grouped("cover", BLIND)
    assert ALL / "position" not in WithGroups(points).groups()
    assert ALL / "position" in WithGroups(points, parts=["position"]).groups()
