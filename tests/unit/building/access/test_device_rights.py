"""Grants and exceptions are about devices, whatever the paths of their parts and commands."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from bench.calls import OwnCalls
from kvnode.building.access.device_rights import DeviceRights
from kvnode.building.access.renamed_grants import changed_rights, followed_rules
from kvnode.codec import client_messages as p
from kvnode.codec.values import pack
from kvnode.model.device_model.doors import DOOR
from kvnode.security.people import people_called
from kvnode.security.statements import GRANT, USER
from tests.unit.building.access.gates import HOUSE, KEY, LAMP, P, Person, point, trust_with

GUEST = {"guest": {"rooms": ["Hall"], "until": 2**40}}
ADULT = {"groups": ["family"]}
CHILD = {"groups": ["family", "children"]}


@pytest.mark.parametrize(
    ("rules", "allowed", "refused"),
    [
        ("write home.heater", "orders.heater", "orders.one home.heater.other"),
        ("write home.lamp", "home.lamp.light.set orders.brightness", "home.lamp.light home.lamp.fade_in.set"),
        ("write home.lamp.fade_in", "home.lamp.fade_in.set", "home.lamp.light.set"),
        ("write home.door.lock", "home.door.lock.set", "home.door.latch.set"),
        ("write home.relays", "orders.one", "orders.heater"),
        ("read home.lamp", "", "home.lamp.light.set"),
        ("old write home.heater", "home.heater", "orders.heater"),
        ("old write home.lamp, write other", "home.lamp", "home.lamp.light.set"),
        ("write home.heater, write @.status.agent.knx.house", "home.heater", "orders.heater"),
        ("write # home.heater, write @.status.agent.hass.house", "orders.one", "orders.heater"),
        (
            "old write # home.heater",
            "orders.one",
            "orders.heater home.central.set scenes.warm scenes.chain scenes.week",
        ),
        ("write # home.heater, write home.heater", "orders.heater home.central.set scenes.chain scenes.week", ""),
        ("write # orders.heater", "orders.one", "home.central.set scenes.warm"),
        ("write # home.lamp", "orders.heater", "orders.brightness home.lamp.new.set @.about.home.lamp.light"),
        ("write # home.+", "home.other.value", "orders.brightness orders.one home.lamp.light.set"),
        ("write # home.door.lock", "scenes.shut", "home.door.latch.set scenes.open scenes.keypad"),
        ("write # home.door.latch", "home.door.lock.set scenes.open", "home.door.latch.set"),
        ("write scenes.#", "scenes.warm scenes.shut scenes.keypad", "scenes.open"),
        ("write scenes.#, write home.door", "scenes.open", ""),
        ("write scenes.open", "scenes.open", "home.door.lock.set"),
        ("old write scenes.#, write other", "scenes.open", "home.door.lock.set"),
    ],
)
def test_what_a_grant_lets_a_user_write(rules, allowed, refused):
    eva = Person(*rules.split(", "))
    rights = eva.gate.rights
    for path in (*allowed.split(), *refused.split()):
        sends = eva.is_allowed(p.SendEvent(1, P(path), pack(True)))
        forecast = rights.may(P(path), "write") and eva.policy.may_write(rights, P(path))
        assert {eva.writes(path), sends, forecast} == {path in allowed.split()}, path


@pytest.mark.parametrize(
    ("rules", "allowed", "refused"),
    [
        ("read home.lamp", "home.lamp.light orders.brightness @.sources.home.lamp.light", "home.lamp.x home.heater"),
        ("old read home.lamp", "home.lamp", "home.lamp.light"),
        ("read # home.lamp.light", "home.lamp.brightness", "home.lamp.light.set"),
        ("read # home.gone", "home.heater", "home.gone.motion @.about.home.gone.motion"),
        (
            "write home.heater",
            "@.sources.home.heater @.commands.knx.house.orders.heater @.status.agent.knx.house",
            "home.heater orders.heater @.sources.home.central @.sources.home.camera @.errors.home.heater",
        ),
        ("old write #, read other", "@.holds.orders.heater.rule", "@.sources.home.heater"),
        ("old write #", "@.locale", "@.status.agent.knx.house"),
        (
            "read # home.heater, write #",
            "orders.one",
            "orders.heater @.sources.home.heater @.commands.knx.house.orders.heater @.holds.orders.heater.rule",
        ),
    ],
)
def test_what_a_grant_lets_a_user_read(rules, allowed, refused):
    eva = Person(*rules.split(", "))
    assert [path for path in (*allowed.split(), *refused.split()) if eva.reads(path)] == allowed.split()


def test_a_command_that_two_devices_share_takes_a_grant_on_both():
    shared = point("home.mine", "switch", "orders.heater") | point("home.yours", "switch", "scenes.warm")
    eva = Person("write home.mine", "write home.yours", more=shared)
    assert not eva.writes("orders.heater")
    assert not eva.writes("scenes.warm")


def test_a_guest_gets_no_more_than_the_family_unless_it_is_granted():
    family = ["old read home.# home.camera", "old write home.# home.heater", "read scenes.#", "write scenes.#"]
    tom = Person(user=GUEST, family=family)
    assert all(map(tom.reads, ("home.heater", "@.about.home.lamp", "@.about.home")))
    assert tom.writes("orders.brightness")
    assert not any(map(tom.reads, ("home.camera", "@.about.home.camera", "@.sources.home.camera", "home.door.lock")))
    assert not any(map(tom.writes, ("orders.heater", "scenes.warm", "scenes.open", "home.door.lock.set")))
    assert Person("write home.door", user=GUEST, family=family).writes("home.door.lock.set")
    assert not Person("old write home.door.#", user=GUEST, family=family).writes("home.door.lock.set")
    assert Person(user=GUEST).reads("home.camera")


@pytest.mark.parametrize(
    ("rules", "user", "actions"),
    [
        (["write home.door"], None, ["Open", "Ignore"]),
        (["old write scenes.#"], None, ["Open", "Ignore"]),
        ([], {"operator": True}, ["Open", "Ignore"]),
        (["write scenes.notify"], None, ["Ignore"]),
        (["old write # home.door"], None, ["Ignore"]),
        ([], None, ["Ignore"]),
        ([], GUEST, ["Ignore"]),
        (["write #"], CHILD | {"entrances": False}, ["Ignore"]),
        (["write home.#"], CHILD, []),
    ],
)
def test_an_answer_is_judged_by_what_it_sets(rules, user, actions):
    eva = Person(*rules, user=user)
    assert list(filter(eva.answers, ("Open", "Ignore"))) == actions
    if "Open" not in actions:
        assert not eva.writes("@.inbox.scenes.notify.1", {"answer": {"action": "Open"}})


@pytest.mark.parametrize(
    ("path", "about"),
    [
        ("home.all", {"members": ["home.heater"]}),
        ("home.all", {"members": ["home.central"]}),
        ("home.lamp", {"area": "Hall", "adults": True}),
        ("home.lamp", {"area": "Hall", "confirm": True}),
        ("home.lamp", {"area": "Hall", "travel": 3}),
        ("home.lamp", {"area": "Hall", "contacts": ["home.camera"]}),
        ("home.leak", {"area": "Attic"}),
        ("home.leak", {"area": "Hall", "name": "Other"}),
        ("home.camera", {"area": "Hall", "kind": "switch"}),
    ],
)
def test_a_description_gets_nobody_around_their_rights(path, about):
    eva = Person(user=ADULT, family=["write # home.heater"])
    assert not eva.writes(f"@.about.{path}", about)
    assert eva.writes("@.about.home.all", {"members": ["home.lamp"]})
    assert eva.writes("@.about.home.camera", {"area": "Attic"})
    assert Person("write @.about.#").writes(f"@.about.{path}", about)


def test_a_folder_cannot_be_declared_a_device_to_gain_its_values():
    eva = Person("write home.shed", more=point("home.shed.pump", "switch") | point("home.shed.saw", "switch"))
    assert not eva.writes("home.shed.saw.set")
    assert not eva.writes("@.about.home.shed", {"type": "switch"})


@pytest.mark.parametrize(
    ("rules", "change", "restarts"),
    [
        ("read home.lamp", point("home.lamp.power", "power", False, device=LAMP), True),
        ("read # home.heater", point("home.heater", "switch", "other.heater"), True),
        ("read # home.camera", point("home.new", "switch"), False),
        ("read home.lamp", point("home.new", "switch"), False),
        ("old read #", point("home.new", "switch"), False),
    ],
)
def test_streams_begin_again_only_if_a_device_changes_what_they_show(rules, change, restarts):
    eva = Person(rules)
    assert eva.policy.changes_view(eva.gate.rights, eva.store(change)) == restarts


def test_streams_begin_again_when_a_part_leaves_its_device():
    for person in (Person("read home.lamp"), Person(user=GUEST)):
        assert person.reads("orders.brightness")
        assert not person.reads("home.other")
        assert person.policy.changes_view(person.gate.rights, person.store({"@.sources.home.lamp.brightness": {}}))


@pytest.mark.parametrize(
    ("rule", "patterns", "exceptions"),
    [
        ("read home.a.cam", "yard.cam", ""),
        ("read home.+.cam", "home.+.cam yard.cam", ""),
        ("read home.#", "home.# yard.cam.#", ""),
        ("read other.#", "other.#", ""),
        ("read # home.a.cam", "#", "home.a.cam yard.cam"),
        ("read # home.a", "#", "home.a yard.cam"),
        ("read home.# home.+.+.motion", "home.# yard.cam.#", "home.+.+.motion yard.cam.motion"),
        ("read yard.#", "yard.#", "yard.cam"),
        ("old write yard.#", "yard.#", ""),
    ],
)
def test_a_rule_follows_a_rename(rule, patterns, exceptions):
    trust = trust_with(eva=[rule], family=["read # home.a.cam"])
    moves = {P("home.a.cam"): P("yard.cam"), P("home.a.cam.motion"): P("yard.cam.motion")}
    rows = followed_rules(
        trust, "eva", moves, rewrite=lambda text: text.replace("home.a.cam", "yard.cam"), keep_old=False
    )
    assert rows == [[patterns.split(), exceptions.split(), *trust.value(GRANT, "eva")["rules"][0][2:]]]


def test_a_move_names_those_who_gain_or_lose():
    trust = trust_with(eva=["read yard.#", "write home.#"])
    said = [line.partition(";")[0] for line in changed_rights(trust, trust, {P("home.cam"): P("yard.cam")})]
    assert said == ["eva can now read yard.cam", "eva can no longer write yard.cam"]


@pytest.mark.parametrize(
    ("label", "people"),
    [
        ("Eva Miller", ["eva"]),
        ("eva_maria_phone", ["Eva Maria"]),
        ("jurgen", ["Jürgen"]),
        ("tom", ["tom"]),
        ("evan", []),
        ("door_bell", []),
        ("gate", []),
    ],
)
def test_a_label_names_a_present_or_removed_person(label, people):
    trust = trust_with(eva=["read mqtt.#", "read home.#"], **dict.fromkeys(("door", "gate", "tom"), ("write mqtt.#",)))
    for name in ("Eva Maria", "Jürgen", "door", "gate"):
        trust.sign(KEY, USER, name, {}, 2)
    trust.sign(KEY, USER, "tom", GUEST, 2)
    for kind, name in ((USER, "Jürgen"), (USER, "gate"), (GRANT, "gate")):
        trust.sign(KEY, kind, name, None, 3)
    assert people_called(trust, [label]) == people


def test_no_grant_covers_the_brokers_passwords():
    eva = Person("read @.#", "write @.#")
    assert eva.reads("@.mqtt.logins.attic")
    assert not eva.reads("@.mqtt.passwords.attic.users")
    assert not eva.writes("@.mqtt.passwords.attic.users")
    assert not eva.gate.rights.reads_all_below(P("@.mqtt"))


RULES_FIND = {
    "@.status.agent.rules.more": {
        "state": "running",
        "helpers": ["scenes.shut"],
        "by_room": ["home.heater"],
        "by_name": ["home.lamp"],
    }
}
MORE_DEVICES = {
    "@.about.home.oven": {"type": "switch"},
    "@.about.home.oven.switch": {"kind": "switch", "adults": True},
    "@.about.home.oven.grill": {"kind": "switch"},
}


@pytest.mark.parametrize(
    ("path", "value", "reason"),
    [
        ("home.leak", False, "overwrite the reading"),
        ("home.lamp.fade_in.set", True, "change the setting"),
        ("scenes.shut", None, "delete a helper"),
        ("@.about.scenes.shut", None, "delete a helper"),
        ("@.sources.home.new", {}, "declare where"),
        ("@.about.home.new", {"entrance": False}, "not an entrance"),
        ("@.about.home.door.lock", {"role": "reading"}, "not an entrance"),
        ("@.about.home.oven", {}, "not for adults only"),
        ("@.about.home.lamp.fade_in", {"role": "control"}, "not a setting"),
        ("@.about.home.lamp.light", {"role": "diagnostic"}, "change what home.lamp.light means"),
        ("@.about.home.heater", {"area": "Attic"}, "where a rule looks for it"),
        ("@.about.home.lamp", {"area": "Hall", "name": "Other"}, "finds by that name"),
    ],
)
@pytest.mark.parametrize("grant", ["write #", "old write #"])
def test_the_familys_grant_is_for_everyday_use(grant, path, value, reason):
    eva = Person(user=ADULT, family=[grant], more=RULES_FIND | MORE_DEVICES)
    assert not eva.writes(path, value)
    assert reason in eva.refusal


def test_the_family_cannot_change_which_value_stands_for_a_device():
    sensor = point("home.air.humidity", "humidity", False) | {"@.about.home.air": {"type": "sensor"}}
    eva = Person(user=ADULT, family=["write #"], more=sensor)
    assert not eva.writes("@.about.home.air", {})
    assert "stands for" in eva.refusal


@pytest.mark.parametrize("wanted", ["home.heater", "orders.heater"])
def test_a_child_overrules_no_active_rule_and_describes_nothing(wanted):
    want = {"value": False, "time": datetime(2027, 1, 1, tzinfo=UTC)}
    mia = Person(user=CHILD, family=["write #"], more={"@.rules.house.a": {"active": True, "wants": {wanted: want}}})
    assert mia.writes("orders.heater", False)
    assert not mia.writes("orders.heater", True)
    assert not mia.writes("@.about.home.camera", {"area": "Attic"})


def test_the_family_cannot_rewire_a_door():
    door = point("home.garage.relay", "switch") | point("home.garage.contact", "open", False)
    door["@.about.home.garage"] = {"type": DOOR, "entrance": True}
    eva = Person(user=ADULT, family=["write #"], more=door)
    assert not eva.writes("@.about.home.garage", {"type": "switch", "entrance": True})
    assert "relay and contacts" in eva.refusal


def calls_for_each_write(eva: Person, paths: list[str]) -> float:
    batch = p.Batch(1, tuple(p.Op(P(path), pack(1)) for path in paths), "disk", 1000)
    calls = OwnCalls()
    with calls.counted():
        assert eva.is_allowed(batch)
    return calls.count / len(paths)


def test_rights_on_a_path_away_from_all_devices_take_few_calls():
    rights = Person("write log.# log.safe.#").gate.rights
    assert not rights.may(P("log.safe.code"), "write")
    paths = [P(f"log.line{number}") for number in range(100)]
    calls = OwnCalls()
    with calls.counted():
        assert all(rights.may(path, "write") for path in paths)
    assert calls.count < 10 * len(paths)


def test_a_batch_without_counters_is_searched_for_them_once(monkeypatch):
    monkeypatch.setattr("tests.unit.building.access.gates.HOUSE", {"log.first": 1})
    eva = Person("write log.# log.safe.#")
    paths = [f"log.line{number}" for number in range(100)]
    calls_for_each_write(eva, paths)  # the rights remember their answers
    assert calls_for_each_write(eva, paths) < 4


@pytest.mark.parametrize("mode", ["read", "write"])
@pytest.mark.parametrize("grant", ["# home.lamp", "# home.+", "# orders", "home.heater", "home.relays", "+.+ log.safe"])
def test_paths_away_from_devices_get_the_same_rule_as_a_full_search(mode, grant):
    rights = Person(f"{mode} {grant}").gate.rights
    assert isinstance(rights, DeviceRights)
    described = [P(entry)[2:] for entry in HOUSE]
    for path in (*described, *map(P, ["orders.heater", "orders.one", "orders.brightness", "orders.x", "log.safe"])):
        for near in (path, path[:-1], (*path, "set")):
            assert rights.rule_for(near, mode) == next(rights.covering(near, mode), None), near
