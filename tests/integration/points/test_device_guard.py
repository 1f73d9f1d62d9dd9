"""A family member names and uses devices. Their settings, and which of them let people in, are left to admins."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path as FilePath
from typing import Any

import pytest

from kvnode.client import Refused, sync
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from kvnode.model.sources import PartOf, Source
from tests.support.commands import kv_here as kv_here
from tests.support.secured_agents import SecuredHouse
from tests.support.secured_agents import secured as secured

pytestmark = [pytest.mark.integration, pytest.mark.slow]
P = Path.parse


def source(path: str, kind: str, **more: Any) -> dict[str, Any]:
    return Source("knx/house", P("agent.knx.house"), kind=kind, set=P(f"{path}.set"), **more).value()


HOUSE = {
    "@.sources.home.front": source("home.front", "lock"),
    "@.sources.home.yard.relay": source("home.yard.relay", "switch"),
    "@.about.home.yard.relay": {"name": "Gate"},
    "@.sources.home.lamp": source("home.lamp", "light"),
    "@.sources.home.lamp.fade_in": source("home.lamp.fade_in", "switch", category="setting"),
    "@.sources.home.zigbee.join": source("home.zigbee.join", "switch", device=PartOf(P("home.zigbee"), model="Bridge")),
}
REFUSED = [
    ("@.about.home.front", {"entrance": False}),
    ("@.about.home.front", {"kind": "switch"}),
    ("@.about.home.front", {"role": "reading"}),
    ("@.sources.home.front", source("home.front", "switch")),
    ("@.about.home.yard.relay", {"name": "Relay"}),
    ("@.about.home.not_yet_adopted", {"entrance": False}),
    ("home.zigbee.join.set", True),
    ("home.lamp.fade_in.set", True),
    ("@.about.home.lamp.fade_in", {"role": "control"}),
    ("@.about.home.zigbee", {"type": "switch"}),
]
ALLOWED = [
    ("@.about.home.front", {"name": "Front", "area": "Hall"}),
    ("@.about.home.yard.relay", {"name": "West gate"}),
    ("@.about.home.lamp", {"entrance": True}),
    ("home.lamp.set", True),
    ("home.front.set", True),
]


@pytest.fixture
def clients(secured: SecuredHouse) -> Iterator[tuple[sync.Client, sync.Client]]:
    secured.kv("user", "remove", "guest")
    secured.kv("user", "add", "guest", "--group", "family")
    secured.kv("grant", "family", "write", "home.#")
    with sync.connect(secured.address("admin")) as admin, sync.connect(secured.address("guest")) as guest:
        for path, value in HOUSE.items():
            admin.set(path, value)
        yield admin, guest


def test_a_family_member_cannot_reach_further_than_everyday_use(clients, secured: SecuredHouse) -> None:
    admin, guest = clients
    for path, value in REFUSED:
        with pytest.raises(Refused, match="an admin can"):
            guest.set(path, value)
    for path, value in ALLOWED:
        guest.set(path, value)

    admin.set("@.about.home.front", {"entrance": False})
    guest.set("@.about.home.front", {"entrance": False, "name": "Hen house"})
    admin.set("@.about.home.lamp.fade_in", {"role": "control"})
    guest.set("home.lamp.fade_in.set", True)
    secured.kv("grant", "guest", "write", "home.zigbee.#")
    guest.set("home.zigbee.join.set", True)


def test_a_family_member_cannot_hide_a_device_from_the_rules(clients) -> None:
    admin, guest = clients
    status = parse_json((FilePath(__file__).parents[2] / "fixtures/house-entries/status-found.jsonl").read_text())
    admin.set(status["path"], status["value"])
    fan = {"kind": "switch", "name": "Bath fan", "area": "Bath"}
    lamp = {"kind": "light", "name": "Ceiling", "area": "Bath"}
    admin.set("@.about.home.plug", fan)
    admin.set("@.about.home.one", lamp)
    with pytest.raises(Refused, match="rename Bath fan, which a rule finds by that name"):
        guest.set("@.about.home.plug", fan | {"name": "Extractor"})
    with pytest.raises(Refused, match="out of Bath, where a rule looks for it"):
        guest.set("@.about.home.one", lamp | {"area": "Hall"})
    guest.set("@.about.home.one", lamp | {"name": "Mirror"})
    for path in ("home.armed", "@.about.home.armed"):
        with pytest.raises(Refused, match="delete a helper that a rule reads"):
            guest.delete(path)
    admin.delete(status["path"])
