"""A typed value gets the meaning that its point needs, or a line that names the cause."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvnode.model.kinds import kind, kinds
from kvnode.model.literals import Domain, Misfit, is_true

MODE = Domain(kind("climate"), options=("off", "eco", "comfort"))


def domain(name, unit=None):
    return Domain(kind(name), unit or kind(name).unit)


@pytest.mark.parametrize(
    ("where", "typed", "meant"),
    [
        (domain("switch"), "off", False),
        (domain("switch"), "Yes", True),
        (domain("switch"), 1, True),
        (domain("lock"), "locked", True),
        (domain("button"), "on", True),
        (domain("setpoint"), "21,5", 21.5),
        (domain("setpoint"), "68 °F", 20),
        (domain("power"), "2 kW", 2000),
        (domain("power", "kW"), "500W", 0.5),
        (domain("brightness"), "40 %", 40),
        (domain("duration"), "1h 30min", 5400),
        (domain("time_of_day"), "6:30", "06:30"),
        (domain("text"), "off", "off"),
        (MODE, "Comfort", "comfort"),
        (MODE, False, "off"),
        (Domain(), "off", "off"),
    ],
)
def test_meaning(where, typed, meant):
    assert repr(where.fit(typed)) == repr(meant)


@pytest.mark.parametrize(
    ("where", "typed", "message"),
    [
        (domain("switch"), "ture", 'expected on or off, not "ture"; did you mean true?'),
        (domain("light"), 50, "expected on or off, not 50"),
        (domain("light"), {"brightness": 50}, "expected on or off, not a map"),
        (domain("count"), "n + 1", 'expected a number, not "n + 1"; to calculate it, write {expr: n + 1}'),
        (domain("setpoint"), "2 kW", 'expected a number in °C, not "2 kW"'),
        (domain("power"), "1,000", 'expected a number in W, not "1,000"'),
        (domain("cover"), True, "expected open, closed or a number in %, not true"),
        (domain("time_of_day"), "25:00", 'expected a time of day such as 06:30, not "25:00"'),
        (MODE, "confort", 'expected one of off, eco, comfort, not "confort"; did you mean comfort?'),
    ],
)  # fmt: skip
def test_cause(where, typed, message):
    with pytest.raises(Misfit) as caught:
        where.fit(typed)
    assert str(caught.value) == message


@given(
    st.sampled_from([MODE, *map(domain, kinds())]),
    st.one_of(
        st.text("0123456789,.: kWminsofe%", max_size=8), st.booleans(), st.integers(), st.floats(allow_nan=False)
    ),
)
def test_a_value_that_fits_stays_as_it_is(where, typed):
    try:
        once = where.fit(typed)
    except Misfit:
        return
    assert repr(where.fit(once)) == repr(once)


def test_words_in_conditions():
    assert [is_true(word) for word in ("on", "OFF", "no", "eco", "", 0, 2)] == [
        True,
        False,
        False,
        True,
        False,
        False,
        True,
    ]
