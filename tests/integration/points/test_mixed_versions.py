"""Agents and readers of commit a67adb14 beside today's."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from contextlib import ExitStack

import pytest

from kvnode.client import Outcome, Quality, Refused, sync
from kvnode.testing.processes import NodeProcess, environment
from tests.integration.points.lamps import spawn, until
from tests.support.history import built_wheel
from tests.support.releases import environment_of

pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(600), pytest.mark.needs("git:history")]

ENTRIES = {
    "agent.knx.house.lamp": {
        "address": "1/0/1",
        "state_address": "1/1/1",
        "dpt": "1.001",
        "dest": "home.lamp",
        "src": "set.lamp",
    },
    "agent.rules.house.lamp": {"in": "home", "when": "wish", "do": {"lamp": {"expr": "value"}}},
    "agent.rules.house.watch": {"in": "home", "while": "lamp", "do": {"is_lit": True}},
}


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    place = tmp_path_factory.mktemp("a67adb14")
    shutil.unpack_archive(built_wheel("a67adb14"), place, "zip")
    return environment_of(place)


@pytest.mark.parametrize("old_kind", ["knx", "rules"])
def test_a_rule_and_a_lamp_of_different_versions(old, old_kind, tmp_path):
    with ExitStack() as stack:
        simulator = [sys.executable, "-m", "kvagents.knx.simulated", "--port", "0"]
        bus = spawn(stack, *simulator, env=environment(), stdout=subprocess.PIPE, text=True)
        gateway = bus.stdout.readline().split()[-1]
        before = stack.enter_context(NodeProcess("old", tmp_path, env=old))
        today = stack.enter_context(NodeProcess("new", tmp_path, peers=[before.address]))
        kv = stack.enter_context(sync.connect(today.address))
        for path, entry in ({"agent.knx.house": {"host": gateway}, "home.wish": "none"} | ENTRIES).items():
            kv.set(path, entry)

        def start(kind):
            node, env = (before, old) if kind == old_kind else (today, {})
            words = ["agent", "run", kind, "house", "--node", node.address, "--data", str(tmp_path / kind)]
            spawn(stack, sys.executable, "-m", "kvnode", *words, env=environment(env))

        def value(path):
            return getattr(kv.point(path).reading, "value", None)

        start("knx")
        until(lambda: value("home.lamp"), False, "the lamp")
        until(lambda: kv.point("home.lamp").point.source is not None, True, "the source")
        start("rules")  # until they have seen a new declaration, they would overwrite the lamp's reading
        until(lambda: value("@.status.agent.rules.house") is not None, True, "the rules")
        outcome = kv.command("home.lamp", False).outcome
        assert outcome is (Outcome.SENT if old_kind == "knx" else Outcome.DONE)
        until(lambda: value("home.is_lit") or kv.send("home.wish", True), True, "rule, lamp and rule")
        assert kv.get("home.lamp").author == "knx/house"

        if old_kind == "knx":
            with pytest.raises(Refused, match="too old for holds"):
                kv.hold("home.lamp", False, 60)
            kv.set(
                "agent.rules.house.dark",
                {"in": "home", "while": "lamp", "until": "false", "level": "safety", "do": {"lamp": False}},
            )
            until(lambda: value("home.lamp"), False, "a safety rule's plain command")
            until(lambda: (value("@.errors.rules.house.dark") or {}).get("code"), "not_held", "its error")
        else:
            assert kv.hold("home.lamp", False, 60).outcome is Outcome.DONE
            until(
                lambda: (kv.send("home.wish", True), kv.point("home.lamp").result.outcome)[1],
                "overruled",
                "the old rule",
            )
            assert value("home.lamp") is False

        bus.kill()
        until(lambda: kv.point("home.lamp").verdict.quality, Quality.LOST, "today's reader")

        def old_reader():
            words = ["agent", "status", "knx.house", "--values", "--format", "json", "--node", before.address]
            done = subprocess.run(
                [sys.executable, "-m", "kvnode", *words], env=environment(old), stdout=subprocess.PIPE, check=False
            )
            return '"lost"' in json.dumps(json.loads(done.stdout))

        until(old_reader, True, "the old reader")
        until(lambda: "home.lamp is lost" in today.kv("rules", "trace", "watch").stdout, True, "the rule")
