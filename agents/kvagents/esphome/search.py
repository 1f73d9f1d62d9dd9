"""Finds boards by mDNS."""

from __future__ import annotations

from functools import cache
from typing import Any, Final

import anyio
from zeroconf.asyncio import AsyncServiceBrowser, AsyncServiceInfo, AsyncZeroconf

from kvagents.esphome.config import DISCOVERED, PORT, Search
from kvagents.framework import Failed, Link, values_below
from kvagents.framework.toolbox.adoption import MOST_LISTED, offers_for, tell_offers

SERVICE: Final = "_esphomelib._tcp.local."
ASK_MS: Final = 2_000
RESCAN_S: Final = 30.0


@cache
def mdns() -> AsyncZeroconf:
    """Return the one mDNS client of this process. Raises Failed."""
    try:
        return AsyncZeroconf()
    except (OSError, RuntimeError) as error:
        raise Failed("mdns", f"mDNS cannot be used, so set discovery to false: {error}") from None


async def search(spec: Search, link: Link, found: dict[str, dict[str, Any]]) -> None:
    """Run until cancelled. `found` has the boards that were heard, by name. They stay there, since they may sleep."""
    send, services = anyio.create_memory_object_stream[str](MOST_LISTED)

    def hear(name: str, **change: Any) -> None:
        if len(found) + send.statistics().current_buffer_used < MOST_LISTED:
            send.send_nowait(name)

    async with send, services, AsyncServiceBrowser(mdns().zeroconf, SERVICE, handlers=[hear]):
        listed = await values_below(link.kv, DISCOVERED / spec.root[2:])
        link.up()
        while True:
            listed = tell_offers(link, listed, offers_for(found.values(), DISCOVERED, spec.root, spec.entries))
            with anyio.move_on_after(RESCAN_S) as waiting:
                info = AsyncServiceInfo(SERVICE, await services.receive())
            if waiting.cancelled_caught:  # after a power cut, DHCP may answer late
                await mdns().async_update_interfaces()
            elif await info.async_request(mdns().zeroconf, ASK_MS):
                found[info.get_name()] = _row(info)


def _row(info: AsyncServiceInfo) -> dict[str, Any]:
    text = info.decoded_properties
    name, model = text.get("friendly_name") or info.get_name(), text.get("project_name") or text.get("board")
    attributes = {} if info.port == PORT else {"port": info.port}
    return {"id": info.get_name(), "name": name, "maker": "ESPHome", "model": model, "attributes": attributes}
