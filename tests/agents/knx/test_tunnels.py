"""TCP and secure tunnels, which knxd does not speak, and ``kv knx`` on a UDP tunnel."""

from __future__ import annotations

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import anyio
import pytest
from anyio.abc import SocketAttribute, SocketStream
from xknx import XKNX
from xknx.io import ConnectionType
from xknx.knxip import HPAI, ConnectResponse, HostProtocol, KNXIPFrame
from xknx.knxip.connect_response import ConnectResponseData
from xknx.telegram import IndividualAddress

from kvagents.framework.errors import Failed
from kvagents.framework.supervision.connection import Lost
from kvagents.knx import bus
from kvagents.knx.config import Bus
from kvagents.knx.datapoints import Datapoint
from kvagents.knx.simulated import Gateway, lamps
from tests.agents.knx.counterparts import Simulated
from tests.harness.inprocess import eventually
from tests.support.cables import PulledCable
from tests.support.commands import Result

pytestmark = pytest.mark.slow


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


@pytest.mark.anyio
async def test_a_silent_tcp_gateway_is_noticed_and_gets_nothing_later(monkeypatch: pytest.MonkeyPatch):
    async def accept_then_ignore(stream: SocketStream) -> None:
        crd = ConnectResponseData(individual_address=IndividualAddress("1.1.9"))
        response = ConnectResponse(1, data_endpoint=HPAI(protocol=HostProtocol.IPV4_TCP), crd=crd)
        async with stream:
            await stream.receive()
            await stream.send(KNXIPFrame.init_from_body(response).to_knx())
            await anyio.sleep_forever()

    async def use(port: int) -> None:
        try:
            async with bus.connected(Bus("127.0.0.1", port, "tcp"), {}):
                cable = PulledCable(port)
                await anyio.sleep(30)
        finally:
            await cable.given_up()

    monkeypatch.setattr(bus, "LOOK_EVERY_S", 0.01)
    monkeypatch.setattr(bus, "LOOK_S", 0.01)
    async with await anyio.create_tcp_listener(local_host="127.0.0.1") as listener, anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, accept_then_ignore)
        with pytest.raises(ExceptionGroup) as caught:
            await use(listener.extra(SocketAttribute.local_port))
        tasks.cancel_scope.cancel()
    assert caught.group_contains(Lost, match="does not answer")


@pytest.mark.anyio
async def test_a_write_to_a_dead_gateway_says_so():
    async def write_after_its_end() -> None:
        async with bus.connected(Bus("127.0.0.1", port), {}) as tunnel:
            gateway.cancel_scope.cancel()
            await tunnel.write(2, Datapoint("1.001").encode(False))

    async with anyio.create_task_group() as gateway:
        port = await gateway.start(Gateway(lamps()).run, "127.0.0.1", 0)
        with anyio.CancelScope(shield=True), pytest.raises(ExceptionGroup) as caught:
            await write_after_its_end()
    assert caught.group_contains(Lost, match=f"the KNX gateway 127.0.0.1:{port} does not take telegrams")


@pytest.mark.anyio
@pytest.mark.parametrize("roams", [True, False])
async def test_after_a_hang_the_channel_may_be_another_hosts(roams: bool, monkeypatch: pytest.MonkeyPatch):
    clock = SimpleNamespace(now=0.0, steady=lambda: clock.now)
    monkeypatch.setattr(bus, "SYSTEM", clock)
    gateway, heard, lost = Gateway(lamps()), [], []
    off = Datapoint("1.001").encode(False)
    async with anyio.create_task_group() as tasks:
        where = Bus("127.0.0.1", await tasks.start(gateway.run, "127.0.0.1", 0))
        try:
            async with bus.connected(where, {}) as woken:
                woken.roams = lambda: roams
                woken.on(1, heard.append)
                await woken.write(2, off)
                clock.now += 60
                await gateway.say(1, off)
                await woken.write(3, off)
        except* Lost as errors:
            lost.append(errors)
        async with bus.connected(where, {}) as other:
            await other.write(4, off)
            tunnels = len(gateway._tunnels)
        tasks.cancel_scope.cancel()
    sent = [address for address, _ in gateway.house.telegrams]
    assert (sent, len(heard), len(lost), tunnels) == (([2, 4], 0, 1, 2) if roams else ([2, 3, 4], 1, 0, 1))


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("roams", "pauses_s", "is_closed"),
    [
        pytest.param(True, [1, 1, 1, 1], True, id="no cut"),
        pytest.param(True, [1, 2.5], False, id="in a cut"),
        pytest.param(True, [2.5, 1], False, id="just after a cut"),
        pytest.param(True, [2.5, *[1] * 11], True, id="long after a cut"),
        pytest.param(False, [1, 2.5], True, id="on the only host"),
    ],
)
async def test_after_a_cut_the_channel_is_left_alone(roams, pauses_s, is_closed, monkeypatch: pytest.MonkeyPatch):
    clock = SimpleNamespace(now=0.0, steady=lambda: clock.now)
    monkeypatch.setattr(bus, "SYSTEM", clock)
    monkeypatch.setattr(bus, "LOOK_EVERY_S", 0.001)
    monkeypatch.setattr(bus, "ROAMING_LOOK_EVERY_S", 0.001)
    gateway = Gateway(lamps())
    async with anyio.create_task_group() as tasks:
        where = Bus("127.0.0.1", await tasks.start(gateway.run, "127.0.0.1", 0))
        async with bus.connected(where, {}) as tunnel:
            tunnel.roams = lambda: roams
            for pause_s in pauses_s:
                gateway.heartbeats = 0
                await eventually(lambda: gateway.heartbeats >= 2)
                clock.now += pause_s
        tasks.cancel_scope.cancel()
    assert len(gateway._tunnels) == (0 if is_closed else 1)


@pytest.mark.anyio
async def test_secrets_reach_xknx(monkeypatch: pytest.MonkeyPatch):
    configs: list[Any] = []

    async def start(xknx: XKNX) -> None:
        configs.append(xknx.knxip_interface.connection_config)
        raise OSError("not started")

    monkeypatch.setattr(XKNX, "start", start)
    monkeypatch.setattr("kvagents.knx.gateways.describe", AsyncMock(return_value=None))
    with pytest.raises(Failed, match="not started"):
        async with bus.connected(
            Bus("127.0.0.1", secure=True), {"user_id": "2", "user_password": 7, "device_password": "c"}
        ):
            pass
    keys = configs[0].secure_config
    assert configs[0].connection_type is ConnectionType.TUNNELING_TCP_SECURE
    assert (keys.user_id, keys.user_password, keys.device_authentication_password) == (2, "7", "c")


def test_write_and_read(kv_here: Callable[..., Result]):
    with Simulated() as gateway:
        host = "--host", gateway.address
        assert kv_here("knx", "write", "4/0/1", "21.5", "--dpt", "temperature", *host).code == 0
        assert kv_here("knx", "read", "4/0/1", "--dpt", "9.001", *host).out == "21.5\n"
        assert "--dpt" in kv_here("knx", "write", "4/0/1", "21.5", *host).err


@pytest.mark.anyio
async def test_a_lost_heartbeat_does_not_close_the_tunnel(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(bus, "LOOK_EVERY_S", 0.01)
    monkeypatch.setattr(bus, "LOOK_S", 0.3)
    gateway = Gateway(lamps())
    gateway.loses_every = 2
    async with anyio.create_task_group() as tasks:
        port = await tasks.start(gateway.run, "127.0.0.1", 0)
        async with bus.connected(Bus("127.0.0.1", port), {}):
            await eventually(lambda: gateway.heartbeats >= 5)
        tasks.cancel_scope.cancel()


@pytest.mark.anyio
async def test_a_full_gateway_refuses_until_a_tunnel_has_expired(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("kvagents.knx.simulated.MAX_TUNNELS", 1)
    async with anyio.create_task_group() as tasks:
        there = Bus("127.0.0.1", await tasks.start(Gateway(lamps()).run, "127.0.0.1", 0))
        async with bus.connected(there, {}):
            with pytest.raises(Failed, match="KNX"):
                async with bus.connected(there, {}):
                    pass
            monkeypatch.setattr("kvagents.knx.simulated.TUNNEL_S", 0)
            async with bus.connected(there, {}) as second:
                assert not second.lost.is_set()
        tasks.cancel_scope.cancel()
