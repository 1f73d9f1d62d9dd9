"""``kv mqtt serve`` beside mosquitto: ``python -m bench.mqtt [ROUNDS]``.

Both run at the same time, on loopback, and are measured in turns, so that whatever else the machine does meets both.
kvnode has a node beside its broker, whose retained messages are on disk when they are acknowledged; mosquitto has its
settings as Debian ships them, but for limits that would drop messages. The client is the same for both: it writes
packets as bytes and only counts what comes.
"""

from __future__ import annotations

import asyncio
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final, cast

from kvagents.mqtt.codec import Connect, Publish, Subscribe, Subscription, encode
from kvnode.cli.benchmark.timing import cpu_s
from kvnode.testing.processes import NodeProcess, environment, free_port

ROUNDS: Final = 5
WAIT_S: Final = 120.0
AHEAD: Final = 500
"""The most messages by which a publisher may lead the slowest subscriber."""
PACE_S: Final = 0.05
"""The time between two messages of a house."""
MOSQUITTO_CONFIG: Final = """
listener {port} 127.0.0.1
allow_anonymous true
max_queued_messages 0
max_inflight_messages 0
"""


class Client(asyncio.Protocol):
    """Counts messages and acknowledgements, and acknowledges what has a packet id."""

    def __init__(self) -> None:
        self.messages = self.answers = 0
        self.last = b""
        self._rest = b""
        self._changed = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)  # uvloop's is no subclass

    def data_received(self, data: bytes) -> None:
        data, at, out = self._rest + data, 0, []
        while len(data) - at >= 2:
            size, body = data[at + 1], at + 2
            if size > 127:
                if len(data) - at < 3:
                    break
                size, body = (size & 127) | data[at + 2] << 7, at + 3
            if body + size > len(data):
                break
            if data[at] >> 4 == 3:
                self.messages += 1
                after = body + 2 + int.from_bytes(data[body : body + 2], "big")
                if data[at] & 6:
                    out.append(b"\x40\x02" + data[after : after + 2])
                    after += 2
                self.last = data[after : body + size]
            else:
                self.answers += 1
            at = body + size
        self._rest = data[at:]
        if out:
            self.transport.write(b"".join(out))
        self._changed.set()

    async def until(self, *, messages: int = 0, answers: int = 0) -> None:
        """Wait until the given number has arrived."""
        async with asyncio.timeout(WAIT_S):
            while self.messages < messages or self.answers < answers:
                self._changed.clear()
                await self._changed.wait()


@asynccontextmanager
async def connected(port: int, topic: str = "", qos: int = 0, **login: Any) -> AsyncIterator[Client]:
    """A client, subscribed to a topic if one is given. `login` has further fields of its CONNECT packet."""
    _, client = await asyncio.get_running_loop().create_connection(Client, "127.0.0.1", port)
    try:
        client.transport.write(encode(Connect(4, f"bench{id(client)}", **login), 4))
        await client.until(answers=1)
        if topic:
            client.transport.write(encode(Subscribe(1, (Subscription(topic, qos),)), 4))
            await client.until(answers=2)
        client.answers = 0
        yield client
    finally:
        client.transport.close()


def publish(topic: str, payload: bytes, number: int, qos: int, *, retain: bool = False) -> bytes:
    """A message as bytes."""
    return encode(Publish(topic, payload, qos, retain, packet_id=number % 65_535 + 1 if qos else 0), 4)


async def fan_out(port: int, qos: int, count: int = 20_000, readers: int = 10) -> float:
    """Deliveries a second, of one publisher to ten subscribers."""
    clients = [connected(port, "fan/#", qos) for _ in range(readers)]
    subscribers = [await client.__aenter__() for client in clients]
    async with connected(port) as writer:
        begin = time.perf_counter()
        for sent in range(0, count, 100):
            packets = (publish(f"fan/{number % 100}", bytes(64), number, qos) for number in range(sent, sent + 100))
            writer.transport.write(b"".join(packets))
            for subscriber in subscribers:
                await subscriber.until(messages=sent - AHEAD)
        for subscriber in subscribers:
            await subscriber.until(messages=count)
        took = time.perf_counter() - begin
    for client in clients:
        await client.__aexit__(None, None, None)
    return count * readers / took


async def accepted(port: int, count: int = 15_000) -> float:
    """Retained messages with QoS 1 that are acknowledged in a second, at 1 000 topics."""
    async with connected(port) as writer:
        begin = time.perf_counter()
        for sent in range(0, count, 250):
            packets = (
                publish(f"kept/{number % 1_000}/state", b"%d" % number, number, 1, retain=True)
                for number in range(sent, sent + 250)
            )
            writer.transport.write(b"".join(packets))
            await writer.until(answers=sent - 1_000)
        await writer.until(answers=count)
        return count / (time.perf_counter() - begin)


async def burst(port: int) -> float:
    """Milliseconds until 1 000 retained messages that come at once are acknowledged."""
    async with connected(port) as writer:
        begin = time.perf_counter()
        writer.transport.write(b"".join(publish(f"kept/{n}/state", b"x", n, 1, retain=True) for n in range(1_000)))
        await writer.until(answers=1_000)
        return (time.perf_counter() - begin) * 1_000


async def subscribed(port: int, count: int = 10_000) -> float:
    """Milliseconds until a new subscriber has 10 000 retained messages."""
    async with connected(port, "many/#") as known:
        if known.messages < count:
            async with connected(port) as writer:
                for sent in range(0, count, 500):
                    packets = (
                        publish(f"many/{n}/state", b"x" * 50, n, 1, retain=True) for n in range(sent, sent + 500)
                    )
                    writer.transport.write(b"".join(packets))
                    await writer.until(answers=sent + 500)
            await known.until(messages=count)
    begin = time.perf_counter()
    async with connected(port, "many/#") as reader:
        await reader.until(messages=count)
        return (time.perf_counter() - begin) * 1_000


async def latency(port: int, *, retain: bool = False) -> float:
    """Milliseconds from one client to another, the median of 300."""
    found = []
    async with connected(port, "late/#") as reader, connected(port) as writer:
        await asyncio.sleep(0.2)
        before = reader.messages
        for number in range(300):
            begin = time.perf_counter()
            writer.transport.write(publish("late/1", b"x" * 32, number, 0, retain=retain))
            await reader.until(messages=before + number + 1)
            found.append(time.perf_counter() - begin)
            await asyncio.sleep(0.002)
    return statistics.median(found) * 1_000


async def paced(pids: Mapping[int, Sequence[int]], port: int, *, retain: bool, count: int = 60) -> float:
    """Return the CPU milliseconds of a message to one subscriber, at a house's pace. `pids` are listed by port."""
    async with connected(port, "paced/#") as reader, connected(port) as writer:
        await asyncio.sleep(0.2)
        retained = reader.messages
        before_s = sum(map(cpu_s, pids[port]))
        for number in range(count):
            writer.transport.write(publish(f"paced/{number % 20}", b"%064d" % number, number, 0, retain=retain))
            await reader.until(messages=retained + number + 1)
            await asyncio.sleep(PACE_S)
        return (sum(map(cpu_s, pids[port])) - before_s) / count * 1_000


Measures = dict[str, tuple[Callable[[int], Awaitable[float]], str, bool]]
MEASURES: Final[Measures] = {
    "live, 1 to 10, QoS 0": (lambda port: fan_out(port, 0), "deliveries/s", True),
    "live, 1 to 10, QoS 1": (lambda port: fan_out(port, 1), "deliveries/s", True),
    "live, latency": (latency, "ms", False),
    "retained, latency": (lambda port: latency(port, retain=True), "ms", False),
    "retained, QoS 1, accepted": (accepted, "messages/s", True),
    "1 000 retained at once": (burst, "ms", False),
    "10 000 retained to a new subscriber": (subscribed, "ms", False),
}
"""Each measure, its unit, and whether more is better."""


async def measured(ports: dict[str, int], pids: Mapping[int, Sequence[int]], rounds: int) -> None:
    """Print a line for each measure: both medians, and kvnode's share of mosquitto's."""
    print(f"{'median of ' + str(rounds):38}{'kvnode':>12}{'mosquitto':>12}  {'unit':14}times as good")
    at_pace: Measures = {
        "live, 20 a second": (partial(paced, pids, retain=False), "ms of CPU", False),
        "retained, 20 a second": (partial(paced, pids, retain=True), "ms of CPU", False),
    }
    for name, (measure, unit, more) in (at_pace | MEASURES).items():  # before the bursts, whose work lingers
        found: dict[str, list[float]] = {system: [] for system in ports}
        for _ in range(rounds):
            for system, port in ports.items():
                found[system].append(await measure(port))
        ours, theirs = (statistics.median(found[system]) for system in ports)
        ratio = ours / theirs if more else theirs / ours
        print(
            f"{name:38}{ours:12,.{0 if more else 3}f}{theirs:12,.{0 if more else 3}f}  {unit:14}{ratio:.2f}", flush=True
        )


def main(rounds: int) -> None:
    """Start both, measure, end both."""
    with tempfile.TemporaryDirectory() as name, NodeProcess("attic", Path(name)) as node:
        folder, ports = Path(name), {"kvnode": free_port(), "mosquitto": free_port()}
        config = folder / "mosquitto.conf"
        config.write_text(MOSQUITTO_CONFIG.format(port=ports["mosquitto"]))
        serve = [sys.executable, "-m", "kvnode", "mqtt", "serve", "--listen", f"127.0.0.1:{ports['kvnode']}"]
        log = folder / "broker.log"
        with log.open("w") as file:
            broker = subprocess.Popen([*serve, "--node", node.address], env=environment(), stderr=file)
            other = subprocess.Popen(["mosquitto", "-c", str(config)], stderr=subprocess.DEVNULL)
            try:
                while "listening" not in log.read_text():
                    time.sleep(0.05)
                pids = {ports["kvnode"]: [broker.pid, node.pid], ports["mosquitto"]: [other.pid]}
                asyncio.run(measured(ports, pids, rounds))
            finally:
                for process in (broker, other):
                    process.terminate()
                    process.wait()


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else ROUNDS)
