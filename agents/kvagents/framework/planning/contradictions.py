"""Finds attributes whose values contradict each other. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from difflib import get_close_matches
from itertools import pairwise
from typing import Any, Final

from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.dependencies import has_effect, is_in_force
from kvagents.framework.planning.expression import Expression, ExpressionError
from kvnode.core.path import Path
from kvnode.data.schemas import read_schema
from kvnode.data.text.times import DurationError, parse_duration
from kvnode.model.kinds import kinds
from kvnode.model.literals import MISFIT
from kvnode.model.units import unit_in_force

ASCENDING: Final = "x-ascending"
"""The key of a schema's lists of attributes whose values must not decrease."""
_BAUD_RATES: Final = ("300", "600", "1200", "2400", "4800", "9600", "19200", "38400", "57600", "115200")
_MINUTE_S: Final = 60
_SAMPLE: Final = 40
_PATHS: Final = ("dest", "src", "state")
_CONVERSIONS: Final = ("table", "expr", "scale", "offset")


def contradictions(config: Config, path: Path, schema: str) -> Iterator[Problem]:
    """Yield a warning for each contradiction in which an attribute of the entry at `path` takes part."""
    for keys in read_schema(schema).get(ASCENDING, ()):
        yield from _out_of_order(config, path, schema, keys)
    yield from _ignored_unit(config, path)
    yield from _measured_bit(config, path, schema)
    yield from _copied_inverse(config, path)
    yield from _mistyped_baud(config, path)
    yield from _bare_minutes(config, path, schema)


def duplicates(config: Config, bindings: Iterable[Path], schema: str) -> Iterator[Problem]:
    """Yield a warning for each binding that agrees with another in all attributes under ``x-unique``."""
    keys = read_schema(schema).get("x-unique")
    if keys is None:
        return
    users: dict[tuple[Any, ...], list[Path]] = {}
    for path in bindings:
        users.setdefault(tuple(config.attribute(path, key) for key in keys), []).append(path)
    for paths in users.values():
        for path, other in pairwise([*paths, paths[0]]):
            if other != path:
                yield Problem(path, f"{other} uses this {keys[-1]} too", keys[-1], MISFIT, is_warning=True)


def copied_outputs(config: Config, outputs: Iterable[Output], schema: str) -> Iterator[Problem]:
    """Yield a warning for each output that differs from another only in its paths, as after copying an entry."""
    if not read_schema(schema).get("x-one-writer"):
        return
    copies: dict[str, dict[Path, None]] = {}
    for output in outputs:
        attributes = config.inherited(output.path)
        if output.rules.is_action or not attributes.keys().isdisjoint(("device", "entity", "call")):
            continue
        settings = sorted((key, repr(value)) for key, value in attributes.items() if key not in _PATHS)
        copies.setdefault(repr(settings), {})[output.path] = None
    for first, *others in copies.values():
        for path, other in pairwise([first, *others, first]):
            if other != path:
                yield Problem(path, f"{other} sets the same output", code=MISFIT, is_warning=True)


def _measured_bit(config: Config, path: Path, schema: str) -> Iterator[Problem]:
    kind = kinds().get(str(config.own(path).get("kind")))
    if kind is None or kind.unit in (None, "%") or config.has_below(path):
        return
    if not config.inherited(path).keys().isdisjoint(_CONVERSIONS):
        return
    for term in read_schema(schema).get("x-on-off", ()):
        if is_in_force([term], config, path, schema):
            message = f"{term} is on or off, and cannot carry a value in {kind.unit}"
            yield Problem(path, message, "kind", MISFIT, is_warning=True)


def _copied_inverse(config: Config, path: Path) -> Iterator[Problem]:
    """Find an inverse that repeats its expression. That is right for ``100 - value``, and for ``round(value)``."""
    text = config.own(path).get("inverse")
    if not isinstance(text, str) or text != config.attribute(path, "expr"):
        return
    with suppress(ExpressionError):
        convert = Expression(text)
        once = convert(_SAMPLE)
        twice = convert(once)
        if is_number(twice) and twice != once and round(twice, 6) != _SAMPLE:
            message = "must undo expr, not repeat it, as value * 10 undoes value / 10"
            yield Problem(path, message, "inverse", MISFIT, is_warning=True)


def _mistyped_baud(config: Config, path: Path) -> Iterator[Problem]:
    """Find a usual speed with a digit too many or too few."""
    baud = config.own(path).get("baud")
    if not isinstance(baud, int) or str(baud) in _BAUD_RATES or baud > int(_BAUD_RATES[-1]):
        return
    for meant in get_close_matches(str(baud), _BAUD_RATES, n=1, cutoff=0.85):
        yield Problem(path, f"{baud} is an unusual speed; did you mean {meant}?", "baud", MISFIT, is_warning=True)


def _bare_minutes(config: Config, path: Path, schema: str) -> Iterator[Problem]:
    """Find a protective time that has no unit, and is so short that minutes were probably meant."""
    for key in read_schema(schema).get("x-protective", ()):
        given = config.own(path).get(key)
        seconds = _amount(given)
        has_unit = not str(given).replace(".", "").isdecimal()
        if seconds is not None and not has_unit and 0 < seconds < _MINUTE_S:
            message = f"a bare {given} means seconds; write {given}min, or {given}s if you mean that"
            yield Problem(path, message, key, MISFIT, is_warning=True)


def _out_of_order(config: Config, path: Path, schema: str, keys: Sequence[str]) -> Iterator[Problem]:
    own = config.own(path)
    amounts = {key: amount for key in keys if (amount := _amount(config.attribute(path, key))) is not None}
    for lower, upper in pairwise(amounts):
        if amounts[lower] <= amounts[upper]:
            continue
        if not all(has_effect(config, path, schema, key) for key in (lower, upper)):
            continue
        if upper in own:
            yield Problem(
                path, f"is less than {lower}: {config.attribute(path, lower)}", upper, MISFIT, is_warning=True
            )
        elif lower in own:
            yield Problem(
                path, f"is more than {upper}: {config.attribute(path, upper)}", lower, MISFIT, is_warning=True
            )


def _amount(value: Any) -> float | None:
    if isinstance(value, str):
        with suppress(DurationError):
            return parse_duration(value)
    return float(value) if is_number(value) else None


def _ignored_unit(config: Config, path: Path) -> Iterator[Problem]:
    unit = config.own(path).get("unit")
    kind = kinds().get(str(config.attribute(path, "kind")))
    if "part" in config.own(path):  # it was adopted, with the unit that its device announces
        return
    if not isinstance(unit, str) or kind is None or kind.unit is None:
        return
    if unit_in_force(kind.unit, unit) != unit:
        message = f"{unit} is not a unit of {kind.name}, so the value counts as {kind.unit}"
        yield Problem(path, message, "unit", MISFIT, is_warning=True)
