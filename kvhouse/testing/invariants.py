"""Checks the invariants of rules and devices after each of their steps, which a running house does not do."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime
from importlib.util import find_spec
from typing import Any, Final
from unittest.mock import patch

from kvagents.framework.driving.invariants import check_device
from kvagents.framework.driving.machine import DeviceMachine

MOST_RULES: Final = 100
"""Of more rules, a step checks only those that have acted, so that the checks of a large house stay linear."""


class BrokenInvariant(AssertionError):
    """The state of a rule or of a device is one that the code must never reach."""


@contextmanager
def checking_invariants() -> Iterator[None]:
    """Check all rules and devices during a block, and raise BrokenInvariant at its end for the first breach.

    The breach is not raised where it happens, because an agent would catch the exception and restart.
    """
    breaches: list[str] = []
    take_effects = DeviceMachine.effects

    def effects(machine: DeviceMachine) -> Any:
        result = take_effects(machine)
        breaches.extend(f"{next(iter(machine.parts))} at {machine.wall}: {text}" for text in check_device(machine))
        return result

    with ExitStack() as patches:
        patches.enter_context(patch.object(DeviceMachine, "effects", effects))
        if find_spec("astral") is not None:  # the extra of the rules
            patches.enter_context(_checking_rules(breaches))
        yield
    if breaches:
        raise BrokenInvariant(breaches[0])


@contextmanager
def _checking_rules(breaches: list[str]) -> Iterator[None]:
    from kvagents.rules.engine.engine import Engine
    from kvagents.rules.engine.invariants import check_rule

    take_step = Engine.step

    def step(engine: Engine, now: datetime) -> Any:
        acts = take_step(engine, now)
        paths = engine.paths if len(engine.paths) <= MOST_RULES else [act.rule.path for act in acts]
        for path in paths:
            breaches.extend(f"{path} at {now}: {text}" for text in check_rule(engine.running(path), now))
        return acts

    with patch.object(Engine, "step", step):
        yield
