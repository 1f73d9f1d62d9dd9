"""A view brings what its agents need, and a house refuses what cannot work on one."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path as FilePath

import pytest

from kvhouse.host.hosts import Options
from kvhouse.planning.roster import placement
from kvhouse.testing.files import checked_house
from kvnode.core.path import Path, Pattern
from kvnode.data.system.entry_points import declared_kinds
from kvnode.data.system.kind_files import kinds_to_preload
from kvnode.model.roles import Role
from kvnode.node.config.view import expand_view

HOUSE = """
hosts:
  north: {}
  cabin: {node: {peer: "127.0.0.1:1", view: [home.cabin]}, gpio: {}}
agents:
  gpio: {chip: gpiochip0}
  notify.house.phone: {webhook: "http://127.0.0.1:1/"}
values:
  home.leak: {kind: problem}
  home.cabin.frost: {kind: problem, gpio: {line: 1, mode: read}}
  home.cabin.heater: {kind: switch, set: true, gpio: {line: 2, mode: write}}
rules:
  leak: {while: home.leak, do: {event: {home.notify: leak}}}
  frost: {in: home.cabin, while: frost, do: {heater: true, event: {home.notify: frost}}, else: {heater: false}}
"""
PLUG_IN = """
from kvagents.framework import AgentKind

class Boiler(AgentKind):
    may_read = ("tariffs.#",)
    may_write = ("@.boilers.{name}.#",)
"""


def holds(view: tuple[Pattern, ...], path: str) -> bool:
    return any(pattern.matches(Path.parse(path)) for pattern in view)


@pytest.mark.slow
def test_each_kind_brings_the_entries_that_it_declares() -> None:
    for kind in declared_kinds():
        view = expand_view("cabin", [f"agent.{kind.kind}.own"])
        for text in (*kind.may_write, *kind.reads):
            if not text.startswith(("@.sources", "@.about", "@.inbox")):  # these come with the values
                assert holds(view, text.format(name="own").replace("#", "any")), (kind.kind, text)
        assert holds(view, "@.status.agent.knx.house") == (kind.role is not Role.DRIVER), kind.kind


@pytest.mark.slow
def test_the_view_of_built_in_kinds_needs_no_import_of_them() -> None:
    script = "import sys; from kvnode.node.config.view import expand_view as e; e('a', ['agent']); print(*sys.modules)"
    assert "kvagents" not in subprocess.check_output([sys.executable, "-c", script], text=True).split()


@pytest.fixture
def plug_in(tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch) -> Iterator[FilePath]:
    """Install the kind ``boiler``, and yield the folder of its package."""
    for name, text in {
        "boiler-1.dist-info/METADATA": "Name: boiler\nVersion: 1\n",
        "boiler-1.dist-info/entry_points.txt": "[kvnode.agents]\nboiler = boiler_agent:Boiler\n",
        "boiler_agent/__init__.py": PLUG_IN,
    }.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    yield tmp_path / "boiler_agent"
    sys.modules.pop("boiler_agent", None)


def test_a_plug_in_brings_what_its_class_declares_and_keeps_it_without_its_library(plug_in: FilePath) -> None:
    view = expand_view("cabin", ["agent.boiler.own"])
    assert all(holds(view, path) for path in ("@.boilers.own.flame", "tariffs.gas", "@.status.agent.knx.house"))
    assert not holds(view, "@.boilers.other.flame")
    assert kinds_to_preload({"boiler"}) == []
    del sys.modules["boiler_agent"]
    (plug_in / "__init__.py").write_text("import a_missing_library")
    assert set(expand_view("cabin", ["agent.boiler.own"], [pattern.text for pattern in view])) == set(view)


def test_the_file_of_a_plug_in_is_read_without_an_import(plug_in: FilePath) -> None:
    (plug_in / "kind.toml").write_text('[boiler]\nview = ["@.boilers.{name}.#"]\npreload = true\n')
    view = expand_view("cabin", ["agent.boiler.own"])
    assert holds(view, "@.boilers.own.flame")
    assert not holds(view, "tariffs.gas")
    assert kinds_to_preload({"boiler", "gpio", "knx"}) == ["knx"]
    assert "boiler_agent" not in sys.modules


def test_a_mistake_in_that_file_is_named_and_the_class_counts(plug_in: FilePath, caplog) -> None:
    (plug_in / "kind.toml").write_text("[boiler]\nveiw = []\n")
    assert holds(expand_view("cabin", ["agent.boiler.own"]), "tariffs.gas")
    assert "kind.toml is ignored: Object contains unknown field `veiw`" in caplog.text


def test_topics_bring_their_metadata_and_keep_other_topics_out() -> None:
    view = expand_view("cabin", ["agent.mqtt.cabin", "mqtt.plug"])
    assert holds(view, "@.mqtt.retained.plug.state")
    assert holds(view, "@.mqtt.wills.plug")
    assert not holds(view, "mqtt.zigbee2mqtt.lamp")


def test_the_entries_of_an_agent_that_has_left_stay_in_the_view() -> None:
    before = expand_view("cabin", ["home.cabin", "home.boat", "agent.rules.cabin"])
    after = expand_view("cabin", ["home.cabin"], [pattern.text for pattern in before])
    assert {pattern.text for pattern in set(before) - set(after)} == {"home.boat.#"}


@pytest.mark.slow
@pytest.mark.parametrize("setting", ["view: [home.cabin]}", "metered: true}, lead: false"])
def test_a_remote_host_gets_only_the_rules_of_its_own_devices(setting: str) -> None:
    house = checked_house({"house.yaml": HOUSE.replace("view: [home.cabin]}", setting)}, {})
    assert placement(house) == {"north": ["notify/house", "rules/house"], "cabin": ["gpio/house", "rules/cabin"]}
    assert Path.parse("agent.rules.house.leak") in house.entries


@pytest.mark.slow
def test_a_house_adds_a_hosts_agents_and_reports_to_its_view() -> None:
    house = checked_house({"house.yaml": HOUSE}, {})
    view = expand_view("cabin", Options.of(house, house.hosts["cabin"]).servers["node"]["view"])
    for path in ("@.house", "@.house.health.cabin", "@.rules.cabin.frost", "@.status.agent.broker.cabin"):
        assert holds(view, path)
    assert not holds(view, "@.house.health.north")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "refusal"),
    [
        ("while: frost", "while: frost or home.leak", "frost: this runs on cabin, whose view lacks home.leak; add"),
        ("gpio: {}", "gpio: {}, lead: prefer", "a host with a view cannot lead"),
    ],
)
def test_what_cannot_work_on_a_view_is_refused_in_one_line(old: str, new: str, refusal: str) -> None:
    with pytest.raises(ValueError, match=refusal) as caught:
        checked_house({"house.yaml": HOUSE.replace(old, new)}, {})
    assert "\n" not in str(caught.value)
