"""Two agents' connections on one multicast group, plain and with KNX IP Secure. Run by test_knxd.py."""

from __future__ import annotations

import anyio

from kvagents.knx.bus import connected
from kvagents.knx.config import Bus
from kvagents.knx.datapoints import Datapoint, address_number
from kvagents.knx.heard import Heard
from tests.agents.knx.with_knxd import loopback_only

KEY = "96F034FCCF510760CBD63DA0F70D4A9D"
OTHER_KEY = "00112233445566778899AABBCCDDEEFF"
ADDRESS = address_number("1/0/1")


async def said(to: Bus, from_: Bus, to_key: str, from_key: str) -> int | str | None:
    """What one hears when the other says 21, or why it hears nothing."""
    heard: list[Heard] = []
    payload = Datapoint("7.001").encode(21)
    async with connected(to, {"backbone_key": to_key}) as listens, connected(from_, {"backbone_key": from_key}) as says:
        came = anyio.Event()
        listens.on(ADDRESS, lambda telegram: (heard.append(telegram), came.set()))
        with anyio.move_on_after(5):
            await says.write(ADDRESS, payload)
            await came.wait()
    return Datapoint("7.001").decode(heard[0].payload) if heard else listens.unreadable.routing_problem


async def main() -> None:
    plain = Bus(routing="224.0.23.12", local_ip="127.0.0.1")
    secure = Bus(routing="224.0.23.12", local_ip="127.0.0.1", secure=True)
    assert await said(plain, plain, KEY, KEY) == 21
    assert await said(secure, secure, KEY, KEY) == 21
    assert "backbone_key" in str(await said(secure, secure, KEY, OTHER_KEY))
    assert "secure: true" in str(await said(plain, secure, KEY, KEY))
    assert await said(secure, plain, KEY, KEY) is None, "no key"


if __name__ == "__main__":
    loopback_only()
    anyio.run(main)
