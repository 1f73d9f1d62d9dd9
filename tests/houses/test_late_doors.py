"""However a rule asks whether the car has come, the garage opens for an arrival only while that is recent."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

OPEN = "{garage: 0}"
RULES = [
    f"while: car, do: {OPEN}",
    f"while: car, for: 5 s, do: {OPEN}",
    f"while: car and hour > 6, do: {OPEN}",
    f"while: car and hour > 6, for: 5 s, do: {OPEN}",
    f"while: car, do: [5 s, {OPEN}]",
    f"while: not car, linger: 5 s, do: {{away: true}}, else: {OPEN}",
    f"while: go and not car, until: car, do: {{away: true}}, else: {OPEN}",
    f"when: car, if: value, do: {OPEN}",
    f"when: [{{becomes: car}}], do: {OPEN}",
    f"when: [{{becomes: car, for: 5 s}}], do: {OPEN}",
    f"when: [{{becomes: car and hour > 6, for: 5 s}}], do: {OPEN}",
    f"when: go, do: [until car, {OPEN}]",
    f"when: go, do: [1 h or until car, {OPEN}]",
    f"while: arrived, do: {OPEN}",
    f"when: arrived, if: value, do: {OPEN}",
    f"while: flag, do: {OPEN}",
    f"when: news, do: {OPEN}",
]


def house_with_rule(rule: str, hosts: tuple[str, ...] = ("pi",)) -> str:
    """The rules run on the first host, and the car's sensor is on the last."""
    return f"""
        hosts {" ".join(hosts)}
        device bus mqtt on pi
        door home.garage on bus
        device box modbus on {hosts[-1]}
        contact home.car on box
        entry home.go false
        entry agent.rules.house.arrival {{in: home, compute: {{arrived: car and go}}}}
        entry home.flag false
        entry agent.rules.house.tell {{in: home, while: arrived, do: {{flag: true, event: {{home.news: here}}}}}}
        entry agent.rules.house.open {{in: home, zone: UTC, {rule}}}
        agent rules house on pi
        run 16 s
        set home.go true
        run 2 s
    """


@pytest.mark.parametrize("rule", RULES)
def test_an_old_arrival_opens_no_door(rule: str) -> None:
    play(f"""
        {house_with_rule(rule)}
        stop rules/house
        turn home.car true
        run 90 s
        start rules/house
        run 20 s
        expect 0 writes to home.garage
    """)


@pytest.mark.parametrize("rule", RULES)
def test_an_arrival_after_a_restart_opens_the_door(rule: str) -> None:
    play(f"""
        {house_with_rule(rule)}
        stop rules/house
        run 90 s
        start rules/house
        run 5 s
        turn home.car true
        run 10 s
        expect 1 writes to home.garage
    """)


@pytest.mark.parametrize("rule", RULES)
def test_an_old_arrival_beyond_a_split_opens_no_door(rule: str) -> None:
    play(f"""
        {house_with_rule(rule, ("pi", "shed"))}
        split off shed box
        run 1 s
        turn home.car true
        run 100 s
        heal
        run 15 s
        expect home.car = true on pi
        expect 0 writes to home.garage
    """)
