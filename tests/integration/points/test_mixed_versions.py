"""Agents and readers of commit a67adb14 beside today's. It is built from the history, so it needs a full clone."""

from __future__ import annotations

import json
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvnode.client import Outcome, Quality, sync
from kvnode.testing.processes import NodeProcess, environment
from tests.integration.points.lamps import spawn, until
from tests.support.releases import environment_of

pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(600)]

ENTRIES = {
    "agent.gpio.house.lamp": {"line": "relay", "mode": "write", "src": "set.lamp", "state": "home.lamp"},
    "agent.gpio.house.door": {"line": "contact", "kind": "open", "dest": "home.door"},
    "agent.rules.house.lamp": {"in": "home", "when": "wish", "do": {"lamp": {"expr": "value"}}},
    "agent.rules.house.door": {"in": "home", "while": "door", "do": {"is_open": True}},
}


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    source, place = tmp_path_factory.mktemp("source"), tmp_path_factory.mktemp("a67adb14")
    archive = subprocess.run(
        ["git", "archive", "a67adb14"], cwd=Path(__file__).parents[3], stdout=subprocess.PIPE, check=True
    )
    subprocess.run(["tar", "-xC", source], input=archive.stdout, check=True)
    subprocess.run([sys.executable, "-m", "pip", "install", "-q", "--no-deps", "--target", place, source], check=True)
    return environment_of(place)


@pytest.mark.parametrize("old_kind", ["gpio", "rules"])
def test_a_rule_and_a_relay_of_different_versions(old, old_kind, chip, tmp_path):
    with ExitStack() as stack:
        before = stack.enter_context(NodeProcess("old", tmp_path, env=old))
        today = stack.enter_context(NodeProcess("new", tmp_path, peers=[before.address]))
        kv = stack.enter_context(sync.connect(today.address))
        for path, entry in ({"agent.gpio.house": {"chip": chip.name}, "home.wish": "none"} | ENTRIES).items():
            kv.set(path, entry)
        for kind in ("gpio", "rules"):
            node, env = (before, old) if kind == old_kind else (today, {})
            words = ["agent", "run", kind, "house", "--node", node.address, "--data", str(tmp_path / kind)]
            spawn(stack, sys.executable, "-m", "kvnode", *words, env=environment(env))

        def value(path):
            return getattr(kv.point(path).reading, "value", None)

        until(lambda: value("home.door"), False, "the contact")
        kv.set("set.lamp", False)  # the old agent declares an output only after its first command
        until(lambda: kv.point("home.lamp").point.source is not None, True, "the source")
        until(lambda: value("@.status.agent.rules.house") is not None, True, "the rules")
        outcome = kv.command("home.lamp", False).outcome
        assert outcome is (Outcome.SENT if old_kind == "gpio" else Outcome.DONE)
        until(lambda: (kv.send("home.wish", True), value("home.is_open"))[1], True, "rule, relay, contact and rule")
        assert kv.get("home.lamp").author == "gpio/house"

        chip.unplug()
        until(lambda: kv.point("home.door").verdict.quality, Quality.LOST, "today's reader")

        def old_reader():
            words = ["agent", "status", "gpio.house", "--values", "--format", "json", "--node", before.address]
            done = subprocess.run(
                [sys.executable, "-m", "kvnode", *words], env=environment(old), stdout=subprocess.PIPE, check=False
            )
            return '"lost"' in json.dumps(json.loads(done.stdout))

        until(old_reader, True, "the old reader")
        until(lambda: "lost" in (value("@.errors.rules.house.door") or {}).get("message", ""), True, "the rule")
