"""A dump that has no declarations is loaded, and the real agents then move nothing because of it."""

from __future__ import annotations

import pytest

from kvnode.client import Outcome, Quality
from tests.integration.points.lamps import until
from tests.integration.points.test_ways_to_command import house, kv_here

__all__ = ["house", "kv_here"]
pytestmark = pytest.mark.integration


def load_again(house, tmp_path, values, change):
    for path, value in values.items():
        house.client.set(path, value, raw=True)
    (tmp_path / "saved").write_text(house.kv("dump", "home").out)
    change()
    assert house.kv("load", str(tmp_path / "saved")).code == 0


def test_an_agent_that_starts_later_takes_no_command_from_it(house, tmp_path):
    load_again(house, tmp_path, {"home.lamp.set": True}, lambda: house.client.delete_tree("home"))
    house.start("agent", "run", "gpio", "house")
    house.rates("home.door", Quality.FRESH)
    assert house.client.command("home.valve", 50).outcome is Outcome.DONE
    assert house.client.get("home.door").value is False  # the lamp's relay is wired to this contact
    assert house.client.point("home.lamp").result.outcome is not Outcome.DONE


def test_a_loaded_helper_makes_no_rule_unlock(house, tmp_path):
    house.client.set(
        "agent.gpio.house.lamp", {"line": "relay", "mode": "write", "kind": "lock", "state": "home.lock", "src": True}
    )
    house.client.set("home.guest", False)
    house.client.set("agent.rules.house.open", {"while": "home.guest", "do": {"home.lock": False, "home.valve": 50}})
    house.start("agent", "run", "gpio", "house")
    house.rates("home.door", Quality.FRESH)
    assert house.client.command("home.lock", True).outcome is Outcome.DONE
    house.client.set("home.guest", True)
    (tmp_path / "saved").write_text(house.kv("dump", "home").out)
    house.client.set("home.guest", False)
    house.start("agent", "run", "rules", "house")
    until(lambda: "open" in house.kv("list", "@.rules").out, True, "the state of the rule")
    assert house.kv("load", str(tmp_path / "saved")).code == 0
    house.waits("home.valve", 50)
    assert house.client.get("home.lock.set").value is True
