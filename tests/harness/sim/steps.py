"""The table of all step kinds. Their arguments are documented where they are defined."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from . import clientsteps, hoststeps, linksteps

if TYPE_CHECKING:
    from .plan import SimStep
    from .world import World

_STEPS: Final[dict[str, Callable[..., None]]] = clientsteps.STEPS | linksteps.STEPS | hoststeps.STEPS
_ON_HOST: Final = hoststeps.ON_RUNNING_HOST | hoststeps.ON_ANY_HOST
_HARMFUL: Final = frozenset(
    {"restore", "wipe", "rewind", "clone", "damage", "doubt", "tear", "retire", "clock", "epoch"}
)
_DOUBTS: Final = frozenset({"damage", "doubt", "tear"})
KINDS: Final = frozenset(_STEPS | _ON_HOST)


def perform(world: World, step: SimStep) -> None:
    """Perform one step. It does nothing if it does not apply."""
    world.log("step", step.kind, *step.args)
    world.performed[step.kind] += 1
    world.harmed = world.harmed or step.kind in _HARMFUL
    world.doubted = world.doubted or step.kind in _DOUBTS
    if step.kind in _STEPS:
        _STEPS[step.kind](world, *step.args)
        return
    take = _ON_HOST[step.kind]
    label, *args = step.args
    host = world.hosts.get(str(label))
    if host is not None and (host.process is not None or step.kind in hoststeps.ON_ANY_HOST):
        take(world, host, *args)
