"""The contract tests for agents with devices: a value that is ``fresh`` equals the true state of its device.

No agent learns of a change at once, so each guide states a bound under the heading "Freshness". A bench shortens it
with the attributes that the guide names. Run these checks like those of :mod:`.contract`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final, Protocol

import anyio

from kvagents.framework.testing.contract import (
    QUICK,
    Bench,
    Check,
    OutputBench,
    _client,
    _commanded_point,
    _follows,
    _patience_s,
    _quality,
    _reports_at,
    _running,
    _until,
)
from kvnode.client import Client, Quality
from kvnode.client.points import PointState
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.model.sources import STATUS

POLL_S: Final = 0.02
WORKING_BY_S: Final = 2 * QUICK.working_after_s
"""By this time after its start, a binding counts as working, and the errors of its earlier run are resolved."""


class DeviceBench(Bench, Protocol):
    """A bench whose device behaves like the real thing. It tells the agent nothing that the real one would not."""

    prompt: Mapping[str, Any]
    """Further attributes of the agent's own entry that shorten the guide's bound, such as ``stale_after``."""

    def truth(self) -> Any:
        """Return the device's true state, as the tree should show it at `reading`."""

    def power_on(self) -> object:
        """Start the device as after a power cut, which also ends a silence.

        Its outputs are in their power-on state, and what it measures differs from the last :meth:`change`.
        """

    def fall_silent(self) -> object:
        """Make the device stop answering and reporting, while its bus, gateway or connection stays up."""


class DeviceOutputBench(DeviceBench, OutputBench, Protocol):
    """A bench whose device also has an output. Its power-on state differs from the first of the `commands`.

    Set `can_read_output` to false if the protocol has no way to ask. The output then has no value before a command.
    """

    def override(self, command: Any) -> object:
        """Set the output as another master would: a wall switch, the maker's app, or a second client."""


async def _agrees(bench: Bench, kv: Client, point: Path, truth: Callable[[], Any], *, former: Any = None) -> None:
    """Wait until a point is fresh and true. Until then, a fresh value is the `former` one, or one that was true."""
    states = [former, truth()]
    with anyio.move_on_after(_patience_s(bench)):
        while True:
            state = await kv.point(point)
            states.append(truth())
            if state.verdict.is_fresh and state.reading is not None:
                value = state.reading.value
                assert value in states, f"{point} is fresh at {value!r}, a state that the device never had"
                if value == states[-1]:
                    return
            await anyio.sleep(POLL_S)
    state = await kv.point(point)
    shown = None if state.reading is None else state.reading.value
    raise AssertionError(f"the device has {truth()!r}, but {point} is {shown!r} ({state.verdict})")


def _power_on(bench: DeviceBench, truth: Callable[[], Any]) -> Any:
    """Restart the device, and return the state that it has lost."""
    former = truth()
    bench.power_on()
    assert truth() != former, "the bench must come back from a power cut in another state"
    return former


async def reading_is_true_after_power_on(bench: DeviceBench) -> None:
    """A device that has lost its power is read anew, whether or not the agent was running at the time."""
    bench.start_node()
    async with _client(bench) as kv:
        async with _running(bench, **bench.prompt):
            await _follows(bench, kv)
            await _agrees(bench, kv, bench.reading, bench.truth, former=_power_on(bench, bench.truth))
            await _follows(bench, kv)
        former = _power_on(bench, bench.truth)
        async with _running(bench, **bench.prompt):
            await _agrees(bench, kv, bench.reading, bench.truth, former=former)


async def silent_device_is_not_fresh(bench: DeviceBench) -> None:
    """The value of a device that has fallen silent stops being fresh, and a restart of the agent does not renew it."""
    await _is_distrusted_after(bench, bench.fall_silent)


async def _is_distrusted_after(bench: DeviceBench, fail: Callable[[], object]) -> None:
    bench.start_node()
    former = bench.truth()  # a device may have queued it, and then reports it first
    bench.change()
    async with _client(bench) as kv:
        async with _running(bench, **bench.prompt):
            await _agrees(bench, kv, bench.reading, bench.truth, former=former)
            former = bench.truth()
            fail()
            verdict = await _quality(bench, kv, Quality.LOST, Quality.STALE, Quality.FAULT, Quality.MISSING)
            assert verdict.reason
        async with _running(bench, **bench.prompt):
            await _until(bench, kv, _reports_at(STATUS, bench), lambda status: status["state"] == "running")
            await _stays_distrusted(bench, kv)
            bench.power_on()
            await _agrees(bench, kv, bench.reading, bench.truth, former=former)


async def _stays_distrusted(bench: Bench, kv: Client) -> None:
    """Check that the reading is not fresh, until that is for a better reason than the start of its agent."""
    settled_at = anyio.current_time() + WORKING_BY_S
    with anyio.fail_after(_patience_s(bench)):
        while True:
            state = await kv.point(bench.reading)
            assert not state.verdict.is_fresh, "a restart has made the value of a silent device fresh"
            is_decided = not state.verdict.reason.endswith("is starting") or _is_too_old(state)
            if anyio.current_time() >= settled_at and is_decided:
                return
            await anyio.sleep(POLL_S)


def _is_too_old(state: PointState) -> bool:
    source = state.point.source
    return source is not None and state.reading is not None and source.is_stale(state.reading.time, SYSTEM.now())


async def _switch(bench: DeviceOutputBench, kv: Client, point: Path) -> None:
    """Give the first command, and wait until both the device and its point have it."""
    result = await kv.command(point, bench.commands[0], timeout=_patience_s(bench))
    assert result.is_carried_out, result
    await _until(bench, kv, point, lambda value: value == bench.commands[0])
    await _agrees(bench, kv, point, bench.obeyed)


async def output_is_true_after_power_on(bench: DeviceOutputBench) -> None:
    """An output shows its real state before its first command, and after its device has lost its power."""
    bench.start_node()
    bench.power_on()
    async with _running(bench, **{**bench.output, **bench.prompt}), _client(bench) as kv:
        point = await _commanded_point(bench, kv)
        if getattr(bench, "can_read_output", True):
            await _agrees(bench, kv, point, bench.obeyed)
        else:
            assert not (await kv.point(point)).verdict.is_fresh
        await _switch(bench, kv, point)
        await _agrees(bench, kv, point, bench.obeyed, former=_power_on(bench, bench.obeyed))


async def output_follows_another_master(bench: DeviceOutputBench) -> None:
    """An output shows what another master has set, and not the agent's last command."""
    bench.start_node()
    async with _running(bench, **{**bench.output, **bench.prompt}), _client(bench) as kv:
        point = await _commanded_point(bench, kv)
        await _switch(bench, kv, point)
        bench.override(bench.commands[1])
        assert bench.obeyed() == bench.commands[1]
        await _agrees(bench, kv, point, bench.obeyed, former=bench.commands[0])


DEVICE_CONTRACT: Final[tuple[Check, ...]] = (reading_is_true_after_power_on, silent_device_is_not_fresh)
"""The checks for all kinds with devices. They take a :class:`DeviceBench`."""

DEVICE_OUTPUT_CONTRACT: Final[tuple[Check, ...]] = (output_is_true_after_power_on, output_follows_another_master)
"""Further checks for those with outputs. They take a :class:`DeviceOutputBench`.

A kind omits the last one if nothing else can set its outputs.
"""
