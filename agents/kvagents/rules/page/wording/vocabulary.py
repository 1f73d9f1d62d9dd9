"""The templates for the operators, functions and names of expressions. Pure."""

from __future__ import annotations

import ast
from collections.abc import Mapping
from typing import Final

from kvagents.rules.page.wording.phrases import say

COMPARISONS: Final[Mapping[type, str]] = {
    ast.Lt: "{a} is below {b}",
    ast.LtE: "{a} is at most {b}",
    ast.Gt: "{a} is above {b}",
    ast.GtE: "{a} is at least {b}",
}
HOURS: Final[Mapping[type, str]] = {
    ast.Lt: "it is before {time}",
    ast.LtE: "it is {time} or earlier",
    ast.Gt: "it is after {time}",
    ast.GtE: "it is {time} or later",
}
TRENDS: Final[Mapping[tuple[type, bool], str]] = {
    (ast.GtE, True): "{name} has risen by {amount} within {time}",
    (ast.Gt, True): "{name} has risen by more than {amount} within {time}",
    (ast.LtE, False): "{name} has fallen by {amount} within {time}",
    (ast.Lt, False): "{name} has fallen by more than {amount} within {time}",
}
"""By the sign of the comparison, and by whether its limit is positive."""
_PAIRS: Final = ((ast.Lt, ast.GtE), (ast.Gt, ast.LtE), (ast.Eq, ast.NotEq), (ast.In, ast.NotIn))
OPPOSITES: Final[Mapping[type, type]] = {**dict(_PAIRS), **{second: first for first, second in _PAIRS}}
MIRRORED: Final[Mapping[type, type]] = {
    ast.Lt: ast.Gt,
    ast.Gt: ast.Lt,
    ast.LtE: ast.GtE,
    ast.GtE: ast.LtE,
    ast.Eq: ast.Eq,
    ast.NotEq: ast.NotEq,
}
"""The sign of a comparison after its sides have changed places."""
OPERATORS: Final[Mapping[type, str]] = {
    ast.Add: "{a} plus {b}",
    ast.Sub: "{a} minus {b}",
    ast.Mult: "{a} times {b}",
    ast.Div: "{a} divided by {b}",
    ast.FloorDiv: "{a} divided by {b} without the remainder",
    ast.Mod: "the remainder of {a} divided by {b}",
    ast.Pow: "{a} to the power of {b}",
}
PRECEDENCE: Final[Mapping[type, int]] = {ast.Add: 1, ast.Sub: 1, ast.Mult: 2, ast.Div: 2}
"""The other operators always get brackets."""
EXTREMES: Final = {"min": "the lower of {values}", "max": "the higher of {values}"}
FUNCTIONS: Final = {
    ("abs", 1): "the absolute value of {a}",
    ("ceil", 1): "{a} rounded up",
    ("clamp", 3): "{a} kept between {b} and {c}",
    ("cos", 1): "the cosine of {a}",
    ("exp", 1): "e to the power of {a}",
    ("float", 1): "{a} as a number",
    ("floor", 1): "{a} rounded down",
    ("int", 1): "{a} without its decimals",
    ("log", 1): "the natural logarithm of {a}",
    ("log", 2): "the logarithm of {a} to the base {b}",
    ("log10", 1): "the logarithm of {a} to the base 10",
    ("next", 1): "the option after {a}",
    ("round", 1): "{a} rounded",
    ("round", 2): "{a} rounded to {b} decimals",
    ("sin", 1): "the sine of {a}",
    ("sqrt", 1): "the square root of {a}",
    ("tan", 1): "the tangent of {a}",
}
"""By name and number of arguments."""
RECENT: Final = {
    "sum_over": "the sum of {name} over {time}",
    "mean_over": "the mean of {name} over {time}",
    "min_over": "the minimum of {name} over {time}",
    "max_over": "the maximum of {name} over {time}",
    "change_over": "the change of {name} over {time}",
}
QUANTIFIERS: Final = {
    ("any", True): "any {things}",
    ("any", False): "no {things}",
    ("names", True): "any {things}",
    ("names", False): "no {things}",
    ("count", True): "any {things}",
    ("count", False): "no {things}",
    ("all", True): "each {things}",
    ("all", False): "not each {things}",
}
"""For a selection as a condition, by how it is combined and by whether it holds."""
AGGREGATES: Final = {
    "count": "the number of {things}",
    "names": "the names of {things}",
    "min": "the lowest {things}",
    "max": "the highest {things}",
    "mean": "the mean {things}",
}
OWN_NAMES: Final = {
    "value": say("its value"),
    "old": say("its former value"),
    "cause": say("the cause"),
    "answer": say("the answer"),
    "answered": say("whether someone has answered"),
    "hour": say("the hour"),
    "day_of_week": say("the day of the week"),
    "day_of_month": say("the day of the month"),
    "month_of_year": say("the number of the month"),
    "sun": say("the height of the sun"),
    "azimuth": say("the direction of the sun"),
}
