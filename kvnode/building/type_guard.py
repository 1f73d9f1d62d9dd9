"""Checks clients' writes against ``@.types``. Peers' writes are never checked: refusing one would split the tree."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

from kvnode.codec.values import ValueCodecError, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Refused
from kvnode.core.entry import Siblings
from kvnode.core.path import Path
from kvnode.core.state import State
from kvnode.data.checking.budget import Budget
from kvnode.model import value_types as types
from kvnode.model.points import TYPES


class TypeGuard:
    """Enforces the types that are defined in one replica."""

    def __init__(self, state: State) -> None:
        self._tree: Final = state.tree
        self._index: Final = types.TypeIndex()
        self._changed: Final = state.types_changed
        self._changed.update(siblings[0].key for _, siblings in state.tree.scan(TYPES))

    def concerns(self, changes: Sequence[Change]) -> bool:
        """Return whether there is anything to check: a type exists, or one is being written."""
        if self._index.entries or self._changed:
            return True
        for change in changes:  # noqa: SIM110  # every write passes here, and a generator costs more
            if "types" in change.path:
                return True
        return False

    def mismatch(self, changes: Sequence[Change], budget: Budget, may_read: Callable[[Path], bool]) -> Refused | None:
        """Return the refusal for the first invalid change, if any. It names a type only if the client may read it."""
        while self._changed:
            key = self._changed.pop()
            self._index.put(Path.from_key(key), _definitions(self._tree.get(key)))
        count = len(self._index.entries)
        for change in changes:
            path, data = change.path, change.value
            if data is None:
                continue
            if path[:2] == TYPES:
                if path not in self._index.entries and (count := count + 1) > types.MAX_TYPES:
                    return Refused("limit", path, f"at most {types.MAX_TYPES} types can be defined")
                if problem := _definition_problem(path, data, budget):
                    return Refused("bad_value", path, f"{path} is not a valid type: {problem}")
            elif (entries := self._index.of(path, change.key or path.key)) and (found := _unfit(entries, data, budget)):
                where, problem = found
                what = f"the type {types.name_of(where)}: {problem}" if may_read(where) else "its type"
                return Refused("wrong_type", path, f"the value for {path} does not fit {what}")
        return None


def _unfit(entries: list[types.TypeEntry], data: bytes, batch: Budget) -> tuple[Path, str] | None:
    """Return the first type that a value violates, and the reason."""
    value = unpack(data)
    for entry in entries:
        batch.left -= entry.compile()
        steps = min(types.steps_for(len(data)), batch.left)
        own = Budget(steps)
        problem = entry.problem(value, own)
        batch.left -= steps - own.left
        if problem:
            return entry.path, problem
    return None


def _definition_problem(path: Path, data: bytes, batch: Budget) -> str | None:
    if path == TYPES:
        return f"it needs a name, as in {path}.NAME"
    if batch.left < 0:
        return types.TOO_COSTLY
    own = Budget(types.COMPILE_STEPS)
    try:
        types.ValueType(unpack(data), own).try_samples(batch)
    except ValueError as error:
        return str(error)
    finally:
        batch.left -= types.COMPILE_STEPS - own.left
    return None


def _definitions(siblings: Siblings) -> Iterator[Any]:
    for version in siblings:
        if not version.is_tombstone and len(version.details.value) <= types.MAX_DEFINITION_BYTES:
            with suppress(ValueCodecError):
                yield unpack(version.details.value)
