"""Shows the door or the group's reading of an output that a trial holds back. A door is handed over with its relay."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any

import anyio

from kvagents.framework.driving.followed_devices import GroupWiring
from kvagents.framework.driving.group_reading import follow_members
from kvagents.framework.driving.relay_door import RelayDoor
from kvagents.framework.errors import Failed
from kvagents.framework.planning.attributes import Output
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.device_model.model import DoorWiring
from kvnode.model.trial import HELD_BACK

if TYPE_CHECKING:
    from kvagents.framework.link import Link


async def show_wiring(link: Link, output: Output, drive: Callable[..., Awaitable[None]]) -> None:
    """Run the door or the group of an output. Return when its door has changed, and with it its names in the trial."""
    outputs = link.outputs
    door = outputs.doors.get(output.path)
    changed = Wakeup()

    async def next_wiring(present: DoorWiring | GroupWiring | None) -> DoorWiring | GroupWiring | None:
        while True:
            changed.clear()
            described = outputs.devices.describe(output.path).wiring
            if outputs.devices.is_current and described != present:
                return described
            await changed.wait()

    outputs.devices.follow(partial(link.subscribe, config=output.path, below=True))
    outputs.devices.add(output, outputs.inputs.get(output.path), outputs.place(output)[0], changed.set)
    wiring: DoorWiring | GroupWiring | None = door
    try:
        while outputs.doors.get(output.path) == door:
            if wiring is None:
                wiring = await next_wiring(None)
            else:
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(_run, link, output, wiring, drive)
                    wiring = await next_wiring(wiring)
                    tasks.cancel_scope.cancel()
            outputs.doors[output.path] = wiring if isinstance(wiring, DoorWiring) else None
    finally:
        outputs.devices.remove(output.path)


async def _run(
    link: Link, output: Output, wiring: DoorWiring | GroupWiring, drive: Callable[..., Awaitable[None]]
) -> None:
    if isinstance(wiring, DoorWiring):
        await RelayDoor(link, wiring, output, _refuse).run(drive, 0.0)
    else:
        await follow_members(link, output.path, wiring, partial(_show_state, link, output))


def _show_state(link: Link, output: Output, value: Any) -> None:
    if output.state is not None:
        link.reporter.filled(output.state)
        link.tell(output.state, value, config=output.path, if_changed=True)


async def _refuse(is_on: bool) -> None:
    raise Failed("unavailable", HELD_BACK.message)
