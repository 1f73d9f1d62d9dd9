"""Data point types: there and back, and as people write them."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from xknx.dpt.dpt import DPTBase, DPTNumeric

from kvagents.knx.datapoints import Datapoint, address_number, address_text, kind_of, type_number
from kvnode.model.kinds import kinds

NUMERIC = [
    found
    for found in DPTBase.dpt_class_tree()
    if issubclass(found, DPTNumeric) and found.dpt_main_number is not None and found.dpt_sub_number is not None
]


@pytest.mark.parametrize(
    ("given", "number"),
    [
        ("9.001", "9.001"),
        (9.001, "9.001"),
        (5.01, "5.010"),
        ("9.1", "9.001"),
        ("DPST-9-1", "9.001"),
        ("DPT-9", "9"),
        ("Temperature", "9.001"),
        ("switch", "1.001"),
        ("1.234", "1.234"),
    ],
)
def test_types_as_people_write_them(given: Any, number: str) -> None:
    assert type_number(given) == number


@pytest.mark.parametrize("given", ["", "warm", "9.999", "99.001", "9001"])
def test_what_is_no_type_is_refused(given: str) -> None:
    with pytest.raises(ValueError, match="type"):
        type_number(given)


@given(st.sampled_from(NUMERIC), st.floats(0, 1), st.booleans())
def test_numbers_there_and_back(found: Any, at: float, inverted: bool) -> None:
    datapoint = Datapoint(found.dpt_number_str(), inverted=inverted and found.unit == "%" and found.value_min == 0)
    value = datapoint.decode(datapoint.encode(found.value_min + at * (found.value_max - found.value_min)))
    assert datapoint.encode(datapoint.decode(datapoint.encode(value))) == datapoint.encode(value)


@pytest.mark.parametrize("name", [name for name, kind in kinds().items() if kind.knx and kind.type == "number"])
def test_a_value_of_each_kind_arrives_in_its_unit(name: str) -> None:
    kind = kinds()[name]
    assert kind.knx is not None
    datapoint = Datapoint.of(kind.knx.type, kind)
    value = 20.0 if kind.min is None else min(max(20.0, kind.min), kind.max or 20.0)
    assert datapoint.decode(datapoint.encode(value)) == pytest.approx(value, rel=0.02, abs=0.5)


@pytest.mark.parametrize(
    ("number", "value"),
    [
        ("1.001", True),
        ("16.001", "Küche"),
        ("20.102", "comfort"),
        ("10.001", "07:30:00"),
        ("11.001", "2026-12-18"),
        ("232.600", {"red": 255, "green": 1, "blue": 0}),
    ],
)
def test_other_values_there_and_back(number: str, value: Any) -> None:
    assert Datapoint(number).decode(Datapoint(number).encode(value)) == value


@pytest.mark.parametrize(("number", "value"), [("1.001", 2), ("5.001", 300), ("9.001", "warm"), ("20.102", "hot")])
def test_what_does_not_fit_is_refused_with_the_type(number: str, value: Any) -> None:
    with pytest.raises(ValueError, match=r"true or false|type"):
        Datapoint(number).encode(value)


def test_a_telegram_of_another_size_is_refused() -> None:
    with pytest.raises(ValueError, match=r"9\.001"):
        Datapoint("9.001").decode(Datapoint("5.001").encode(5))


@given(st.integers(0, 65535))
def test_addresses_there_and_back(number: int) -> None:
    assert address_number(address_text(number)) == number


def test_the_kind_follows_from_the_type() -> None:
    assert [kind_of(number) for number in ("9.001", "5.001", "14.056", "3.007")] == [
        "temperature",
        "percent",
        "power",
        None,
    ]
