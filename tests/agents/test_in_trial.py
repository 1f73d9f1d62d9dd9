"""The writes that do not go through an output are held back in a trial too."""

from __future__ import annotations

from typing import Any

from kvagents.framework import Config
from kvagents.framework.running import registry
from kvagents.framework.running.planned import Planned, planned
from kvnode.core.path import Path
from kvnode.model.trial import HouseTrial


def plan(kind: str, entry: dict[str, Any], *live: str) -> Planned[Any]:
    root = Path(("agent", kind, "house"))
    trial = HouseTrial(True, frozenset(map(Path.parse, live)))
    result = planned(registry.load(kind), Config(root, {root / "it": entry}), trial)
    assert result.plan.problems == ()
    return result


def test_a_heartbeat_starts_with_the_hand_over_of_its_device():
    wallbox = {"host": "127.0.0.1", "device": "mennekes-amtron-compact", "dest": "home.wallbox", "src": True}
    assert list(map(str, plan("modbus", wallbox).not_started)) == ["agent.modbus.house.it.upkeep"]
    assert not plan("modbus", wallbox, "home.wallbox").not_started


def test_knx_answers_reads_only_after_the_hand_over():
    point = {"host": "127.0.0.1", "address": "1/0/1", "dpt": "1.001", "src": "home.night", "respond": True}
    assert [spec.respond for spec in plan("knx", point).plan.bindings.values()] == [False]
    assert [spec.respond for spec in plan("knx", point, "home.night").plan.bindings.values()] == [True]


def test_a_job_runs_only_after_the_hand_over():
    job = {"program": "backup", "interval": "1d"}
    assert not plan("job", job).plan.bindings
    assert plan("job", job, "agent.job.house").plan.bindings


def test_a_bridge_leaves_its_client_id_to_the_old_broker_until_it_is_handed_over():
    bridge = {"bridge": "127.0.0.1:1883", "client_id": "mosquitto.cloud", "topics": ["# both 1"]}
    place = Path.parse("agent.mqtt.house.it")
    assert plan("mqtt", bridge).plan.bindings[place].client_id == "kvnode-house-it"
    assert plan("mqtt", bridge, str(place)).plan.bindings[place].client_id == "mosquitto.cloud"
