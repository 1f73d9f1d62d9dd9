"""An OCPP wallbox that knows only the house's address."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import anyio

from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM

from .devices import POLL_S, SimulatedDevice
from .network import HOST
from .programs import Place
from .wiring import Channel, Role

LOOK_S: Final = 1.0
_PASSWORD: Final = "of a simulated wallbox"


class Wallbox(SimulatedDevice):
    """It has one setpoint, whose path ends in ``limit``. Each change of the current on offer counts as a write."""

    kind = "ocpp"
    roles = ("setpoint",)
    is_witness = False

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        self._port: Final = place.network.share()
        self.secrets = {self.name: {"password": _PASSWORD}}

    def agent_entry(self) -> dict[str, Any]:
        """Return the entry of its agent."""
        return {"listen": f"{HOST}:{self._port}"}

    def entry(self, channel: Channel) -> dict[str, Any]:
        """Return the entry of the wallbox."""
        return {"id": self.name, "dest": str(Path.parse(channel.path).parent)}

    def wire(self, path: str, role: Role, attributes: Mapping[str, Any]) -> Channel:
        """Add the limit."""
        return super().wire(path, role, {"fail_safe": 6, **attributes})

    async def main(self) -> None:
        """Keep dialling, and note the limits."""
        from kvagents.ocpp.simulated import Wallbox

        box = Wallbox(self.name, _PASSWORD, every_s=POLL_S)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(box.run, HOST, self._port)
            while True:
                limit = box.limit(SYSTEM.now())
                for channel in [channel for channel in self.channels if channel.value != limit]:
                    self.record(channel, limit, "agent" if box.profiles else "power")
                await anyio.sleep(LOOK_S)
