"""A unit converts or is refused, and one setting changes what a household reads."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from kvagents.framework import Config
from kvagents.framework.running.survey import survey
from kvagents.notify.language import Language
from kvagents.notify.troubles import Trouble
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.parsing.values import filled
from kvhouse.files.compiling import compile_house
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import merge
from kvhouse.planning.device_checks import unit_problems
from kvnode.data.subtrees import ABOUT
from kvnode.model.about import About
from kvnode.model.locale import LOCALE, Locale
from kvnode.model.point import describe
from kvnode.model.points import Points
from kvnode.model.sources import Source
from kvnode.model.wording import Wording
from tests.agents.rules.house import HOUSE, ROOT
from tests.house.test_doors_and_groups import P, checked
from tests.unit.model.test_wording import NOW, record

PORCH = P("home.porch")
THERMOMETER = "home.porch: {kind: temperature, mqtt: {topic: porch}}"


def test_an_annotation_does_not_relabel_the_value_of_an_agent() -> None:
    source = Source("mqtt/house", P("agent.mqtt.house"), kind="setpoint", unit="°C")
    point = describe(PORCH, source, About(unit="°F", max=77))
    assert (point.unit, point.shown_unit, point.max) == ("°C", "°F", 25)


@pytest.mark.parametrize(
    ("about", "is_warning"), [({"unit": "°F"}, True), ({"unit": "%"}, False), ({"kind": "power"}, False)]
)
def test_the_plan_warns_of_a_converted_unit_and_refuses_any_other(about, is_warning) -> None:
    (problem,) = unit_problems({ABOUT / PORCH: about}, checked(THERMOMETER).survey)
    assert problem.is_warning == is_warning
    assert "°C" in problem.message


@pytest.mark.parametrize("binding", ["knx: {address: 1/0/1}", "onewire: {device: 28.67452301EF00}"])
def test_a_bus_that_measures_in_celsius_converts(binding: str) -> None:
    text = f"agents: {{knx: {{host: a.lan}}}}\nvalues: {{home.porch: {{kind: temperature, unit: °F, {binding}}}}}"
    found = survey(compile_house(merge({"house.yaml": text})).entries)
    entry = found.points[PORCH].config
    spec = found.plans[entry.parent].plan.bindings[entry]
    (point,) = getattr(spec, "devices", [spec])
    assert (point.input.converter.to_tree(10), point.input.unit) == (50, "°F")


@pytest.mark.parametrize(
    ("tag", "to", "template", "text"),
    [
        (None, "home.notify", "{{ home.porch }} °C", "10 °C"),
        (None, "home.notify", "{{ home.porch }} °F", "50 °F"),
        ("en-US", "home.notify", "{{ home.porch }}°C outside", "50°F outside"),
        ("en-US", "home.notify", "{{ home.porch - 4 }} °C warmer", "6 °C warmer"),
        ("en-US", "home.display", "{{ home.porch }} °C", "10 °C"),
    ],
)
def test_a_message_has_its_temperatures_in_the_households_unit(tag, to, template, text) -> None:
    rule = {"at": "07:00", "do": {"event": {to: {"template": template}}}}
    tree = {ABOUT / PORCH: {"kind": "temperature"}, LOCALE: tag}
    (read,) = read_plan(Config(ROOT, {ROOT: HOUSE, ROOT / ("it",): rule}, tree)).bindings.values()
    assert filled(read.do[0].acts[0].value, lambda one: one.of({"home.porch": 10}), KeyError, NOW) == text


@pytest.mark.parametrize(
    ("tag", "days", "text"),
    [
        ("en-GB", 0, "There has been no contact with attic since 17:40."),
        ("en_US.UTF-8", 1, "There has been no contact with attic since Jan 5, 5:40 PM."),
        ("de", 1, "Strom und Netzwerkkabel des Rechners prüfen."),
    ],
)
def test_an_error_reaches_the_phone_in_the_households_words(tag: str, days: int, text: str) -> None:
    trouble = Trouble("", True, NOW, record=record("node.cellar", "host_down", "attic is down since 17:40"))
    language = Language(Locale.from_value(tag))
    assert text in trouble.worded(Wording(Points()), NOW + timedelta(days), UTC, language).text


@pytest.mark.parametrize(
    ("tag", "own", "currency"),
    [("en-US", "", "USD"), ("en-GB", "", "GBP"), ("de-AT", "", "EUR"), ("en-US", ", currency: CAD", "CAD")],
)
def test_a_site_counts_in_the_households_currency(tag: str, own: str, currency: str) -> None:
    agents = f"ems.house: {{dest: home.energy{own}}}, ems.house.grid: {{type: grid, at: home.grid}}"
    house = compile_house(merge({"house.yaml": f"locale: {tag}\nagents: {{{agents}}}"}))
    (site,) = survey(house.entries).plans[P("agent.ems.house")].plan.bindings.values()
    assert site.currency == currency


def test_noon_and_midnight_on_a_clock_of_twelve_hours() -> None:
    times = [Locale("en", "US").time_text(datetime(2027, 1, 1, hour, 5, tzinfo=UTC)) for hour in (0, 12)]
    assert times == ["12:05 AM", "12:05 PM"]


def test_a_language_that_kvnode_does_not_speak_is_refused() -> None:
    with pytest.raises(Invalid, match="expected English or German"):
        compile_house(merge({"house.yaml": "locale: fr-FR"}))
