"""The contract tests for habits of real devices: they obey late, hang behind a gateway, idle, and report in bursts.

Run these checks like those of :mod:`.contract`. Each needs one more method of the bench.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from itertools import pairwise
from typing import Any, Final, Protocol

import anyio

from kvagents.framework.testing.contract import (
    Bench,
    Check,
    OutputBench,
    _apply,
    _below,
    _client,
    _commanded_point,
    _is_open,
    _patience_s,
    _reports_at,
    _running,
    _started,
    _until,
)
from kvagents.framework.testing.freshness import POLL_S, DeviceBench, _agrees, _is_distrusted_after
from kvagents.framework.tree.reads import value_at, values_below
from kvnode.client import Change, Client, Outcome
from kvnode.core.path import Path
from kvnode.data.errors import ERRORS
from kvnode.model.holds import DEVICE
from kvnode.model.outcomes import COMMANDS
from kvnode.model.sources import STATUS

LATE_S: Final = 0.6
QUIET_S: Final = 0.4
"""The time for which a check watches for something that must not happen."""
BURST: Final = 4
_HISTORY: Final = Path(("@", "history"))
_LONG_AGO: Final = datetime(2000, 1, 1, tzinfo=UTC)


class LateBench(OutputBench, Protocol):
    """A bench whose device can be slow."""

    def obey_late(self, delay_s: float) -> object:
        """From now on, accept each write at once, and carry it out `delay_s` later, in order."""


class HungBench(DeviceBench, Protocol):
    """A bench whose device is behind a gateway, a broker or a bus master."""

    def hang(self) -> object:
        """Stop the device until :meth:`power_on`, while something goes on answering in its place."""


class HealthyBench(Bench, Protocol):
    """A bench that knows its device's normal states.

    Give it `bindings`, a list of entries like `good`, to check each sort of binding that the guide allows.
    """

    def normal_states(self) -> Iterator[str]:
        """Put the device into each of its normal states in turn, and yield its name."""


class OnOffBench(Bench, Protocol):
    """A bench whose input can be an on/off value. If it is polled or debounced, `report_s` is its shortest state."""

    def on_off(self) -> Mapping[str, Any]:
        """Return the attributes beside `good` with which each call of ``change`` turns the reading over."""


async def _failures(bench: Bench, kv: Client) -> dict[Path, tuple[int, str]]:
    """Return the count and the message of each of the agent's errors, whether open or not."""
    records = await values_below(kv, _below(ERRORS, bench))
    return {path: (record["count"], record["message"]) for path, record in records.items()}


async def _failures_after_start(bench: Bench, kv: Client) -> dict[Path, tuple[int, str]]:
    """Wait until the agent runs without an open error. A device that dials in is missing at first."""
    await _until(bench, kv, _reports_at(STATUS, bench), lambda status: status and status["state"] == "running")
    deadline = anyio.current_time() + _patience_s(bench)
    while True:
        records = await values_below(kv, _below(ERRORS, bench))
        messages = [record["message"] for record in records.values() if _is_open(record)]
        if not messages:
            return await _failures(bench, kv)
        assert anyio.current_time() < deadline, f"a healthy device has errors: {messages}"
        await anyio.sleep(POLL_S)


async def _stays_without_errors(bench: Bench, kv: Client, known: Mapping[Path, Any], when: str) -> None:
    await anyio.sleep(QUIET_S)
    failures = await _failures(bench, kv)
    new = [failure for path, failure in failures.items() if known.get(path) != failure]
    assert not new, f"{when}: {new}"


async def _command(bench: LateBench, kv: Client, point: Path, value: Any) -> None:
    result = await kv.command(point, value, timeout=_patience_s(bench))
    assert result.outcome in (Outcome.DONE, Outcome.SENT), result
    await _until(bench, kv, point, lambda shown: shown == value)


async def late_device_is_reported_truly(bench: LateBench) -> None:
    """A command that shows late is not failed or adjusted. One that is taken back at once is not a manual change."""
    bench.start_node()
    first, second = bench.commands
    src = Path.parse(bench.output["src"])
    async with _running(bench, **bench.output), _client(bench) as kv:
        point = await _commanded_point(bench, kv)
        await _failures_after_start(bench, kv)
        await _command(bench, kv, point, first)
        known = await _failures_after_start(bench, kv)
        bench.obey_late(LATE_S)
        await _command(bench, kv, point, second)
        await kv.set(src, first)
        await anyio.sleep(LATE_S / 2)
        caught_up_at = anyio.current_time() + LATE_S
        await _command(bench, kv, point, second)
        await anyio.sleep_until(caught_up_at)
        await _stays_without_errors(bench, kv, known, "the device has obeyed late")
        await _until(bench, kv, point, lambda shown: shown == second)
        await _agrees(bench, kv, point, bench.obeyed, former=second)
        record = await value_at(kv, _below(COMMANDS, bench) / src)
        assert record.get("by") != DEVICE, "a late write was taken for a change at the device"


async def hung_device_is_not_fresh(bench: HungBench) -> None:
    """The value of a hung device stops being fresh, whatever answers for it. A restart does not renew it."""
    await _is_distrusted_after(bench, bench.hang)


async def healthy_device_has_no_error(bench: HealthyBench) -> None:
    """No error or warning opens in any normal state of a device, with any of the bindings."""
    bench.start_node()
    bindings: Sequence[Mapping[str, Any]] = getattr(bench, "bindings", [bench.good])
    async with _client(bench) as kv:
        for binding in bindings:
            async with _started(bench, await _apply(bench, binding), bench.name):
                await anyio.sleep(QUIET_S)
                known = await _failures_after_start(bench, kv)
                for state in bench.normal_states():
                    await _stays_without_errors(bench, kv, known, f"{state}, with {binding}")


async def _turn_over(bench: OnOffBench, count: int) -> None:
    for _ in range(count):
        bench.change()
        if pause_s := getattr(bench, "report_s", 0.0):
            await anyio.sleep(pause_s)


async def _await_changes(bench: OnOffBench, kv: Client, count: int | None = None) -> int:
    """Wait until the reading has changed `count` times in all, and return how often it has."""
    deadline = anyio.current_time() + _patience_s(bench)
    while True:
        async with kv.changes([bench.reading], _LONG_AGO) as items:
            values = [item.value async for item in items if isinstance(item, Change)]
        changes = sum(older != newer for older, newer in pairwise(values))
        if count in (None, changes):
            return changes
        assert anyio.current_time() < deadline, f"{changes} of {count} changes were written: {values}"
        await anyio.sleep(POLL_S)


async def each_change_is_written(bench: OnOffBench) -> None:
    """No change of an on/off input is merged with the next: not in a burst, and not while the node is away."""
    bench.start_node()
    async with _client(bench) as kv:
        await kv.set(_HISTORY / bench.name, {"pattern": str(bench.reading), "versions": 1000})
        async with _running(bench, **bench.on_off()):
            with anyio.fail_after(_patience_s(bench)):
                while not await _await_changes(bench, kv):  # some devices report nothing until they change
                    await _turn_over(bench, 1)
                    await anyio.sleep(QUIET_S)
            await anyio.sleep(QUIET_S)
            count = await _await_changes(bench, kv)
            await _turn_over(bench, BURST)
            await _await_changes(bench, kv, count + BURST)
            if getattr(bench, "is_device", True):  # a service may need the node to report at all
                await kv.set(_HISTORY / bench.name, {"pattern": str(bench.reading), "versions": 999})  # syncs the disk
                bench.kill_node()
                await _turn_over(bench, BURST)
                await anyio.sleep(QUIET_S)
                bench.start_node()
                await _await_changes(bench, kv, count + 2 * BURST)


ON_OFF_CONTRACT: Final[tuple[Check, ...]] = (each_change_is_written,)
"""The checks for kinds with on/off inputs. They take an :class:`OnOffBench`."""

LATE_CONTRACT: Final[tuple[Check, ...]] = (late_device_is_reported_truly,)
"""The checks for kinds whose devices may accept a write before they obey it. They take a :class:`LateBench`."""

HUNG_CONTRACT: Final[tuple[Check, ...]] = (hung_device_is_not_fresh,)
"""The checks for kinds whose devices may hang without falling silent. They take a :class:`HungBench`."""

HEALTHY_CONTRACT: Final[tuple[Check, ...]] = (healthy_device_has_no_error,)
"""The checks for all kinds with devices. They take a :class:`HealthyBench`."""
