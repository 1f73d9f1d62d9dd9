"""Clients for :mod:`.histories`: devices that say whether they are there, and subscribers that hear it."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from kvagents.mqtt.codec import (
    Connack,
    Connect,
    Decoder,
    Disconnect,
    Packet,
    Pingreq,
    Puback,
    Publish,
    Subscribe,
    Subscription,
    Will,
    encode,
)
from kvagents.mqtt.session import ClientProtocol
from tests.agents.mqtt.sim_nodes import joined

if TYPE_CHECKING:
    from tests.agents.mqtt.histories import World
    from tests.agents.mqtt.sim_hosts import Host


class Client:
    """A client's side of its connection, with a delay in each direction."""

    def __init__(self, world: World, name: str, level: int = 4) -> None:
        self.world, self.name, self.level = world, name, level
        self.host: Host | None = None
        self.connection: ClientProtocol | None = None
        self.ready = False
        self.said = 0.0

    def __str__(self) -> str:
        return self.name

    def open(self, host: Host, packet: Connect) -> None:
        self.host, self.run, self.ready = host, host.run, False
        self._decoder = Decoder(self.level)
        connection = self.connection = ClientProtocol(host.broker, self, self.world.now)  # type: ignore[arg-type]
        self.world.say(self.name, "connects to", host.node.name)
        self.send(packet)
        self.world.after(5, self._give_up, connection)

    def _give_up(self, connection: ClientProtocol) -> None:
        if self.connection is connection and not self.ready:
            self.leave()
            self.lost()

    def send(self, packet: Packet, delay: float = 0.0) -> None:
        if self.connection is not None and self.host is not None:
            data, self.said = encode(packet, self.level), self.world.now
            self.world.after(0.001 + delay, self.host.get, "socket", self.host.received, self.connection, data)

    def get(self, connection: ClientProtocol, data: bytes) -> None:
        self.world.after(0.001, self._read, connection, data, connection.over)

    def _read(self, connection: ClientProtocol, data: bytes, over: str) -> None:
        if connection is not self.connection:
            return
        for packet in self._decoder.feed(data):
            if isinstance(packet, Connack):
                self.ready = True
                self.accepted(packet)
            elif isinstance(packet, Publish):
                if packet.qos:
                    self.send(Puback(packet.packet_id))
                self.heard(packet)
            elif isinstance(packet, Puback):
                self.acked(packet.packet_id)
        if over and connection is self.connection:
            self.connection, self.ready = None, False
            self.lost()

    def leave(self, silent: bool = False) -> None:
        """Go away: the broker hears of it at once, or only by its keep-alive."""
        connection, self.connection, self.ready = self.connection, None, False
        if connection is not None and self.host is not None and not silent:
            self.world.after(0.002, self.host.get, "socket", partial(connection.end, "reset", will=True))

    def accepted(self, packet: Connack) -> None: ...
    def heard(self, packet: Publish) -> None: ...
    def acked(self, number: int) -> None: ...
    def lost(self) -> None: ...


class Subscriber(Client):
    """Hears all at its host. With a session that stays it subscribes once."""

    def __init__(self, world: World, host: Host, kind: str) -> None:
        super().__init__(world, f"{host.node.name}.{kind}")
        self.home, self.is_clean = host, kind == "clean"
        self.last: dict[str, bytes] = {}

    def connect(self) -> None:
        if self.home.up:
            self.open(self.home, Connect(4, self.name, self.is_clean))

    def accepted(self, packet: Connack) -> None:
        if not packet.session_present:
            self.send(Subscribe(1, (Subscription("#", 1),)))

    def lost(self) -> None:
        self.world.after(0.5, self.connect)

    def heard(self, packet: Publish) -> None:
        topic, value, before = packet.topic, packet.payload, self.last.get(packet.topic)
        self.world.say("   ", self.name, "hears", topic, value.decode(), "retained" if packet.retain else "")
        name, _, what = topic.partition("/")
        if what == "mix" and before is not None and int(value) < int(before) and not packet.retain:
            device = next(device for device in self.world.devices if device.name == name)
            where = "own host" if device.host is self.home else "other host"
            self.world.seen[f"out of order at {where}, {'links broke' if self.world.broke else 'links whole'}"] += 1
            self.world.say("    OUT OF ORDER")
        if what == "avail" and (before, value) == (b"online", b"offline"):
            self.world.devices[int(name[1:])].called_offline(self.home)
        self.last[topic] = value


class Device(Client):
    """Retained will ``offline``; after each CONNACK ``online``; a reading now and then, sent again until
    acknowledged.
    """

    def __init__(self, world: World, name: str) -> None:
        super().__init__(world, name)
        self.on, self.value, self.stored, self.sent, self.flaps, self.number = True, 0, 0, 0, 0, 0
        self.takes_new_ids = False
        self.open_readings: dict[int, int] = {}
        self.keep_alive = world.rng.choice((10, 15, 30, 60))
        world.after(world.rng.uniform(1, 5), self.connect)
        world.after(1, self._tick)

    def connect(self) -> None:
        if self.connection is not None or not self.on:
            return
        host = self.world.hosts[self.world.rng.choice(sorted(self.world.hosts))]
        if host.up:
            will = Will(f"{self.name}/avail", b"offline", 1, True)
            client = f"{self.name}-{self.world.now:.3f}" if self.takes_new_ids else self.name
            self.open(host, Connect(4, client, True, self.keep_alive, will=will))
        else:
            self.world.after(1, self.connect)

    def retain(self, what: str, value: object) -> None:
        self.number = self.number % 60_000 + 1
        if what == "state":
            self.open_readings[self.number] = int(str(value))
        self.send(Publish(f"{self.name}/{what}", str(value).encode(), 1, True, False, self.number))

    def accepted(self, packet: Connack) -> None:
        self.open_readings.clear()
        self.retain("avail", "online")
        if self.stored < self.value:
            self.retain("state", self.value)

    def acked(self, number: int) -> None:
        self.stored = max(self.stored, self.open_readings.pop(number, 0))

    def measure(self) -> None:
        self.value += 1
        if self.ready:
            self.retain("state", self.value)

    def burst(self) -> None:
        """Retained and live messages to one topic, in quick succession."""
        for at in range(4):
            self.sent += 1
            if self.ready:
                retain = self.world.rng.random() < 0.5
                self.send(Publish(f"{self.name}/mix", str(self.sent).encode(), 0, retain), at / 2000)

    def lost(self) -> None:
        self.world.after(self.world.rng.uniform(0.5, 3), self.connect)

    def goodbye(self) -> None:
        self.on = False
        if self.ready:
            self.retain("avail", "offline")
            self.send(Disconnect(), 0.001)
            self.connection, self.ready = None, False
        else:
            self.leave()

    def _tick(self) -> None:
        self.world.after(1, self._tick)
        if self.connection is not None and self.host is not None:
            if (
                not self.host.up
                or self.run != self.host.run
                or (self.host.stopped and self.world.rng.random() < 1 / self.keep_alive)
            ):
                self.leave()
                self.lost()
            elif self.world.now - self.said >= self.keep_alive - 1:
                self.send(Pingreq())

    def called_offline(self, home: Host) -> None:
        """A flap: it is connected, its broker runs, and the hosts hear each other."""
        host = self.host
        if self.ready and host is not None and host.up and not host.stopped and home.node.name in joined(host.node):
            self.flaps += 1
            self.world.say("    FLAP")
