"""Types: the entries below ``@.types``, which say what may be written where. Pure; used by nodes and by ``kv type``."""

from __future__ import annotations

import math
from collections.abc import Iterable
from datetime import datetime
from typing import Any, Final

import msgspec

from kvnode.codec.values import pack, to_json
from kvnode.core.path import Path, Pattern
from kvnode.core.pattern_index import PatternIndex
from kvnode.data.checking.bounded_schema import Schema, shown
from kvnode.data.checking.budget import Budget, OverBudget

from .kinds import kind
from .points import TYPES

MAX_TYPES: Final = 1_000
MAX_DEFINITION_BYTES: Final = 16 << 10
COMPILE_STEPS: Final = 30_000
VALUE_STEPS: Final = 2_000
STEPS_PER_BYTE: Final = 50
MAX_STEPS: Final = 200_000
"""The budget for one value, and also for all values of a batch together."""
TOO_COSTLY: Final = "checking it takes too many steps; simplify the schema, or write less at once"
_KIND_TYPES: Final[dict[str, tuple[tuple[type, ...], str]]] = {
    "number": ((int, float), "a number"),
    "boolean": ((bool,), "true or false"),
    "text": ((str,), "text"),
    "choice": ((str,), "text"),
    "time": ((datetime,), 'a time such as {"$time": "2026-01-01T12:00:00Z"}'),
}


class _Definition(msgspec.Struct, forbid_unknown_fields=True):
    pattern: str
    kind: str | None = None
    schema: dict[str, Any] | bool | None = None
    min: int | float | None = None
    max: int | float | None = None
    good: list[Any] = []
    bad: list[Any] = []


class ValueType:
    """A compiled definition. Raises ValueError, with one line, if it is not valid."""

    def __init__(self, definition: Any, budget: Budget | None = None) -> None:
        self._given: Final = _parsed(definition)
        self.pattern: Final = Pattern(self._given.pattern)
        self._base: Final = _base_type(self._given)
        source = self._given.schema
        try:
            self._schema: Final = None if source is None else Schema(to_json(source), budget or Budget(COMPILE_STEPS))
        except OverBudget:
            raise ValueError("the schema is too complex; use fewer or shorter regular expressions") from None

    def problem(self, value: Any, budget: Budget) -> str | None:
        """Return the reason why `value` does not fit, or None."""
        try:
            budget.spend()
            problem = self._base_problem(value)
            if problem or self._schema is None:
                return problem
            budget.spend(_weight(value, budget.left))
            return self._schema.problem(to_json(value), budget)
        except OverBudget:
            return TOO_COSTLY

    def try_samples(self, budget: Budget) -> None:
        """Raise ValueError unless every good sample fits and no bad one does."""
        for is_good, samples in ((True, self._given.good), (False, self._given.bad)):
            for number, sample in enumerate(samples, 1):
                steps = min(steps_for(len(pack(sample))), budget.left)
                own = Budget(steps)
                problem = self.problem(sample, own)
                budget.left -= steps - own.left
                if problem == TOO_COSTLY or (problem and is_good):
                    raise ValueError(f"{'good' if is_good else 'bad'} sample {number} is refused: {problem}")
                if not problem and not is_good:
                    raise ValueError(f"bad sample {number} is accepted: {_shown(sample)}")

    def _base_problem(self, value: Any) -> str | None:
        if self._base is None:
            return None
        classes, words = _KIND_TYPES[self._base]
        if type(value) not in classes or (type(value) is float and not math.isfinite(value)):
            return f"expected {words}, got {_shown(value)}"
        if self._given.min is not None and value < self._given.min:
            return f"expected at least {self._given.min}, got {_shown(value)}"
        if self._given.max is not None and value > self._given.max:
            return f"expected at most {self._given.max}, got {_shown(value)}"
        return None


class TypeEntry:
    """A definition in the tree. It is compiled on first use, so that many arriving at once do not hold up a node."""

    def __init__(self, path: Path, pattern: Pattern, definition: Any) -> None:
        self.path: Final = path
        self.pattern: Final = pattern
        self._pending = definition
        self._compiled: ValueType | None = None

    def compile(self) -> int:
        """Compile it unless that is done, and return the steps spent. An invalid definition accepts every value."""
        if self._pending is None:
            return 0
        budget = Budget(COMPILE_STEPS)
        try:
            self._compiled = ValueType(self._pending, budget)
        except ValueError:
            self._compiled = None
        self._pending = None
        return COMPILE_STEPS - budget.left

    def problem(self, value: Any, budget: Budget) -> str | None:
        """Return the reason why `value` does not fit, or None."""
        self.compile()
        return None if self._compiled is None else self._compiled.problem(value, budget)


class TypeIndex:
    """Finds the types of a path. `entries` has them by the path of their definition."""

    def __init__(self) -> None:
        self.entries: Final[dict[Path, list[TypeEntry]]] = {}
        self._index: Final[PatternIndex[TypeEntry]] = PatternIndex()

    def put(self, path: Path, definitions: Iterable[Any]) -> None:
        """Replace the definitions at `path`. Concurrent versions all apply."""
        for entry in self.entries.pop(path, ()):
            self._index.remove(entry.pattern, entry)
        for definition in definitions:
            try:
                entry = TypeEntry(path, Pattern(msgspec.convert(definition, _Definition).pattern), definition)
            except ValueError:
                continue
            self.entries.setdefault(path, []).append(entry)
            self._index.add(entry.pattern, entry)

    def of(self, path: Path, key: bytes) -> list[TypeEntry]:
        """Return the types that apply. A wildcard does not match the leading ``@``, and no type applies to types."""
        found = self._index.of(key)
        if path[:1] != ("@",):
            return list(found)
        return [entry for entry in found if entry.pattern.prefix and not path.is_below(TYPES)]

    def accepts(self, path: Path, value: Any) -> bool:
        """Return True if `value` fits all types of `path`."""
        steps = steps_for(len(pack(value)))
        return all(entry.problem(value, Budget(steps)) is None for entry in self.of(path, path.key))


def steps_for(size: int) -> int:
    """Return the budget for checking a value of `size` bytes."""
    return min(VALUE_STEPS + STEPS_PER_BYTE * size, MAX_STEPS)


def name_of(path: Path) -> str:
    """Return the name of the type that is defined at `path`."""
    return str(Path(path[len(TYPES) :]))


def _parsed(definition: Any) -> _Definition:
    if (size := len(pack(definition))) > MAX_DEFINITION_BYTES:
        raise ValueError(f"the definition has {size} bytes; the limit is {MAX_DEFINITION_BYTES}")
    try:
        return msgspec.convert(definition, _Definition)
    except msgspec.ValidationError as error:
        raise ValueError(str(error)[0].lower() + str(error)[1:]) from None


def _base_type(given: _Definition) -> str | None:
    """Return the type that kind, min and max require, as a key of `_KIND_TYPES`."""
    bounds = [bound for bound in (given.min, given.max) if bound is not None]
    if any(isinstance(bound, float) and not math.isfinite(bound) for bound in bounds):
        raise ValueError("min and max must be finite numbers")
    if bounds != sorted(bounds):
        raise ValueError("min is greater than max")
    if given.kind is None:
        if not bounds and given.schema is None:
            raise ValueError("a type needs a kind, a schema, min or max")
        return "number" if bounds else None
    base = kind(given.kind).type
    if base not in _KIND_TYPES:
        raise ValueError(f"the kind {given.kind} is for events, which are not checked")
    if bounds and base != "number":
        raise ValueError(f"min and max apply to numbers, not to the kind {given.kind}")
    return base


def _weight(value: Any, most: int) -> int:
    """Count the steps needed to convert `value` to JSON data, stopping above `most`."""
    steps, waiting = 0, [value]
    while waiting and steps <= most:
        item = waiting.pop()
        if isinstance(item, (list, dict)):
            steps += len(item)
            waiting += item.values() if isinstance(item, dict) else item
        elif isinstance(item, (str, bytes)):
            steps += len(item) // 256
    return steps


def _shown(value: Any) -> str:
    if isinstance(value, float):
        return str(value)
    return {bytes: "bytes", datetime: "a time", Path: "a path"}.get(type(value)) or shown(value)
