"""The server's share of a tile: its icon, its timer, and whether a device gets one at all."""

from datetime import UTC, datetime
from importlib.resources import files
from pathlib import Path as FilePath
from xml.etree import ElementTree

import pytest
import yaml

from kvagents.rules.model.state import PendingSteps
from kvagents.rules.runtime.outline import timers_of
from kvagents.web.descriptions import device_row
from kvagents.web.icons import OFFERED, icon_names, icon_of, picture
from kvagents.web.outline import Outline
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from kvnode.model.device_model import find_devices
from kvnode.model.points import Points
from kvnode.security.rights import Visit, visit_of
from tests.agents.rules.house import ROOT, plan

DUE = datetime(2027, 1, 15, 8, tzinfo=UTC)


def points_of(entries):
    points = Points()
    for path, value in entries.items():
        points.take(Path.parse(path), value)
    return points


@pytest.mark.parametrize(
    ("kind", "name", "icon"),
    [
        ("switch", "Bath fan", "fan"),
        ("switch", "Gefriertruhe", "snowflake"),
        ("switch", "TV plug", "tv"),
        ("switch", "Boiler", "flame"),
        ("switch", "Sirene", "siren"),
        ("switch", "Dishwasher", "utensils"),
        ("switch", "Infant monitor", "power"),
        ("light", "TV lamp", "lightbulb"),
        ("temperature", "Freezer", "thermometer"),
        ("open", "Küchenfenster", "grid-2x2"),
    ],
)
def test_an_icon_is_guessed_from_type_and_name(kind, name, icon):
    (device,) = find_devices(points_of({"@.about.home.it": {"kind": kind, "name": name}})).values()
    assert icon_of(device) == icon


def test_the_set_has_each_icon_that_the_page_uses():
    assert [name for name in (*OFFERED, "lock-open", "door-open") if picture(name) is None] == []


def test_each_icon_name_that_a_release_accepted_has_a_picture():
    names = (FilePath(__file__).parents[2] / "fixtures/icon-names.txt").read_text().split()
    assert [name for name in names if picture(name) is None] == []
    for name in icon_names():
        assert len(ElementTree.fromstring(picture(name))) > 0, name


def test_the_values_of_a_new_house_are_samples_until_they_get_a_device():
    def samples_in(entries):
        return [device.name for device in find_devices(points_of(entries)).values() if device_row(device)["sample"]]

    values = yaml.safe_load((files("kvhouse") / "starter.yaml").read_text())["values"]
    samples = {f"@.about.{path}": about for path, about in values.items()}
    source = {"agent": "knx/house", "config": Path.parse("agent.knx.house"), "kind": "light"}
    assert samples_in(samples) == ["Ceiling", "Motion"]
    assert samples_in(samples | {"@.sources.home.hall.lamp": source}) == ["Motion"]


@pytest.mark.parametrize(
    ("steps", "paths"),
    [
        (["20 min", {"home.valve": False}, "5 min", {"home.pump": False}], ["home.valve"]),
        (["{{ value }} s", {"if": "home.timer == 'active'", "then": {"home.timer": "idle"}}], ["home.timer"]),
        (["2 s", {"home.valve": False}], []),
        (["until home.full", {"home.valve": False}], []),
    ],
)
def test_a_timer_names_the_values_that_its_delay_leads_to(steps, paths):
    rule = plan({"it": {"when": "home.start", "do": steps}}).bindings[ROOT / ("it",)]
    progress = PendingSteps("do", tuple(step.wait_s for step in rule.do), DUE)
    assert timers_of(rule, {"progress": progress.entry()}) == [{"path": path, "due": DUE} for path in paths]


def test_a_saved_visit_marks_and_timer_keep_their_meaning():
    saved = parse_json((FilePath(__file__).parent / "saved/household.json").read_text())
    points = points_of({"@.about.home.fridge": saved["about"], "@.status.agent.rules.house": saved["status"]})
    (fridge,) = find_devices(points).values()
    assert (icon_of(fridge), fridge.needs_confirmation, fridge.is_for_adults) == ("beer", True, True)
    assert Outline(points.statuses).timer_of(fridge.path) == DUE
    assert visit_of(saved["user"]) == Visit(("Attic",), int(DUE.timestamp()))
