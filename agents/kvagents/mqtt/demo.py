"""``kv demo --mqtt``: a lamp that any host can switch, and that keeps working when its host dies."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Final

import anyio

from kvagents.framework.cli.demo import Stage
from kvagents.framework.cli.demo_house import open_house
from kvagents.mqtt.codec import Connect, Publish, Subscription, Will
from kvagents.mqtt.io.client import ClientError, MqttClient, connected
from kvnode.client import Address
from kvnode.transport.tasks import background_tasks

HOUSE: Final = Path(__file__).with_name("demo.yaml")
STATE: Final = "lamp/state"
COMMAND: Final = "lamp/set"
RETRY_S: Final = 0.2
HOST: Final = "127.0.0.1"


class Lamp:
    """A typical device: it knows the brokers of both hosts and uses the first that answers."""

    def __init__(self, ports: list[int]) -> None:
        self._ports: Final = ports
        self.shines = False
        self.port = 0
        """The port of the current broker, or 0 while disconnected."""

    async def run(self) -> None:
        """Stay connected to one of the brokers until cancelled."""
        while True:
            for port in self._ports:
                try:
                    await self._at(port)
                except ClientError:
                    self.port = 0
            await anyio.sleep(RETRY_S)

    async def _at(self, port: int) -> None:
        greeting = Connect(4, "lamp", keep_alive=10, will=Will("lamp/available", b"offline", 1, True))
        async with connected(Address("tcp", HOST, port), greeting) as client:
            await client.subscribe([Subscription(COMMAND, 1)])
            await client.publish(Publish("lamp/available", b"online", 1, True))
            await self._tell(client)
            self.port = port
            async for message in client.messages:
                self.shines = message.payload == b"on"
                await self._tell(client)
        self.port = 0

    async def _tell(self, client: MqttClient) -> None:
        await client.publish(Publish(STATE, b"on" if self.shines else b"off", 1, True))


async def _switch(port: int, to: str) -> None:
    """Publish a command, as a switch or Home Assistant would."""
    async with connected(Address("tcp", HOST, port), Connect(5, "")) as client:
        await client.publish(Publish(COMMAND, to.encode(), 1))


async def _retained(port: int) -> str:
    """Return the state that a new subscriber receives."""
    async with connected(Address("tcp", HOST, port), Connect(5, "")) as client:
        await client.subscribe([Subscription(STATE)])
        return (await client.messages.receive()).payload.decode()


async def _answers(port: int) -> bool:
    try:
        async with connected(Address("tcp", HOST, port), Connect(5, "")):
            return True
    except ClientError:
        return False


async def demo(stage: Stage) -> None:
    """Switch a lamp across two hosts, kill one host, and switch it again."""
    stage.step("Two hosts, attic and cellar, each with a node and an MQTT broker.")
    attic_port, cellar_port = stage.port(), stage.port()
    attic, cellar = (await open_house(stage, HOUSE, {"1883": attic_port, "1884": cellar_port})).values()
    await attic.run()
    await cellar.run()
    for port in (attic_port, cellar_port):
        await stage.until("the brokers answer", partial(_answers, port))
    stage.done(f"attic serves MQTT at {HOST}:{attic_port}, cellar at {HOST}:{cellar_port}")

    stage.step("A lamp connects to attic. A switch in the cellar turns it on.")
    lamp = Lamp([attic_port, cellar_port])
    tasks = await stage.stack.enter_async_context(background_tasks())
    tasks.start_soon(lamp.run)

    async def is_at(port: int) -> bool:
        return lamp.port == port

    async def shines(wanted: bool) -> bool:
        return lamp.shines is wanted

    await stage.until("the lamp is connected to attic", lambda: is_at(attic_port))
    await _switch(cellar_port, "on")
    await stage.until("the lamp is on", lambda: shines(True))
    stage.done("the lamp is on")

    stage.step("Attic loses power: its node and broker die.")
    await attic.kill()
    await stage.until("the lamp is connected to cellar", lambda: is_at(cellar_port))
    stage.done(f"the lamp is at cellar now; its state is still known there: {await _retained(cellar_port)}")

    stage.step("The switch turns it off.")
    await _switch(cellar_port, "off")
    await stage.until("the lamp is off", lambda: shines(False))
    stage.done("the lamp is off")
    stage.hints += [
        f"kv mqtt sub --broker {HOST}:{cellar_port} -t 'lamp/#' -v",
        f"kv mqtt pub --broker {HOST}:{cellar_port} -t {COMMAND} -m on",
        f"kv --node {cellar.address} tree mqtt",
    ]
