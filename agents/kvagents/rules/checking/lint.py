"""Finds likely mistakes in the wording of a valid rule. They are warnings of ``kv plan``, and open no error. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvagents.framework import Problem
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.parsing.values import PLACEHOLDER
from kvnode.model.literals import MISFIT

_THRESHOLD: Final = re.compile(r"(?P<name>[\w.]+) *(?P<side>[<>])=? *(?P<limit>-?\d+(?:\.\d+)?)(?P<unit> *°?[A-Z%]?)")
_PATH_IN_BRACES: Final = re.compile(r"(?<!\{)\{ *(home\.[\w.]+) *\}(?!\})")


def rule_warnings(rule: Rule, entry: Mapping[str, Any]) -> Iterator[Problem]:
    """Yield the warnings for a rule and its entry."""
    path = rule.path
    if _thresholds_overlap(str(entry.get("while")), str(entry.get("until"))):
        message = "while and until both hold between their two limits; swap the limits"
        yield Problem(path, message, "until", MISFIT, is_warning=True)
    for key in ("do", "else"):
        for message in _unfilled(entry.get(key)):
            yield Problem(path, message, key, MISFIT, is_warning=True)


def _thresholds_overlap(condition: str, until: str) -> bool:
    start = _THRESHOLD.fullmatch(condition)
    end = _THRESHOLD.fullmatch(until)
    if start is None or end is None:
        return False
    if start.group("name", "unit") != end.group("name", "unit") or start["side"] == end["side"]:
        return False
    limits = {threshold["side"]: float(threshold["limit"]) for threshold in (start, end)}
    return limits[">"] < limits["<"]


def _unfilled(given: Any) -> Iterator[str]:
    """Describe the placeholders in some actions that will stay as they are."""
    match given:
        case {"template": str(text)} if len(given) == 1 and "{{" in PLACEHOLDER.sub("", text):
            yield "the template has {{ without }}"
        case str() if braced := _PATH_IN_BRACES.search(given):
            yield f"{braced[0]} is sent as it is: to fill it in, write {{template: '{{{{ {braced[1]} }}}}'}}"
        case dict():
            yield from _unfilled(list(given.values()))
        case list():
            for item in given:
                yield from _unfilled(item)
