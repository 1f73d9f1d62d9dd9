"""Plants a bug by temporarily replacing functions, and verifies that the replacements took effect.

A replacement that never runs, has a different signature, or targets a function that no longer exists would give a false
result. Each of these raises :class:`NotPlanted`. So does a checker that calls replaced code, since it would share the
bug that it is meant to find.
"""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from types import FrameType, FunctionType, ModuleType
from typing import Any, Final

_CHECKERS: Final = frozenset(f"tests.harness.sim.{name}" for name in ("laws", "known", "ledger", "disk", "readings"))
_SIMULATOR: Final = "tests.harness.sim."
_MUTANTS: Final = "tests.harness.sim.mutants."


class NotPlanted(Exception):
    """A mutant could not be applied. The message says where and why."""


@dataclass(frozen=True, slots=True)
class Patch:
    """A replacement for the function `name` of a class or module."""

    owner: type | ModuleType
    name: str
    replacement: Callable[..., Any]

    def __str__(self) -> str:
        return f"{self.owner.__name__}.{self.name}"


@dataclass(slots=True)
class Planted:
    """The number of calls to each replacement, and the checkers that called one."""

    calls: dict[str, int] = field(default_factory=dict)
    shared: set[str] = field(default_factory=set)

    @property
    def idle(self) -> list[str]:
        """The replacements that never ran."""
        return [where for where, count in self.calls.items() if not count]

    def check_laws(self) -> None:
        """Raises NotPlanted if a law's checker relies on replaced code."""
        if self.shared:
            raise NotPlanted(f"the laws are judged by replaced code: {', '.join(sorted(self.shared))}")


@contextmanager
def planted(patches: tuple[Patch, ...]) -> Iterator[Planted]:
    """Apply the patches within the block, and yield their call statistics. Raises NotPlanted if one does not fit."""
    outcome = Planted()
    with ExitStack() as stack:
        for patch in patches:
            original = _original(patch)
            setattr(patch.owner, patch.name, _counting(patch, outcome))
            stack.callback(setattr, patch.owner, patch.name, original)
        yield outcome


def _original(patch: Patch) -> FunctionType:
    original = vars(patch.owner).get(patch.name)
    if not isinstance(original, FunctionType):
        raise NotPlanted(f"{patch} is no longer a function")
    there, here = _signature(original), _signature(patch.replacement)
    if there != here:
        raise NotPlanted(f"{patch}{there} would be replaced by a function with the signature {here}")
    return original


def _signature(function: Callable[..., Any]) -> inspect.Signature:
    """Return a function's signature without the annotation of `self`."""
    signature = inspect.signature(function)
    plain = [p.replace(annotation=p.empty) if p.name == "self" else p for p in signature.parameters.values()]
    return signature.replace(parameters=plain)


def _counting(patch: Patch, outcome: Planted) -> Callable[..., Any]:
    where, replacement = str(patch), patch.replacement
    outcome.calls[where] = 0

    @functools.wraps(replacement)
    def call(*args: Any, **kwargs: Any) -> Any:
        outcome.calls[where] += 1
        checker = _checker(sys._getframe(1))
        if checker:
            outcome.shared.add(f"{checker} calls {where}")
        return replacement(*args, **kwargs)

    return call


def _checker(frame: FrameType | None) -> str | None:
    """Return this frame's nearest caller in the simulator if that is a checker, or else None."""
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module in _CHECKERS:
            return f"{module}.{frame.f_code.co_name}"
        if module.startswith(_SIMULATOR) and not module.startswith(_MUTANTS):
            return None
        frame = frame.f_back
    return None
