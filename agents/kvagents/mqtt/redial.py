"""Keeps the command of a door or a blind until its device has reconnected.

A broker that restarts or moves gives its clients time to come back before it publishes their wills. Their retained
"online" stays meanwhile, although a command would reach nobody. The brokers' register of clients shows the difference.

A lamp's lost command is simply sent again. But a door gets only one, and a blind's loss is noticed only after minutes.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import ExitStack
from datetime import timedelta
from typing import Final

import anyio

from kvagents.framework import AWAY, Failed, Link, Output
from kvagents.framework.tree.reads import reading_at
from kvagents.mqtt.tree.presence import BROKERS, GRACE_S, LEASE_S, WILLS
from kvnode.client import Reading, Refused
from kvnode.data.clock import SYSTEM
from kvnode.data.system.wakeup import Wakeup

SUBSCRIBE_S: Final = 2.0
"""The time that a device takes from its connection to its subscriptions. Many say "online" in between."""
REDIAL_S: Final = LEASE_S + GRACE_S
"""By then, a broker has published the wills of the clients that have not come back."""


async def require_connection(link: Link, output: Output, topics: Collection[str]) -> None:
    """Return once the clients with wills at these availability `topics` have a broker. Raises Failed.

    A motor's command waits for as long as it is valid. A pulse does not, since the door may have moved by then.
    Any other command passes at once.
    """
    if not topics or link.is_leaving:
        return
    part = link.outputs.machine(output).parts.get(output.path)
    if part is None:  # a trial has taken the output, and lets only the end of a run through
        return
    has_motor = part.traits.profile.has_motor
    if not has_motor and output.path not in link.outputs.moving_doors:
        return
    missing = [topic for topic, is_connected in (await _connections(link, topics)).items() if not is_connected]
    if not missing:
        return
    delivery = part.writing
    if delivery is not None and has_motor:
        with anyio.move_on_after(min(delivery.expires - SYSTEM.steady(), REDIAL_S)):
            if await _reconnects(link, missing) and part.delivery is delivery and SYSTEM.steady() < delivery.expires:
                return
    raise Failed("offline", "its device has not reconnected since the broker was restarted")


async def _reconnects(link: Link, topics: Collection[str]) -> bool:
    """Wait for these clients. Return False if a broker gives one of them up."""
    news = Wakeup()
    with ExitStack() as stack:
        for top in (WILLS, BROKERS):
            stack.callback(link.subscribe(top, lambda _: news.set(), below=True))
        while True:
            news.clear()
            connections = await _connections(link, topics)
            if all(connections.values()):
                return len(connections) == len(topics)
            await news.wait()


async def _connections(link: Link, topics: Collection[str]) -> dict[str, bool]:
    """Return for each topic that is in a client's will whether that client listens. Raises Failed."""
    connections: dict[str, bool] = {}
    try:
        async with link.kv.tree(WILLS) as rows:
            clients = [row async for row in rows if _will_topic(row) in topics]
        for client in clients:  # a device that takes a new id for each connection has several
            topic = _will_topic(client)
            connections.setdefault(topic, False)
            if await _has_broker(link, client):
                connections[topic] = True
                age_s = abs(link.wall() - client.time).total_seconds()
                await anyio.sleep(max(SUBSCRIBE_S - age_s, 0))
    except AWAY:
        raise Failed("no_node", "cannot publish the command: no node is reachable") from None
    except Refused:
        return {}  # the rights that release 0.7 has granted do not cover the register
    return connections


def _will_topic(client: Reading) -> str:
    will = client.value.get("will") if isinstance(client.value, dict) else None
    return str(will.get("topic")) if isinstance(will, dict) else ""


async def _has_broker(link: Link, client: Reading) -> bool:
    """Return True if a client's connection is to a broker that still runs."""
    heartbeat = await reading_at(link.kv, BROKERS / str(client.value.get("host")))
    if heartbeat is None or not isinstance(heartbeat.value, dict):
        return True
    if link.reporter.liveness.predates_boot(heartbeat) or _is_of_lost_host(link, heartbeat):
        return False
    run, _, _ = str(client.value.get("connection")).rpartition(".")
    return bool(run == heartbeat.value.get("run"))


def _is_of_lost_host(link: Link, heartbeat: Reading) -> bool:
    """Return True if this host has just taken over, and the other's broker has been silent since."""
    if link.taken_over is None or heartbeat.node == link.node:
        return False
    is_recent = link.wall() < link.taken_over + timedelta(seconds=REDIAL_S)
    return is_recent and heartbeat.time < link.taken_over + timedelta(seconds=SUBSCRIBE_S)
