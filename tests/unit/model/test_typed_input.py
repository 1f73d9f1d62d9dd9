"""The meaning of a text that is typed into a page."""

import pytest

from kvnode.model.kinds import kind
from kvnode.model.literals import Domain, Misfit
from kvnode.model.typed_input import Ambiguous, Field, Type, meaning

NUMBER = Field(type=Type.NUMBER)
GERMAN = Field(type=Type.NUMBER, decimal_mark=",")
TEXT = Field(type=Type.TEXT)
SWITCH = Field(Domain(kind("switch")))
MAP = Field(type=Type.JSON, takes_json=True)
THERMOSTAT = Domain(kind("setpoint"), "°C", min=5, max=30)
IN_FAHRENHEIT = Field(THERMOSTAT, shown_unit="°F")


@pytest.mark.parametrize(
    ("text", "field", "value"),
    [
        ("21,5", NUMBER, 21.5),
        ("21.5", GERMAN, 21.5),
        ("0,3249", NUMBER, 0.3249),
        (" \u22120,125 ", NUMBER, -0.125),
        (",5", GERMAN, 0.5),
        ("1.500", NUMBER, 1.5),
        ("1,500", GERMAN, 1.5),
        ("1.234,5", NUMBER, 1234.5),
        ("1,234.5", GERMAN, 1234.5),
        ("1 234,5", GERMAN, 1234.5),
        ("1'234", NUMBER, 1234),
        ("1.234.567", GERMAN, 1234567),
        ("1,5e-7", GERMAN, 1.5e-7),
        ("18446744073709551615", NUMBER, 18446744073709551615),
        ("1,5 kW", Field(Domain(unit="W")), 1500),
        ("1,5", Field(Domain(unit="W"), shown_unit="kW"), 1500.0),
        ("21,5°", Field(THERMOSTAT), 21.5),
        ("21.5c", Field(THERMOSTAT), 21.5),
        ("70", IN_FAHRENHEIT, 21.0),
        ("70 °F", IN_FAHRENHEIT, 21.0),
        ("21.3 °C", IN_FAHRENHEIT, 21.3),
        ("72", Field(Domain(unit="°C"), shown_unit="°F"), 22.222),
        ("9", Field(Domain(unit="°C", is_difference=True), shown_unit="°F"), 5.0),
        ("192.168.178.100", TEXT, "192.168.178.100"),
        ("192.168.178.100", Field(decimal_mark=","), "192.168.178.100"),
        ("1234", TEXT, "1234"),
        ("true", Field(Domain(kind("text"))), "true"),
        ('"1234"', TEXT, "1234"),
        ('"a" or "b"', TEXT, '"a" or "b"'),
        ("{not JSON\n", TEXT, "{not JSON\n"),
        ("on", SWITCH, True),
        ("Aus", SWITCH, False),
        ("on", Field(type=Type.BOOLEAN), True),
        ("offen", Field(Domain(kind("open")), states=("zu", "offen")), True),
        ("ECO", Field(Domain(options=("eco", "1"))), "eco"),
        ("1", Field(Domain(options=("eco", "1"))), "1"),
        ("6pm", Field(Domain(kind("time_of_day"))), "18:00"),
        ('{"a": 1}', MAP, {"a": 1}),
        ('"warm"', Field(type=Type.NUMBER, takes_json=True), "warm"),
        ("21,5", Field(), 21.5),
        ("on", Field(), "on"),
        ("12:30", Field(), "12:30"),
        ("", Field(), ""),
    ],
)
def test_a_text_means_what_was_seen(text, field, value):
    meant = meaning(text, field)
    assert (meant, type(meant)) == (value, type(value))


@pytest.mark.parametrize(
    ("text", "field", "message"),
    [
        ("192.168.178.100", GERMAN, "expected a number, not “192.168.178.100”"),
        ("1,2,3", NUMBER, "expected a number,"),
        ("true", NUMBER, "expected a number,"),
        ("null", NUMBER, "expected a number,"),
        (".nan", NUMBER, "expected a number,"),
        (".inf", NUMBER, "expected a number,"),
        (" ", NUMBER, "the field is empty"),
        ("warm", IN_FAHRENHEIT, "expected a number in °F, not “warm”"),
        ("90", IN_FAHRENHEIT, "expected at most 86 °F, not “90”"),
        ("3", Field(Domain(min=0, step=5)), "expected steps of 5"),
        ("maybe", SWITCH, "expected on or off, not “maybe”"),
        ('{"a": 1', MAP, "expected JSON"),
        ('a": 1}', MAP, "expected JSON"),
        ("{a: 1}", Field(), "expected JSON"),
        ("turbo", Field(Domain(options=("eco", "1"))), "expected one of eco, 1, not “turbo”"),
    ],
)
def test_a_text_that_does_not_fit_is_refused(text, field, message):
    with pytest.raises(Misfit) as refusal:
        meaning(text, field)
    assert str(refusal.value).startswith(message)


@pytest.mark.parametrize(
    ("text", "field", "values"),
    [
        ("1.500", GERMAN, [1500, 1.5]),
        ("-1,234", NUMBER, [-1234, -1.234]),
        ("1.500", Field(decimal_mark=","), [1500, 1.5]),
        ("1.500", Field(type=Type.NUMBER, decimal_mark=None), [1500, 1.5]),
        ("1.500 kW", Field(Domain(unit="W"), decimal_mark=","), [1_500_000, 1500]),
    ],
)
def test_an_ambiguous_number_offers_texts_that_are_not(text, field, values):
    with pytest.raises(Ambiguous) as question:
        meaning(text, field)
    assert [meaning(choice, field) for choice in question.value.choices] == values
