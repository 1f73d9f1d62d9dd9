"""A guest can use a room that is closed to the family, and nothing else that is."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from kvnode.building.access.device_index import DeviceIndex
from kvnode.building.access.losses import losses_of
from kvnode.building.access.private_rooms import private_paths
from kvnode.core.path import Path
from kvnode.security.rights import Visit, rights_of, rules_in
from tests.unit.building.access.gates import P, Person, point, rule
from tests.unit.test_house_entries import values_in

FLAT = {
    **point("home.flat.lamp", "light", "orders.flat"),
    **point("home.flat.boiler", "switch"),
    **point("home.flat.temp", "temperature", False),
    **point("home.flat.camera", "motion", False),
    **point("home.flat.lock", "lock"),
    **point("home.cameras.flat", "motion", False),
    **point("home.cameras.garage", "motion", False),
    **point("home.garage_lock", "lock"),
    **{f"@.about.home.{name}": {"area": "Flat"} for name in ("flat", "cameras.flat")},
    **{f"@.about.home.{name}": {"area": "Garage"} for name in ("garage_lock", "cameras.garage")},
}
CAMERAS = "home.flat.camera home.cameras home.camera"


def both(*texts: str) -> list[str]:
    return [f"{mode} {text}" for text in texts for mode in ("read", "write")]


def guest(family: list[str], *rooms: str, more: dict = FLAT) -> Person:
    household = DeviceIndex(Person(more=more).replica.tree).household
    private = private_paths(household, rules_in({"rules": list(map(rule, family))}), rooms)
    return Person(user={"guest": Visit(rooms, 2**40, private).value()}, more=more, family=family)


def losses(person: Person) -> list[str]:
    found = losses_of(person.trust, DeviceIndex(person.replica.tree).household, ["eva"], 0)
    return [f"{loss}; {loss.remedy}" for loss in found if "the room" in loss.action]


@pytest.mark.parametrize(
    "family",
    [
        both(f"home.# home.flat {CAMERAS}"),
        both(f"home.# home.flat.# {CAMERAS}"),
        both(f"home.# home.flat.lamp home.flat.boiler {CAMERAS}"),
        both("home.# home.flat home.+.camera home.cameras home.camera"),
        [f"read home.# {CAMERAS}", "write home.# home.flat"],
        both(f"home.heater {CAMERAS}"),
    ],
)
def test_a_guest_uses_the_flat_without_its_cameras_and_its_lock(family):
    tom = guest(family, "Flat", "Hall", "Garage")
    assert all(map(tom.reads, ("home.flat.lamp", "home.flat.temp", "@.about.home.flat", "@.sources.home.flat.lamp")))
    assert tom.writes("orders.flat")
    assert not any(map(tom.reads, ("home.flat.camera", "home.cameras.flat", "home.cameras.garage", "home.camera")))
    assert not tom.writes("home.flat.lock.set", False)
    assert not Person(user={"groups": ["family"]}, more=FLAT, family=family).writes("orders.flat")
    assert not guest(family, "Hall").reads("home.flat.lamp")


def test_a_device_that_is_barred_within_the_flat_stays_barred():
    assert not guest(both("home.# home.flat home.flat.boiler"), "Flat").writes("home.flat.boiler.set")


def test_a_device_of_the_family_in_the_flat_does_not_close_it():
    more = FLAT | point("home.plug", "switch") | {"@.about.home.plug": {"area": "Flat"}}
    assert guest(both("home.# home.flat"), "Flat", more=more).writes("orders.flat")


def test_moving_devices_out_of_a_room_opens_nothing():
    tom = guest(both("home.# home.flat.boiler"), "Flat")
    tom.store({"@.about.home.flat.lamp": {"area": "Hall"}})
    assert not tom.writes("home.flat.boiler.set")


def test_a_room_that_gives_nothing_is_named():
    family = both("home.# home.flat home.cameras")
    assert losses(guest(family, "Flat", "Hall")) == []
    (earlier,) = losses(Person(user={"guest": Visit(("Flat",), 2**40).value()}, more=FLAT, family=family))
    assert earlier.endswith("Flat, since its devices are closed to the family; invite eva to the room again")
    (garage,) = losses(guest(family, "Garage"))
    assert garage.endswith("allow it: kv grant eva read home.cameras.garage")
    (shed,) = losses(guest(family, "Shed", more=point("home.shed", "lock") | {"@.about.home.shed": {"area": "Shed"}}))
    assert "it has no device that is for guests" in shed


def test_a_stored_visit_has_its_private_paths():
    values = values_in("protections.jsonl")
    trust = SimpleNamespace(value=lambda kind, name: values.get(Path((kind, name))))
    assert rights_of(trust, "tom").visit.private == (P("home.flat"),)
