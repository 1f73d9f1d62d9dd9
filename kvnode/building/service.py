"""Runs a complete node, from startup to clean shutdown: store, replica, driver, peers, clients and health.

Peers and clients share one listener, and the first frame identifies them. Shutdown has a time limit and a fixed
order: stop accepting connections, make the last commit, answer the clients waiting for it, and flush the queues
to peers.

A running node of the last release imports this module to check a new installation, so it must keep its name.
"""

from __future__ import annotations

import gc
import importlib.util
import logging
import platform
import random
import signal
import sys
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Any, Final

import anyio
import anyio.to_thread
from anyio.abc import TaskGroup, TaskStatus

from kvnode.core.effects import Now, Report
from kvnode.core.replica import Replica
from kvnode.data.clock import SYSTEM, Clock
from kvnode.data.system.descriptors import have_descriptors
from kvnode.data.system.journal import ERROR, for_stream
from kvnode.data.system.line_writer import writer_to
from kvnode.data.system.logs import FLUSH_TIMEOUT_S, RecentLines, set_up_logging
from kvnode.data.system.wakeup import Wakeup
from kvnode.node.agent_sockets import serve_each_agent
from kvnode.node.clients.admin import Inspector
from kvnode.node.clients.limits import ClientLimits
from kvnode.node.clients.server import ClientServer
from kvnode.node.clock import NodeClock
from kvnode.node.config.load import Settings
from kvnode.node.config.model import EACH_AGENT, NodeConfig
from kvnode.node.diagnosis.doctor import Doctor
from kvnode.node.diagnosis.metrics import reasons_not_ready
from kvnode.node.driver import Driver
from kvnode.node.errors import StartError, Stopping
from kvnode.node.membership import Membership
from kvnode.node.peers.discovery import default_hosts, is_host_name, is_wildcard, own_addresses
from kvnode.node.peers.manager import Peers
from kvnode.node.peers.mdns import Mdns, machine_hosts
from kvnode.node.reception import Reception
from kvnode.node.startup import identity_of, listening, opened
from kvnode.node.upkeep.clock_watch import CLOCK, ClockWatch
from kvnode.node.upkeep.counters import fold_counters
from kvnode.node.upkeep.error_records import Troubles
from kvnode.node.upkeep.history_sweep import keep_swept
from kvnode.node.upkeep.leases import keep_leases
from kvnode.node.upkeep.memory_watch import watch_memory
from kvnode.node.upkeep.partitions import keep_partitions
from kvnode.node.upkeep.removed import inviters_in, report_removal, without_former_inviters
from kvnode.node.upkeep.retired import tell_when_retired
from kvnode.node.upkeep.scrubber import Scrubber
from kvnode.node.upkeep.upgrade import Upgrader, start_again
from kvnode.security.identity import Identity
from kvnode.service.manager import ServiceManager
from kvnode.service.stages import Stage
from kvnode.service.stop_order import wait_for_turn
from kvnode.service.unit import WATCHDOG_S
from kvnode.service.watchdog import show_progress
from kvnode.store.base import Store
from kvnode.transport.address import Address, parse_address
from kvnode.transport.base import Listener
from kvnode.transport.by_kind import TransportByKind
from kvnode.transport.tasks import background_tasks, first_in

from .access.lock import AutomaticLock
from .application import Building
from .election.candidate import Candidate
from .election.witnesses import Lan, Surroundings
from .message_keeper import MessageKeeper

STOP_TIMEOUT_S: Final = 5.0
"""The time limit for a graceful shutdown. A commit in progress is always allowed to finish."""
ANSWER_TIME_S: Final = 0.05
"""The time allowed at shutdown for replying to writes that have just become durable."""
REMIND_EVERY_S: Final = 300.0
ANNOUNCE_DELAY_S: Final = 1.0
"""Local addresses that appear within this time are announced together."""
EXIT_FAILED: Final = 70

_log: Final = logging.getLogger(__name__)

Ready = Callable[[Address], None]


class Node:
    """A node running in this process.

    `advertise` lists the addresses that it announces (None to detect them). With `discover`, it dials those that others
    announce. `recent_lines` returns the most recent log lines, and `clock` is the machine's. `rng` spreads out its
    attempts to connect, and `surroundings` stands in for the network's witnesses.
    """

    def __init__(
        self,
        config: NodeConfig,
        store: Store,
        replica: Replica,
        listeners: Sequence[Listener],
        *,
        advertise: Sequence[str] | None = None,
        discover: bool = True,
        recent_lines: Callable[[], list[str]] = list,
        identity: Identity | None = None,
        clock: Clock = SYSTEM,
        rng: random.Random | None = None,
        surroundings: Surroundings | None = None,
    ) -> None:
        self.config: Final = config
        self.membership: Final = Membership(config.data_dir, config.name, identity)
        self.replica: Final = replica
        node_clock = NodeClock(clock)
        self._machine: Final = clock
        self._clock: Final = node_clock.now
        self.driver: Final = Driver(replica, store, clock=self._clock)
        self.address: Final = listeners[0].address
        self._transport: Final = TransportByKind()
        self._mdns: Final = Mdns(config, self.address, self._mdns_hosts)
        # It hears of a new key before the peers do, which then drop their unencrypted links.
        self._lock: Final = AutomaticLock(self.driver, self.membership, lambda: self.peers.proofs())
        self.peers: Final = Peers(
            self.driver,
            self._transport,
            seeds=config.peer_addresses,
            clock=self._clock,
            random=(rng or random.SystemRandom()).random,
            discover=discover,
            loopback=self.address.is_loopback,
            membership=self.membership,
            advertised=advertise or (),
            network=None if config.mdns is False else self._mdns,
        )
        self._building: Final = Building(self.driver)
        doctor = Doctor(
            config,
            self.driver,
            self.address,
            health=self._building.health,
            status=lambda: self.clients.status(),
            compare_clocks=self.peers.compare_clocks,
            log=recent_lines,
            allows_plain=lambda: self.membership.allows_plain,
        )
        inspector = Inspector(
            self.driver,
            verify=self.peers.verifier.verify,
            examine=doctor.examine,
            metrics=lambda: self.clients.metrics(),
        )
        limits = ClientLimits(
            connections=max(config.limits.max_connections // 2, 1), memory_bytes=config.limits.max_memory_bytes
        )
        self.clients: Final = ClientServer(
            self.driver, self._building, limits=limits, inspector=inspector, membership=self.membership
        )
        self._reception: Final = Reception(
            self.membership, self.peers, self.clients, insecure=config.insecure, on_client=self._lock.on_client
        )
        self._listeners: Final = listeners
        self._advertise: Final = advertise
        self._manager: Final = ServiceManager()
        self._ended = anyio.Event()
        self._local_host: Final = Wakeup()
        self.peers.on_local_host = self._local_host.set
        self.driver.reports.listen(_log_report)
        self._troubles: Final = Troubles(self.driver, self._clock, self._building.health.severities)
        self._clock_watch: Final = ClockWatch(
            self.driver, node_clock.steps, was_waiting=self._troubles.is_open(CLOCK), machine=clock
        )
        self._messages: Final = MessageKeeper(self.driver, clock)
        self._surroundings: Final = surroundings or Lan(self.peers.link_ends)
        tell_when_retired(self.driver, join=self._local_host.set)
        report_removal(self.driver, self.membership)
        if inviters := inviters_in(config.data_dir):
            self.driver.peer_rows = lambda: without_former_inviters(self.peers.rows(), inviters, replica)

    # -- running ---------------------------------------------------------------------------------------------

    async def run(self, stop: anyio.Event, ready: Ready, restart: Callable[[], None] | None = None) -> None:
        """Run until `stop`; `ready` is called once the node serves, `restart` for an upgrade. Raises StartError."""
        async with anyio.create_task_group() as tasks:
            await tasks.start(self._drive)
            self._lock.on_trust_change()
            tasks.start_soon(self._lock.run)
            await self._start_health(tasks)
            if self.config.mdns is True:
                await tasks.start(self._mdns.announce_always)
            tasks.start_soon(self._announce)
            tasks.start_soon(self._troubles.run)
            tasks.start_soon(self._clock_watch.run)
            tasks.start_soon(self._link_peers)
            if self.config.data_dir is not None:
                tasks.start_soon(Scrubber(self.driver).run)
            tasks.start_soon(keep_leases, self.driver, self._clock, self.clients.stale, self._machine)
            tasks.start_soon(keep_swept, self.driver, self.config.limits.max_history_bytes)
            if not self.config.view:
                tasks.start_soon(keep_partitions, self.driver, self._clock)
                candidate = Candidate(self.driver, self._surroundings, self.peers, self.clients, self._building.writes)
                tasks.start_soon(candidate.run)
            tasks.start_soon(fold_counters, self.driver)
            tasks.start_soon(self._remind)
            tasks.start_soon(self._messages.run)
            if restart is not None:
                tasks.start_soon(Upgrader(self.driver, restart, durable=self.config.data_dir is not None).run)
            users = {str(found.path): found.user for found in self.config.user_sockets}
            for listener in self._listeners:
                tasks.start_soon(self._serve, listener, users.get(listener.address.path))
            for each in (found for found in self.config.user_sockets if found.user == EACH_AGENT):
                tasks.start_soon(serve_each_agent, each, self.membership, self._serve)
            if self.config.insecure and not self.address.is_loopback and not self.membership.is_secured:
                _log.warning(
                    "THIS STORE IS OPEN: anyone who can reach its port can read and write everything; "
                    "to close it, run kv cluster secure"
                )
            _log.info("ready", extra={"address": str(self.address), "entries": len(self.replica.tree)})
            ready(self.address)
            self._manager.tell("READY=1", f"STATUS=serving on {self.address}")
            tasks.start_soon(self._feed_watchdog)
            await stop.wait()
            await self._stop()
            tasks.cancel_scope.cancel()

    async def _link_peers(self) -> None:
        with closing(self._transport):
            await self.peers.run()

    async def _feed_watchdog(self) -> None:
        with suppress(Stopping):
            await show_progress(self._manager, lambda: self.driver.call(lambda replica, now: None), WATCHDOG_S)

    async def _drive(self, *, task_status: TaskStatus[None] = anyio.TASK_STATUS_IGNORED) -> None:
        await self.driver.run(task_status=task_status)
        self._ended.set()

    async def _stop(self) -> None:
        _log.info("stopping")
        self._manager.tell("STOPPING=1")
        with anyio.move_on_after(STOP_TIMEOUT_S, shield=True):
            for listener in self._listeners:
                await listener.aclose()
            self._messages.flush()
            self.driver.stop()
            await self._ended.wait()
            await anyio.sleep(ANSWER_TIME_S)
            self.clients.close()
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self.peers.close)
                for connection in list(self._reception.connections - self.peers.connections()):
                    tasks.start_soon(connection.finish, "the node is stopping")

    async def _start_health(self, tasks: TaskGroup) -> None:
        address = self.config.http_address
        if address is None:
            return
        from kvnode.node.diagnosis.health import Probes, serve_health  # imports h11, which most nodes do not need

        probes = Probes(not_ready=lambda: reasons_not_ready(self.clients.status()), metrics=self.clients.metrics)
        try:
            port = await tasks.start(serve_health, address, probes)
        except (OSError, ValueError) as err:
            raise StartError(f"health and metrics cannot be served on {address}: {err}") from err
        _log.info("health and metrics", extra={"url": f"http://{Address('tcp', address.host, port)}/"})

    async def _serve(self, listener: Listener, user: str | None) -> None:
        receive = self._reception.receive if user is None else partial(self._reception.receive, user=user)
        await listener.serve(receive, max_connections=self.config.limits.max_connections)

    async def _remind(self) -> None:
        """Periodically announce the current trust set to linked nodes, in case they missed an update."""
        while True:
            await anyio.sleep(REMIND_EVERY_S)
            news = self.membership.reminder()
            if news is not None:
                self.peers.tell_trust(news)

    # -- own addresses ---------------------------------------------------------------------------------------

    async def _announce(self) -> None:
        """Maintain this node's record, which makes it a member and publishes its addresses."""
        with suppress(Stopping):
            while True:
                self._local_host.clear()
                await self.driver.call(self._set_addresses)
                await self._local_host.wait()
                await anyio.sleep(ANNOUNCE_DELAY_S)

    def _mdns_hosts(self) -> list[str]:
        if self._advertise is None and is_wildcard(self.address):
            return machine_hosts(self.address)
        return [parse_address(text).host for text in self._own_addresses()]

    def _set_addresses(self, replica: Replica, now: Now) -> None:
        replica.set_addresses(self._own_addresses(), now, behind_nat=self.peers.nat.is_behind, host=self._host_name())

    def _host_name(self) -> str:
        """Return the machine's name, if other members may search for this node by it."""
        name = platform.node()
        may_be_sought = not self.address.is_loopback and not self.config.metered
        return name if may_be_sought and is_host_name(name) else ""

    def _own_addresses(self) -> list[str]:
        if self._advertise is not None:
            return list(self._advertise)
        return own_addresses(self.address, self.peers.local_hosts, default_hosts(self.address))


def _log_report(report: Report, news: bool) -> None:
    if news:
        level = logging.INFO if report.resolved else logging.WARNING
        _log.log(level, report.text, extra={"report": report.kind, "subject": report.subject})


# -- the process ---------------------------------------------------------------------------------------------


async def run_node(
    config: NodeConfig,
    *,
    ready: Ready = lambda address: None,
    stop: anyio.Event | None = None,
    restart: Callable[[], None] | None = None,
    clock: Clock = SYSTEM,
) -> None:
    """Run a node until `stop` is set. Raises StartError, alone or in a group."""
    recent = RecentLines(config.name)
    recent.attach()
    try:
        identity = identity_of(config)
        async with listening(config, identity) as listeners, opened(config, clock) as (store, replica):
            node = Node(
                config,
                store,
                replica,
                listeners,
                advertise=config.advertise or None,
                discover=config.discover,
                recent_lines=recent.lines,
                identity=identity,
                clock=clock,
            )
            async with background_tasks() as tasks:
                tasks.start_soon(watch_memory, node.driver)
                await node.run(stop or anyio.Event(), ready, restart)
    finally:
        recent.detach()


async def _run_until_signal(config: NodeConfig, ready: Ready) -> bool:
    """Like :func:`run_node`, but shut down gracefully on SIGTERM or SIGINT. A second signal cuts shutdown short.

    Return True if the node stopped for an upgrade instead, and should restart.
    """
    stop, signalled = anyio.Event(), anyio.Event()
    async with anyio.create_task_group() as tasks:
        with anyio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as received:

            async def stop_in_turn() -> None:
                await wait_for_turn(Stage.NODE)
                stop.set()

            async def listen() -> None:
                async for _ in received:
                    if signalled.is_set():
                        tasks.cancel_scope.cancel()
                    signalled.set()
                    tasks.start_soon(stop_in_turn)

            tasks.start_soon(listen)
            await run_node(config, ready=ready, stop=stop, restart=stop.set)
            tasks.cancel_scope.cancel()
    return stop.is_set() and not signalled.is_set()


def main(settings: Settings, *, out: Any = None) -> int:
    """Run a node in the foreground and return the exit code. Prints one line to standard output once serving."""
    config = settings.config
    out = out or sys.stdout
    lines = writer_to(out, str)  # the terminal may be paused

    def ready(address: Address) -> None:
        promised = f"kvnode {config.name} ready on {address}"
        if lines is None:
            print(promised, file=out, flush=True)
        else:
            lines.write(promised)
        gc.freeze()  # exempt the startup objects from garbage collection, which saves 20 ms per run

    set_up_logging(config.log.level, config.log.format, name=config.name)
    for warning in settings.warnings:
        _log.warning(warning)
    have_descriptors(config.limits.max_connections)
    options: dict[str, Any] = {}
    if config.backend == "asyncio" and importlib.util.find_spec("uvloop"):
        options["use_uvloop"] = True
    try:
        again = anyio.run(_run_until_signal, config, ready, backend=config.backend, backend_options=options)
    except (StartError, BaseExceptionGroup) as err:
        failure = first_in(err, StartError)
        if failure is None:
            raise
        sys.stderr.write(for_stream(sys.stderr, f"kv: {failure}", ERROR) + "\n")  # text, whatever the log format
        return EXIT_FAILED
    finally:
        if lines is not None:
            lines.close(FLUSH_TIMEOUT_S)
    if again:
        start_again()
    return 0
