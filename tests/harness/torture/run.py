"""Runs a torture test: starts a cluster, applies load and faults, waits for convergence and checks the history."""

from __future__ import annotations

import random
import tempfile
import time
from collections import Counter
from contextlib import AsyncExitStack, ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from typing import Any, Final

import anyio
from anyio.to_thread import run_sync

from kvnode.client.counters import counter_shares
from kvnode.data.counters import node_of_run
from kvnode.testing.console import Say

from .checker import Violation, check, different_words
from .checker.evidence import parse_dump
from .checker.tools import values_in
from .cluster import Cluster, is_quiet, running_cluster
from .faults import Faults
from .history import COUNTERS, TOOLS, History, read_history
from .load import Load, Recorder, Watcher, recorder
from .networks import Kind, open_network
from .plan import ROUND_S, Round, make_plan
from .readers import Readers
from .returns import KINDS, Returns
from .tools import MirrorScript, Tools
from .transfers import Transfers
from .turnstile import Turnstile

QUIET_LIMIT_S: Final = 90.0
WATCH_LIFE_S: Final = 15.0
"""One watch on each node is restarted at this interval."""
TOOL_PAUSES: Final = 8
"""The clients of the tools pause this many times as long as the others."""
_POLL_S: Final = 0.2
_TOOL_COUNTS: Final = {
    "added": "additions",
    "counted": "totals read",
    "moved": "transfers",
    "listed": "listings, dumps and sums of them",
    "updated": "map updates",
    "held": "locks held",
    "resumed": "runs with a state file",
    "shown": "changes in mirrors and at the broker",
}


@dataclass(frozen=True, slots=True)
class Config:
    """The parameters of a run.

    `seconds` is the duration of load and faults, and `pause_s` a client's mean pause between operations. With
    `power_cut`, all nodes are finally killed at once. `returns` counts the faults of :mod:`.returns`, which follow the
    rounds and add to the duration.
    """

    seed: int
    nodes: int = 3
    kills: int = 5
    seconds: float = 30.0
    round_s: float = ROUND_S
    clients_per_node: int = 2
    pause_s: float = 0.03
    power_cut: bool = True
    network: Kind = "auto"
    returns: int = 0
    secured: bool = False


@dataclass(slots=True)
class TortureReport:
    """The result of a run.

    `counts` has the number of history records by kind. For `done` and `healing_s`, see :class:`~.faults.Faults`.
    `quiet_s` is the time from the end of the load until all nodes reported agreement.
    """

    config: Config
    network: str
    counts: dict[str, int] = field(default_factory=dict)
    done: dict[str, int] = field(default_factory=dict)
    healing_s: list[float] = field(default_factory=list)
    quiet_s: float = 0.0
    dumps: dict[str, str] = field(default_factory=dict)
    statuses: dict[str, dict[str, Any]] = field(default_factory=dict)
    violations: list[Violation] = field(default_factory=list)

    def lines(self) -> list[str]:
        """Format the summary."""
        counts, done, status = self.counts, self.done, next(iter(self.statuses.values()))
        healing = f"p50 {median(self.healing_s):.2f} s, max {max(self.healing_s):.2f} s"
        answers = ", ".join(f"{counts.get(kind, 0)} {kind}" for kind in ("ok", "stands", "fail", "info"))
        left = {node: (status["conflicts"], status["tombstones"]) for node, status in self.statuses.items()}
        reports = {f"{node}: {row['kind']}" for node, status in self.statuses.items() for row in status["reports"]}
        returns = ", ".join(f"{done.get(kind, 0)} {kind}" for kind in KINDS)
        nodes = "secured nodes" if self.config.secured else "nodes"
        return [
            f"seed {self.config.seed}: {self.config.nodes} {nodes} on {self.network}",
            f"{counts.get('invoke', 0)} operations ({answers}), {counts.get('seen', 0)} items of watches",
            f"{done.get('kill', 0)} kills, {done.get('stop', 0)} stops, {done.get('block', 0)} cuts",
            f"returns: {returns}; aimed kills that fell between sending and storing: {done.get('aimed hit', 0)}",
            f"tools: {', '.join(f'{counts.get(kind, 0)} {words}' for kind, words in _TOOL_COUNTS.items())}",
            f"readings that were lost at one node and came back from another: {done.get('lost reading', 0)}",
            f"{len(self.healing_s)} healings, {healing}; all quiet {self.quiet_s:.2f} s after the load",
            f"{status['entries']} entries; conflicts and tombstones {left}",
            f"reports of the nodes: {', '.join(sorted(reports)) or 'none'}",
            f"{len(self.violations)} violations",
            *(f"  {violation}" for violation in self.violations),
        ]


async def torture(config: Config, folder: Path, say: Say) -> TortureReport:
    """Run the test, leaving history, stores, logs and dumps in `folder`. Raises NetworkError or ProcessError."""
    rng = random.Random(config.seed)
    names = [chr(ord("a") + at) for at in range(config.nodes)]
    plan = make_plan(rng, names, kills=config.kills, seconds=config.seconds, round_s=config.round_s)
    with ExitStack() as stack:
        network = stack.enter_context(open_network(names, config.network))
        say(f"seed {config.seed}: {config.nodes} nodes on {network.kind}, {len(plan)} rounds, in {folder}")
        sockets = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kv-")))  # their paths must be short
        cluster = await run_sync(stack.enter_context, running_cluster(network, folder, sockets))
        if config.secured:
            await run_sync(cluster.secure)
        history = stack.enter_context(History(folder / "history.jsonl", time.monotonic_ns))
        report = TortureReport(config, network.kind, history.counts)
        await _Run(report, cluster, history, rng, say).whole(plan)
    for node, text in report.dumps.items():
        (folder / f"{node}.dump").write_text(text, encoding="utf-8")
    say("judging")
    records = read_history(folder / "history.jsonl")
    report.violations += await run_sync(check, records, report.dumps, report.statuses)
    return report


class _Run:
    """The phases of :func:`torture` after the nodes have started."""

    def __init__(self, report: TortureReport, cluster: Cluster, history: History, rng: random.Random, say: Say) -> None:
        self._report: Final = report
        self._config: Final = report.config
        self._cluster: Final = cluster
        self._history: Final = history
        self._rng: Final = rng
        self._say: Final = say
        self._turnstiles: Final = {node: Turnstile() for node in cluster.nodes}
        self._tools: Final = Tools(history, random.Random(rng.random()))
        self._transfers: Final = Transfers(history, self._tools, random.Random(rng.random()))
        self._readers: Final = Readers(cluster, history)
        self._script: Final = MirrorScript(cluster.folder / "mirror.state", history)

    async def whole(self, plan: list[Round]) -> None:
        async with AsyncExitStack() as stack:
            hands = {node: await self._client(stack, f"hand-{node}", node) for node in self._cluster.nodes}
            loads = [await self._load(stack, node, at) for node in hands for at in range(self._config.clients_per_node)]
            users = [await self._client(stack, f"{node}-tools{at}", node) for node in hands for at in range(2)]
            watchers = [await self._watcher(stack, node, latest) for node in hands for latest in (False, True)]
            async with anyio.create_task_group() as tasks:
                for watcher in watchers:
                    tasks.start_soon(watcher.run)
                for hand in hands.values():
                    tasks.start_soon(self._watch_anew, hand)
                tasks.start_soon(self._readers.run)
                with anyio.fail_after(QUIET_LIMIT_S):
                    await self._readers.probe(hands[self._readers.broker_node])
                faults = Faults(self._cluster, hands, self._history)
                await self._under_load(plan, faults, hands=hands, loads=loads, users=users)
                await self._lose_reading(faults, next(iter(hands)))
                await self._quiet(list(hands.values()))
                await self._finish(watchers)
                await self._finish_tools(list(hands.values()))
                tasks.cancel_scope.cancel()
        if self._config.power_cut:
            await self._cut_power()

    # -- clients ---------------------------------------------------------------------------------------------

    async def _client(self, stack: AsyncExitStack, name: str, node: str) -> Recorder:
        address = self._cluster.nodes[node].address
        return await stack.enter_async_context(recorder(name, node, address, self._history, self._turnstiles[node]))

    async def _load(self, stack: AsyncExitStack, node: str, number: int) -> Load:
        client = await self._client(stack, f"{node}{number}", node)
        return Load(client, random.Random(self._rng.random()), self._config.pause_s)

    async def _watcher(self, stack: AsyncExitStack, node: str, latest: bool) -> Watcher:
        client = await self._client(stack, "", node)
        return Watcher(client.client, node, "shared", self._history, latest=latest)

    async def _transfer_at(self, node: str, stop: anyio.Event) -> None:
        """Run a node's writer and reader of ledgers. On one connection, a transfer would queue behind a listing."""
        async with AsyncExitStack() as stack:
            writer = await self._client(stack, f"{node}-transfers", node)
            reader = await self._client(stack, f"{node}-listings", node)
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._transfers.write, writer, 2 * self._config.pause_s, stop)
                tasks.start_soon(self._transfers.read, reader, TOOL_PAUSES * self._config.pause_s, stop)

    async def _watch_anew(self, hand: Recorder) -> None:
        """Keep starting new watches while faults are in progress."""
        while True:
            with anyio.move_on_after(WATCH_LIFE_S):
                await Watcher(hand.client, hand.node, "own", self._history, latest=False).run()

    # -- phases ----------------------------------------------------------------------------------------------

    async def _under_load(
        self, plan: list[Round], faults: Faults, *, hands: dict[str, Recorder], loads: list[Load], users: list[Recorder]
    ) -> None:
        stop = anyio.Event()
        self._report.done, self._report.healing_s = faults.done, faults.healing_s
        tool_pause_s = TOOL_PAUSES * self._config.pause_s
        returns = Returns(
            self._cluster,
            hands,
            faults=faults,
            tools=self._tools,
            readers=self._readers,
            history=self._history,
            rng=self._rng,
        )
        await faults.heal()
        await self._transfers.prepare(next(iter(hands.values())))
        async with anyio.create_task_group() as tasks:
            for node in hands:
                tasks.start_soon(self._transfer_at, node, stop)
            for load in loads:
                tasks.start_soon(load.run, stop)
            for user in users:
                tasks.start_soon(self._tools.run, user, tool_pause_s, stop)
            tasks.start_soon(self._script.run, hands, random.Random(self._rng.random()), tool_pause_s, stop)
            for node in hands:
                await returns.back_up(node)
            for number, round in enumerate(plan, 1):
                healed_s = await faults.go_through(round)
                operations = self._history.counts.get("invoke", 0)
                done = ", ".join(f"{count} {what}" for what, count in faults.done.items())
                self._say(
                    f"{number}/{len(plan)} {round.shape}: healed in {healed_s:.2f} s; {operations} operations; {done}"
                )
                if healed_s == float("inf"):
                    self._report.violations.append(Violation("healing", f"round {number}", "it takes too long"))
                total = self._config.returns
                for _ in range(total * number // len(plan) - total * (number - 1) // len(plan)):
                    await self._let_return(returns, number)
            stop.set()

    async def _let_return(self, returns: Returns, number: int) -> None:
        with anyio.move_on_after(QUIET_LIMIT_S) as limit:
            await returns.next()
        if limit.cancelled_caught:
            self._report.violations.append(Violation("healing", f"after round {number}", "a return takes too long"))

    async def _lose_reading(self, faults: Faults, node: str) -> None:
        if not self._config.kills:
            return
        with anyio.move_on_after(QUIET_LIMIT_S) as limit:
            await faults.lose_reading(node)
        if limit.cancelled_caught:
            self._report.violations.append(Violation("false conflict", node, "a lost reading is never replaced"))

    async def _quiet(self, hands: list[Recorder]) -> None:
        """Wait until the nodes report agreement, then dump them."""
        report = self._report
        begin = anyio.current_time()
        while True:
            report.statuses = {hand.node: await hand.client.status() for hand in hands}
            report.quiet_s = anyio.current_time() - begin
            quiet = is_quiet(list(report.statuses.values()))
            is_settled = (
                quiet and not different_words(report.statuses) and await _is_upkeep_done(hands[0], report.statuses)
            )
            if is_settled or report.quiet_s > QUIET_LIMIT_S:
                break
            await anyio.sleep(_POLL_S)
        if not quiet:
            report.violations.append(Violation("healing", "the end", "the nodes do not come to agree"))
        report.dumps = await self._steady_dumps()

    async def _steady_dumps(self) -> dict[str, str]:
        """Dump the nodes until two rounds are equal. The broker's heartbeat can fall between the dumps of one round."""
        dumps = await run_sync(self._cluster.dumps)
        with anyio.move_on_after(QUIET_LIMIT_S):
            while (again := await run_sync(self._cluster.dumps)) != dumps:
                dumps = again
        return dumps

    async def _finish(self, watchers: list[Watcher]) -> None:
        """Give the watches time to catch up with their nodes. The checker verifies that they did."""
        with anyio.move_on_after(QUIET_LIMIT_S):
            for watcher in watchers:
                await watcher.until_shows(dict(parse_dump(self._report.dumps[watcher.node])))
            await self._readers.until_complete(values_in(self._report.dumps[self._readers.broker_node]))
        self._readers.finish()
        for watcher in watchers:
            watcher.finish()

    async def _finish_tools(self, hands: list[Recorder]) -> None:
        for hand in hands:
            for path in self._tools.counters:
                await self._tools.read(hand, path, final=True)
        await self._script.finish(hands[0])

    async def _cut_power(self) -> None:
        """Check that the converged state survives killing all nodes at once."""
        self._say("killing all nodes at once")
        await run_sync(self._cluster.restart_all)
        for node, after in (await run_sync(self._cluster.dumps)).items():
            if _lasting(after) != _lasting(self._report.dumps[node]):
                await anyio.Path(self._cluster.folder, f"{node}.after.dump").write_text(after, encoding="utf-8")
                self._report.violations.append(Violation("vanished", node, "it holds something else after a power cut"))


async def _is_upkeep_done(hand: Recorder, statuses: dict[str, dict[str, Any]]) -> bool:
    """Return whether the nodes are done with the tools' entries: no lease is left, and no share is left to fold."""
    running = {f"{node}~{status['session']}" for node, status in statuses.items()}
    async with hand.client.tree(TOOLS, keys=True) as rows:
        readings = [reading async for reading in rows]
    earlier = []
    for reading in readings:
        if reading.is_counter:
            stored = await counter_shares(hand.client, reading.path)
            earlier += [path for path in stored if node_of_run(path[-1]) and path[-1] not in running]
    shares = Counter((path.parent, node_of_run(path[-1])) for path in earlier)
    return max(shares.values(), default=0) <= 1 and not any(reading.lease for reading in readings)


def _lasting(dump: str) -> tuple[list[str], int]:
    """Return the lines of a dump that a restart leaves alone, and the sum of the counters, which it may fold."""
    lines = [line for line in dump.splitlines() if f'"{COUNTERS}.' not in line and '"@.nodes.' not in line]
    shares = [values for path, values in values_in(dump).items() if path.startswith(f"{COUNTERS}.")]
    return lines, sum(map(sum, shares))
