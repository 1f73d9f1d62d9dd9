"""What an edit does to the rules, what they report afterwards, and what an export makes of it."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.framework.running.consequences import consequences
from kvagents.framework.running.edits import Consequences, Edit
from kvagents.mqtt.tree.paths import path_of
from kvagents.rules.agent import Rules
from kvhouse.planning.checks import check
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.applied import PROVIDED, RECORD, record_of
from tests.agents.mqtt.test_lifecycle import entries_for, said
from tests.house.test_exporting import house_of
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
P = Path.parse
HOUSE = house_of("""
agents:
  notify.house.phone: {webhook: "http://127.0.0.1/x"}
values:
  home.armed: {kind: switch, name: Armed, initial: true}
  home.door: {kind: open}
  home.plug: {kind: switch, name: Bath fan, area: Bath}
  home.bath_heater: {kind: switch, name: Bath heater, area: Bath}
  home.one: {kind: light, name: Ceiling, area: Bath}
  home.two: {kind: light, name: Desk, area: Study}
  home.w1: {kind: open, name: Left window, area: Bath, mqtt: {topic: left}}
  home.w2: {kind: open, name: Right window, area: Bath, mqtt: {topic: right}}
rules:
  alarm: {when: home.door, if: home.armed, do: {event: {home.notify: Burglar}}}
  arming: {when: home.two, do: {home.armed: true}}
  airing: {in: Bath, while: window, do: {fan: true, heater: false, lamp: true}}
entries:
  web.board.home: {tiles: [{path: home.two}]}
""")


def relabelled(path: str, **labels: str) -> Edit:
    entry = P(f"@.about.{path}")
    return Edit({entry: HOUSE.entries[entry] | labels})


def deleting(path: str) -> Edit:
    return Edit({}, {P(path)})


def lines(result: Consequences) -> list[str]:
    return [str(affected).partition(": the ")[2] for affected in result.affected]


@pytest.mark.parametrize(
    ("edit", "expected"),
    [
        (deleting("@.about.home.armed"), ["rule “Alarm” will lose Armed", "rule “Arming” will lose Armed"]),
        (deleting("home.two"), ["rule “Arming” will lose Desk (Study)", "dashboard “Home” will lose Desk (Study)"]),
        (deleting("agent.notify.house.phone"), ["rule “Alarm” will lose Phone"]),
        (deleting("agent.rules.house.alarm"), []),
        (relabelled("home.plug", name="Extractor"), ["rule “Airing” will lose Bath fan (Bath)"]),
        (relabelled("home.bath_heater", name="Towel rail"), []),
        (relabelled("home.w1", area="Hall"), ["rule “Airing” will lose Left window (Bath)"]),
        (relabelled("home.two", area="Bath"), ["rule “Airing” will also use Desk (Study)"]),
        (relabelled("home.armed", name="Fan", area="Bath"), ["rule “Airing” will stop"]),
    ],
)
def test_an_edit_names_what_it_affects(edit: Edit, expected: list[str]) -> None:
    assert lines(consequences(HOUSE.entries, edit)) == expected


def test_a_rule_follows_a_new_name_but_not_into_another_room() -> None:
    renamed = consequences(HOUSE.entries, relabelled("home.plug", name="Extractor"), may_follow=True)
    assert renamed.affected == []
    assert [rule["use"] for rule in renamed.following.values()] == [{"fan": "home.plug"}]
    moved = consequences(HOUSE.entries, relabelled("home.plug", area="Hall"), may_follow=True)
    assert (lines(moved), moved.following) == (["rule “Airing” will lose Bath fan (Bath)"], {})


@pytest.mark.parametrize(
    ("request_", "expected"),
    [
        ({"adopt_device": "zigbee2mqtt_0x2"}, ["Alarm"]),
        ({"adopt_device": "zigbee2mqtt_0x1", "enabled": False}, ["Alarm", "Energy"]),
    ],
    ids=["replaced by a device without an alarm", "removed"],
)
def test_the_points_that_an_agent_will_drop_count(request_: dict[str, Any], expected: list[str]) -> None:
    old = said("0x1", "Washer") | said("0x1", "Washer", "alarm", "binary_sensor")
    entries = entries_for(old) | {path_of(topic): payload for topic, payload in (old | said("0x2", "New")).items()}
    for part in ("alarm", "energy"):
        entries[P(f"agent.rules.house.{part}")] = {"when": f"home.washer.{part}", "do": {"home.seen": True}}
    edit = Edit({P("agent.mqtt.house.washer"): request_ | {"dest": "home.washer"}})
    assert [affected.name for affected in consequences(entries, edit).affected] == expected


@pytest.mark.anyio
@pytest.mark.parametrize("path", ["home.armed", "@.about.home.armed"])
async def test_a_rule_has_an_error_for_as_long_as_its_helper_is_gone(path: str) -> None:
    entries = HOUSE.entries | {RECORD: record_of(HOUSE.entries) | {PROVIDED: check(HOUSE).provided()}}
    tree = VirtualNode({str(path): value for path, value in (entries | dict.fromkeys(HOUSE.values, False)).items()})

    async def has_error() -> bool:
        await anyio.sleep(90)
        return any(tree.error(f"rules.house.alarm{key}") for key in ("", ".if"))

    before = tree.at(path)
    async with running(Rules(), tree):
        assert not await has_error()
        tree.put(path, ABSENT)
        assert await has_error()
    async with running(Rules(), tree):
        assert await has_error()
        tree.put(path, before)
        assert not await has_error()


def test_the_rules_of_a_room_may_wait_for_a_device_that_is_still_to_be_found() -> None:
    house = house_of("""
values:
  home.plug: {name: Fan, area: Living room, mqtt: {adopt_device: one}}
rules:
  airing: {in: Living room, while: fan, for: 1 h, do: {fan: false}}
""")
    (warning,) = check(house).warnings
    assert "so far" in warning


@pytest.mark.anyio
async def test_the_status_lists_the_devices_that_rules_find_by_room_and_name() -> None:
    tree = VirtualNode({str(path): value for path, value in HOUSE.entries.items() if path != P("@.about.home.w2")})
    tree.put("@.about.home.w1", {"kind": "open", "area": "Bath"})
    async with running(Rules(), tree, wait_s=90):
        status = tree.at("@.status.agent.rules.house")
        assert status["by_room"] == ["home.bath_heater", "home.one", "home.plug", "home.w1"]
        assert status["helpers"] == ["home.armed"]
        assert status["by_name"] == ["home.plug"]
        tree.put("agent.rules.house.airing", ABSENT)
        await anyio.sleep(90)
        assert "by_room" not in tree.at("@.status.agent.rules.house")
