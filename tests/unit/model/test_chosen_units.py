"""A household chooses its units apart from its language."""

from datetime import UTC, datetime

import pytest

from kvnode.model.locale import Locale


@pytest.mark.parametrize(
    ("typed", "entry", "tag", "fahrenheit", "twelve_hours"),
    [
        ("en-US", "en-US", "en-US", True, True),
        ("en_us.UTF-8", "en-US", "en-US", True, True),
        ("en-US °C", "en-US °C", "en-US", False, True),
        ("en-us, 24 h, c", "en-US °C 24h", "en-US", False, False),
        ("en-CA 24h", "en-CA 24h", "en-CA", False, False),
        ("de-DE °F", "de-DE °F", "de-DE", True, False),
        ("°F 12h", "°F 12h", "", True, True),
    ],
)
def test_units_follow_the_country_unless_they_are_chosen(typed, entry, tag, fahrenheit, twelve_hours):
    locale = Locale.from_value(typed)
    assert (locale.text, locale.tag) == (entry, tag)
    assert (locale.uses_fahrenheit, locale.has_twelve_hours) == (fahrenheit, twelve_hours)
    assert Locale.from_value(entry) == locale


@pytest.mark.parametrize("typed", ["", " ", "fr-FR °C", "en-US K", "en-US 13h", "en-USC", "def", "en-US °C °F", 5])
def test_anything_else_is_not_a_locale(typed):
    assert Locale.from_value(typed) is None


def test_a_message_has_the_chosen_clock():
    evening = datetime(2027, 1, 5, 18, 30, tzinfo=UTC)
    assert Locale.from_value("en-US 24h").time_text(evening, with_date=True) == "Jan 5, 18:30"
