"""The function calls between a sensor's message and a lamp's command, for :mod:`bench.guard`.

The house of :mod:`bench.house` runs in virtual time, secured and without recording. Only the calls of the node, the
broker and the agents count. Of these, the calls *on the path* are those of the program that has the message, until it
passes it on. They would delay the command even if each program had a core of its own.
"""

from __future__ import annotations

import json
from types import FrameType
from typing import Any, Final, NamedTuple

import anyio

from bench.calls import Calls
from bench.house.job import LAMP, Job, connected
from bench.house.kv import RULES, mqtt_values
from kvagents.rules.runtime.outbox import REST_S
from kvhouse.testing import House
from kvhouse.testing.house import run_unchecked_house
from kvhouse.testing.mqtt import BrokerProgram
from kvhouse.testing.network import OWNER

JOB: Final = Job(devices=2)
ROUNDS: Final = 10
WARM_UP: Final = 12
"""By then, caches are full and the rule's trace has its final length."""
PACE_S: Final = 0.05
NEXT_WRITE: Final = "_next_write"
"""The method of a connection that returns the bytes for its socket, before they are encrypted."""


class Leg(NamedTuple):
    """The `programs` that have the message, until one of them writes `word` to a socket."""

    programs: tuple[str, ...]
    word: bytes


LEGS: Final = (
    Leg(("broker", "mqtt"), b"hall"),  # they share a process
    Leg(("node",), b"hall"),
    Leg(("rules",), b"lamp"),
    Leg(("node",), b"lamp"),
    Leg(("broker", "mqtt"), f"{LAMP}/set".encode()),
)


class PathCalls(Calls):
    """Counts the calls on the path of one message."""

    def __init__(self) -> None:
        super().__init__()
        self._legs: Final = list(LEGS)

    def check_arrived(self) -> None:
        """Assert that the message has gone all the way."""
        assert not self._legs, f"the message was not seen to leave {self._legs[0]}"

    def _called(self, frame: FrameType, event: str, arg: Any) -> None:
        owner = OWNER.get()
        if owner is None or not self._legs or not owner.name.startswith(self._legs[0].programs):
            return
        if event in ("call", "c_call"):
            self.count += 1
        elif event == "return" and frame.f_code.co_name == NEXT_WRITE and self._legs[0].word in bytes(arg):
            del self._legs[0]


def is_of_a_program() -> bool:
    """Return True while a program of the house is running, rather than a device or the event loop."""
    return OWNER.get() is not None


def counts() -> dict[str, float]:
    """Return the calls for each part of the job."""
    calls = Calls(is_of_a_program)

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
                await anyio.sleep(REST_S + PACE_S)
            with calls.counted():
                for number in range(ROUNDS):
                    await devices.report(number % JOB.devices)
                    await anyio.sleep(PACE_S)
            readings = calls.count
            commands = 0
            for number in range(ROUNDS):
                await anyio.sleep(REST_S)
                with calls.counted():
                    before = calls.count
                    await devices.command(moves=number % 2 == 0)
                    commands += calls.count - before
                    await devices.confirm(moves=number % 2 == 0)
                    await anyio.sleep(PACE_S)
            on_path = 0
            for number in range(ROUNDS):
                await anyio.sleep(REST_S)
                path = PathCalls()
                with path.counted():
                    await devices.command(moves=number % 2 == 0)
                path.check_arrived()
                on_path += path.count
                await devices.confirm(moves=number % 2 == 0)
                await anyio.sleep(PACE_S)
        return {
            "MQTT message of three readings": readings / ROUNDS,
            "motion, on the path to the lamp": on_path / ROUNDS,
            "motion, until the lamp is commanded": commands / ROUNDS,
            "motion, command and confirmation": (calls.count - readings) / ROUNDS,
        }

    return run_unchecked_house(story)
