"""Two leads send to a secured device by routing. Run by test_secure.py, with the keyring as its argument."""

from __future__ import annotations

import sys
from datetime import timedelta
from unittest.mock import patch

import anyio
from xknx import XKNX
from xknx.dpt.payload import DPTBinary
from xknx.io import ConnectionConfig, ConnectionType, SecureConfig

from kvagents.knx import secure_sender
from kvagents.knx.bus import KnxConnection, connected
from kvagents.knx.config import Bus
from tests.agents.knx.with_knxd import loopback_only
from tests.agents.knx.with_routing import ADDRESS
from tests.harness.inprocess import eventually


async def main(keyring: str) -> None:
    obeyed, overheard = [], []
    keys = SecureConfig(knxkeys_file_path=keyring, knxkeys_password="0815")
    settings = ConnectionConfig(
        connection_type=ConnectionType.ROUTING, local_ip="127.0.0.1", individual_address="1.1.101", secure_config=keys
    )
    bus = Bus(routing="224.0.23.12", local_ip="127.0.0.1")
    secrets = {"keyring": keyring, "keyring_password": "0815"}

    async def switch(lead: KnxConnection) -> None:
        obeyed.clear()
        await lead.write(ADDRESS, DPTBinary(1))
        await eventually(lambda: obeyed)
        assert str(obeyed[0].source_address) == "0.0.9"

    async with XKNX(connection_config=settings, telegram_received_cb=obeyed.append), connected(bus, secrets) as first:
        await switch(first)
        first.on(ADDRESS, overheard.append)
        with patch.object(secure_sender, "EPOCH", secure_sender.EPOCH - timedelta(hours=1)):  # a clock that is ahead
            async with connected(bus, secrets) as second:
                await switch(second)
        await eventually(lambda: overheard)
        await switch(first)


if __name__ == "__main__":
    loopback_only()
    anyio.run(main, sys.argv[1])
