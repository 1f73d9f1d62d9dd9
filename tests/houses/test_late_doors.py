"""However a rule asks whether the car has come, the garage opens for an arrival only while that is recent."""

from __future__ import annotations

import anyio
import pytest

from kvagents.framework.tree.reporter import Reporter
from kvhouse.testing import play

pytestmark = pytest.mark.slow

OPEN = "{garage: 100}"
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
        turn home.garage 0
        run 25 s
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


@pytest.mark.parametrize("rule", RULES)
@pytest.mark.parametrize("outage", ["power off pi; power on pi", "cut box; heal"])
def test_an_arrival_that_is_first_reported_after_an_outage_opens_no_door(rule: str, outage: str) -> None:
    begin, end = outage.split("; ")
    play(f"""
        {house_with_rule(rule)}
        {begin}
        run 1 s
        turn home.car true
        run 100 s
        {end}
        within 90 s expect home.car = true
        run 12 s
        expect 0 writes to home.garage
        expect error {"not_moved" if "else" not in rule and rule.startswith("while") else "missed"} at rules.house
    """)


@pytest.mark.parametrize("slower", ["pi", "standby"])
def test_a_contact_from_before_a_blackout_is_not_trusted_if_one_host_starts_its_driver_later(
    slower: str, monkeypatch
) -> None:
    load = Reporter.load

    async def load_on_a_small_machine(reporter: Reporter, **options) -> None:
        await anyio.sleep(1)
        await load(reporter, **options)

    monkeypatch.setattr(Reporter, "load", load_on_a_small_machine)
    quicker = "standby" if slower == "pi" else "pi"
    play(f"""
        hosts pi standby
        device bus mqtt on pi
        door home.garage.position on bus {{contacts: 1}}
        agent mqtt bus on standby
        entry agent.rules.house.night {{when: home.night, do: {{home.garage.position: 0}}}}
        agent rules house on pi
        agent rules house on standby
        run 30 s
        bus sleeps
        power off pi standby
        turn home.garage.position 0
        run 100 s
        power on pi standby
        kill mqtt/bus@pi
        kill mqtt/bus@standby
        run 70 s
        start mqtt/bus@{quicker}
        run 0.5 s
        start mqtt/bus@{slower}
        run 40 s
        send home.night true
        run 30 s
        expect real home.garage.position = 0
    """)


@pytest.mark.parametrize(("before", "wanted"), [(100, 0), (0, 100)])
@pytest.mark.parametrize(
    "rule",
    [
        "while: car, for: 3 min, do: MOVE",
        "when: [{becomes: car, for: 3 min}], do: MOVE",
        "while: not car, linger: 3 min, do: {away: true}, else: MOVE",
    ],
)
def test_a_rules_own_delay_does_not_make_a_door_late(rule: str, before: int, wanted: int) -> None:
    play(f"""
        {house_with_rule(rule.replace("MOVE", f"{{garage: {wanted}}}"))}
        turn home.garage {before}
        run 25 s
        turn home.car true
        run 178 s
        expect 0 writes to home.garage
        run 4 s
        expect 1 writes to home.garage
        expect no errors
    """)


def test_an_arrival_after_a_quiet_time_starts_a_rule_that_something_else_ends() -> None:
    play(f"""
        {house_with_rule(f"while: car, until: not go, do: {OPEN}")}
        run 5 min
        turn home.car true
        within 10 s expect 1 write to home.garage
    """)


def garage(rule: str) -> str:
    """The car's sensor is an MQTT device of its own."""
    return f"""
        hosts pi
        device bus mqtt on pi
        door home.garage on bus
        device tag mqtt on pi
        contact home.car on tag
        contact home.bell on bus
        entry agent.rules.house.open {{in: home, zone: UTC, {rule}, do: {OPEN}}}
        agent rules house on pi
        turn home.garage 0
        run 25 s
    """


@pytest.mark.parametrize("cause", ["while: car and hour > 6", "when: car, if: value"])
@pytest.mark.parametrize(("stale", "writes"), [("end", 0), ("expected", 1)])
def test_a_sensor_that_travels_in_the_car_needs_its_attribute(cause: str, stale: str, writes: int) -> None:
    play(f"""
        {garage(f"{cause}, stale: {stale}")}
        cut tag
        run 3 min
        turn home.car true
        heal
        within 30 s expect home.car = true
        run 2 s
        expect {writes} writes to home.garage
    """)


def test_a_sensor_in_the_car_opens_nothing_after_a_blackout() -> None:
    play(f"""
        {garage("while: car, stale: expected")}
        power off pi
        turn home.car true
        run 1 h
        power on pi
        run 60 s
        expect home.car = true
        expect 0 writes to home.garage
    """)


@pytest.mark.parametrize(("after", "writes"), [("3 min", 0), ("11 min", 1)])
def test_the_first_report_of_a_sleeping_sensor_may_be_old_news(after: str, writes: int) -> None:
    play(f"""
        {garage("while: car")}
        tag sleeps
        power off pi
        run 3 h
        power on pi
        run {after}
        expect home.car is fresh
        turn home.car true
        run 2 s
        expect {writes} writes to home.garage
    """)


@pytest.mark.parametrize("program", ["rules/house", "mqtt/tag"])
def test_an_arrival_during_a_short_restart_opens_the_door(program: str) -> None:
    play(f"""
        {garage("while: car")}
        tag sleeps
        stop {program}
        turn home.car true
        run 10 s
        start {program}
        within 15 s expect 1 write to home.garage
    """)


def test_a_recent_cause_opens_the_door_although_another_sensor_has_long_been_lost() -> None:
    play(f"""
        {garage("while: (car or bell) and hour > 6")}
        cut tag
        run 5 min
        turn home.bell true
        within 2 s expect 1 write to home.garage
    """)


def test_an_arrival_while_the_host_was_suspended_opens_no_door() -> None:
    play(f"""
        {house_with_rule(RULES[0])}
        suspend pi
        turn home.car true
        run 100 s
        wake pi
        within 60 s expect home.car = true
        run 2 s
        expect 0 writes to home.garage
    """)
