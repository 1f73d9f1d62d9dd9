"""Copies all retained messages from another broker into the tree, and back.

Copy before clients can reach the broker that takes over, so that no old message replaces a newer one.
"""

from __future__ import annotations

import secrets
import subprocess
import tempfile
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractContextManager, asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path as FilePath
from typing import Final

import anyio

from kvagents.framework import values_below
from kvagents.framework.toolbox.topics import AVAILABILITY, EXACT, TYPED
from kvagents.mqtt.codec import Connect, Property, Publish, Subscription
from kvagents.mqtt.io.client import ClientError, MqttClient, connected
from kvagents.mqtt.tree.large import LARGEST_VALUE, PARTS, is_head, joined, split
from kvagents.mqtt.tree.paths import TopicError, path_of, topic_of
from kvagents.mqtt.tree.payloads import exact_value, payload_of
from kvagents.mqtt.tree.records import named_properties, parsed, read_meta
from kvagents.mqtt.tree.view import RETAINED
from kvnode.client import Address, Client, Del, Put
from kvnode.core.path import Path
from kvnode.data.system.private_files import rewrite
from kvnode.transport.tasks import background_tasks

TIMEOUT_S: Final = 120.0
"""The time that the other broker has to start, to send its messages, or to take ours."""
POLL_S: Final = 0.02
BATCH_WRITES: Final = 500
_OWN_ORIGIN: Final = b'"o":{"name":"kvnode",'
"""Marks the discovery messages of the hass agent."""
_PRIVATE_CONF: Final = """\
user root
listener 0 {folder}/socket
allow_anonymous true
check_retain_source false
max_queued_messages 0
persistence true
persistence_location {folder}/
"""


@dataclass
class Copied:
    """The number of messages that were copied, and the reason for each topic that was left out."""

    count: int = 0
    left_out: dict[str, str] = field(default_factory=dict)


def greeting(user: str | None = None, password: str | None = None) -> Connect:
    """Return the packet with which to log in for a copy."""
    secret = None if password is None else password.encode()
    return Connect(5, f"kvnode-copy-{secrets.token_hex(4)}", username=user, password=secret)


async def copy_to_tree(
    broker: MqttClient, client: Client, around: Callable[[int], AbstractContextManager[object]] = nullcontext
) -> Copied:
    """Write a broker's retained messages to the tree, and wait for the disk. Raises ClientError, KvError.

    Each batch is written within `around`, which gets its number of messages.
    """
    copied = Copied()
    with_meta = await values_below(client, RETAINED)
    writes: list[Put | Del] = []
    size = 0
    stored = 0
    for topic, message in (await read_retained(broker)).items():
        if reason := _why_not_stored(topic):
            copied.left_out[topic] = reason
            continue
        if len(writes) >= BATCH_WRITES or size + len(message.payload) > LARGEST_VALUE:
            with around(copied.count - stored):
                await client.batch(writes)
            stored = copied.count
            writes = []
            size = 0
        path = path_of(topic)
        if meta := named_properties(message.properties):
            writes.append(Put(RETAINED / path[1:], meta))
        elif RETAINED / path[1:] in with_meta:
            writes.append(Del(RETAINED / path[1:]))
        expiry_s = message.properties.get(Property.MESSAGE_EXPIRY)
        ttl_ms = None if expiry_s is None else max(expiry_s * 1000, 1)
        writes.append(Put(path, await _value(client, message.payload), ttl_ms=ttl_ms))
        size += len(message.payload)
        copied.count += 1
    if writes:
        with around(copied.count - stored):
            await client.batch(writes)
    return copied


def _why_not_stored(topic: str) -> str | None:
    if topic.startswith(TYPED):
        return f"the topics below {TYPED} are the tree's own values"
    try:
        path_of(topic)
    except TopicError as error:
        return str(error)
    return None


async def _value(client: Client, payload: bytes) -> object:
    """Return the entry's value for a payload. The parts of a large one are written first."""
    if len(payload) <= LARGEST_VALUE:
        return exact_value(payload)
    parts, head = split(payload, secrets.token_hex(8))
    for part in parts:
        await client.batch([part])
    return head


async def copy_from_tree(client: Client, broker: MqttClient) -> int:
    """Make a broker's retained messages equal to the tree's. Return how many changed. Raises ClientError, KvError."""
    ours = await _stored(client)
    theirs = await read_retained(broker)
    changes = [
        message for topic, message in ours.items() if topic not in theirs or theirs[topic].payload != message.payload
    ]
    if ours:  # a store that was lost must not empty the other broker, too
        cleared = [topic for topic in theirs.keys() - ours.keys() if not _why_not_stored(topic)]
        changes += [Publish(topic, b"", qos=1, retain=True) for topic in cleared]
    with anyio.move_on_after(TIMEOUT_S) as scope:
        for message in changes:
            await broker.publish(message)
    if scope.cancelled_caught:
        raise ClientError(f"the broker did not take the messages within {TIMEOUT_S:g} s")
    return len(changes)


async def _stored(client: Client) -> dict[str, Publish]:
    """Read the tree's retained messages, by topic.

    Another broker cannot serve the tree's values, so they are not announced, and their agents are offline.
    """
    metas = await values_below(client, RETAINED)
    async with client.tree(Path((EXACT,))) as rows:
        readings = [row async for row in rows]
    messages = {}
    for reading in readings:
        topic = topic_of(reading.path)
        if is_head(reading.value):
            parts = await values_below(client, PARTS / (reading.value["parts"],))
            payload = joined(reading.value, {path[-1]: piece for path, piece in parts.items()})
        else:
            payload = payload_of(reading.value)
        if topic is None or not payload or _OWN_ORIGIN in payload:
            continue
        if topic.startswith(f"{AVAILABILITY}/") and payload == b"online":
            payload = b"offline"
        _, encoded = read_meta(metas.get(RETAINED / reading.path[1:]))
        properties = dict(parsed(encoded))
        if reading.until is not None:
            left_s = (reading.until - datetime.now(UTC)).total_seconds()
            properties[Property.MESSAGE_EXPIRY] = max(int(left_s), 1)
        messages[topic] = Publish(topic, payload, qos=1, retain=True, properties=properties)
    return messages


async def read_retained(broker: MqttClient) -> dict[str, Publish]:
    """Read a broker's retained messages, by topic. At QoS 0, they all come before the answer to a ping."""
    messages: dict[str, Publish] = {}

    def keep(message: Publish) -> None:
        if message.retain and message.payload:
            messages[message.topic] = message
        elif message.retain:
            messages.pop(message.topic, None)

    async def receive() -> None:
        async for message in broker.messages:
            keep(message)

    with anyio.move_on_after(TIMEOUT_S) as scope:
        async with background_tasks() as tasks:
            tasks.start_soon(receive)
            await broker.subscribe([Subscription("#", no_local=True, retain_as_published=True)])
            await broker.ping()
    if scope.cancelled_caught:
        raise ClientError(f"the broker did not send its messages within {TIMEOUT_S:g} s")
    with suppress(anyio.WouldBlock, anyio.EndOfStream):
        while True:
            keep(broker.messages.receive_nowait())
    return messages


@asynccontextmanager
async def opened_database(database: FilePath, *, save: bool = False) -> AsyncIterator[MqttClient]:
    """Run mosquitto on a copy of a stopped one's database, and yield its only client. Raises ClientError, OSError.

    This needs no login, and no knowledge of the file's format. With `save`, the copy then replaces the database.
    """
    with tempfile.TemporaryDirectory(prefix="kvnode-") as name:
        folder = FilePath(name)
        copy = folder / "mosquitto.db"
        conf = folder / "mosquitto.conf"
        log = folder / "log"
        conf.write_text(_PRIVATE_CONF.format(folder=folder))
        with suppress(FileNotFoundError):  # it has never run
            await anyio.Path(copy).write_bytes(await anyio.Path(database).read_bytes())
        with log.open("wb") as output:
            process = await anyio.open_process(["mosquitto", "-c", conf], stdout=output, stderr=subprocess.STDOUT)
        try:
            with anyio.move_on_after(TIMEOUT_S):
                # Its socket exists a moment before it accepts connections.
                while process.returncode is None and b" running" not in log.read_bytes():  # noqa: ASYNC110  # no event
                    await anyio.sleep(POLL_S)
            if process.returncode is not None:
                said = log.read_text(errors="replace").strip().rpartition("\n")[2]
                raise ClientError(f"mosquitto cannot open {database}: {said}")
            async with connected(Address("unix", path=str(folder / "socket")), greeting()) as broker:
                yield broker
        finally:
            with anyio.move_on_after(TIMEOUT_S, shield=True):
                with suppress(ProcessLookupError):
                    process.terminate()
                await process.aclose()
        if save:
            if await process.wait() != 0:
                raise ClientError(f"mosquitto could not save its messages; {database} is unchanged")
            rewrite(database, copy.read_bytes(), keep_mode=True)
