"""A message below ``kv/`` is read, directed and judged like any other client's command."""

from __future__ import annotations

import json
from itertools import count
from types import SimpleNamespace

import pytest

from kvagents.mqtt.codec import Puback, Publish, Reason
from kvagents.mqtt.io.cluster_users import ClusterUsers
from kvagents.mqtt.session import Broker, Limits
from kvagents.mqtt.tree import TreeUpstream, TreeView, TypedValues
from kvagents.mqtt.tree.node import WriteResult
from kvnode.client import ABSENT, Change, Uptodate
from kvnode.core.ticks import Dot
from kvnode.data.clock import SYSTEM
from kvnode.model.holds import is_automatic
from kvnode.model.kinds import kind
from kvnode.security.statements import GRANT, USER
from tests.agents.mqtt.peer import Peer
from tests.integration.test_secured_cluster import ADMIN_KEY, cluster
from tests.unit.model.test_devices import P, house
from tests.unit.model.test_parts_of_groups import BLIND, grouped
from tests.unit.model.test_thermostats import RANGE, thermostat

pytestmark = pytest.mark.anyio
USERS = {"eva": {"groups": ["family"]}, "mia": {"groups": ["family", "children"], "entrances": False}, "panel": {}}
GRANTS = {"family": ["home.#"], "panel": ["home.lamps", "home.sofa.#"]}
ABOUTS = {
    "@.about.home.lamps": {"members": [P("home.sofa"), P("home.desk")]},
    "@.about.home.mood": {"kind": "choice", "options": ["calm", "party"]},
    "@.about.home.week": {"kind": "week"},
    "@.about.home.blind": {"max": 80},
}


class House:
    """A broker with the users of a secured house. It is also the broker's node, and records the writes."""

    def __init__(self) -> None:
        self.view = TreeView(TypedValues(lambda name: kind(name).type, SYSTEM.now), lambda: 0.0)
        self.upstream = TreeUpstream(self.view, "run", 0.0, lambda *problem: None)
        self.upstream.broker = Broker(self.upstream, Limits(), lambda: "assigned")
        self.upstream.node_connected(self, "attic", 0.0)
        self.written = {}
        self._ticks = count(1)
        self._peer = Peer(self.upstream.broker)
        self._peer.connect()
        trust, _ = cluster("attic")
        for name, fields in USERS.items():
            trust.sign(ADMIN_KEY, USER, name, fields, 5)
        for name, patterns in GRANTS.items():
            trust.sign(ADMIN_KEY, GRANT, name, {"rules": [[patterns, [], "read"], [patterns, [], "write"]]}, 5)
        self.users = ClusterUsers(SimpleNamespace(), lambda *problem: None, lambda: 0.0, self.view.typed)
        self.users._trust = trust
        self.upstream.admission.roles = self.upstream.broker.access = self.users
        devices = house({"home.sofa": "light", "home.desk": "light", "home.lock": "lock", "home.blind": "cover"})
        sources = devices.sources | thermostat(*RANGE).sources
        self.has({f"@.sources.{path}": source.value() for path, source in sources.items()} | ABOUTS)

    def has(self, values) -> None:
        changes = [
            Change(P(path), value, Dot("a", next(self._ticks)), 1, "a/b", None, None) for path, value in values.items()
        ]
        self.upstream.apply([*changes, Uptodate()])

    def write(self, writes, author, then) -> None:
        self.written = {str(write.path): write.value for write in writes}
        self.author = author
        then(WriteResult.DONE, "")

    def publish(self, user: str, name: str, payload: str):
        """Return the writes that a message causes, or the reason of its refusal."""
        self.written = {}
        self._peer.connection.user = user
        self._peer.send(Publish(f"kv/home/{name}", payload.encode(), 1, False, packet_id=1))
        answer = self._peer.take(Puback)
        assert not (answer.reason and self.written)
        return answer.reason or self.written


@pytest.mark.parametrize(
    ("user", "name", "payload", "result"),
    [
        ("eva", "lamps", "OFF", {"home.sofa.set": False, "home.desk.set": False}),
        ("eva", "lamps/set", "OFF", {"home.sofa.set": False, "home.desk.set": False}),
        ("eva", "hall/set", "auto", {"home.hall.mode.set": "auto"}),
        ("eva", "hall/set", "21", Reason.PAYLOAD_FORMAT_INVALID),
        ("eva", "heating/set", "21", {"home.heating.set": 21}),
        ("eva", "lamps", "dim", Reason.PAYLOAD_FORMAT_INVALID),
        ("panel", "lamps", "OFF", Reason.NOT_AUTHORIZED),
        ("panel", "sofa", "OFF", {"home.sofa.set": False}),
        ("eva", "blind", "closed", {"home.blind.set": 0}),
        ("eva", "blind/set", "90", Reason.PAYLOAD_FORMAT_INVALID),
        ("eva", "mood", "Party", {"home.mood": "party"}),
        ("eva", "mood", "wild", Reason.PAYLOAD_FORMAT_INVALID),
        ("eva", "week", "now and then", Reason.PAYLOAD_FORMAT_INVALID),
        ("mia", "lock", "true", {"home.lock.set": True}),
        ("mia", "lock", "false", Reason.NOT_AUTHORIZED),
    ],
)
async def test_a_message_becomes_commands_or_is_refused(user, name, payload, result):
    assert House().publish(user, name, payload) == result


async def test_the_mode_directs_a_temperature():
    home = House()
    home.has({"home.hall.mode": "heat"})
    assert home.publish("eva", "hall", "21") == {"home.hall.setpoint_low.set": 21}
    assert home.publish("eva", "hall", "auto") == {"home.hall.mode.set": "auto"}
    home.has({"home.hall.mode": "auto"})
    assert home.publish("eva", "hall", "21") == Reason.PAYLOAD_FORMAT_INVALID


async def test_the_main_part_shows_the_refusal_of_another_part():
    home = House()
    home.has({"home.hall.setpoint_low.set": 21})
    last = {"dot": str(home.view.dots["kv/home/hall/setpoint_low/set"]), "outcome": "overruled"}
    home.has({"@.commands.a.b.home.hall.setpoint_low.set": {"last": last}})
    assert b"overruled" in home.view.typed.statuses.get("$kv/home/hall/mode").payload
    assert b"overruled" not in home.view.typed.statuses.get("$kv/home/hall/setpoint_high").payload


async def test_the_word_stop_stops_a_group_of_blinds_for_those_who_may():
    home = House()
    home.has({f"@.sources.{path}": source.value() for path, source in grouped("cover", BLIND).sources.items()})
    home.has({"@.about.home.lamps": {"members": [P("home.a"), P("home.b")]}})
    assert home.publish("eva", "lamps", "stop") == {"home.a.stop.set": True, "home.b.stop.set": True}
    assert home.publish("panel", "lamps", "stop") == Reason.NOT_AUTHORIZED


async def test_a_group_shows_its_members_to_those_who_may_read_them():
    home = House()
    home.has({"home.sofa": False, "home.desk": True})
    home.has({"home.lamps": False})
    assert home.view.index.get("kv/home/lamps").payload == b"true"
    assert json.loads(home.view.typed.statuses.get("$kv/home/lamps").payload)["reachable"] == 2
    home.has({"home.desk": False, "home.lamps": ABSENT})
    assert home.view.index.get("kv/home/lamps").payload == b"false"
    for topic in ("kv/home/lamps", "$kv/home/lamps"):
        assert home.users.may("eva", topic, write=False)
        assert not home.users.may("panel", topic, write=False)
    home.has({"@.about.home.lamps": ABSENT})
    assert home.view.index.get("kv/home/lamps") is None
    assert home.view.typed.statuses.get("$kv/home/lamps") is None


@pytest.mark.parametrize("name", ["sofa", "sofa/set", "lamps"])
async def test_a_child_cannot_overrule_an_active_rule(name):
    home = House()
    bedtime = {"active": True, "wants": {"home.sofa": {"value": False, "time": SYSTEM.now()}}}
    home.has({"@.rules.house.bedtime": bedtime})
    assert home.publish("mia", name, "true") == Reason.NOT_AUTHORIZED
    assert home.publish("eva", name, "true")["home.sofa.set"] is True
    assert not is_automatic(home.author)
    home.has({"@.rules.house.bedtime": bedtime | {"active": False}})
    assert home.publish("mia", name, "true")["home.sofa.set"] is True
    assert is_automatic(home.author)


async def test_a_child_cannot_leave_a_command_as_its_will():
    users = House().users
    assert users.may_leave("eva", "kv/home/sofa", b"true")
    assert not users.may_leave("mia", "kv/home/sofa", b"true")
