"""Shows the door of a relay that a trial holds back. The two are handed over together."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING

import anyio

from kvagents.framework.driving.relay_door import RelayDoor
from kvagents.framework.errors import Failed
from kvagents.framework.planning.attributes import Output
from kvnode.data.device_model.model import DoorWiring
from kvnode.data._trial import HELD_BACK
from kvnode.data.system.wakeup import Wakeup

if TYPE_CHECKING:
    from kvagents.framework.link import Link


async def show_door(link: Link, output: Output, drive: Callable[..., Awaitable[None]]) -> None:
    """Run the door of an output, if it is known to have one. Return when that knowledge has changed."""
    outputs = link.outputs
    known = outputs.doors.get(output.path)
    changed = Wakeup()

    async def follow_wiring() -> None:
        while outputs.doors.get(output.path) == known:
            await changed.wait()
            changed.clear()
            wiring = outputs.devices.describe(output.path).wiring
            if outputs.devices.is_current:
                outputs.doors[output.path] = wiring if isinstance(wiring, DoorWiring) else None

    outputs.devices.follow(partial(link.subscribe, config=output.path, below=True))
    outputs.devices.add(output, outputs.inputs.get(output.path), outputs.place(output)[0], changed.set)
    changed.set()
    try:
        if known is None:
            await follow_wiring()
            return
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(RelayDoor(link, known, output, _refuse).run, drive, 0.0)
            await follow_wiring()
            tasks.cancel_scope.cancel()
    finally:
        outputs.devices.remove(output.path)


async def _refuse(is_on: bool) -> None:
    raise Failed("unavailable", HELD_BACK.message)
