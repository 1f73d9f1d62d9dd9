"""The phases of a run. All systems run at once and take turns, so whatever else the machine does affects each."""

from __future__ import annotations

import asyncio
import itertools
import os
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, field
from typing import Final

from bench.house.job import Job
from bench.house.system import Field, System
from bench.house.usage import Usage, memory_mb, usage

PATIENCE_S: Final = 300.0
SETTLE_S: Final = 20.0
MOTION_EVERY_S: Final = 0.237
"""Not a multiple of the interval between readings, so that motion meets them at every offset."""


@dataclass
class Figures:
    """What was measured of one system."""

    start_s: float = 0.0
    messages: int = 0
    load: Usage = field(default_factory=lambda: Usage({}, 0))
    reactions_s: list[float] = field(default_factory=list)
    memory_mb: float = 0.0
    rest: Usage = field(default_factory=lambda: Usage({}, 0))
    rest_s: float = 0.0
    recorded: int | None = None


async def measure(
    systems: Mapping[str, System], job: Job, seconds: float, say: Callable[[str], None]
) -> dict[str, Figures]:
    """Run `seconds` of readings, half as long with motion too, and half as long at rest."""
    figures = {name: Figures() for name in systems}
    async with AsyncExitStack() as stack:
        for name, system in systems.items():
            say(f"setting up {name}")
            stack.callback(system.stop)
            await system.set_up()
            system.stop()
        fields = []
        for name, system in systems.items():
            say(f"starting {name}")
            began = time.perf_counter()
            system.start()
            async with asyncio.timeout(PATIENCE_S):
                fields.append(await stack.enter_async_context(system.devices()))
                await _first_reaction(fields[-1])
            figures[name].start_s = time.perf_counter() - began

        say("every device reports once")
        await _report(fields, job, job.devices / job.per_second + SETTLE_S)
        os.sync()  # the kernel counts a page as written when it becomes dirty

        say(f"readings, for {seconds:g} s")
        before = {name: usage(system.pids) for name, system in systems.items()}
        messages = await _report(fields, job, seconds)
        for name, system in systems.items():
            figures[name].messages = messages
            figures[name].load = usage(system.pids).since(before[name])
            figures[name].memory_mb = memory_mb(system.pids)

        say(f"readings and motion, for {seconds / 2:g} s")
        async with asyncio.timeout(seconds + PATIENCE_S), asyncio.TaskGroup() as tasks:
            tasks.create_task(_report(fields, job, seconds / 2))
            await _move(fields, [one.reactions_s for one in figures.values()], seconds / 2)

        say(f"at rest, for {seconds / 2:g} s")
        await asyncio.sleep(SETTLE_S)
        before = {name: usage(system.pids) for name, system in systems.items()}
        await asyncio.sleep(seconds / 2)
        for name, system in systems.items():
            figures[name].rest, figures[name].rest_s = usage(system.pids).since(before[name]), seconds / 2
        for name, system in systems.items():
            figures[name].recorded = await system.recorded()
    return figures


async def _first_reaction(devices: Field) -> None:
    """Report motion and its end, more and more slowly, until the lamp follows."""
    for attempt in itertools.count():
        with suppress(TimeoutError):
            await asyncio.wait_for(devices.react(moves=attempt % 2 == 0), 0.05 + attempt / 500)
            break
    for moves in (False, True, False):
        with suppress(TimeoutError):
            await asyncio.wait_for(devices.react(moves=moves), 0.05)


async def _report(fields: Sequence[Field], job: Job, seconds: float) -> int:
    """Send readings to each system in turn, evenly spaced. Returns how many messages each got."""
    messages = round(seconds * job.per_second)
    due = time.perf_counter()
    for number in range(messages):
        for devices in fields:
            due += 1 / job.per_second / len(fields)
            await asyncio.sleep(due - time.perf_counter())
            await devices.report(number % job.devices)
    return messages


async def _move(fields: Sequence[Field], reactions_s: Sequence[list[float]], seconds: float) -> None:
    for number in range(round(seconds / MOTION_EVERY_S)):
        for devices, found in zip(fields, reactions_s, strict=True):
            await asyncio.sleep(MOTION_EVERY_S / len(fields))
            found.append(await devices.react(moves=number % 2 == 0))
