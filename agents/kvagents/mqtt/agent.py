"""The ``mqtt`` agent: extracts values from messages, publishes commands, and bridges to other brokers.

It speaks MQTT only to other brokers. It sees this cluster's messages as entries and events below ``mqtt``.
"""

from __future__ import annotations

from functools import partial
from typing import Any, ClassVar

import anyio

from kvagents.framework.driving.drive import Feed, drive
from kvagents.framework.errors import Failed
from kvagents.framework.link import Link
from kvagents.framework.planning.attributes import plan_bindings
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.planning.schema_check import checker_for
from kvagents.framework.running.agent import AgentKind
from kvagents.framework.tree.kv import WatchItem
from kvagents.mqtt.config import Bridge, Command, Reading, Spec, read_spec
from kvagents.mqtt.fields import NOTHING, command_payload, is_available, message_of, value_in
from kvagents.mqtt.own_events import OwnEvents
from kvnode.client import Change, EventItem, KvError
from kvnode.core.path import Path

_HINT = '{"topic": "zigbee2mqtt/attic", "field": "temperature", "kind": "temperature", "dest": "home.attic.temp"}'


class Mqtt(AgentKind[Spec]):
    """Agent kind ``mqtt``."""

    kind: ClassVar[str] = "mqtt"
    summary: ClassVar[str] = "values in MQTT messages, and bridges to other brokers"
    schema: ClassVar[str] = "agent-mqtt"

    def __init__(self) -> None:
        self._events = OwnEvents()

    def plan(self, config: Config) -> Plan[Spec]:
        """Turn the configuration entries into bindings."""
        return plan_bindings(config, checker_for(self.schema), read_spec, _HINT)

    async def run(self, path: Path, spec: Spec, link: Link) -> None:
        """Serve one value, or one bridge."""
        if isinstance(spec, Bridge):
            from kvagents.mqtt.io.bridge import run_bridge

            await run_bridge(path, spec, link, self._events)
        else:
            await _serve(path, spec, link, self._events)


async def _serve(path: Path, spec: Reading, link: Link, events: OwnEvents) -> None:
    ends = []
    if spec.input is not None and spec.path is not None:
        ends.append(events.subscribe(link, spec.path, partial(_hear, path, spec, link, Feed(link, spec.input))))
    if spec.available is not None:
        ends.append(events.subscribe(link, spec.available, partial(_hear_available, path, spec.available, link)))
    link.up()
    try:
        if spec.output is not None and spec.command is not None:
            await drive(link, spec.output, partial(_publish, link, events, spec.command))
        await anyio.sleep_forever()
    finally:
        for end in ends:
            end()


def _hear(path: Path, spec: Reading, link: Link, feed: Feed, item: WatchItem) -> None:
    if (payload := _payload(item)) is None:
        return
    try:
        raw = value_in(payload, spec.field, spec.type)
    except Failed as error:
        link.failed(path, error.code, error.message)
        return
    if raw is not NOTHING:
        feed.tell(raw)


def _hear_available(path: Path, topic: Path, link: Link, item: WatchItem) -> None:
    if (payload := _payload(item)) is None:
        return
    if is_available(payload):
        link.works(path)
    else:
        link.failed(path, "offline", f"the device is offline, according to {topic}")


def _payload(item: WatchItem) -> Any:
    """Return the payload of a retained or live message, or None for anything else."""
    if isinstance(item, EventItem):
        return message_of(item.value)
    return item.value if isinstance(item, Change) and not item.deleted else None


async def _publish(link: Link, events: OwnEvents, command: Command, value: Any) -> None:
    """Publish a command. The device reports the outcome in its own messages."""
    payload = command_payload(value, command.field)
    if command.retain:
        if await link.write({command.path: payload}) is None:
            raise Failed("no_node", "cannot publish the command: no node is reachable")
        return
    try:
        await events.send(link, command.path, payload)
    except KvError as error:
        raise Failed(error.code, f"cannot publish the command: {error}") from None
