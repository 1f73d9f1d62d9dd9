"""The catalogue of what values mean."""

from __future__ import annotations

import pytest

from kvnode.model.kinds import COUNTER, EVENT, GAUGE, STATE, KindError, kind, kinds


def test_every_kind_is_complete():
    for name, found in kinds().items():
        assert found is kind(name)
        assert found.title
        assert found.record in {GAUGE, COUNTER, STATE, EVENT}
        assert found.type in {"number", "boolean", "time", "text", "choice", "event"}
        assert (found.hass is None) == (found.part_of is not None), "a part is no component of its own"
        assert (found.states is not None) == (found.type == "boolean")
        if found.type == "number":
            assert found.digits is not None
            assert found.min is None or found.max is None or found.min < found.max
        if found.part_of:
            assert found.part_of in kinds()
        if found.hass and found.hass.state_class == "total_increasing":
            assert found.record == COUNTER


@pytest.mark.parametrize(
    ("name", "value", "shown"),
    [
        ("temperature", 21.456, "21.5 °C"),
        ("temperature", -0.01, "0.0 °C"),
        ("temperature", 21, "21.0 °C"),
        ("power_factor", 0.987, "0.99"),
        ("count", 10**400, "1" + "0" * 400),
        ("open", True, "open"),
        ("switch", False, "off"),
        ("choice", "eco", "eco"),
        ("temperature", "broken", "broken"),
        ("temperature", True, "true"),
    ],
)
def test_a_value_is_shown_as_people_read_it(name, value, shown):
    assert kind(name).shown(value) == shown


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("temprature", "temperature"),
        ("Temperature", "temperature"),
        ("color_temp", "colour_temp"),
        ("air pressure", "air_pressure"),
        ("occupancy", "presence"),
        ("kWh", "energy"),
        ("W", "power"),
    ],
)
def test_an_unknown_kind_is_refused_with_the_one_that_was_meant(typed, meant):
    with pytest.raises(KindError, match=f"did you mean {meant}\\?$") as refused:
        kind(typed)
    assert repr(typed) in str(refused.value)


def test_a_word_like_no_other_gets_the_whole_list():
    with pytest.raises(KindError, match=r"choose from temperature, .*, button$"):
        kind("xyzzy")
