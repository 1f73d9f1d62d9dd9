"""A unit is carried through a calculation, or the rule is refused when it is written."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework import Config
from kvagents.framework.planning.expression import Expression
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.parsing.values import filled
from kvnode.data.subtrees import ABOUT
from kvnode.model.kinds import kind
from kvnode.model.literals import Domain
from kvnode.model.locale import LOCALE
from tests.agents.rules.house import HOUSE, ROOT, House

POINTS = {
    "freezer": ({"kind": "temperature"}, -5.2),
    "a": ({"kind": "temperature"}, 25),
    "b": ({"kind": "temperature"}, 20),
    "goal": ({"kind": "setpoint"}, 20),
    "porch": ({"kind": "temperature", "unit": "°F"}, 50),
    "dial": ({"kind": "setpoint", "unit": "°F"}, 68),
    "week": ({"kind": "week", "unit": "°C"}, 20),
    "spread": ({"unit": "°C", "min": 0}, 5),
    "power": ({"kind": "power"}, 2500),
    "pv": ({"kind": "power", "unit": "kW"}, 1.5),
    "rain": ({"unit": "mm", "min": 0}, 25.4),
}
VALUES = {name: value for name, (_, value) in POINTS.items()} | {"hour": 18}
VALUES |= {"change_over_3600s_a": 2, "mean_over_3600s_a": 10}
EVENING = datetime(2027, 1, 5, 18, 5, tzinfo=UTC)


def planned(do, locale="en-US", **more):
    tree = {ABOUT / ("home", name): about for name, (about, _) in POINTS.items()}
    rule = {"in": "home", "at": "07:00", "do": do, **more}
    return read_plan(Config(ROOT, {ROOT: HOUSE, ROOT / ("it",): rule}, {**tree, LOCALE: locale}))


def result_of(do, locale="en-US"):
    (rule,) = planned(do, locale).bindings.values()
    assert not rule.problems
    assert not rule.warnings
    return filled(rule.do[0].acts[0].value, lambda expression: expression.of(VALUES), KeyError, EVENING)


def message(template):
    return {"event": {"home.notify": {"template": template}}}


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("{{ round(freezer) }} °F", "23 °F"),
        ("{{ round(freezer, 2) }} °C", "22.64 °F"),
        ("{{ int(freezer) }} degrees F, {{ freezer }} Celsius", "22 degrees F, -5.2 Celsius"),
        ("{{ b }} to {{ a }} °C", "68 to 77 °F"),
        ("{{ a - b }} °F, {{ abs(b - a) }} °C, {{ a - b }} K", "9 °F, 9 °F, 5 K"),
        ("{{ (a + b) / 2 }} °C, {{ max(a, b, 30) }} °F", "72.5 °F, 86 °F"),
        ("{{ a - 70 °F }} °F", "7 °F"),
        ("{{ change_over(a, 1 h) }} °C, {{ mean_over(a, 1 h) }} °C", "3.6 °F, 50 °F"),
        ("{{ week }} °C", "68 °F"),
        ("{{ a if known(a) else 'no' }} °C", "77 °F"),
        ("{{ round(a * 9 / 5 + 32) }} °F, {{ (a - b) * 1.8 }} °F", "77 °F, 9.0 °F"),
        ("{{ (porch - 32) / 1.8 }} °C", "10.0 °C"),
        ("{{ freezer + 18 }} °C too warm, {{ spread }} °C", "12.8 °C too warm, 5 °C"),
        ("{{ (a - b) * 70 }} watts, {{ a > b }}", "350 watts, true"),
        ("{{ power }} kW, {{ power / 1000 }} kW, {{ power + 1 kW }} kW", "2.5 kW, 2.5 kW, 3.5 kW"),
        ("{{ rain }} in, {{ rain }} in the garden", "1 in, 25.4 in the garden"),
        ("at {{ %H:%M }}", "at 6:05 PM"),
    ],
)
def test_a_message_in_an_american_house(template, text):
    assert result_of(message(template)) == text


def test_a_german_message_has_a_decimal_comma_and_other_events_do_not():
    assert result_of(message("{{ freezer }} °C, {{ round(porch) }} °C"), "de-DE") == "-5,2 °C, 10 °C"
    assert result_of({"event": {"home.display": {"template": "{{ freezer }}"}}}, "de-DE") == "-5.2"


@pytest.mark.parametrize(
    "condition",
    [
        "8 °F < a - b < 10 °F",
        "9 °C < dial - porch < 11 °C",
        "3 °F < change_over(a, 1 h) < 4 °F",
        "6 °F < abs(a - 21.1) < 8 °F",
        "round(freezer) == 23 °F",
        "b in (50 °F, 68 °F) and power in (1 kW, 2.5 kW)",
        "a < (78 °F if power > 2 kW else 60 °F)",
        "76 °F < a * 1.8 + 32 < 78 °F and power / 1000 > 2 kW",
        "a * 1.8 + 32 > porch and pv * 1000 < power",
        "40 °F < spread < 42 °F",
    ],
)
def test_a_condition_with_units_holds(condition):
    assert result_of({"ok": {"expr": condition}}) is True


@pytest.mark.parametrize(
    ("target", "formula", "value"),
    [
        ("dial", "goal", 68),
        ("dial", "goal - 5", 59),
        ("goal", "goal - 9 °F", 15),
        ("goal", "dial if a > b else b", 20),
        ("dial", "60 if a > b else b", 60),
        ("porch", "a - b", 9),
        ("porch", "-4 °F", "-4 °F"),
        ("dial", "goal * 1.8 + 32", 68),
        ("plain", "max(spread, 50 °F)", 10),
        ("power", "max(pv, 1)", 1500),
    ],
)
def test_a_result_has_the_unit_of_its_target(target, formula, value):
    assert result_of({target: {"expr": formula}}) == value


@pytest.mark.parametrize(
    ("do", "more", "complaint"),
    [
        (message("{{ a - 4 }} °F"), {}, "4 may be a temperature or a difference"),
        (message("{{ spread }} °F"), {}, "give it kind: temperature"),
        (message("{{ a + b }} °F"), {}, "expected a temperature or a difference of two"),
        (message("{{ sqrt(a) }} °F"), {}, "cannot convert sqrt(a) to °F"),
        (message("{{ value }} °F"), {"when": ["a", "porch"]}, "value mixes home.a in °C and home.porch in °F"),
        (message("{{ low }}"), {"use": {"low": "min temperature in home"}}, "and home.porch in °F"),
        ({"ok": True}, {"if": "a - 21 > 4 °F"}, "21 may be a temperature or a difference"),
        ({"ok": True}, {"if": "mean_over(a, 1 h) + 1 > porch"}, "mean_over(a, 1 h) + 1 is in °C, but porch is in °F"),
        ({"goal": {"expr": "min(a, porch)"}}, {}, "a is in °C, but porch is in °F"),
        ({"power": {"expr": "(a - 60 °F) * 10"}}, {}, "cannot convert 60 °F"),
    ],
)
def test_an_unclear_unit_is_refused(do, more, complaint):
    (problem,) = [problem for problem in planned(do, **more).problems if not problem.is_warning]
    assert complaint in problem.message


def test_a_factor_that_may_be_a_conversion_is_a_warning():
    (rule,) = planned(message("{{ power * 2 }} kW")).bindings.values()
    assert "if it is still in W, multiply it by 0.001" in rule.warnings[0].message


def test_a_thermostat_in_fahrenheit_follows_a_week_in_celsius():
    about = {"home.week": POINTS["week"][0], "home.dial": {"kind": "setpoint", "unit": "°F", "min": 50}}
    rule = {"in": "home", "when": "week", "do": {"dial": {"expr": "value"}}}
    home = House({"warm": rule}, about=about, week="daily 06:00 20")
    home.set("01:00", "home.week", "daily 06:00 21")
    assert home.log()[-1].endswith("home.dial = 69.8")


def readings(depth):
    if depth == 0:
        return st.sampled_from(["a", "b"])
    inner = readings(depth - 1)
    forms = ["max({0}, {1})", "min({0}, 50 °F)", "({0} + {1}) / 2", "({0} - 3 °F)", "({0} + abs({1} - a) * 2)", "{0}"]
    return st.builds(str.format, st.sampled_from(forms), inner, inner)


@given(readings(2), st.sampled_from(["", " - b", " - 70 °F"]), st.integers(-30, 40), st.integers(-30, 40))
def test_the_unit_that_is_stored_does_not_change_the_result(reading, ending, a, b):
    formula = reading + ending
    expected = Expression(formula.replace(" °F", ""), "ab").of({"a": a * 1.8 + 32, "b": b * 1.8 + 32})
    domains = dict.fromkeys("ab", Domain(kind("temperature"), "°C"))
    shown = Expression(formula, "ab", domains, result=Domain(unit="°F"))
    assert shown.of({"a": a, "b": b}) == pytest.approx(expected, abs=1e-6)
    bracket = Expression(f"{expected - 0.1:.2f} °F < {formula} < {expected + 0.1:.2f} °F", "ab", domains)
    assert bracket.of({"a": a, "b": b})
