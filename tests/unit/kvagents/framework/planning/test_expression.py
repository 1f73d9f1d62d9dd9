"""Expressions: what they compute, what they refuse, and that none of them takes long."""

from __future__ import annotations

import tracemalloc
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.planning.expression import FUNCTIONS, MAX_CHARS, MAX_NODES, Expression, ExpressionError


@contextmanager
def little_memory() -> Iterator[None]:
    """Fail if the block builds a huge number or text, which is how an expression could take long."""
    tracemalloc.start()
    try:
        yield
    finally:
        _, peak = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert peak < 1_000_000


@pytest.mark.parametrize(
    ("text", "value", "result"),
    [
        ("value", 3, 3),
        ("(value - 32) / 1.8", 212, 100.0),
        ("value * 2 ** 3 // 5 % 4", 7, 3),
        ("'open' if value > 0.5 else 'shut'", 1, "open"),
        ("not value", True, False),
        ("-value + +1", 3, -2),
        ("value == 'on' or value == 'ON'", "ON", True),
        ("0 < value <= 3 and value != 2", 3, True),
        ("clamp(value, 0, 100)", 130, 100),
        ("round(sqrt(value), 2)", 2, 1.41),
        ("round(value)", 2.7, 3),
        ("max(value, 1) + min(value, 1) + abs(value)", -2, 1),
        ("value is_not_there", 0, None),
        ("2 ** 0.5 > 1.4 and 2 ** 3 == 8 and 2 ** -1 == 0.5", 0, True),
        ("int(value) * 1.0", 2.9, 2.0),
        (" value ", None, None),
    ],
)
def test_results(text: str, value: Any, result: Any) -> None:
    if result is None and value == 0:
        with pytest.raises(ExpressionError, match="is not a valid expression"):
            Expression(text)
        return
    got = Expression(text)(value)
    assert (got, type(got)) == (result, type(result))


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", "is not a valid expression"),
        ("value +", "is not a valid expression"),
        ("import os", "is not a valid expression"),
        ("a; b", "is not a valid expression"),
        ("other", "no name 'other'; the value is called 'value'"),
        ("abs", "no name 'abs'"),
        ("open('x')", "no function 'open'; there are abs"),
        ("value.real", "use only the names"),
        ("().__class__", "use only the names|functions take"),
        ("[1]", "use only the names"),
        ("[x for x in value]", "use only the names"),
        ("value[0]", "use only the names"),
        ("lambda: 1", "use only the names"),
        ("(value := 3)", "not a valid expression"),
        ("f'{value:1000000000d}'", "use only the names"),
        ("value << 9", "use only the names"),
        ("round(value, ndigits=2)", "plain arguments"),
        ("max(*value)", "use only the names"),
        ("b'x'", "is not allowed"),
        ("...", "is not allowed"),
        ("1j", "cannot convert 1 j"),
        ("1+" * 60 + "1", f"more than {MAX_NODES} parts"),
        ("1" * (MAX_CHARS + 1), "longer than"),
        ("(" * 500 + ")" * 500, "is not a valid expression"),
        ("\0", "is not a valid expression"),
        ("1if value else 2", "not a valid expression"),
        (r"'\d' if value else 1", "check its operators, quotes"),
        ("value is 3", "compare with =="),
    ],
)
def test_what_is_no_expression_is_told_on_one_line(text: str, complaint: str) -> None:
    with pytest.raises(ExpressionError, match=complaint) as caught:
        Expression(text)
    assert "\n" not in str(caught.value)


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("1 / value", 0),
        ("value + 1", "text"),
        ("value * 1000000000", "text"),
        ("'%1000000000d' % value", 1),
        ("value + 1", None),
        ("sqrt(value)", -1),
        ("exp(value)", 10_000),
        ("value * value", 10**12),
        ("value * 10.0", 1.7e308),
        ("9 ** value", 3_999_999),
        ("((9 ** 999) ** 999) ** 999", 0),
        ("round(value, -1000000000)", 10**30),
        ("max(value)", 3),
        ("abs(value, 1, 2)", 3),
        ("value", [1]),
    ],
)
def test_no_result_is_one_clear_error(text: str, value: Any) -> None:
    expression = Expression(text)
    with little_memory(), pytest.raises(ExpressionError) as caught:
        expression(value)
    assert "\n" not in str(caught.value)


HEADS = ("(", "[", "{", "f(", "lambda:", "-", "not ", "value if value else ", "value**", "a.", "{1:", "[x for x in ")
HEADS += (
    "value[",
    "abs(",
    "abs(*",
    "~",
    "await ",
    "yield ",
    "f'{",
    "'",
    "value==",
    "(value:=",
    "{**",
    "f(x=",
    "1if ",
    "a=",
)


@pytest.mark.parametrize("head", HEADS)
@pytest.mark.parametrize("more", ["", "(", "value,", ")", "f(x="])
def test_a_hostile_text_is_refused(head: str, more: str) -> None:
    for tail in ("", "value", ")" * 300):
        with pytest.raises(ExpressionError):
            Expression(((head + more) * MAX_CHARS)[: MAX_CHARS - len(tail)] + tail)


@pytest.mark.parametrize(
    "text",
    [
        "value == 'x'" + " or value == 'x'" * 12,
        "value < 1 < value",
        "value" + " == value" * 20,
        "'a' * value",
        "value * 3",
        "max(value, value)",
        "float(value)",
    ],
)
@pytest.mark.parametrize("value", ["x" * 4_000_000, 10**5000], ids=["text", "integer"])
def test_a_large_value_is_not_copied_and_makes_no_long_message(text: str, value: Any) -> None:
    expression = Expression(text)
    try:
        with little_memory():
            result = expression(value)
    except ExpressionError as error:
        assert len(str(error)) < 500
        result = None
    assert result in (None, True, False)


def test_rounding_to_absurd_digits_builds_no_huge_number() -> None:
    expression = Expression("round(value, 0 - 1000000000)")
    with little_memory():
        assert expression(12345) == 0


_values = st.one_of(st.integers(-(10**6), 10**6), st.floats(), st.booleans(), st.text(max_size=3), st.none())
_terms = st.recursive(
    st.one_of(st.just("value"), st.integers(0, 10**9).map(str), st.just("'x'")),
    lambda inner: st.one_of(
        st.tuples(inner, st.sampled_from(["+", "-", "*", "/", "//", "%", "**", "<", "==", "and", "or"]), inner).map(
            lambda t: f"({' '.join(t)})"
        ),
        st.tuples(st.sampled_from(sorted(FUNCTIONS)), inner).map(lambda t: f"{t[0]}({t[1]})"),
        st.tuples(inner, inner, inner).map(lambda t: f"({t[0]} if {t[1]} else {t[2]})"),
    ),
    max_leaves=25,
)


@pytest.mark.slow
@given(_terms, _values)
def test_any_expression_ends_with_a_small_result_or_an_error(text: str, value: Any) -> None:
    try:
        expression = Expression(text)
        with little_memory():
            result = expression(value)
    except ExpressionError:
        result = None
    assert isinstance(result, (bool, int, float, str, type(None)))


def test_expressions_are_values() -> None:
    assert Expression("value + 1") == Expression("value + 1") != Expression("value")
    assert len({Expression("value"), Expression("value")}) == 1
    assert "value" in repr(Expression("value"))
