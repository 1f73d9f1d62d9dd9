"""The entries of metered sites keep their meaning."""

from __future__ import annotations

import json
from datetime import datetime
from pathlib import Path

from kvagents.framework.claims.claim import Claim
from kvnode.client.metering import _view_in
from kvnode.core.change import Change
from kvnode.core.effects import Now
from kvnode.core.path import Path as TreePath
from kvnode.core.system import flagged
from kvnode.model.health import HostHealth
from tests.support.replicas import Net, enc

ENTRIES = json.loads(
    (Path(__file__).parents[1] / "fixtures/metered-1/entries.json").read_text(),
    object_hook=lambda fields: datetime.fromisoformat(fields["$time"]) if "$time" in fields else fields,
)


def test_a_claim_is_renewed_on_request() -> None:
    claim = Claim.from_value(ENTRIES["@.claims.rules.house"])
    assert (claim.lease_s, claim.on_request_s) == (1800, 30)


def test_a_health_report_has_its_interval() -> None:
    assert HostHealth.from_value(ENTRIES["@.house.health.cabin"]).every == 180


def test_a_node_record_describes_its_line() -> None:
    net = Net("hub")
    net["hub"]._write_own(Change(TreePath.parse("@.nodes.cabin"), enc(ENTRIES["@.nodes.cabin"])), Now(0, 0))
    assert flagged(net["hub"].tree, "cabin", "metered")
    assert flagged(net["hub"].tree, "cabin", "nat")
    assert [pattern.text for pattern in _view_in(ENTRIES["@.partial.boat"])] == ["home.boat.#"]
