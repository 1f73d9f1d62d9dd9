"""An MQTT device, and the broker that it uses."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import anyio

from kvnode.transport.address import parse_address

from . import mechanisms
from .devices import POLL_S, STALE_AFTER_S, SimulatedDevice
from .network import HOST
from .programs import Place, Program
from .wiring import Channel, Move

if TYPE_CHECKING:
    from kvagents.mqtt.io.client import MqttClient

KEEP_ALIVE_S: Final = 10
SLOW_S: Final = 6
_MQTT_3_1_1: Final = 4


class BrokerProgram(Program):
    """``kv mqtt serve`` on a host, for the device `name`."""

    def __init__(self, name: str, place: Place, port: int) -> None:
        super().__init__(f"broker/{name}@{place.name}", place)
        self.address: Final = parse_address(f"{HOST}:{place.network.own_port(port, place.name)}")
        self._broker_name: Final = f"{name}-{place.name}"

    async def main(self) -> None:
        """Run the broker."""
        from kvagents.mqtt.io import listeners, serve

        places = [listeners.ListenAddress(self.address)]
        await serve.serve(serve.Options(places, [self.place.address], insecure=True, name=self._broker_name))


class Mqtt(SimulatedDevice):
    """Like a Tasmota plug: channel N retains its state at ``NAME/N``, and takes commands at ``NAME/N/set``.

    The device's will says that it is offline, and its session keeps commands meanwhile. It has a broker of its own, on
    its agent's first host. In a house with an address, it dials that, and each host of its agent has a broker.

    A relay of the kind ``lock`` is slow. A setpoint of the kind ``brightness`` switches on the relay above it, and is
    reported one step off. An alarm sends each change once, without retaining it, and not at all while it is offline.
    While the device `sleeps`, it sends only the changes of its contacts and doors, as a battery sensor does. It does
    not repeat them when it reconnects.
    """

    kind = "mqtt"
    roles = ("relay", "action", "setpoint", "contact", "sensor", "alarm", *mechanisms.ROLES)
    is_witness = False

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        self._online: Final = f"{self.name}/online"
        self._port = 0
        self._has_lost = False
        self._unsent: list[tuple[Channel, Any]] = []
        """The channels to publish, each with a value, or with None for the one that it has by then."""
        self._mechanisms: Final = mechanisms.Mechanisms(self, self._report)
        self._news = anyio.Event()

    def servers(self, host: Place) -> list[Program]:
        """Return its broker on a host."""
        network = host.network
        if not self._port:
            self._port = network.share() if network.has_address else network.reserve(host.name)
        elif not network.has_address:
            return []
        return [BrokerProgram(self.name, host, self._port)]

    def agent_entry(self) -> dict[str, Any]:
        """Return the entry of its agent."""
        return {"discovery": False}

    def entry(self, channel: Channel) -> dict[str, Any]:
        """Return the entry of a topic."""
        topic = f"{self.name}/{channel.number}"
        read = {"topic": topic, "available": self._online, "dest": channel.path}
        write = {"command_topic": f"{topic}/set", "src": True}
        if channel.role == "action":
            return write | {"state": channel.path, "action": True, "available": self._online}
        if channel.role == "sensor":
            return read | {"kind": "temperature", "stale_after": STALE_AFTER_S}
        if channel.role == "alarm":
            return {"topic": topic, "kind": "leak", "dest": channel.path}
        if channel.role in mechanisms.ROLES:
            return read | write | {"kind": mechanisms.KINDS[channel.role]}
        return read if channel.role == "contact" else read | write

    def entries(self, path: str, channel: Channel) -> dict[str, Any]:
        """A door with ``contacts`` is a relay and that many contacts, beside the position that its agent derives."""
        if "contacts" not in channel.attributes:
            return super().entries(path, channel)
        door = channel.path.removesuffix(".position")
        topic = f"{self.name}/{channel.number}"
        relay = {"command_topic": f"{topic}/set", "src": True, "state": f"{door}.relay", "kind": "switch"}
        entries: dict[str, Any] = {path: relay | {"available": self._online}}
        contacts = [("shut", "value > 0"), ("wide", "value < 100")][: channel.attributes["contacts"]]
        for name, is_open in contacts:
            read = {"topic": topic, "available": self._online, "dest": f"{door}.{name}"}
            entries[f"{path}_{name}"] = read | {"expr": is_open}
            entries[f"@.about.{door}.{name}"] = {"kind": "open"}
        return entries | {f"@.about.{door}": {"type": "door", "contacts": [f"{door}.{name}" for name, _ in contacts]}}

    def _show(self, channel: Channel) -> None:
        self._report(channel)

    async def turn(self, channel: Channel, value: Any) -> None:
        """Change a value, and publish it."""
        if channel.role in mechanisms.ROLES:
            await self._mechanisms.obey(channel, value, "hand")
            return
        await super().turn(channel, value)
        self._report(channel)
        self._mechanisms.update_groups(channel)

    async def main(self) -> None:
        """Stay connected to the broker."""
        from kvagents.mqtt.codec import Connect, Will
        from kvagents.mqtt.io.client import ClientError, connected

        will = Will(self._online, b"offline", retain=True)
        hello = Connect(_MQTT_3_1_1, self.name, clean_start=False, keep_alive=KEEP_ALIVE_S, will=will)
        address = parse_address(f"{HOST}:{self._port}")
        while True:
            with suppress(ClientError):
                async with connected(address, hello) as client, anyio.create_task_group() as tasks:
                    tasks.start_soon(self._publish, client)
                    async for message in client.messages:
                        channel = self.channels[int(message.topic.split("/")[1])]
                        tasks.start_soon(self._obey, channel, json.loads(message.payload))
                    tasks.cancel_scope.cancel()
            await anyio.sleep(self.redial_s)

    async def _obey(self, channel: Channel, value: Any) -> None:
        kind = channel.attributes.get("kind")
        if "contacts" in channel.attributes:
            if not value:
                return
            value = self._mechanisms.after_pulse(channel)
        if channel.role == "pulse":
            await self._mechanisms.obey(channel, value, "agent")
            return
        if self.habit == "stutters" or kind == "lock":  # it repeats the state that it has
            self._report(channel)
        self._has_lost = self.habit == "loses" and not self._has_lost
        if self.refuses or self._has_lost:
            channel.ignored.append(Move(anyio.current_time(), value, "agent"))
            return
        if self.habit == "lags" or kind == "lock":
            await anyio.sleep(SLOW_S)
        if channel.role in mechanisms.ROLES:
            await self._mechanisms.obey(channel, value, "agent")
            return
        lamps = [one for one in self.channels if kind == "brightness" and channel.path == f"{one.path}.brightness"]
        for one, new in [(channel, value), *((lamp, True) for lamp in lamps)]:
            self.record(one, new, "agent")
            self._report(one)
            self._mechanisms.update_groups(one)

    def wake(self) -> None:
        """Stop sleeping, and publish the states that it has kept back."""
        if self.sleeps:
            for channel in self.channels:
                if channel.role in ("contact", "door"):
                    self._report(channel)
        super().wake()

    def _report(self, channel: Channel, value: Any = None) -> None:
        self._unsent.append((channel, value))
        self._news.set()

    async def _publish(self, client: MqttClient) -> None:
        """Publish all states, then each change, and the sensors at intervals."""
        from kvagents.mqtt.codec import Publish, Subscription
        from kvagents.mqtt.io.client import ClientError

        async def publish(reports: list[tuple[Channel, Any]]) -> None:
            for channel, given in reports:
                is_garbled = self.garbles and channel.role == "sensor"
                value = channel.value + 1 if channel.attributes.get("kind") == "brightness" else channel.value
                payload = b"nan" if is_garbled else json.dumps(value if given is None else given).encode()
                await client.publish(Publish(f"{self.name}/{channel.number}", payload, retain=channel.role != "alarm"))

        with suppress(ClientError):
            await client.subscribe([Subscription(f"{self.name}/+/set", qos=1)])
            self._unsent = []
            silent = ("alarm", "contact", "door") if self.sleeps else ("alarm",)
            await publish([(channel, None) for channel in self.channels if channel.role not in silent])
            await client.publish(Publish(self._online, b"online", retain=True))
            while True:
                with anyio.move_on_after(POLL_S):
                    while True:
                        unsent, self._unsent, self._news = self._unsent, [], anyio.Event()
                        await publish(unsent)
                        await self._news.wait()
                await publish([(channel, None) for channel in self.channels if channel.role == "sensor"])
