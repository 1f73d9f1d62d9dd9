"""The function calls between a sensor's message and a lamp's command, for :mod:`bench.guard`.

The house of :mod:`bench.house` runs in virtual time, secured and without recording. Only the calls of the node, the
broker and the agents count.
"""

from __future__ import annotations

import json
from contextlib import AbstractContextManager
from typing import Final, Protocol

import anyio

from bench.house.job import Job, connected
from bench.house.kv import RULES, mqtt_values
from kvnode.testing.house import House, run_house
from kvnode.testing.house.mqtt import BrokerProgram
from kvnode.testing.house.network import OWNER

JOB: Final = Job(devices=2)
ROUNDS: Final = 10
WARM_UP: Final = 12
"""By then, caches are full and the rule's trace has its final length."""
PACE_S: Final = 0.05


class Counter(Protocol):
    """Counts function calls."""

    count: int

    def counted(self) -> AbstractContextManager[None]:
        """Count the calls in this block."""


def is_of_a_program() -> bool:
    """Return True while a program of the house is running, rather than a device or the event loop."""
    return OWNER.get() is not None


def counts(calls: Counter) -> dict[str, float]:
    """Return the calls for each part of the job. `calls` counts only while :func:`is_of_a_program`."""

    async def story(house: House) -> dict[str, float]:
        await house.add_host("attic")
        port = house.network.reserve("attic")
        await house.add(BrokerProgram("house", house.places["attic"], port))
        await house.apply(json.dumps({"values": mqtt_values(JOB), "rules": RULES}))
        await anyio.sleep(30)
        async with connected(JOB, port) as devices:
            for number in range(WARM_UP):
                await devices.report(number % JOB.devices)
                await devices.react(moves=number % 2 == 0)
                await anyio.sleep(PACE_S)
            with calls.counted():
                for number in range(ROUNDS):
                    await devices.report(number % JOB.devices)
                    await anyio.sleep(PACE_S)
                readings, commands = calls.count, 0
                for number in range(ROUNDS):
                    before = calls.count
                    await devices.command(moves=number % 2 == 0)
                    commands += calls.count - before
                    await devices.confirm(moves=number % 2 == 0)
                    await anyio.sleep(PACE_S)
        return {
            "MQTT message of three readings": readings / ROUNDS,
            "motion, until the lamp is commanded": commands / ROUNDS,
            "motion, command and confirmation": (calls.count - readings) / ROUNDS,
        }

    return run_house(story)
