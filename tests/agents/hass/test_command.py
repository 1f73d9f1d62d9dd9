"""``kv hass``: what it writes, lists and finds wrong."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from kvagents.hass.moving import moved
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.sources import source_of
from tests.agents.hass.house import P, source
from tests.cli.fake import FakeClient, reading

RUNNING = {"state": "running", "seen": datetime(2999, 1, 1, tzinfo=UTC), "every": 60}


@pytest.fixture
def house(fake: FakeClient) -> FakeClient:
    """A house with a thermometer, a lamp, and something whose meaning nobody said."""
    sources = {
        "home.attic.temp": source("temperature", stale_after=660),
        "home.attic.lamp": source("light", "home.set.lamp"),
        "home.attic.raw": source(None),
    }
    return fake.put(*(reading(str(source_of(P(path))), found.value()) for path, found in sources.items()))


def written(fake: FakeClient, path: str):
    found = fake.entries.get(P(path))
    return None if found is None else found.value


def test_on_and_off(kv, house):
    done = kv("hass", "on", "home.#", "garden.#", "--by", "agent")
    assert done.out.splitlines()[:2] == [
        "Home Assistant shows 2 values of 1 device as soon as the agent runs: kv agent run hass house",
        "skipped 1 value of unknown kind: home.attic.raw",
    ]
    assert written(house, "agent.hass.house") == {"pattern": ["home.#", "garden.#"], "by": "agent", "enabled": True}
    house.put(reading("@.status.agent.hass.house", RUNNING))
    assert kv("hass", "on", "--format", "json").json["running"] is True
    assert written(house, "agent.hass.house")["by"] == "agent", "what was said before holds"
    assert kv("hass", "off").code == 0
    assert written(house, "agent.hass.house")["enabled"] is False


def test_on_names_only_the_first_of_the_selected_values_without_a_kind(kv, house):
    paths = [f"shed.{letter}" for letter in "abcdefghijkl"]
    house.put(*(reading(str(source_of(P(path))), source(None).value()) for path in paths))
    assert "shed.j and 2 more, which kv hass check lists" in kv("hass", "on", "shed.#").out
    assert kv("hass", "on", "--format", "json").json["skipped"] == paths
    assert "skipped" not in kv("hass", "on", "home.attic.lamp").out


def test_off_takes_away_what_no_agent_would(kv, house):
    message = '{"cmps":{},"dev":{"ids":["kv_home.attic"],"name":"Attic"},"o":{"name":"kvnode","sw":"1"}}'
    other = '{"cmps":{},"dev":{"ids":["0x12"],"name":"Attic"},"o":{"name":"zigbee2mqtt","sw":"1"}}'
    house.put(
        reading("mqtt.homeassistant.device.kv_home_attic.config", message),
        reading("mqtt.homeassistant.device.0x12.config", other),
        reading("mqtt.kvnode.knx.house", "online"),
    )
    kv("hass", "off")
    assert [str(path) for path in house.entries if path[0] == "mqtt"] == ["mqtt.homeassistant.device.0x12.config"]


@pytest.mark.parametrize(
    ("args", "complaint"),
    [
        (("on", "home..x"), "the pattern: empty element in 'home..x'"),
        (("on", "--prefix", "a+"), "prefix: expected a topic"),
        (("expose", "home.x"), "the kind of home.x is unknown; give --kind, one of temperature, "),
        (("expose", "home.x", "--kind", "temprature"), "did you mean temperature?"),
        (("move", "home", "home.x"), "neither path may be at or below the other"),
    ],
)
def test_what_is_wrong_is_not_written(kv, house, args, complaint):
    done = kv("hass", *args)
    assert done.code == 2
    assert complaint in done.err
    assert not any(call[0] in ("set", "batch") for call in house.calls)


def test_single_values(kv, house):
    done = kv("hass", "expose", "home.mode", "--kind", "choice", "--options", "eco, comfort", "--name", "Mode")
    assert done.out == "Home Assistant shows home.mode as choice\n"
    said = {"hass": True, "kind": "choice", "name": "Mode", "options": ["eco", "comfort"]}
    assert written(house, "@.about.home.mode") == said
    assert kv("hass", "expose", "home.attic.temp").code == 0, "the agent has said what it is"
    kv("hass", "unexpose", "home.mode")
    assert written(house, "@.about.home.mode") == {**said, "hass": False}


def test_list(kv, house):
    house.put(reading("@.about.home", {"area": "House"}))
    rows = {row["path"]: row for row in kv("hass", "list", "--format", "json").json}
    assert rows["home.attic.lamp"] == {
        "path": "home.attic.lamp",
        "entity": "light",
        "name": "Lamp",
        "device": "Attic",
        "area": "House",
        "set": "home.set.lamp",
    }
    assert kv("hass", "list").out.splitlines()[0].split() == ["PATH", "ENTITY", "NAME", "DEVICE", "AREA", "SET"]


def test_check_says_what_is_missing(kv, house):
    done = kv("hass", "check", "--format", "json")
    assert done.code == 1
    assert [row["about"] for row in done.json] == ["hass/house", "broker", "home.attic.raw"]
    will = {"host": "a", "will": {"topic": "homeassistant/status", "payload": "offline"}}
    house.put(
        reading("agent.hass.house", {"pattern": "home.#"}),
        reading("@.status.agent.hass.house", RUNNING),
        reading("@.status.agent.broker.a", RUNNING),
    )
    assert [row["about"] for row in kv("hass", "check", "--format", "json").json] == [
        "Home Assistant",
        "home.attic.raw",
    ]
    house.put(reading("@.mqtt.wills.x", will), reading("@.about.home.attic.raw", {"hass": False}))
    done = kv("hass", "check")
    assert (done.code, done.out) == (0, "no problems; Home Assistant shows 2 values\n")


def test_check_advises_what_shows_a_hand_written_mqtt_value(kv, fake):
    def advice() -> str:
        rows = kv("hass", "check", "--format", "json").json
        return next((row["message"] for row in rows if row["about"] == "values"), "")

    assert kv("hass", "on").code == 0
    assert "no value of a known kind matches" in advice()
    fake.put(reading(str(source_of(P("home.plug"))), source("switch", agent="mqtt/house").value()))
    assert "hass: true" in advice()
    assert "kv hass on" not in advice()
    assert kv(*advice().rpartition("run kv ")[2].split()).code == 0
    assert advice() == ""
    kv("hass", "off")
    assert advice() == "nothing is shown: kv hass on"


def test_move_takes_along_what_was_said(kv, house):
    house.put(reading("@.about.home.attic", {"name": "Loft"}))
    assert kv("hass", "move", "home.attic", "home.loft").code == 0
    assert written(house, "@.about.home.attic") is None
    assert written(house, "@.about.home.loft") == {"name": "Loft", "id": P("home.attic")}


def test_what_moves_twice_or_back_is_still_the_same():
    said = {P("a"): {"name": "A"}, P("a.x"): {"kind": "power"}, P("c"): {"area": "C"}}

    def after(*moves: tuple[str, str]):
        now = dict(said)
        for old, new in moves:
            for path, value in moved(now, P(old), P(new)).items():
                now[Path(path[len(ABOUT) :])] = value
        return {str(path): value for path, value in now.items() if value is not ABSENT}

    assert after(("a", "b")) == {"b": {"name": "A", "id": P("a")}, "b.x": {"kind": "power"}, "c": {"area": "C"}}
    assert after(("a", "b"), ("b", "c"))["c"] == {"area": "C", "name": "A", "id": P("a")}
    assert after(("a", "b"), ("b", "a")) == {str(path): value for path, value in said.items()}
    assert after(("a.x", "b.y"))["b.y"] == {"kind": "power", "id": P("a.x")}
