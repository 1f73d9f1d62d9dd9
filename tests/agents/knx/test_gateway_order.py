"""The simulated gateway handles one telegram at a time."""

import anyio
import pytest
from xknx.dpt import DPTBinary
from xknx.knxip import ConnectRequest, KNXIPFrame

from kvagents.knx.simulated import Gateway, Installation


@pytest.mark.anyio
async def test_simultaneous_telegrams_get_consecutive_numbers() -> None:
    gateway = Gateway(Installation())
    async with anyio.create_task_group() as tasks:
        port = await tasks.start(gateway.run, "127.0.0.1", 0)
        async with await anyio.create_connected_udp_socket("127.0.0.1", port) as tunnel:
            await tunnel.send(KNXIPFrame.init_from_body(ConnectRequest()).to_knx())
            await tunnel.receive()
            for address in (1, 2, 3):
                tasks.start_soon(gateway.say, address, DPTBinary(1))
            frames = [KNXIPFrame.from_knx(await tunnel.receive())[0] for _ in range(3)]
        tasks.cancel_scope.cancel()
    assert [frame.body.sequence_counter for frame in frames] == [0, 1, 2]
