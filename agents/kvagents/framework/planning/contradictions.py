"""Finds attributes whose values contradict each other. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import Any, Final

from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.planning.deadband import is_number
from kvnode.core.path import Path
from kvnode.data.schemas import read_schema
from kvnode.data.text.times import DurationError, parse_duration
from kvnode.model.kinds import kinds
from kvnode.model.literals import MISFIT
from kvnode.model.units import unit_in_force

ASCENDING: Final = "x-ascending"
"""The key of a schema's lists of attributes whose values must not decrease."""


def contradictions(config: Config, path: Path, schema: str) -> Iterator[Problem]:
    """Yield a warning for each contradiction in which an attribute of the entry at `path` takes part."""
    for keys in read_schema(schema).get(ASCENDING, ()):
        yield from _out_of_order(config, path, keys)
    yield from _ignored_unit(config, path)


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


def _out_of_order(config: Config, path: Path, keys: Sequence[str]) -> Iterator[Problem]:
    own = config.own(path)
    amounts = {key: amount for key in keys if (amount := _amount(config.attribute(path, key))) is not None}
    for lower, upper in pairwise(amounts):
        if amounts[lower] <= amounts[upper]:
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
