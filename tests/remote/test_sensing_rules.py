"""A rule that switches no device runs beside its sensors, and ``kv plan`` names the rules that depend on a line."""

from __future__ import annotations

import pytest

from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.planning.checks import check
from kvhouse.planning.outage_costs import MAX_LINES, outage_costs

pytestmark = pytest.mark.slow

VIEW = "node: {view: [home.cabin]}"
HOUSE = """
hosts:
  north: {gpio.north: {}}
  cabin: {%s, gpio.cabin: {}, mqtt.cabin: {}}
agents:
  gpio.north: {chip: gpiochip0}
  gpio.cabin: {chip: gpiochip0}
  mqtt.cabin.plug: {adopt_device: plug, dest: home.cabin.plug}
  mqtt.house.lamp: {adopt_device: lamp, dest: home.hall.lamp}
  notify.house.phone: {webhook: "http://127.0.0.1:1/"}
values:
  home.away: {kind: switch}
  home.hall.door: {kind: open, gpio.north: {line: 1, mode: read}}
  home.hall.siren: {kind: switch, set: true, gpio.north: {line: 2, mode: write}}
  home.cabin.armed: {kind: switch}
  home.cabin.ajar: {kind: open}
  home.cabin.visited: {kind: switch}
  home.cabin.door: {kind: open, gpio.cabin: {line: 1, mode: read}}
  home.cabin.hatch: {kind: open, gpio.cabin: {line: 2, mode: read}}
  home.cabin.heater: {kind: switch, set: true, gpio.cabin: {line: 3, mode: write}}
rules:
"""
TELL = "do: {event: {home.notify: look}}"
DOWN = "while the line to cabin is down, the rule "


def planned(setting: str = VIEW, **rules: str) -> tuple[list[str], list[str]]:
    """Return the rules that run at the cabin, and the costs of an outage."""
    lines = "".join(f"  {name}: {{in: home.cabin, {rule}}}\n" for name, rule in rules.items())
    house = compile_house(merge({"house.yaml": HOUSE % setting + lines}))
    moved = sorted(str(path[3]) for path in house.entries if path[:3] == ("agent", "rules", "cabin") and path[3:])
    return moved, [line.removeprefix(DOWN) for line in outage_costs(house, check(house).survey)]


@pytest.mark.parametrize("setting", [VIEW, "node: {metered: true}", "lead: false"])
def test_an_alarm_runs_on_the_distant_host_with_its_sensor(setting: str) -> None:
    rules = {"there": f"when: door, {TELL}", "here": f"when: home.hall.door, {TELL}"}
    assert planned(setting, **rules) == (["there"], [])


def test_an_alarm_moves_with_the_lead_among_ordinary_hosts() -> None:
    assert planned("lead: true", alarm=f"when: door, {TELL}") == ([], [])


@pytest.mark.parametrize(
    "rule",
    [
        f"while: door and armed, for: 1 min, {TELL}",
        f"when: [door, hatch], {TELL}",
        f"when: home.cabin.plug.button, {TELL}",
        f"use: {{some: any open in home.cabin}}, while: some, {TELL}",
        "when: door, do: {visited: true}",
        f"enabled: false, when: door, {TELL}",
    ],
)
def test_other_rules_without_outputs_follow_their_sensors_too(rule: str) -> None:
    assert planned(alarm=rule) == (["alarm"], [])


def test_an_alarm_follows_a_value_that_is_computed_at_the_cabin() -> None:
    rules = {"alarm": f"when: ajar, {TELL}", "sum": "compute: {ajar: door or hatch}"}
    assert planned(**rules) == (["alarm", "sum"], [])


@pytest.mark.parametrize(
    "rule",
    [
        f"while: not known(door), {TELL}",
        f'at: "08:00", zone: UTC, if: door, {TELL}',
        f"when: armed, if: door, {TELL}",
        f"while: door and home.hall.door, {TELL}",
        f"use: {{some: any home.+.door}}, while: some, {TELL}",
        "when: door, do: {home.hall.siren: true}",
        "when: door, do: {home.hall.lamp: true}",
    ],
)
@pytest.mark.parametrize("setting", [VIEW, "node: {metered: true}"])
def test_a_rule_that_would_do_less_there_stays_and_its_cost_is_named(setting: str, rule: str) -> None:
    assert planned(setting, alarm=rule) == ([], ["alarm can miss changes of home.cabin.door"])


def test_rules_that_set_the_same_helper_stay_together() -> None:
    moved, costs = planned(mark="when: door, do: {visited: true}", clear="when: armed, do: {visited: false}")
    assert (moved, costs) == ([], ["mark can miss changes of home.cabin.door"])


def test_a_rule_that_the_view_keeps_at_home_gets_a_remedy_that_works() -> None:
    rule = f"when: door, if: home.away, {TELL}"
    remedy = "to let it run there, add home.away to the view of cabin"
    assert planned(alarm=rule) == ([], [f"alarm can miss changes of home.cabin.door; {remedy}"])
    assert planned("node: {view: [home.cabin, home.away]}", alarm=rule) == (["alarm"], [])


def test_costs_are_named_in_both_directions_and_behind_a_helper() -> None:
    _, costs = planned(
        "node: {metered: true}",
        both="when: home.away, do: {home.hall.siren: true, heater: true}",
        mark="when: door, do: {visited: true}",
        tell=f"when: visited, {TELL}",
    )
    assert costs == ["both may fail to set home.cabin.heater", "tell can miss changes of home.cabin.visited"]
    _, costs = planned("node: {metered: true}", warm="when: home.hall.door, do: {heater: true}")
    assert costs == ["warm can miss changes of home.hall.door"]


def test_many_costs_are_counted() -> None:
    _, costs = planned(**{f"rule{number}": f"when: armed, if: door, {TELL}" for number in range(MAX_LINES + 2)})
    assert costs[MAX_LINES:] == ["an outage of the line to cabin also affects 2 more rules or controllers"]
