"""The bounded validators agree with jsonschema and re, and stop where those would not."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from random import Random
from typing import Any

import pytest
from jsonschema import Draft202012Validator

from kvnode.data.checking.bounded_regex import Regex
from kvnode.data.checking.bounded_schema import Schema
from kvnode.data.checking.budget import Budget
from kvnode.model.value_types import MAX_STEPS, TOO_COSTLY, ValueType, steps_for

VALUES: list[Any] = [None, True, False, 0, 1, 1.0, 1.5, 2, -3, "", "a", "ab", "1", [], [1], [1, 1.0], [1, True], {}]
VALUES += [["a", [2], None], {"a": 1}, {"a": "b", "b": [0]}, {"ab": {"a": True}}]
EXPONENTIAL = {
    "$defs": {str(n): {"allOf": [{"$ref": f"#/$defs/{n + 1}"}] * 9} for n in range(20)} | {"20": {}},
    "$ref": "#/$defs/0",
}
ROUNDS = [400, pytest.param(20_000, marks=pytest.mark.proof)]


def random_schema(rng: Random, depth: int) -> Any:
    if not depth:
        return rng.choice([True, False, {"$ref": "#/$defs/a~1b"}])

    def below() -> Any:
        return random_schema(rng, depth - 1)

    makers: dict[str, Any] = {
        "type": lambda: rng.sample(["null", "boolean", "integer", "number", "string", "array", "object"], 3),
        "enum const": lambda: rng.sample(VALUES, rng.choice([0, 1, 9])),
        "minimum maximum exclusiveMinimum exclusiveMaximum multipleOf": lambda: rng.choice([0.5, 1, 2]),
        "minLength maxLength minItems maxItems minProperties maxProperties": lambda: rng.randrange(3),
        "pattern": lambda: "a$",
        "required": lambda: ["a"],
        "uniqueItems": lambda: rng.random() < 0.8,
        "items contains additionalProperties propertyNames not if then else": below,
        "allOf anyOf oneOf prefixItems": lambda: [below(), below()],
        "properties patternProperties": lambda: {rng.choice("ab"): below()},
    }
    choices = [(word, make) for words, make in makers.items() for word in words.split()]
    return {word: make() for word, make in rng.sample(choices, rng.randint(1, 4))}


def random_regex(rng: Random, depth: int) -> str:
    if not depth or rng.random() < 0.2:
        return rng.choice(["a", "b?", ".", "[^a]", r"[\]a-b]+", r"\d", "^", "$", r"\x61", r"\.", ""])
    form = rng.choice(["%s%s", "%s|%s", "^(%s)*%s$", "(?:%s)+?%s", "(%s){2}%s", "^(%s){1,2}%s", "%s(%s){2,}"])
    return form % (random_regex(rng, depth - 1), random_regex(rng, depth - 1))


@pytest.mark.slow
@pytest.mark.parametrize("rounds", ROUNDS)
def test_schemas_agree_with_jsonschema(rounds: int) -> None:
    rng = Random(1)
    for _ in range(rounds):
        source = random_schema(rng, 2) | {"$defs": {"a/b": {"type": "integer"}}}
        ours, theirs = Schema(source, Budget(MAX_STEPS)), Draft202012Validator(source)
        for value in VALUES:
            assert (ours.problem(value, Budget(steps_for(0))) is None) == theirs.is_valid(value), (source, value)


@pytest.mark.parametrize("rounds", ROUNDS)
def test_expressions_agree_with_re(rounds: int) -> None:
    rng = Random(1)
    for _ in range(rounds):
        source = random_regex(rng, 3)
        ours = Regex(source, Budget(MAX_STEPS))
        for length in range(6):
            text = "".join(rng.choices("aab1.]", k=length))
            assert ours.search(text, Budget(MAX_STEPS)) == bool(re.search(source, text)), (source, text)


@pytest.mark.parametrize(
    ("rule", "value", "problem"),
    [
        ({"kind": "temperature"}, 999, None),
        ({"kind": "temperature"}, True, "expected a number, got true"),
        ({"kind": "switch"}, 1, "expected true or false, got 1"),
        ({"kind": "text"}, b"a", "expected text, got bytes"),
        ({"kind": "time"}, datetime(2026, 1, 1, tzinfo=UTC), None),
        ({"min": 5, "max": 5}, 5.0, None),
        ({"min": 0}, -1, "expected at least 0, got -1"),
        ({"max": 0.5}, 10**400, f"expected at most 0.5, got {10**59}..."),
        ({"min": 0}, float("nan"), "expected a number, got nan"),
        ({"schema": {"multipleOf": 0.1}}, 0.3, None),
        ({"schema": {"items": {"required": ["on"]}}}, [{}], 'at 0: "on" is missing'),
        (
            {"schema": {"pattern": "^(a+)+$"}},
            "a" * 50 + "!",
            f'expected text that matches "^(a+)+$", got "{"a" * 50}!"',
        ),
        ({"schema": {"pattern": "((){999999}){999999}"}}, "", TOO_COSTLY),
        ({"schema": {"$ref": "#"}}, 1, TOO_COSTLY),
        ({"schema": EXPONENTIAL}, 1, TOO_COSTLY),
        ({"schema": {"allOf": [{"multipleOf": 1}] * 99}}, 10**2400, TOO_COSTLY),
        ({"schema": {}}, [0] * 100_000, TOO_COSTLY),
    ],
    ids=lambda given: str(given)[:20],
)
def test_verdicts(rule: dict[str, Any], value: Any, problem: str | None) -> None:
    assert ValueType({"pattern": "a"} | rule).problem(value, Budget(steps_for(50))) == problem


@pytest.mark.parametrize(
    ("rule", "message"),
    [
        ({}, "needs a kind"),
        ({"kind": "temprature"}, "did you mean temperature"),
        ({"kind": "switch", "min": 0}, "apply to numbers"),
        ({"kind": "button"}, "for events"),
        ({"min": 2, "max": 1}, "greater"),
        ({"mini": 2}, "unknown field"),
        ({"schema": {"$ref": "other.json"}}, "must point into this schema"),
        ({"schema": {"maximun": 1}}, "did you mean maximum"),
        ({"schema": {"type": "float"}}, "expected one of"),
        ({"schema": {"multipleOf": 0}}, "not valid at #/multipleOf"),
        ({"schema": {"allOf": [1]}}, "must be an object"),
        ({"schema": {"title": "x" * 20_000}}, "the limit is"),
        ({"schema": {"pattern": "[\0-\uffff]" * 99}}, "too complex"),
        *[({"schema": {"pattern": text}}, "regular expression") for text in ("(", ")", "[", "*", "(?=a)", "(" * 999)],
    ],
)
def test_invalid_definitions(rule: dict[str, Any], message: str) -> None:
    with pytest.raises(ValueError, match=message):
        ValueType({"pattern": "a"} | rule)
