"""A phone: the push service to which the notify agent delivers."""

from __future__ import annotations

from typing import Any

import anyio

from .devices import SimulatedDevice
from .network import HOST
from .wiring import Channel


class Phone(SimulatedDevice):
    """A webhook for each inbox. An inbox gets the events at its path, and each message counts as a write."""

    kind = "notify"
    roles = ("inbox",)
    is_witness = False

    def agent_entry(self) -> dict[str, Any]:
        """Return the entry of its agent."""
        return {}

    def agent_options(self) -> dict[str, Any]:
        """Allow the service."""
        return {"allow": [(HOST, self.place.port)]}

    def entry(self, channel: Channel) -> dict[str, Any]:
        """Return the entry of a channel."""
        return {"webhook": f"http://{self.place.address}/{channel.number}", "events": channel.path}

    async def main(self) -> None:
        """Serve the webhooks."""
        from aiohttp import web

        async def take(request: web.BaseRequest) -> web.Response:
            message = await request.json()
            self.record(self.channels[int(request.path.strip("/"))], message["message"], "agent")
            return web.Response()

        runner = web.ServerRunner(web.Server(take, access_log=None), shutdown_timeout=0)
        await runner.setup()
        try:
            await web.TCPSite(runner, HOST, self.place.port).start()
            await anyio.sleep_forever()
        finally:
            with anyio.CancelScope(shield=True):
                await runner.cleanup()
