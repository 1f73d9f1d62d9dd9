"""From JSON to forecasts."""

from datetime import UTC
from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.errors import Failed
from kvagents.framework.planning.convert import IDENTITY
from kvagents.http.chart import chart
from kvagents.http.fields import Selector, parse_field, select
from kvagents.http.forecast import Forecast, parse_times, resample

T = 1_800_000_000


def hours(samples):
    return {T + int(hour * 3600): value for hour, value in samples.items()}


@pytest.mark.parametrize(
    ("samples", "timing", "options", "expected"),
    [
        ({-1: 9, 0: 1, 1: 2}, "start", {}, Forecast(T, 3600, (1, 2))),
        ({2: 2, 1: 1, 0: 9}, "end", {}, Forecast(T, 3600, (1, 2))),
        ({0: 0, 1: 8}, "instant", {"step": 900}, Forecast(T, 900, (1, 3, 5, 7))),
        ({0: 1, 1: 2, 2: 3, 2.5: 4}, "start", {}, Forecast(T, 1800, (1, 1, 2, 2, 3, 4))),
        ({0: 1, 1: 2, 3: 3, 4: 4}, "start", {}, Forecast(T, 3600, (1, 2, 2.5, 3, 4))),
        ({0: 1, 1: 2, 9: 3, 10: 4}, "start", {}, Forecast(T, 3600, (1, 2))),
        ({0: None, 1: 2, 2: None, 3: 4}, "start", {}, Forecast(T + 3600, 3600, (2, 3, 4))),
        ({1: 2, 2: None, 3: 4}, "start", {"fill": 0}, Forecast(T, 3600, (0, 2, 0, 4))),
    ],
    ids=["past dropped", "period end", "curve", "mixed steps", "missing row", "long gap", "nulls", "fill"],
)
def test_resample(samples, timing, options, expected):
    assert resample(hours(samples), timing, T + 10, **options) == expected


@given(st.lists(st.integers(-1000, 1000), min_size=2), st.sampled_from([300, 900, 3600]), st.sampled_from([600, 7200]))
def test_resampling_conserves_energy(powers, period, step):
    forecast = resample({T + n * period: power for n, power in enumerate(powers)}, "start", T, step, fill=0)
    assert sum(forecast.values) * step == pytest.approx(sum(powers) * period, abs=1e-3)


@pytest.mark.parametrize(("day", "clock"), [("2027-03-28", (0, 1, 3, 4)), ("2027-10-31", (1, 2, 2, 3))])
def test_local_times_across_a_clock_change(day, clock):
    stamps, zone = [f"{day} 0{hour}:00" for hour in clock], ZoneInfo("Europe/Berlin")
    times = list(parse_times(stamps, zone))
    assert list(parse_times(stamps[::-1], zone)) == times[::-1]
    assert [time - times[0] for time in times] == [0, 3600, 7200, 10800]


def test_time_formats():
    assert set(parse_times([T, str(T), T * 1000, "2027-01-15T08:00:00.0000000Z", "2027-01-15 09:00+01"], None)) == {T}


@pytest.mark.parametrize(
    ("times", "values", "words"),
    [
        ([], [], "no value at 'v'"),
        ([T], [1, 2], "1 times for 2 values"),
        ([T], [1], "set step"),
        ([T - 99, T - 98], [1, 2], "no values for the present"),
        (["2027-01-15 08:00"], [1], "set zone"),
        (["15.01.2027"], [1], "ISO 8601"),
        ([T, T + 1], [1, "nan"], "expected a number"),
        ([T, T + 1, T * 2], [1, 2, 3], "the limit is 10000"),
    ],
)
def test_an_unusable_reply_names_the_cause(times, values, words):
    with pytest.raises(Failed, match=words):
        Selector(("v",), ("t",)).read({"t": times, "v": values}, IDENTITY, T)


@pytest.mark.parametrize(
    ("field", "expected"),
    [("a.0.b", [1]), ("$.a[-1].b", [3]), ("a.*.b", [1, None, 3]), ("~", ["a", "x.y"]), (["x.y"], [4]), ("a.7", [None])],
)
def test_select(field, expected):
    assert select({"a": [{"b": 1}, {}, {"b": 3}], "x.y": 4}, parse_field(field)) == expected


def test_chart():
    lines = chart(Forecast(T, 900, (0, 7, 15)), UTC, height=2).splitlines()
    assert lines == ["      15 │  █", "       0 │▁██", "          ╵Fri 08:00"]


def test_an_empty_list_is_a_value_but_a_missing_list_is_not():
    selector = Selector(parse_field("alerts.*.text"))
    assert selector.read({"alerts": [{"text": "storm"}]}, IDENTITY, T) == ["storm"]
    assert selector.read({"alerts": []}, IDENTITY, T) == []
    with pytest.raises(Failed, match="no value at"):
        selector.read({}, IDENTITY, T)
