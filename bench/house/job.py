"""The job: MQTT devices that report three readings each, a motion sensor, and a lamp that follows it."""

from __future__ import annotations

import asyncio
import json
import random
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

from bench.mqtt import Client, publish
from kvagents.mqtt.codec import Connect, Subscribe, Subscription, encode

READINGS: Final = {"temperature": "°C", "humidity": "%", "power": "W"}
MOTION: Final = "zigbee2mqtt/motion"
LAMP: Final = "zigbee2mqtt/lamp"
_STATES: Final = {True: b"ON", False: b"OFF"}


@dataclass(frozen=True)
class Job:
    """The size of a house."""

    devices: int = 100
    per_second: float = 20.0


def topic_of(device: int) -> str:
    """Return the topic on which a device reports."""
    return f"zigbee2mqtt/device{device}"


class Readings:
    """Values that drift, so that each message changes all three."""

    def __init__(self, devices: int) -> None:
        self._random = random.Random(1)
        self._tenths = [{"temperature": 210, "humidity": 500, "power": 3_000} for _ in range(devices)]

    def next(self, device: int) -> dict[str, float]:
        """Return a device's next readings."""
        tenths = self._tenths[device]
        for name in tenths:
            tenths[name] += self._random.choice((-2, -1, 1, 2))
        return {name: value / 10 for name, value in tenths.items()}


def announcements(job: Job) -> Iterator[tuple[str, dict[str, object]]]:
    """Yield the discovery messages of all devices, in Home Assistant's format."""

    def entity(platform: str, device: str, name: str, **settings: object) -> tuple[str, dict[str, object]]:
        identity = {"name": name, "unique_id": f"{device}_{name}", "device": {"identifiers": [device], "name": device}}
        return f"homeassistant/{platform}/{device}/{name}/config", identity | settings

    for device in range(job.devices):
        for name, unit in READINGS.items():
            yield entity(
                "sensor",
                f"device{device}",
                name,
                state_topic=topic_of(device),
                value_template=f"{{{{ value_json.{name} }}}}",
                device_class=name,
                state_class="measurement",
                unit_of_measurement=unit,
            )
    yield entity(
        "binary_sensor",
        "hall",
        "motion",
        state_topic=MOTION,
        value_template="{{ value_json.occupancy }}",
        payload_on=True,
        payload_off=False,
        device_class="motion",
    )
    yield entity("switch", "hall", "lamp", state_topic=LAMP, command_topic=f"{LAMP}/set")


class Devices:
    """All devices of a house, on one connection to its broker, as behind a gateway."""

    def __init__(self, job: Job, client: Client) -> None:
        self._job = job
        self._client = client
        self._readings = Readings(job.devices)

    def announce(self) -> None:
        """Publish the discovery messages."""
        for topic, settings in announcements(self._job):
            self._client.transport.write(publish(topic, json.dumps(settings).encode(), 0, 0, retain=True))

    async def report(self, device: int) -> None:
        """Publish a device's next readings."""
        self._publish(topic_of(device), json.dumps(self._readings.next(device)).encode())

    async def react(self, *, moves: bool) -> float:
        """Report motion or its end, and return the seconds until the lamp is commanded. The lamp then confirms."""
        began = time.perf_counter()
        await self.command(moves=moves)
        took = time.perf_counter() - began
        await self.confirm(moves=moves)
        return took

    async def command(self, *, moves: bool) -> None:
        """Report motion or its end, and wait until the lamp is commanded."""
        self._client.last = b""
        self._publish(MOTION, json.dumps({"occupancy": moves}).encode())
        while self._client.last != _STATES[moves]:
            await self._client.until(messages=self._client.messages + 1)

    async def confirm(self, *, moves: bool) -> None:
        """Report the lamp's new state, a moment later."""
        await asyncio.sleep(0.01)
        self._publish(LAMP, _STATES[moves])

    def _publish(self, topic: str, payload: bytes) -> None:
        self._client.transport.write(publish(topic, payload, 0, 0))


@asynccontextmanager
async def connected(job: Job, port: int, user: str | None = None, password: str = "") -> AsyncIterator[Devices]:
    """Connect the devices to a broker, waiting until it listens and admits them."""
    while True:
        try:
            _, client = await asyncio.get_running_loop().create_connection(Client, "127.0.0.1", port)
        except OSError:
            await asyncio.sleep(0.02)
            continue
        hello = Connect(4, "devices", keep_alive=0, username=user, password=password.encode() if user else None)
        client.transport.write(encode(hello, 4) + encode(Subscribe(1, (Subscription(f"{LAMP}/set", 0),)), 4))
        try:
            await asyncio.wait_for(client.until(answers=2), 0.5)
            break
        except TimeoutError:
            client.transport.close()
    try:
        yield Devices(job, client)
    finally:
        client.transport.close()
