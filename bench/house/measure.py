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
from bench.house.usage import Usage, memory_mb, reaped_disk_bytes, usage

PATIENCE_S: Final = 300.0
SETTLE_S: Final = 20.0
MOTION_EVERY_S: Final = 0.287
"""Not a multiple of the interval between readings, so that motion meets them at every offset. A rule commands four
times a second at most."""
STATISTICS_EVERY_S: Final = 300.0
STATISTICS_S: Final = 20.0
"""Home Assistant compiles statistics ten seconds after every fifth minute, and is done by this time."""


@dataclass
class Figures:
    """What was measured of one system."""

    start_s: float = 0.0
    messages: int = 0
    load: Usage = field(default_factory=lambda: Usage({}, 0))
    stop_kb: float | None = None
    """What the clean stop after that load writes to disk."""
    reactions_s: list[float] = field(default_factory=list)
    memory_mb: float = 0.0
    rest: Usage = field(default_factory=lambda: Usage({}, 0))
    rest_s: float = 0.0
    recorded: int | None = None


async def measure(
    systems: Mapping[str, System], job: Job, seconds: float, say: Callable[[str], None]
) -> dict[str, Figures]:
    """Run readings with motion, then a rest, each for half of `seconds`, and then `seconds` of readings alone."""
    figures = {name: Figures() for name in systems}
    async with AsyncExitStack() as stack:
        for name, system in systems.items():
            say(f"setting up {name}")
            stack.callback(system.close)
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
            await _end_motion(fields[-1])

        say("every device reports once")
        await _report(fields, job, job.devices / job.per_second + SETTLE_S)

        say(f"readings and motion, for {seconds / 2:g} s")
        await _avoid_statistics(systems, seconds / 2)
        async with asyncio.timeout(seconds + PATIENCE_S), asyncio.TaskGroup() as tasks:
            tasks.create_task(_report(fields, job, seconds / 2))
            await _move(fields, [one.reactions_s for one in figures.values()], seconds / 2)

        say(f"at rest, for {seconds / 2:g} s")
        await asyncio.sleep(SETTLE_S)
        await _avoid_statistics(systems, seconds / 2)
        before = {name: usage(system.pids) for name, system in systems.items()}
        await asyncio.sleep(seconds / 2)
        for name, system in systems.items():
            figures[name].rest, figures[name].rest_s = usage(system.pids).since(before[name]), seconds / 2

        say(f"readings, for {seconds:g} s")
        await _avoid_statistics(systems, seconds)
        os.sync()  # the kernel counts a page as written when it becomes dirty
        before = {name: usage(system.pids) for name, system in systems.items()}
        messages = await _report(fields, job, seconds)
        for name, system in systems.items():
            figures[name].messages = messages
            figures[name].load = usage(system.pids).since(before[name])
            figures[name].memory_mb = memory_mb(system.pids)
        for name, system in systems.items():
            figures[name].recorded = await system.recorded()
            if system.has_own_children:
                figures[name].stop_kb = (_stop(system) - before[name].disk_bytes - figures[name].load.disk_bytes) / 1000
    return figures


def _stop(system: System) -> int:
    """Stop a system, which checkpoints all its stores. Returns the bytes that it has written since its start."""
    before = reaped_disk_bytes()
    system.stop()
    return reaped_disk_bytes() - before


async def _avoid_statistics(systems: Mapping[str, System], seconds: float) -> None:
    """Wait until a phase fits between two of the times at which a system compiles statistics, if it can."""
    since_mark_s = time.time() % STATISTICS_EVERY_S
    fits = seconds <= STATISTICS_EVERY_S - STATISTICS_S
    is_clear = STATISTICS_S <= since_mark_s <= STATISTICS_EVERY_S - seconds
    if fits and not is_clear and any(system.compiles_statistics for system in systems.values()):
        await asyncio.sleep((STATISTICS_S - since_mark_s) % STATISTICS_EVERY_S)


async def _first_reaction(devices: Field) -> None:
    """Report motion and its end, more and more slowly, until the lamp follows."""
    for attempt in itertools.count():
        with suppress(TimeoutError):
            await asyncio.wait_for(devices.react(moves=attempt % 2 == 0), 0.05 + attempt / 500)
            break


async def _end_motion(devices: Field) -> None:
    """Leave the lamp off, with no command under way."""
    for moves in (False, True, False):
        await asyncio.sleep(MOTION_EVERY_S)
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
