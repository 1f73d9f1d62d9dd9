"""The contract tests for agents. Run each with a fresh :class:`Bench`, on any anyio backend.

A test module parametrizes over :data:`CONTRACT` and awaits ``check(bench)``; the checks raise AssertionError or
TimeoutError. They need no particular test framework.
"""

from __future__ import annotations

import os
import platform
import signal
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from typing import Any, Final, Protocol

import anyio

from kvagents.framework import link as context
from kvagents.framework.claims.claim import Claim
from kvagents.framework.claims.process import Process
from kvagents.framework.kind import ROOT, AgentKind
from kvagents.framework.running.agent import Agent
from kvagents.framework.running.run import machine_of
from kvagents.framework.supervision.retry import RetryPolicy
from kvagents.framework.tree.reads import value_at, values_below
from kvnode.client import Change, Client, Del, Outcome, Put, Quality, Refused, Result, Uptodate, Verdict, connect
from kvnode.core.path import Path
from kvnode.data.errors import ERRORS
from kvnode.data.subtrees import SOURCES
from kvnode.model.holds import SafetyHold
from kvnode.model.hosts import CLAIMS
from kvnode.model.outcomes import COMMANDS, Last, unmarked
from kvnode.model.quality import DISABLED
from kvnode.model.sources import STATUS, Source, source_of
from kvnode.model.trial import HELD_BACK, TRIAL, HandOver

QUICK: Final = RetryPolicy(first_s=0.05, factor=1.2, longest_s=0.3, working_after_s=0.3)
"""The real backoff, scaled down for tests."""
PATIENCE_S: Final = 30.0
OUTAGE_S: Final = 0.5
"""How long the node stays down: long enough for a reading to arrive and for its write to fail."""
IMPATIENCE_S: Final = 0.1
"""The write timeout during that outage, instead of 5 s."""


class Bench(Protocol):
    """A test bench: an agent, its device or service, and a node. The device is initially reachable.

    Checks may share a node, but each needs its own agent `name` and `reading`. If the agent's library is slow to detect
    a loss, set `patience_s` (default 30) to make checks wait longer. If the agent needs local options, such as
    ``--allow``, give their text values by name in `options`. Set `is_device` to false if its values stay good while
    its service is away.

    To test the agent as a house runs it, secured and with derived rights, use a ``kvhouse.testing.HouseNode``, and
    give the bench that node's method as `apply`. A `name` then has at most 30 characters.
    """

    kind: AgentKind[Any]
    name: str
    good: Mapping[str, Any]
    """Attributes of the agent's own entry that make it write the device's value to `reading`, several times a second if
    necessary.
    """
    bad: Mapping[str, Any]
    """Attributes with a mistake, in the key `bad_key`."""
    bad_key: str
    reading: Path
    address: str
    """The node's address."""
    environ: Mapping[str, str]
    """Environment variables that ``python -m kvnode agent run`` needs to find the agent."""

    def start_node(self) -> object:
        """Start the node unless it is running. A restart keeps its data."""

    def kill_node(self) -> object:
        """Kill the node if it is running."""

    def change(self) -> Any:
        """Make the device report a new value, and return the value expected in the tree."""

    def lose_bus(self) -> object:
        """Take the device or service away, so that the agent cannot reach it."""

    def restore_bus(self) -> object:
        """Make the device or service reachable again."""


class OutputBench(Bench, Protocol):
    """A bench for agents that also drive outputs. See :data:`OUTPUT_CONTRACT`.

    If the kind runs in a trial, add a method ``writes``. It returns how many requests other than reads have arrived.
    """

    output: Mapping[str, Any]
    """Further attributes of the agent's own entry that make it apply the commands at their ``src``."""
    commands: tuple[Any, Any]
    """Two commands. The first must differ from the device's initial setting."""

    def obeyed(self) -> Any:
        """Return the device's current setting as a tree value."""


Check = Callable[[Any], Awaitable[None]]


async def until(kv: Client, path: Path, fits: Callable[[Any], bool], *, patience_s: float = PATIENCE_S) -> Any:
    """Wait until `fits` accepts the value at `path`, and return it. A missing value is passed as None."""
    value = await value_at(kv, path)
    if fits(value):
        return value
    value = None  # if it has been deleted since, the snapshot does not mention it
    with anyio.fail_after(patience_s):
        async with kv.watch(path) as items:
            async for item in items:
                if isinstance(item, Uptodate) and value is None and fits(None):
                    return None
                if isinstance(item, Change) and item.path == path:
                    value = None if item.deleted else item.value
                    if fits(value):
                        return value
    raise AssertionError(f"the watch of {path} ended")


@asynccontextmanager
async def _client(bench: Bench) -> AsyncIterator[Client]:
    async with connect(bench.address, author="test", patient=True) as kv:
        yield kv


async def _apply(bench: Bench, attributes: Mapping[str, Any], name: str = "") -> str:
    """Set the agent's own entry, or that of the named one, and return the address at which it reaches the node."""
    if hasattr(bench, "apply"):
        return str(await bench.apply(bench.kind, name or bench.name, attributes))
    async with _client(bench) as kv:
        await kv.set(ROOT / (bench.kind.kind, name or bench.name), dict(attributes))
    return bench.address


@asynccontextmanager
async def _running(bench: Bench, process: Process | None = None, **more: Any) -> AsyncIterator[Agent[Any]]:
    """Configure the agent with `more` than the good attributes, and run it."""
    async with _client(bench) as kv:
        given = await value_at(kv, _below(ROOT, bench)) or {}
    async with _started(bench, await _apply(bench, {**given, **bench.good, **more}), bench.name, process) as agent:
        yield agent


@asynccontextmanager
async def _started(bench: Bench, address: str, name: str, process: Process | None = None) -> AsyncIterator[Agent[Any]]:
    """Run an agent in this process, and stop it as a signal would."""
    async with connect(address, author=f"{bench.kind.kind}/{name}", patient=True) as kv:
        machine = machine_of(bench.kind, name, getattr(bench, "options", {}))
        agent = Agent(bench.kind, name, kv, policy=QUICK, process=process, machine=machine)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(agent.run)
            yield agent
            tasks.cancel_scope.cancel()
        with anyio.move_on_after(PATIENCE_S):
            await agent.farewell(kv)


def _patience_s(bench: Bench) -> float:
    return float(getattr(bench, "patience_s", PATIENCE_S))


async def _until(bench: Bench, kv: Client, path: Path, fits: Callable[[Any], bool]) -> Any:
    return await until(kv, path, fits, patience_s=_patience_s(bench))


async def _follows(bench: Bench, kv: Client) -> None:
    """Check that the device's new value reaches the tree."""
    wanted = bench.change()
    await _until(bench, kv, bench.reading, lambda value: value == wanted)


async def _quality(bench: Bench, kv: Client, *wanted: Quality, path: Path | None = None) -> Verdict:
    """Wait until the judge gives the bench's value, or the one at `path`, one of these qualities."""
    with anyio.fail_after(_patience_s(bench)):
        while (verdict := (await kv.point(path or bench.reading)).verdict).quality not in wanted:  # noqa: ASYNC110  # time alone changes it
            await anyio.sleep(0.02)
    return verdict


def _below(top: Path, bench: Bench) -> Path:
    return top / (bench.kind.kind, bench.name)


def _reports_at(top: Path, bench: Bench) -> Path:
    """Return the path for the agent's reports; it includes the host if all instances are active."""
    return _below(top, bench) / ((platform.node(),) if bench.kind.instances == "each" else ())


def _agent(bench: Bench) -> str:
    return f"{bench.kind.kind}/{bench.name}"


def _is_open(record: Any) -> bool:
    return bool(record) and record["resolved"] is None


async def starts_before_the_node(bench: Bench) -> None:
    """An agent waits for its node, and then does its work."""
    bench.start_node()
    address = await _apply(bench, bench.good)
    bench.kill_node()
    async with _started(bench, address, bench.name):
        await anyio.sleep(0.3)
        bench.start_node()
        async with _client(bench) as kv:
            await _follows(bench, kv)
            status = await _until(bench, kv, _reports_at(STATUS, bench), bool)
            assert status["state"] == "running"
            source = await _until(bench, kv, source_of(bench.reading), bool)
            assert source["agent"] == _agent(bench)
            await _quality(bench, kv, Quality.FRESH)


@contextmanager
def _impatient() -> Iterator[None]:
    """Shorten the write timeout for the duration of the block."""
    usual = context.WRITE_TIMEOUT_S
    context.WRITE_TIMEOUT_S = IMPATIENCE_S  # type: ignore[misc]  # only tests change it
    try:
        yield
    finally:
        context.WRITE_TIMEOUT_S = usual  # type: ignore[misc]


async def survives_a_restart_of_its_node(bench: Bench) -> None:
    """An agent waits for a killed node, then writes the latest reading even if the device does not repeat it."""
    bench.start_node()
    async with _running(bench), _client(bench) as kv:
        await _follows(bench, kv)
        bench.kill_node()
        with _impatient():
            wanted = bench.change()
            await anyio.sleep(OUTAGE_S)
        bench.start_node()
        await _until(bench, kv, bench.reading, lambda value: value == wanted)
        await _follows(bench, kv)


async def survives_a_loss_of_its_bus(bench: Bench) -> None:
    """A lost device is reported as an error and in the quality of its values, until it returns."""
    bench.start_node()
    async with _running(bench), _client(bench) as kv:
        await _follows(bench, kv)
        bench.lose_bus()
        place = await _first_open(bench, kv)
        if getattr(bench, "is_device", True):
            verdict = await _quality(bench, kv, Quality.LOST, Quality.STALE, Quality.FAULT)
            assert verdict.reason
        bench.restore_bus()
        await _follows(bench, kv)
        record = await _until(bench, kv, place, lambda value: not _is_open(value))
        assert record["count"] >= 1
        assert "\n" not in record["message"]


async def _first_open(bench: Bench, kv: Client, name: str | None = None) -> Path:
    """Return the path of the first open error record of this agent, or of the named one."""
    with anyio.fail_after(_patience_s(bench)):
        async with kv.watch(ERRORS / (bench.kind.kind, name or bench.name)) as items:
            async for item in items:
                if isinstance(item, Change) and not item.deleted and _is_open(item.value):
                    return item.path
    raise AssertionError("the watch of the errors ended")


async def is_told_of_a_bad_configuration_and_takes_a_good_one(bench: Bench) -> None:
    """A mistake causes one error that names the path and key. Fixing it needs no restart."""
    bench.start_node()
    root = _below(ROOT, bench)
    async with _running(bench, **bench.bad), _client(bench) as kv:
        record = await _until(bench, kv, _reports_at(ERRORS, bench), _is_open)
        assert record["message"].startswith(f"{root}: {bench.bad_key}: "), record["message"]
        await _apply(bench, bench.good)
        await _follows(bench, kv)
        await _until(bench, kv, _reports_at(ERRORS, bench), lambda value: not _is_open(value))


async def ends_in_order_on_sigterm(bench: Bench) -> None:
    """On SIGTERM, a working agent exits promptly, reports that it stopped, and prints no traceback."""
    bench.start_node()
    async with _client(bench) as kv:
        process = _process(bench, await _apply(bench, bench.good))
        try:
            await _follows(bench, kv)
            bench.change()
            process.send_signal(signal.SIGTERM)
            _, stderr = await anyio.to_thread.run_sync(lambda: process.communicate(timeout=PATIENCE_S))
        finally:
            process.kill()
            process.wait()
        assert process.returncode == 0, stderr
        assert "Traceback" not in stderr, stderr
        assert (await kv.get(_reports_at(STATUS, bench))).value["state"] == "stopped"
        state = await kv.point(bench.reading)
        assert state.point.source is None or not state.verdict.is_fresh
        if bench.kind.instances == "one":
            claim = Claim.from_value((await kv.get(_below(CLAIMS, bench))).value)
            assert claim is not None
            assert claim.released


def _process(bench: Bench, address: str) -> subprocess.Popen[str]:
    command = [sys.executable, "-m", "kvnode", "agent", "run", bench.kind.kind, bench.name, "--node", address]
    command += [f"--{key}={text}" for key, text in getattr(bench, "options", {}).items()]
    environ = {**os.environ, **bench.environ}
    return subprocess.Popen(command, env=environ, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)


async def of_two_instances_one_drives(bench: Bench) -> None:
    """The second one stands by, and takes over when the first one ends."""
    bench.start_node()
    async with _client(bench) as kv:
        first_works, first_ends = anyio.Event(), anyio.Event()
        async with anyio.create_task_group() as tasks:

            async def first() -> None:
                async with _running(bench, Process("one", 1)) as agent:
                    await _follows(bench, kv)
                    assert agent.drives
                    first_works.set()
                    await first_ends.wait()

            tasks.start_soon(first)
            await first_works.wait()
            async with _running(bench, Process("two", 1)) as agent:
                await _follows(bench, kv)
                assert not agent.drives
                first_ends.set()
                claim = await _until(bench, kv, _below(CLAIMS, bench), lambda claim: claim["host"] == "two")
                assert claim["token"] == 2
                await _follows(bench, kv)
                assert agent.drives


async def of_two_agents_on_one_bus_one_drives(bench: Bench) -> None:
    """An agent of another name, configured for the same bus, stands by, says so, and takes over when it is free."""
    bench.start_node()
    second, is_over = f"{bench.name}2", anyio.Event()

    async def run_second() -> None:
        async with _started(bench, await _apply(bench, bench.good, second), second, Process("two", 1)):
            await is_over.wait()

    async with _client(bench) as kv, anyio.create_task_group() as tasks:
        async with _running(bench, Process("one", 1)):
            await _follows(bench, kv)
            tasks.start_soon(run_second)
            place = await _first_open(bench, kv, second)
            record = (await kv.get(place)).value
            assert record["code"] == "claimed"
            assert record["message"].endswith(f" is driven by {_agent(bench)}")
            await _follows(bench, kv)
            assert unmarked((await kv.get(bench.reading)).author) == _agent(bench)
        with anyio.fail_after(_patience_s(bench)):
            while unmarked((await kv.get(bench.reading)).author) != f"{bench.kind.kind}/{second}":
                await _follows(bench, kv)
        await _until(bench, kv, place, lambda value: not _is_open(value))
        is_over.set()


async def carries_out_a_command_given_while_it_restarts(bench: OutputBench) -> None:
    """A command written while no agent runs is executed by the next one, unless it is too old."""
    bench.start_node()
    src = Path.parse(bench.output["src"])
    async with _client(bench) as kv:
        for command in bench.commands:
            await kv.set(src, command)
            async with _running(bench, **bench.output):
                await _until_obeyed(bench, command)


async def withdraws_a_point_that_it_no_longer_has(bench: Bench) -> None:
    """When the configuration is deleted, the value that is left behind no longer counts as a reading."""
    bench.start_node()
    async with _running(bench), _client(bench) as kv:
        await _follows(bench, kv)
        await _until(bench, kv, source_of(bench.reading), bool)  # the first reading may be written before its source
        await _quality(bench, kv, Quality.FRESH)
        await kv.batch([Del(path) for path in await values_below(kv, _below(ROOT, bench))])
        await _until(bench, kv, source_of(bench.reading), lambda source: Source.from_value(source) is None)
        state = await kv.point(bench.reading)
        assert state.verdict.quality is Quality.MISSING or (state.reading is not None and state.reading.lease)


async def _commanded_point(bench: OutputBench, kv: Client) -> Path:
    """Wait for the declaration of the point that takes commands at the bench's ``src``."""
    src = Path.parse(bench.output["src"])
    with anyio.fail_after(_patience_s(bench)):
        async with kv.watch(SOURCES) as items:
            async for item in items:
                source = Source.from_value(item.value) if isinstance(item, Change) else None
                if isinstance(item, Change) and source is not None and source.set == src and source.accepts:
                    return Path(item.path[len(SOURCES) :])
    raise AssertionError("the watch of the sources ended")


async def declares_an_output_before_it_reaches_the_device(bench: OutputBench) -> None:
    """The point exists while the device is away. A command to it fails, and the tree does not claim otherwise."""
    bench.start_node()
    bench.lose_bus()
    async with _running(bench, **bench.output), _client(bench) as kv:
        point = await _commanded_point(bench, kv)
        await _quality(bench, kv, Quality.LOST, path=point)
        result = await kv.command(point, bench.commands[0], timeout=0.1)
        assert result.outcome is Outcome.FAILED, result
        assert result.message
        assert await value_at(kv, point) is None


async def is_commanded_by_the_path_of_its_point(bench: OutputBench) -> None:
    """Commands are carried out and get outcomes. A mistyped one fails, and leaves the point's quality alone."""
    bench.start_node()
    async with _running(bench, **bench.output), _client(bench) as kv:
        point = await _commanded_point(bench, kv)
        for command in bench.commands:
            result = await kv.command(point, command, timeout=_patience_s(bench))
            assert result.is_carried_out, result
            await _until_obeyed(bench, command)
        await _until(bench, kv, point, lambda value: value == bench.commands[-1])
        await _quality(bench, kv, Quality.FRESH, path=point)
        result = await kv.command(point, {"no": ["such", "value"]}, timeout=_patience_s(bench))
        assert result.outcome is Outcome.FAILED, result
        assert (await _first_open(bench, kv))[-1] == "command"
        assert (await kv.point(point)).verdict.is_fresh


async def sends_nothing_old_when_it_is_configured_again(bench: OutputBench) -> None:
    """An output that is disabled refuses commands. When it is back, or added again, its last command stays done."""
    bench.start_node()
    src = Path.parse(bench.output["src"])
    root = _below(ROOT, bench)
    async with _running(bench, **bench.output), _client(bench) as kv:
        point = await _commanded_point(bench, kv)
        entries = await values_below(kv, root)
        assert (await kv.command(point, bench.commands[0], timeout=_patience_s(bench))).is_carried_out
        dot = str((await kv.get(src)).dot)
        await _until(bench, kv, _below(COMMANDS, bench) / src, lambda record: record and record.get("dot") == dot)

        await kv.set(root, entries[root] | {"enabled": False})
        await _quality(bench, kv, Quality.MISSING, path=point)
        await _until(bench, kv, _below(STATUS, bench), lambda status: DISABLED in str(status["down"]))
        try:
            result = await kv.command(point, bench.commands[1])
        except Refused as refusal:
            result = Result(Outcome.FAILED, refusal.message)
        assert _agent(bench) in result.message, result

        await kv.batch([Del(path) for path in entries])
        await _until(bench, kv, source_of(point), lambda source: Source.from_value(source) is None)
        await kv.batch([Put(path, entry) for path, entry in entries.items()])
        await _commanded_point(bench, kv)
        assert (await kv.get(_below(COMMANDS, bench) / src)).value["dot"] == dot, "it would be carried out again"
        assert str((await kv.get(src)).dot) == dot
        assert (await kv.command(point, bench.commands[1], timeout=_patience_s(bench))).is_carried_out


async def sends_the_fail_safe_value_before_it_lets_go(bench: OutputBench) -> None:
    """A device whose entry is deleted gets its ``fail_safe`` value, since nothing could set it afterwards."""
    bench.start_node()
    command, fail_safe = bench.commands[:2]
    async with _running(bench, **bench.output, fail_safe=fail_safe), _client(bench) as kv:
        point = await _commanded_point(bench, kv)
        assert (await kv.command(point, command, timeout=_patience_s(bench))).is_carried_out
        await _until_obeyed(bench, command)
        await kv.batch([Del(path) for path in await values_below(kv, _below(ROOT, bench))])
        await _until_obeyed(bench, fail_safe)


async def _until_obeyed(bench: OutputBench, command: Any) -> None:
    with anyio.fail_after(_patience_s(bench)):
        while bench.obeyed() != command:  # noqa: ASYNC110  # the device can only be polled
            await anyio.sleep(0.02)


async def switches_nothing_in_a_trial(bench: OutputBench) -> None:
    """No write reaches the device at the start, across a takeover or at the stop. After the hand-over, one does."""
    bench.start_node()
    root = _below(ROOT, bench)
    before = bench.obeyed()
    hold = SafetyHold(Path.parse(bench.output["src"]), "rules/house.storm", bench.commands[0], 0)
    count_writes = getattr(bench, "writes", None)
    async with _client(bench) as kv:
        try:
            await kv.set(TRIAL, True)
            await kv.set(hold.path, hold.entry())
            for host in ("one", "two"):
                async with _running(bench, Process(host, 1), **bench.output, fail_safe=bench.commands[0]):
                    await _is_held_back(bench, kv, hold.src)
                    status = await _until(bench, kv, _below(STATUS, bench), lambda own: own and "trial" in own)
                    assert count_writes or not status["bindings"], "it runs in a trial, so its bench must count writes"
            assert bench.obeyed() == before
            assert count_writes is None or count_writes() == 0
            await kv.delete(hold.path)
            if count_writes is not None:
                await kv.set(TRIAL / root, HandOver(root, (root,)).value())
                await carries_out_a_command_given_while_it_restarts(bench)
                assert count_writes() > 0
        finally:
            await kv.batch([Del(TRIAL), Del(TRIAL / root)])


async def _is_held_back(bench: OutputBench, kv: Client, src: Path) -> None:
    written = await kv.set(src, bench.commands[0])
    answer = Last(str(written.dot), HELD_BACK)
    await _until(bench, kv, _below(COMMANDS, bench) / src, lambda record: Last.from_record(record) == answer)


CONTRACT: Final[tuple[Check, ...]] = (
    starts_before_the_node,
    withdraws_a_point_that_it_no_longer_has,
    survives_a_restart_of_its_node,
    survives_a_loss_of_its_bus,
    is_told_of_a_bad_configuration_and_takes_a_good_one,
    ends_in_order_on_sigterm,
    of_two_instances_one_drives,
    of_two_agents_on_one_bus_one_drives,
)
"""The checks for all kinds. A kind whose bindings drive no bus omits the last one."""

OUTPUT_CONTRACT: Final[tuple[Check, ...]] = (
    carries_out_a_command_given_while_it_restarts,
    declares_an_output_before_it_reaches_the_device,
    is_commanded_by_the_path_of_its_point,
    sends_nothing_old_when_it_is_configured_again,
    sends_the_fail_safe_value_before_it_lets_go,
    switches_nothing_in_a_trial,
)
"""Further checks for kinds with outputs. They take an :class:`OutputBench`."""
