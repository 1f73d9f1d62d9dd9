"""The driver of an output, as the modules see it that the driver itself uses."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, Protocol, Self, TypeVar

from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.part.losses import Loss as Loss
from kvagents.framework.driving.parts import PartState as PartState
from kvagents.framework.planning.attributes import Output
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvagents.framework.link import Link

P = ParamSpec("P")
T = TypeVar("T")


class DriverInterface(Protocol):
    """See ``driver``."""

    link: Link
    output: Output
    machine: DeviceMachine
    part: PartState
    drivers: dict[Path, Self]

    def dispatch(
        self, event: Callable[Concatenate[DeviceMachine, PartState, P], T], *args: P.args, **more: P.kwargs
    ) -> T:
        """Pass an event to the machine."""

    async def send(self, values: Mapping[Self, Any]) -> Any:
        """Write to the device."""
