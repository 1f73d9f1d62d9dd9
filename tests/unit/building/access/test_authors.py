"""A node records an author only if it does not pose as someone else."""

from __future__ import annotations

import pytest

from kvnode.building.access.agent_rights import agent_rules
from kvnode.building.access.authors import signed
from kvnode.cli.trust.admission import new_cluster
from kvnode.model.holds import is_automatic
from kvnode.security.rights import rights_of

KEY, TRUST = new_cluster(bytes(16))
for number, (user, agent) in enumerate(
    {"eva": None, "rules-house": "rules", "job-house": "job", "knx-house": "knx"}.items()
):
    TRUST.sign(KEY, "user", user, {"groups": []}, number)
    TRUST.sign(KEY, "grant", user, {"rules": agent_rules(agent, "house") if agent else []}, number)
for user in ("owner", "broker"):
    TRUST.sign(KEY, "user", user, {"operator": True}, 9)


@pytest.mark.parametrize(
    ("user", "claimed", "recorded"),
    [
        ("eva", "kv", "kv"),
        ("eva", "backup/nightly", "backup/nightly"),
        ("eva", "eva [hold 60]", "eva [hold 60]"),
        ("eva", "owner [hold 60]", "eva [hold 60]"),
        ("eva", " Owner's phone", "eva"),
        ("eva", "mqtt/owner", "eva"),
        ("eva", "device", "eva"),
        ("eva", "rules/other.night", "eva"),
        ("eva", "knx/house", "eva"),
        ("owner", "eva", "owner"),
        ("broker", "mqtt/eva", "mqtt/eva"),
        ("rules-house", "rules/house.eva [wish]", "rules/house.eva [wish]"),
        ("knx-house", "rules/house.night", "knx-house"),
        ("job-house", "kv [hold 60]", "kv [program] [hold 60]"),
        ("job-house", "owner", "job-house [program]"),
    ],
)
def test_the_recorded_author(user: str, claimed: str, recorded: str) -> None:
    assert signed(claimed, user, rights_of(TRUST, user), TRUST) == recorded
    assert is_automatic(recorded) == (user in ("rules-house", "job-house"))
