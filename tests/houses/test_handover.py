"""Rules that start while their sensor is away give it the usual time to return."""

from __future__ import annotations

import pytest

from kvagents.rules.model.running import Running
from kvhouse.testing import play, twin

HOUSE = """
hosts attic cellar
router
address
device plug mqtt on attic
relay home.lamp on plug
relay home.fan on plug
alarm home.wet on plug {available: plug/online}
entry agent.rules.house.light {while: home.wet, do: {home.lamp: true}, else: {home.lamp: false}}
entry agent.rules.house.air {while: home.wet, do: {home.fan: true}, else: {home.fan: false}}
agent rules house on attic cellar
agent mqtt plug on cellar
run 20 s
turn home.wet true
run 20 s
turn home.lamp false
run 60 s
"""
HANDOVERS = {
    "chosen": "slow rules/house@cellar by 200 ms\nentry @.lead.chosen cellar",
    "stopped": "slow mqtt/plug@cellar by 200 ms\nshut down attic",
    "all-restarted": "shut down cellar\nshut down attic\nrun 3 min\nstart node@attic\nstart rules/house@attic\n"
    "run 15 s\nmend",
}


@pytest.mark.slow
@pytest.mark.parametrize("handover", HANDOVERS)
def test_no_device_gets_a_command(handover: str) -> None:
    play(f"{HOUSE}{HANDOVERS[handover]}\nrun 70 s\nexpect 1 write to home.lamp\nexpect 1 write to home.fan")


@pytest.mark.slow
def test_a_sensor_that_was_lost_while_no_rules_ran_gets_only_the_rest_of_its_minute() -> None:
    play(f"""{HOUSE}
        stop rules/house@cellar
        stop rules/house@attic
        change agent.mqtt.plug.home_wet {{available: probe/online}}
        entry mqtt.probe.online offline
        run 40 s
        start rules/house@attic
        run 15 s
        expect real home.fan = true
        within 10 s expect real home.fan = false
    """)


@pytest.mark.proof
@pytest.mark.parametrize("fault", ["handed-over", "lead-restarted"])
def test_the_twin_notices_a_grace_that_counts_from_the_reading(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    one_host = HOUSE.replace("agent mqtt plug on cellar\n", "").replace(" cellar", "")
    story = twin.Story.parse(one_host.replace("run 20 s\n", "run 20 s\nturn home.wet false\nrun 20 s\n", 1))
    assert not list(twin.findings(story, [fault]))
    monkeypatch.setattr(Running, "inputs_lost_at", Running.condition_changed_at)
    assert list(twin.findings(story, [fault]))
