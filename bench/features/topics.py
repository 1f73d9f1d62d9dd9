"""The rows for MQTT, beside mosquitto. Both get the client of :mod:`bench.mqtt`, and messages with QoS 1."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Coroutine, Sequence
from typing import Final

from bench.features.commands import command
from bench.features.systems import House, Mosquitto
from bench.features.trial import KVNODE, Group, Row, Trial, check
from bench.mqtt import Client, connected, publish
from kvagents.mqtt.codec import Subscribe, Subscription, encode

Broker = House | Mosquitto
Messages = Sequence[tuple[str, bytes]]
BURST: Final = 250
IN_FLIGHT: Final = 1_000


def _messages(trial: Trial) -> tuple[str, Messages]:
    """Generate a state for each of many devices, below a new topic. Return a filter for them too."""
    numbers = trial.random()
    top = f"branch{next(trial.serial_numbers)}"
    topics = (f"{top}/device{number // 10}/sensor{number % 10}" for number in range(trial.count))
    return f"{top}/#", [(topic, b'{"value":%.2f}' % numbers.uniform(-20, 40)) for topic in topics]


async def _send(writer: Client, messages: Messages, *, retain: bool) -> None:
    """Publish the messages, and wait until all are acknowledged."""
    answered = writer.answers
    for first in range(0, len(messages), BURST):
        numbered = enumerate(messages[first : first + BURST], first)
        packets = (publish(topic, payload, number, 1, retain=retain) for number, (topic, payload) in numbered)
        writer.transport.write(b"".join(packets))
        await writer.until(answers=answered + first - IN_FLIGHT)
    await writer.until(answers=answered + len(messages))


async def _retained(broker: Broker, topics: str) -> int:
    """Count the retained messages that a new subscriber gets. That of a later subscription marks their end."""
    async with connected(broker.broker_port, **broker.mqtt_login) as reader:
        await _send(reader, [("end", b"end")], retain=True)
        reader.transport.write(encode(Subscribe(1, (Subscription(topics, 0), Subscription("end", 0))), 4))
        while reader.last != b"end":
            await reader.until(messages=reader.messages + 1)
        return reader.messages - 1


async def _publish(broker: Broker) -> None:
    topics, messages = _messages(broker.trial)
    async with connected(broker.broker_port, **broker.mqtt_login) as writer:
        with broker.trial.timed():
            await _send(writer, messages, retain=True)
    check(await _retained(broker, topics), len(messages))


async def _clear(broker: Broker) -> None:
    topics, messages = _messages(broker.trial)
    empty_messages = [(topic, b"") for topic, _ in messages]
    async with connected(broker.broker_port, **broker.mqtt_login) as writer:
        await _send(writer, messages, retain=True)
        with broker.trial.timed():
            await _send(writer, empty_messages, retain=True)
    check(await _retained(broker, topics), 0)


async def _subscribe(broker: Broker) -> None:
    topics, messages = _messages(broker.trial)
    await _retain(broker, messages)
    with broker.trial.timed():
        count = await _retained(broker, topics)
    check(count, len(messages))


async def _pass_on(broker: Broker) -> None:
    topics, messages = _messages(broker.trial)
    async with (
        connected(broker.broker_port, topics, **broker.mqtt_login) as reader,
        connected(broker.broker_port, **broker.mqtt_login) as writer,
    ):
        with broker.trial.timed():
            await _send(writer, messages, retain=False)
            await reader.until(messages=len(messages))
    check(reader.last, messages[-1][1])


async def _retain(broker: Broker, messages: Messages) -> None:
    async with connected(broker.broker_port, **broker.mqtt_login) as writer:
        await _send(writer, messages, retain=True)


def _publish_lines(house: House) -> None:
    lines = "".join(f"{payload.decode()}\n" for _, payload in _messages(house.trial)[1])
    client = house.mqtt_command()
    with house.trial.timed():
        client.run("mqtt", "pub", "--topic", "lines", "--lines", *house.mqtt_options, stdin=lines)


def _print_retained(house: House) -> None:
    topics, messages = _messages(house.trial)
    asyncio.run(_retain(house, messages))
    client = house.mqtt_command()
    with house.trial.timed():
        output = client.run("mqtt", "sub", "--topic", topics, "--count", str(len(messages)), *house.mqtt_options)
    check(len(output.splitlines()), len(messages))


def _announcing(trial: Trial) -> House:
    """Start a house whose broker has the discovery message of each of many sensors."""
    house = House(trial, agents={"mqtt": {}})
    numbers = trial.random()
    messages = []
    for number in range(trial.count):
        device = {"identifiers": [f"device{number // 4}"], "name": f"Device {number // 4}"}
        kind, unit = numbers.choice((("temperature", "°C"), ("power", "W")))
        sensor = {"name": f"Sensor {number}", "unique_id": f"sensor{number}", "state_topic": f"sensors/{number}"}
        sensor |= {"device_class": kind, "unit_of_measurement": unit}
        messages.append((f"homeassistant/sensor/{number}/config", json.dumps({**sensor, "device": device}).encode()))
    asyncio.run(_retain(house, messages))
    return house


def _row(name: str, use: Callable[[Broker], Coroutine[None, None, None]]) -> Row:
    def job(broker: Broker) -> None:
        asyncio.run(use(broker))

    return Row(name, job, job)


TOPICS: Final = Group(
    "topics",
    (300, 3_000, 30_000),
    {KVNODE: House, "mosquitto": Mosquitto},
    (
        _row("publish retained, MQTT", _publish),
        _row("clear retained, MQTT", _clear),
        _row("subscribe to retained, MQTT", _subscribe),
        _row("live messages, MQTT", _pass_on),
        Row("kv mqtt pub", _publish_lines),
        Row("kv mqtt sub", _print_retained),
    ),
)
DISCOVERY: Final = Group(
    "sensors",
    (20, 200, 2_000),
    {KVNODE: _announcing},
    (
        command("mqtt discovered", prints="Device 0"),
        command("mqtt adopt", "house '#' home --dry-run", prints="home.device_0"),
    ),
)
