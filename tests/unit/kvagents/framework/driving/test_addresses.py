"""Stored records say whether they are those of the present device."""

import pytest

from kvagents.framework import Config
from kvagents.framework.driving.addresses import Addresses
from kvagents.framework.running.planned import planned
from kvagents.mqtt.agent import Mqtt
from kvnode.core.path import Path
from kvnode.model.holds import Decision
from tests.unit.test_house_entries import values_in

ROOT = Path.parse("agent.mqtt.house")


@pytest.mark.parametrize(
    ("file", "topic", "is_replaced", "lost"),
    [
        ("addresses.jsonl", "left/set", False, "attic:7"),
        ("addresses.jsonl", "right/set", True, "attic:7"),
        ("safety-due.jsonl", "right/set", False, None),
    ],
    ids=["same address", "another address", "record of 0.8.0"],
)
def test_a_stored_record(file: str, topic: str, is_replaced: bool, lost: str | None) -> None:
    [record] = values_in(file).values()
    entry = {"command_topic": topic, "state": "home.plug", "src": True}
    [(output, address)] = planned(Mqtt(), Config(ROOT, {ROOT / "plug": entry})).addresses
    addresses = Addresses()
    addresses.recall(output.src, record)
    addresses.plan([(output, address)])
    assert [addresses.start(output), addresses.start(output)] == [is_replaced, False]
    assert Decision.from_record(record).lost == lost
