"""A cabin keeps heating after a power cut, and its alarms reach the phone at home. In virtual time."""

from __future__ import annotations

import pytest

from kvhouse.testing import generate_sites, play

pytestmark = pytest.mark.slow

VIEW = "with view home.cabin agent.gpio.pins agent.rules.house"
FROST = "{in: home.cabin, while: frost, do: {heater: true, event: {home.notify: frost}}, else: {heater: false}}"


def messages(setting: str, steps: str) -> list[str]:
    journal = play(f"""
        hosts north
        site cabin {setting}
        device phone notify on north
        inbox home.notify on phone {{errors: false}}
        device pins gpio on cabin
        contact home.cabin.frost on pins
        relay home.cabin.heater on pins
        entry agent.rules.house.frost {FROST}
        agent rules house on cabin
        run 15 s
        expect no errors
        {steps}
    """)
    return [write.value for write in journal.channels["home.notify"].writes]


@pytest.mark.parametrize("setting", ["metered", f"metered {VIEW}", "by serial line to north"])
def test_an_alarm_outlasts_the_line_and_the_power_and_arrives_once_with_its_time(setting: str) -> None:
    steps = """
        listen to home.notify
        cut cabin
        turn home.cabin.frost true
        within 5 s expect real home.cabin.heater = true
        run 3 s
        power off cabin
        run 70 s
        mend
        run 40 s
        expect events at home.notify = []
        restart notify/phone
        run 10 s
    """
    assert messages(setting, steps) == ["frost (01 Mar 12:00 UTC)"]


def test_a_message_from_a_host_without_a_date_does_not_expire() -> None:
    steps = """
        cut cabin loudly
        power off cabin
        clock of cabin is 1970-01-01
        power on cabin
        run 5 s
        send home.notify leak on cabin
        heal
        run 30 s
    """
    assert messages("metered", steps) == ["leak"]


def test_a_flood_during_an_outage_keeps_the_alarm_and_the_newest_messages() -> None:
    flood = "\n".join(f"send home.notify note{number} on cabin" for number in range(120))
    steps = f"""
        cut cabin loudly
        send home.notify {{message: fire, priority: urgent}} on cabin
        {flood}
        run 2 s
        heal
        run 30 s
    """
    lines = "\n".join(messages(VIEW, steps)).splitlines()
    assert sorted(lines) == sorted(["fire", *(f"note{number}" for number in range(21, 120))])


def test_the_messages_of_a_trial_are_not_sent_afterwards() -> None:
    steps = """
        trial starts
        run 3 s
        send home.notify early on cabin
        run 3 s
        restart node@north
        run 5 s
        trial ends
        run 5 s
        send home.notify later on cabin
        run 5 s
    """
    assert messages("metered", steps) == ["later"]


def test_a_power_cut_on_a_view_is_not_a_manual_change() -> None:
    play("""
        hosts north
        site cabin metered with view home.cabin agent.mqtt.plug
        device plug mqtt on cabin
        relay home.cabin.heater on plug
        entry home.cabin.frost true
        entry agent.rules.house.frost {in: home.cabin, while: frost, do: {heater: true}, else: {heater: false}}
        agent rules house on north
        run 30 s
        expect real home.cabin.heater = true
        expect no errors
        power off cabin plug
        run 5 s
        power on cabin plug
        expect real home.cabin.heater = false
        within 40 s expect real home.cabin.heater = true
        run 20 s
        turn home.cabin.heater false
        run 30 s
        expect real home.cabin.heater = false
    """)


@pytest.mark.parametrize(
    ("view", "lacked"), [("home.cabin", "agent.rules.house"), ("home.cabin agent.rules.house", "home.away")]
)
def test_an_agent_that_lacks_a_path_has_an_error_at_home_until_it_stops(view: str, lacked: str) -> None:
    journal = play(f"""
        hosts north
        site cabin with view {view}
        entry home.away false
        entry agent.rules.house.away {{when: home.away, do: {{event: {{home.notify: away}}}}}}
        agent rules house on cabin
        try set home.typo 1 on cabin
        run 15 s
        look
        stop rules/house
        run 5 s
        look
    """)
    during, after = journal.looks
    error = during.errors["node.cabin.outside_view"]
    assert error.startswith(f"outside_view: the view of cabin lacks {lacked} for rules/house; widen")
    assert during.findings
    assert "node.cabin.outside_view" not in after.errors


@pytest.mark.proof
@pytest.mark.parametrize("seed", range(1, 19))
def test_the_laws_hold_at_a_remote_site(seed: int) -> None:
    assert play(generate_sites.generate(seed), seed=seed).looks
