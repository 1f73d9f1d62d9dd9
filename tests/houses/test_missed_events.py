"""Messages and events that arrive while their agent is away."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

HOUSE = """
    hosts pi
    device bus mqtt on pi
    alarm home.leak on bus
    relay home.main on bus
    door home.garage_door.position on bus
    action home.chime on bus
    entry agent.mqtt.bus.remote {topic: remote, kind: button, dest: home.remote}
    rule home.main is locked while home.leak
    entry agent.rules.house.garage {when: home.remote, do: {home.garage_door.position: 100}}
    entry agent.rules.house.bell {when: home.bell, do: {home.chime: true}}
    agent rules house on pi
    run 10 s
    turn home.leak false
    turn home.garage_door.position 0
    run 30 s
    set home.main true
"""
BOOT = "kill {agent}\nkill node@pi\nrun 5 s\nstart node@pi\nrun 20 s"
AWAY = {"stop": "stop {agent}", "crash": "kill {agent}", "boot": BOOT}


def while_away(agent: str, how: str, step: str, seconds: int) -> str:
    return f"{AWAY[how].format(agent=agent)}\nrun 1 s\n{step}\nrun {seconds} s\nstart {agent}\nrun 30 s\n"


@pytest.mark.parametrize("how", AWAY)
@pytest.mark.parametrize("seconds", [2, 100])
def test_a_single_report_of_a_leak_shuts_the_main(how: str, seconds: int) -> None:
    story = while_away("mqtt/bus", how, "turn home.leak true", seconds)
    play(HOUSE + story + "expect home.leak = true\nexpect real home.main = false")


@pytest.mark.parametrize("how", AWAY)
@pytest.mark.parametrize(("seconds", "writes"), [(2, 1), (70, 0)])
def test_only_a_recent_press_opens_the_garage(how: str, seconds: int, writes: int) -> None:
    story = while_away("mqtt/bus", how, "send mqtt.remote 'true'", seconds)
    play(HOUSE + story + f"expect {writes} writes to home.garage_door.position")


@pytest.mark.parametrize(("how", "seconds", "writes"), [("stop", 2, 1), ("boot", 2, 1), ("stop", 70, 0)])
def test_the_rules_act_on_a_recent_event(how: str, seconds: int, writes: int) -> None:
    play(HOUSE + while_away("rules/house", how, "send home.bell 1", seconds) + f"expect {writes} writes to home.chime")


@pytest.mark.parametrize("how", AWAY)
@pytest.mark.parametrize("agent", ["mqtt/bus", "rules/house"])
def test_nothing_acts_twice(agent: str, how: str) -> None:
    presses = "send mqtt.remote 'true'\nsend home.bell 1\nrun 1 s\n"
    checks = "expect 1 write to home.chime\nexpect 1 write to home.garage_door.position"
    play(HOUSE + presses + while_away(agent, how, "", 2) + checks)


def test_a_newer_retained_message_wins() -> None:
    messages = "send mqtt.bus.online offline\nset mqtt.bus.online online"
    play(HOUSE + while_away("mqtt/bus", "stop", messages, 2) + "expect home.main is fresh")


def test_a_report_that_reaches_the_node_before_the_agent_has_reconnected() -> None:
    play(f"""{HOUSE}
        entry agent.mqtt.bus.smoke {{topic: smoke, kind: smoke, dest: home.smoke}}
        kill node@pi
        run 20 s
        start node@pi
        send mqtt.smoke 'true'
        within 20 s expect home.smoke = true
    """)


@pytest.mark.parametrize(("seconds", "writes"), [(10, 1), (95, 0)])
def test_only_a_recent_state_of_a_contact_causes_a_press(seconds: int, writes: int) -> None:
    rule = "contact home.key on bus\nrule home.chime fires at home.key\nturn home.key false\nrun 20 s\n"
    story = while_away("mqtt/bus", "stop", "press home.key", seconds)
    errors = "no errors" if writes else "error unseen at rules.house"
    play(HOUSE + rule + story + f"expect {writes} writes to home.chime\nexpect {errors}")
