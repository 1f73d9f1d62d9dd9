"""Which outputs are doors and groups, by the declarations and annotations in the tree."""

from unittest.mock import Mock

from kvagents.framework.driving.followed_devices import Description, FollowedDevices, GroupWiring
from kvagents.framework.planning.attributes import Details, Output
from kvagents.framework.planning.convert import IDENTITY
from kvagents.framework.planning.output_rules import OutputRules
from kvnode.client import Change, Uptodate
from kvnode.core.path import Path
from kvnode.model.device_model.model import DoorWiring
from kvnode.model.sources import PartOf, Source

P = Path.parse


class Tree:
    def __init__(self):
        self.devices = FollowedDevices()
        self.listeners = {}
        self.told = []
        self.devices.follow(self.listeners.__setitem__)
        self.catch_up()

    def catch_up(self):
        for listener in list(self.listeners.values()):
            listener(Mock(spec=Uptodate))

    def put(self, path, value):
        self.told.clear()
        for top, listener in list(self.listeners.items()):
            if P(path).is_below(top):
                listener(Mock(spec=Change, path=P(path), value=value))

    def add(self, point, kind="light", **details):
        path = P(point)
        output = Output(
            P(f"e.{point}"), path / "set", path, IDENTITY, OutputRules(), kind=kind, details=Details(**details)
        )
        self.devices.add(output, None, path, lambda: self.told.append(point))

    def describe(self, point):
        return self.devices.describe(P(f"e.{point}"))


def entries(*points):
    return {P(f"e.{point}") for point in points}


def source(kind):
    return Source("other/house", P("agent.other.house.x"), kind=kind).value()


def test_a_relay_becomes_a_door_once_its_contact_is_declared():
    tree = Tree()
    tree.add("garage.relay", "switch")
    tree.add("lamp")
    assert tree.describe("garage.relay") == tree.describe("unknown") == Description(False, False, None)
    tree.put("@.about.garage", {"type": "door", "travel": 20})
    assert tree.told == ["garage.relay"]
    assert (tree.describe("garage.relay").wiring, tree.devices.is_current) == (None, False)
    tree.put("@.sources.garage.contact", source("open"))
    assert tree.told == []
    tree.catch_up()
    assert (tree.told, tree.devices.is_current) == (["garage.relay", "lamp"], True)
    wiring = DoorWiring(P("garage"), P("garage.relay"), (P("garage.contact"),), 20)
    assert tree.describe("garage.relay") == Description(True, True, wiring, is_opener=True)
    tree.put("@.sources.garage.contact", None)
    assert (tree.told, tree.describe("garage.relay").wiring) == (["garage.relay"], None)
    tree.put("@.sources.garage.relay", None)
    tree.put("@.about.garage", {"type": "door", "travel": 20, "contacts": ["hall.contact"]})
    assert tree.describe("garage.relay").wiring == wiring._replace(contacts=(P("hall.contact"),))
    tree.add("garage.position", "cover", relay=P("garage.relay"))
    assert tree.describe("garage.position") == Description(opens_a_way=True, is_opener=True)


def test_a_group_has_a_reading_only_if_all_its_members_are_of_its_sort():
    for kind, members, is_cover in [
        ("light", ("light", "switch", "fan"), False),
        ("switch", ("light",), False),
        ("cover", ("cover",), True),
        ("cover", ("cover", "light"), None),
        ("light", ("light", "cover"), None),
        ("lock", ("light",), None),
    ]:
        tree = Tree()
        tree.add("all", kind)
        tree.put("@.about.all", {"members": ["all", *members]})
        tree.describe("all")
        for member in members:
            tree.put(f"@.sources.{member}", source(member))
        assert tree.describe("all").wiring == (None if is_cover is None else (tuple(map(P, members)), is_cover, False))


def test_a_gateway_announces_members_and_an_annotation_wins():
    tree = Tree()
    tree.add("a")
    tree.add("b")
    group = PartOf(P("all"), "light", members=(P("a"),))
    tree.add("all.on", device=group)
    tree.add("all.option", "switch", device=group, category="setting")
    assert tree.describe("all.on").wiring == GroupWiring((P("a"),), False, is_reported=True)
    tree.put("@.about.all", {"members": ["b"]})
    assert tree.describe("all.on").wiring == GroupWiring((P("b"),), False, is_reported=False)
    assert tree.devices.relatives(P("e.b")) == (set(), entries("all.on"))
    assert tree.describe("all.option").wiring is None


def test_groups_nest_even_in_a_circle_and_can_be_split_only_if_all_members_are_here():
    tree = Tree()
    devices = tree.devices
    for point in ("a", "b", "inner", "all", "alone"):
        tree.add(point)
    tree.put("@.about.inner", {"members": ["a", "all"]})
    tree.put("@.about.all", {"members": ["inner", "b"]})
    assert devices.relatives(P("e.all")) == (entries("inner", "a", "b"), entries("inner"))
    assert devices.relatives(P("e.a")) == (set(), entries("inner", "all"))
    assert (devices.single_members(P("e.all")), devices.single_members(P("e.alone"))) == (entries("a", "b"), None)
    devices.remove(P("e.a"))
    devices.remove(P("e.a"))
    assert (devices.single_members(P("e.all")), devices.relatives(P("e.a"))) == (None, None)


def test_a_new_output_concerns_those_of_its_hardware_unless_that_is_a_board_of_channels():
    tree = Tree()
    for number in range(17):
        tree.told.clear()
        tree.add(f"board.c{number}", device=PartOf(P("board"), "switch"))
        assert len(tree.told) == (number if number < 16 else 0)
