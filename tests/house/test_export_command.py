"""After ``kv export``, the files have all that was made elsewhere, and the plan is empty."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from kvagents.framework.running import registry
from kvnode.testing.processes import NodeProcess
from tests.support.commands import Result, kv_here

__all__ = ["kv_here"]
pytestmark = pytest.mark.integration

Kv = Callable[..., Result]
HOUSE = """\
zone: Asia/Tokyo
values:
  home.armed: {kind: switch, name: Armed, initial: true}
  home.heating: {kind: week, unit: °C, initial: mon 07:00 18}  # stays
  home.door: {kind: open}
"""
ALARM = {"when": "home.door", "if": "home.armed", "do": {"event": {"home.siren": True}}}


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "house.yaml").write_text(HOUSE)
    return tmp_path / "house.yaml"


@pytest.fixture
def kv(file: Path, kv_here: Kv, monkeypatch: pytest.MonkeyPatch) -> Iterator[Kv]:
    def run(*words: Any, code: int = 0) -> Result:
        done = kv_here("--node", node.address, *(one if isinstance(one, str) else json.dumps(one) for one in words))
        assert done.code == code, done
        return done

    with NodeProcess("n", file.parent) as node:
        monkeypatch.chdir(file.parent)
        run("apply", "--yes")
        yield run


def exported(kv: Kv) -> str:
    kv("export")
    plan = kv("plan")
    assert plan.out + plan.err == "no changes\n"
    assert kv("export").out == "nothing to export\n"
    return "".join(file.read_text() for file in Path().glob("*.yaml"))


def test_first_values_weeks_and_the_order_of_rooms_are_exported(kv: Kv) -> None:
    kv("set", "@.about.home.helpers.guests", {"kind": "switch"})
    kv("set", "home.helpers.guests", True)
    kv("set", "home.heating", "tue 06:00 21")
    kv("set", "web.rooms", ["Hall", "Bath"])
    kv("set", "agent.notify.house.eva", {"telegram": 1})
    assert "not exported: the token or password of agent.notify.house.eva" in kv("export", "copy").err
    copied = "".join(file.read_text() for file in Path("copy").iterdir())
    for text in (copied, exported(kv)):
        assert "# stays" in text
        assert "home.helpers.guests:\n    kind: switch\n    initial: true\n" in text
        assert "tue 06:00 21" in text
        assert "web.rooms: [Hall, Bath]" in text
        assert "zone: Asia/Tokyo" in text


def test_a_channel_survives_files_that_only_imply_its_agent(kv: Kv, file: Path) -> None:
    kv("set", "agent.notify.house", {"webhook": "http://127.0.0.1/family"})
    file.write_text(HOUSE + "hosts: {house: {notify: {allow: 127.0.0.1}}}")
    kv("apply", "--yes")
    kv("apply", "--yes", "--force")
    assert "127.0.0.1/family" in exported(kv)


def test_a_deleted_helper_is_announced_and_stays_missing_until_it_is_back(kv: Kv, file: Path) -> None:
    kv("set", "agent.rules.house.alarm", ALARM)
    file.write_text(HOUSE.replace("home.armed", "home.other"))
    assert "the rule “Alarm” will lose Armed" in kv("apply", "--yes").err
    file.write_text(HOUSE)
    kv("apply", "--yes")
    assert "the rule “Alarm” will lose Armed" in kv("move", "home.armed", "home.elsewhere").err
    assert "the rule “Alarm” will lose Armed" in kv("delete", "@.about.home.armed").err
    assert "home.armed:\n    missing: true\n" in exported(kv)
    assert "home.armed" not in kv("get", "@.house", "--format", "json").json["provided"]
    kv("set", "@.about.home.armed", {"kind": "switch"})
    assert "missing" not in exported(kv)


def test_a_rule_that_the_files_place_beside_its_device_runs_only_there(kv: Kv, file: Path) -> None:
    pump = "  home.pump: {kind: switch, set: true, gpio: {chip: gpiochip0, line: relay, mode: write}}\n"
    lamp = "  home.lamp: {kind: light, set: true, mqtt: {command_topic: lamp}}\n"
    file.write_text(HOUSE + pump + lamp + "hosts: {house: {}, shed: {gpio: {}}}")
    kv("apply", "--yes")
    kv("set", "agent.rules.house.lamp", {"when": "home.door", "do": {"home.lamp": True}})
    kv("set", "agent.rules.house.pump", {"when": "home.door", "do": {"home.pump": True}})
    kv("export")
    assert kv("plan").out == "no changes\n"
    assert [rule["rule"] for rule in kv("rules", "list", "--format", "jsonl").lines] == ["house.lamp", "shed.pump"]


def test_a_pause_is_shown_in_the_zone_of_the_house(kv: Kv) -> None:
    kv("set", "agent.rules.house.alarm", ALARM)
    said = kv("rules", "pause", "alarm", "2h").out
    end = datetime.fromisoformat(kv("get", "agent.rules.house.alarm", "--format", "json").json["paused"])
    assert f"{end + timedelta(hours=9):%Y-%m-%d %H:%M}" in said


WITH_A_PLUG_IN = """\
agents:
  gpio: {chip: gpiochip0}
values:
  home.bell: {gpio: {line: 4}, kind: switch}  # at the gate
rules:
  ring: {when: home.bell, do: {home.armed: false}}
"""


@pytest.mark.parametrize(("absent", "text"), [("gpio", WITH_A_PLUG_IN), ("notify", "hosts: {house: {notify: {}}}\n")])
def test_a_missing_plug_in_is_named_and_withholds_nothing(kv: Kv, absent: str, text: str, monkeypatch) -> None:
    Path("more.yaml").write_text(text)
    kv("apply", "--yes")
    kv("set", "agent.rules.house.alarm", ALARM)
    stored = {file.name: file.read_text() for file in Path().glob("*.yaml")}
    with monkeypatch.context() as patch:
        others = {kind: entry for kind, entry in registry.known().items() if kind != absent}
        patch.setattr(registry, "known", lambda: others)
        assert f"the plug-in for the agent {absent} is not installed" in kv("export", "restored").err
        again = kv("export", "restored", "--format", "json").json
    assert (again["missing_agents"], again["file"], again["edited"]) == ([absent], None, [])
    restored = {file.name: file.read_text() for file in Path("restored").iterdir()}
    assert "alarm:" in restored.pop("exported-1.yaml")
    assert restored == stored
    assert kv("export", "restored").out == "nothing to export\n"
    kv("apply", "restored", "--yes")
    assert kv("plan", "restored").out == "no changes\n"


def test_entries_of_a_missing_plug_in_that_no_file_has_are_exported(kv: Kv) -> None:
    kv("set", "agent.boiler.house.flow", {"dest": "home.flow"})
    assert "the agent boiler is not installed" in kv("export", "restored").err
    assert "home.flow" in Path("restored/exported-1.yaml").read_text()


def test_files_that_this_host_cannot_compile_are_still_restored(kv: Kv, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvhouse.files.compiling.ZoneInfo", {}.__getitem__)  # a system without time zones
    assert "restored, but this host cannot use them yet" in kv("export", "restored", code=70).err
    assert Path("restored/house.yaml").read_text() == HOUSE
