"""One seeded script of ordinary MQTT: three clients, who do the same at mosquitto and at our brokers."""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple

from msgspec.structs import replace

from kvagents.mqtt.codec import Connect, Property, Publish, Reason, Subscribe, Subscription, Unsubscribe, Will
from tests.agents.mqtt.comparison.accepted import Accepted
from tests.agents.mqtt.comparison.systems import Hosts, Login, Mosquitto
from tests.agents.mqtt.comparison.wire import Wire

FEATURES = ("wills", "one will topic", "births", "new ids", "takeovers", "moves", "bursts", "slow readers")
RARE_FEATURES = ("overlaps", "options", "properties", "rights", "logins")
EXPIRY_S = 86_400


class Wires(NamedTuple):
    mosquitto: Wire
    ours: Wire


class Heard(NamedTuple):
    payload: bytes
    qos: int
    retain: bool
    properties: str
    expires: bool


class News(NamedTuple):
    answers: list[str]
    acknowledgements: list[str]
    messages: dict[str, list[Heard]]


@dataclass(eq=False)
class Client:
    name: str
    level: int
    is_clean: bool
    host: int
    will: Will | None
    login: Login
    starts: int = 0
    wires: Wires | None = None
    is_stalled: bool = False
    is_removed: bool = False
    may_hear_own_will: bool = False

    @property
    def is_online(self) -> bool:
        return self.wires is not None and self.wires.ours.is_open


class Script:
    """It has topics and users of its own, so that many scripts can share the brokers and their restarts."""

    def __init__(self, seed: int, mosquitto: Mosquitto, hosts: Hosts) -> None:
        self.log: list[str] = []
        self.compared = 0
        self._top = f"seed{seed}"
        self._mosquitto = mosquitto
        self._hosts = hosts
        self._rng = rng = random.Random(seed)
        self._burst_rng = random.Random(f"bursts {seed}")
        self._features = {name for name in FEATURES if rng.random() < 0.5}
        self._features |= {name for name in RARE_FEATURES if rng.random() < 0.25}
        self._filters = rng.choice((["#"], ["state/+", "will/#"], ["state/x", "state/y", "will/+"]))
        if "overlaps" in self._features:
            self._filters = ["#", "state/+", "state/x"]
            self._features.discard("options")
        # mosquitto 2.0.11 fails to change these two when a client subscribes again.
        self._options = {"no_local": self._toss(0.3), "retain_as_published": self._toss()}
        shared_will = self._new_will("all") if "one will topic" in self._features else None
        self.clients = []
        for number, letter in enumerate("abc"):
            client = Client(
                name=f"{self._top}-{letter}",
                level=rng.choice((4, 5)),
                is_clean=self._toss(),
                host=number % len(hosts.ports),
                will=shared_will or self._new_will(letter),
                login=Login(f"{self._top}/#"),
            )
            self.clients.append(client)
        self._cut_off: list[Client] = []

    def _toss(self, chance: float = 0.5) -> bool:
        return self._rng.random() < chance

    def _does(self, feature: str, chance: float = 0.5) -> bool:
        return feature in self._features and self._toss(chance)

    def _new_will(self, name: str) -> Will | None:
        if "wills" not in self._features:
            return None
        payload = b"" if self._toss(0.1) else b"offline"
        return Will(f"{self._top}/will/{name}", payload, self._rng.randrange(3), self._toss())

    def _say(self, client: Client, *words: object) -> None:
        self.log.append(" ".join(map(str, (client.name, *words))))

    # -- ordinary steps ------------------------------------------------------------------------------------------

    def step(self) -> None:
        client = self._rng.choice(self.clients)
        if not client.is_online:
            if self._toss(0.7):
                self._connect(client)
        elif client.is_stalled:
            self._rng.choice((self._wake, self._wake, self._vanish))(client)
        elif self._does("takeovers", 0.1):
            self._connect(client)
        elif self._does("slow readers", 0.15):
            self._say(client, "stops reading")
            client.is_stalled = True
        else:
            actions = (self._publish, self._subscribe, self._unsubscribe, self._vanish, self._leave)
            self._rng.choices(actions, weights=(10, 6, 1, 2, 1))[0](client)

    def _connect(self, client: Client) -> None:
        old = client.wires if client.is_online else None
        if client.is_clean and old is None and "new ids" in self._features:
            client.starts += 1
        if len(self._hosts.ports) > 1 and self._does("moves", 0.3):
            client.host = (client.host + 1) % len(self._hosts.ports)
            self._say(client, Accepted.SESSION_STAYS)
            self._end_session_at_mosquitto(client)
        elif old is not None and not client.is_clean:
            self._say(client, Accepted.TAKEOVER_WILL)
            old.mosquitto.vanish()
            client.may_hear_own_will = client.will is not None
        packet = self._connect_packet(client)
        self._say(client, "at host", client.host, packet)
        client.wires = Wires(self._mosquitto.dial(0, packet), self._hosts.dial(client.host, packet))
        if client.will is not None and "births" in self._features:
            self._request(client, Publish(client.will.topic, b"online", self._rng.randrange(2), self._toss()))
        if old is not None:
            for wire in old:
                wire.read_until(lambda: False)

    def _connect_packet(self, client: Client) -> Connect:
        properties = {}
        if client.level == 5 and not client.is_clean:
            properties[Property.SESSION_EXPIRY] = 86_400
        return Connect(
            client.level,
            f"{client.name}-{client.starts}",
            clean_start=client.is_clean,
            username=client.name,
            password=client.login.password,
            will=client.will,
            properties=properties,
        )

    def _end_session_at_mosquitto(self, client: Client) -> None:
        if client.wires is not None:
            client.wires.mosquitto.leave()
        packet = Connect(4, f"{client.name}-{client.starts}", username="auditor", password=b"first")
        self._mosquitto.dial(0, packet).leave()

    def _request(self, client: Client, *packets: Publish | Subscribe | Unsubscribe) -> None:
        self._say(client, *packets)
        for wire in client.wires:
            wire.request(*packets)

    def _publish(self, client: Client) -> None:
        topics = [f"{self._top}/state/x", f"{self._top}/state/y"]
        if client.will is not None:
            topics.append(client.will.topic)
        levels = self._rng.choice(((0, 1), (0, 1), (2,)))  # mosquitto passes QoS 2 on only after its release
        messages = []
        for _ in range(3 if self._does("bursts") else 1):
            payload = self._rng.choice((b"", b"on", b"on", b"%d" % self._rng.randrange(1000)))
            properties = {}
            if payload and client.level == 5 and self._does("properties"):
                properties[Property.RESPONSE_TOPIC] = f"reply/{len(self.log)}"
                properties[Property.MESSAGE_EXPIRY] = EXPIRY_S
            qos = self._rng.choice(levels)
            messages.append(Publish(self._rng.choice(topics), payload, qos, retain=self._toss(), properties=properties))
        self._request(client, *messages)
        if "bursts" in self._features:
            self._publish_unheard(client)

    def _publish_unheard(self, client: Client) -> None:
        """Mix all kinds of acknowledgement. No filter of a script matches these topics, and one is forbidden."""
        messages = []
        for _ in range(4):
            topic = self._burst_rng.choice((f"unheard/{self._top}/a", f"unheard/{self._top}/b", "forbidden"))
            messages.append(Publish(topic, b"on", self._burst_rng.randrange(3), self._burst_rng.random() < 0.5))
        self._request(client, *messages)

    def _subscribe(self, client: Client) -> None:
        options = {}
        if client.level == 5 and "options" in self._features:
            options |= self._options
            options["retain_handling"] = self._rng.randrange(3)
        self._request(client, Subscribe(0, (Subscription(self._filter(), self._rng.randrange(3), **options),)))

    def _unsubscribe(self, client: Client) -> None:
        self._request(client, Unsubscribe(0, (self._filter(),)))

    def _filter(self) -> str:
        return f"{self._top}/{self._rng.choice(self._filters)}"

    def _leave(self, client: Client) -> None:
        self._say(client, "leaves")
        for wire in client.wires:
            wire.leave()

    def _vanish(self, client: Client) -> None:
        self._say(client, "vanishes")
        client.is_stalled = False
        for wire in client.wires:
            wire.vanish()

    def _wake(self, client: Client) -> None:
        self._say(client, "reads on")
        client.is_stalled = False

    # -- steps that all scripts take together --------------------------------------------------------------------

    def wake_all(self) -> None:
        for client in self.clients:
            if client.is_stalled:
                self._wake(client)

    def change_right(self) -> None:
        if "rights" in self._features:
            client = self._rng.choice(self.clients)
            client.login.right = self._rng.choice(("read", "write"))
            self._say(client, "may only", client.login.right)

    def withdraw_login(self) -> None:
        if "logins" in self._features:
            client = self._rng.choice(self.clients)
            client.login.password = b"second"
            client.is_removed = self._toss()
            self._say(client, "is removed" if client.is_removed else "gets a new password")

    def add_namesake(self) -> None:
        for client in self.clients:
            if client.is_removed:
                self._say(client, Accepted.NAMESAKE)
                self._end_session_at_mosquitto(client)
                client.is_removed = False

    def lose_brokers(self, hosts: Sequence[int]) -> None:
        self.log.append(f"the brokers {hosts} have stopped")
        for client in self.clients:
            if client.is_online and client.host in hosts:
                self._say(client, Accepted.WILLS_WAIT)
                client.wires.mosquitto.leave()
                client.wires.ours.read_until(lambda: False)
                client.wires.ours.answers.remove("closed")
                self._cut_off.append(client)

    def publish_elsewhere(self) -> None:
        client = self._rng.choice(self.clients)
        if client.is_online:
            self._say(client, Accepted.DOWNTIME)
            self._request(client, Publish(f"{self._top}/state/x", b"meanwhile", self._rng.randrange(3), True))

    def reconnect_one(self) -> None:
        if self._cut_off:
            self._connect(self._cut_off.pop())

    def read_all_retained(self) -> None:
        client = Client(f"{self._top}-z", 5, is_clean=True, host=-1, will=None, login=Login(""))
        packet = Connect(5, client.name, username="auditor", password=client.login.password)
        client.wires = Wires(self._mosquitto.dial(0, packet), self._hosts.dial(client.host, packet))
        self.clients.append(client)
        self._request(client, Subscribe(0, (Subscription(f"{self._top}/#", 2),)))

    # -- the comparison ------------------------------------------------------------------------------------------

    def reading_wires(self) -> Iterator[Wire]:
        for client in self.clients:
            if client.wires is not None and not client.is_stalled:
                yield from client.wires

    def differences(self) -> Iterator[str]:
        """Compare what each client has got since the last call."""
        for client in self.clients:
            if client.wires is None:
                continue
            if client.may_hear_own_will:  # a retained one comes back from the tree when the client is there again
                client.may_hear_own_will = False
                own = Publish(client.will.topic, client.will.payload)
                ours = client.wires.ours
                ours.messages = [message for message in ours.messages if replace(message, retain=False) != own]
            self.compared += len(client.wires.mosquitto.messages)
            expected, actual = map(self._take_news, client.wires)
            if expected != actual:
                yield f"{client.name} got from mosquitto {expected}\n{client.name} got from us        {actual}"

    def _take_news(self, wire: Wire) -> News:
        by_topic = defaultdict(list)  # Accepted.ORDER_OF_TOPICS
        for message in wire.messages:
            properties = message.properties.get(Property.RESPONSE_TOPIC, "")
            expires = Property.MESSAGE_EXPIRY in message.properties
            by_topic[message.topic].append(Heard(message.payload, message.qos, message.retain, properties, expires))
        if "overlaps" in self._features:  # Accepted.ONE_COPY
            for topic, copies in by_topic.items():
                by_topic[topic] = [max(same) for _, same in groupby(copies, lambda heard: heard.payload)]
        acknowledgements = []
        for packet in wire.acknowledgements:
            reason = 0 if packet.reason == Reason.NO_MATCHING_SUBSCRIBERS else packet.reason  # Accepted.NO_SUBSCRIBERS
            acknowledgements.append(f"{type(packet).__name__} {packet.packet_id} {reason:d}")
        news = News(wire.answers, acknowledgements, dict(sorted(by_topic.items())))
        wire.acknowledgements = []
        wire.messages = []
        wire.answers = []
        return news
