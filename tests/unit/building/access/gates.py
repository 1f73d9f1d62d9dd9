"""A node's access check on a small house, without connections."""

from __future__ import annotations

import random
from types import SimpleNamespace
from typing import Any

from kvnode.building.access.policy import HouseholdPolicy
from kvnode.cli.trust.admission import new_cluster
from kvnode.codec import client_messages as p
from kvnode.codec.values import pack
from kvnode.core.change import Change
from kvnode.core.effects import Notify, Now
from kvnode.core.path import Path
from kvnode.core.replica import Replica
from kvnode.model.sources import PartOf, Source
from kvnode.node.clients.gate import Gate
from kvnode.node.clients.totals import TotalsTree
from kvnode.node.clients.validation import RequestError
from kvnode.security.rights import DEVICES, rights_of
from kvnode.security.statements import GRANT, USER

P = Path.parse
NOW = Now(mono=0, wall=1_767_225_600_000)
KEY, CLUSTER = new_cluster(b"a test")


def point(path: str, kind: str, command: str | bool = True, **more: Any) -> dict[str, Any]:
    target = f"{path}.set" if command is True else command
    source = Source("knx/house", P(f"agent.knx.house.{path}"), kind=kind, set=P(target) if target else None, **more)
    return {f"@.sources.{path}": source.value()}


def effect(cause: str, target: str, value: Any, **more: Any) -> dict[str, Any]:
    return {"rule": f"rules/house.{cause}", "path": cause, "sets": [[target, value]], **more}


LAMP = PartOf(P("home.lamp"), type="light")
DOOR = PartOf(P("home.door"), type="lock")
HOUSE = {
    **point("home.lamp.light", "light", device=LAMP),
    **point("home.lamp.brightness", "brightness", "orders.brightness", device=LAMP),
    **point("home.lamp.fade_in", "switch", device=LAMP, category="setting"),
    **point("home.door.lock", "lock", device=DOOR),
    **point("home.door.latch", "button", device=DOOR),
    **point("home.heater", "switch", "orders.heater"),
    **point("home.relays.one", "switch", "orders.one", device=PartOf(P("home.relays.one"), whole=P("home.relays"))),
    **point("home.central", "switch"),
    **point("home.camera", "motion", False),
    **point("home.leak", "leak", False),
    "@.about.home.central": {"members": ["home.heater"]},
    **{f"@.about.home.{name}": {"area": "Hall"} for name in ("lamp", "door", "camera", "heater", "leak")},
    **{f"@.about.scenes.{name}": {"kind": "button", "area": "Hall"} for name in ("warm", "open", "shut", "chain")},
    "@.about.scenes.week": {"kind": "week"},
    "@.inbox.scenes.notify.1": {"effects": [effect("scenes.notify.answer", "home.door.lock.set", False, on="Open")]},
    "@.status.agent.rules.house": {
        "state": "running",
        "weeks": [{"path": "scenes.week", "sets": ["home.heater"]}],
        "effects": [
            effect("scenes.warm", "orders.heater", True),
            effect("scenes.open", "home.door.lock.set", False),
            effect("scenes.keypad", "home.door.lock.set", False),
            effect("scenes.shut", "home.door.lock.set", True),
            effect("scenes.chain", "scenes.warm", True),
        ],
    },
}


def rule(text: str) -> list[Any]:
    """Parse ``MODE PATTERN [EXCEPTION...]``. With ``old`` before it, the rule is stored as up to 0.9."""
    mode, pattern, *exceptions = text.removeprefix("old ").split()
    return [[pattern], exceptions, mode, *([] if text.startswith("old ") else [DEVICES])]


def trust_with(user: dict[str, Any] | None = None, **grants: list[str]):
    trust = CLUSTER.copy()
    trust.sign(KEY, USER, "eva", user or {}, 1)
    for name, rules in grants.items():
        trust.sign(KEY, GRANT, name, {"rules": list(map(rule, rules))}, 1)
    return trust


class Person:
    """Eva, with these rules of her own, those of groups, and the fields of her `user`."""

    def __init__(self, *rules: str, user: dict | None = None, more: dict | None = None, **groups: list[str]) -> None:
        self.replica = Replica("a", session=1, random_bits=random.Random(1).getrandbits, now=NOW)
        self.policy = HouseholdPolicy(SimpleNamespace(replica=self.replica))
        self.store(HOUSE | (more or {}))
        self.trust = trust_with(user, eva=list(rules), **groups)
        self.totals = TotalsTree(self.replica.state, lambda: NOW.wall)
        self.gate = Gate(rights_of(self.trust, "eva"), "eva", self.policy, self.totals)

    def store(self, entries: dict[str, Any]) -> list[Notify]:
        self.replica.propose([Change(P(path), pack(value)) for path, value in entries.items()], NOW)
        changes = [Notify(P(path).key, self.replica.tree.at(P(path))) for path in entries]
        self.policy.update(changes)
        return changes

    def is_allowed(self, request: p.Message) -> bool:
        try:
            self.gate.check(request)
        except RequestError as error:
            self.refusal = str(error)
            return {"denied": False}[error.code]
        return True

    def writes(self, path: str, value: Any = True, **options: Any) -> bool:
        return self.is_allowed(
            p.Batch(1, (p.Op(P(path), None if value is None else pack(value), **options),), "disk", 1000)
        )

    def reads(self, path: str) -> bool:
        answers = {self.is_allowed(p.Get(1, P(path).key)) for _ in range(2)} | {self.gate.view(P(path))}
        (answer,) = answers
        return answer

    def answers(self, action: str) -> bool:
        return self.policy.may_answer(self.gate.rights, P("@.inbox.scenes.notify.1"), action)
