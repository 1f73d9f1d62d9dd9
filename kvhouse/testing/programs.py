"""The programs of a house, as tasks that can be stopped and killed like processes, and the hosts that they run on."""

from __future__ import annotations

import json
import os
import random
import shutil
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path as FilePath
from typing import Any, Final, NamedTuple

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.claims.process import Process
from kvagents.framework.kind import AgentKind
from kvagents.framework.machine import Machine
from kvagents.framework.running.run import serve
from kvnode.building.service import Node
from kvnode.core.replica import Replica
from kvnode.data.clock import SERVER_WAIT_S, Clock, running_on
from kvnode.data.system.private_files import write_private
from kvnode.node.clock import NodeClock
from kvnode.node.config.model import NodeConfig
from kvnode.node.startup import listening, load_replica
from kvnode.security.identity import KEY, TRUST, Identity
from kvnode.store.memory import MemoryDisk, MemoryStore
from kvnode.transport.base import Listener

from . import trust
from .loop import VirtualLoop
from .network import HOST, OWNER, Owner, Surroundings

FIRST_ANSWER_S: Final = 5.0
"""The time from a boot until a time server within reach has answered."""


class Place:
    """A host or a device. `epoch_s` is the true time at which the event loop's clock shows 0."""

    def __init__(self, name: str, loop: VirtualLoop, epoch_s: float) -> None:
        self.name: Final = name
        self.network: Final = loop.network
        self.port: Final = loop.network.reserve(name)
        self.address: Final = f"{HOST}:{self.port}"
        self.clock_error_s = 0.0
        """How far its clock is ahead."""
        self.has_time_server = True
        """False while its time server cannot be reached. A wrong clock implies that too."""
        self.boots = 0
        self._booted_at: float | None = None
        """The time of its last boot, until its time server has answered."""
        self._error_at_boot_s = 0.0
        self._epoch_s: Final = epoch_s
        self._loop: Final = loop

    def boot(self) -> None:
        """Note that its power is back."""
        self.boots += 1
        self._booted_at = self._loop.now
        self._error_at_boot_s = self.clock_error_s

    def _awaits_time_server(self) -> bool:
        """Return True if it has just booted, and nothing has set its clock since. It cannot know if that is right."""
        return self._lacks_time_source() and self._loop.now < (self._booted_at or 0.0) + SERVER_WAIT_S

    def _lacks_time_source(self) -> bool:
        if self._booted_at is None:
            return False
        uptime_s = self._loop.now - self._booted_at
        is_confirmed = self.has_time_server and not self.clock_error_s and uptime_s >= FIRST_ANSWER_S
        if is_confirmed or self.clock_error_s != self._error_at_boot_s:
            self._booted_at = None
        return self._booted_at is not None

    @contextmanager
    def running(self, name: str) -> Iterator[Owner]:
        """Run the block, and the tasks that it starts, as a new process at this place."""
        owner = Owner(name, self.name, self.network)
        loop = self._loop
        clock = Clock(
            lambda: self._epoch_s + loop.now + self.clock_error_s,
            partial(loop.slept_s, self.name),
            lambda: loop.now,
            self._awaits_time_server,
            self._lacks_time_source,
        )
        token = OWNER.set(owner)
        try:
            with running_on(clock):
                yield owner
        finally:
            OWNER.reset(token)


class Program:
    """Something that runs at a place. Subclasses define :meth:`main`."""

    def __init__(self, name: str, place: Place) -> None:
        self.name: Final = name
        self.place: Final = place
        self.is_running = False
        self.crashes: Final[list[Exception]] = []
        """The exceptions that have ended it."""
        self._owner: Owner | None = None
        self._scope = anyio.CancelScope()
        self._ended = anyio.Event()
        self._ended.set()

    @property
    def was_killed(self) -> bool:
        """True if its last run was killed."""
        return self._owner is not None and self._owner.is_dead

    async def main(self) -> None:
        """Do the program's work until cancelled."""
        raise NotImplementedError

    async def start(self, tasks: TaskGroup) -> None:
        """Start it, unless it runs or has no power. This first waits for the end of the last run."""
        if self.is_running or self.place.name in self.place.network.off:
            return
        await self._ended.wait()
        self.is_running, self._scope, self._ended = True, anyio.CancelScope(), anyio.Event()
        tasks.start_soon(self._run, name=self.name)
        await anyio.sleep(0.01)

    async def _run(self) -> None:
        try:
            with self._scope, self.place.running(self.name) as self._owner:
                await self.main()
        except Exception as error:
            if self._owner is None or not self._owner.is_dead:
                self.crashes.append(error)
        finally:
            self.is_running = False
            self._ended.set()

    async def stop(self) -> None:
        """Stop it as SIGTERM does, and wait for its end."""
        self._ask_to_stop()
        await self._ended.wait()

    def _ask_to_stop(self) -> None:
        self._scope.cancel()

    def kill(self) -> None:
        """End it as SIGKILL does. Its tasks are cancelled, but what they do from now on has no effect."""
        if self.is_running and self._owner is not None:
            self.is_running = False
            self.place.network.kill(self._owner)
            self._keep_state()
            self._scope.cancel()

    def _keep_state(self) -> None:
        """Copy what is stored, for the next run. The dying run goes on with the original."""

    def forget(self) -> None:
        """Delete what is stored, except keys. It must not be running."""


class _OwnersListener:
    """A TCP listener that also stands in for the local socket: a caller without a key is the owner."""

    def __init__(self, inner: Listener) -> None:
        self.address: Final = inner.address
        self.aclose: Final = inner.aclose
        self._inner: Final = inner

    async def serve(self, handler: Callable[..., Awaitable[None]], **limits: int) -> None:
        await self._inner.serve(partial(handler, user=trust.OWNER), **limits)


class Site(NamedTuple):
    """The settings of a remote host."""

    is_metered: bool = False
    view: tuple[str, ...] = ()
    serial_to: str | None = None
    """The host at the other end of its serial line, which is then its only link."""


class NodeProgram(Program):
    """A node, with its store on a disk in memory. With an `identity`, it belongs to a secured cluster."""

    def __init__(
        self, place: Place, peers: Callable[[], tuple[str, ...]], rng: random.Random, identity: Identity | None = None
    ) -> None:
        super().__init__(f"node@{place.name}", place)
        self.disk = MemoryDisk()
        self.site = Site()
        self._identity: Final = identity
        self.replica: Replica | None = None
        """The replica of its last run."""
        self._peers: Final = peers
        self._rng: Final = rng
        self._stop = anyio.Event()

    async def main(self) -> None:
        """Run the node."""
        self._stop, address = anyio.Event(), self.place.address
        config = NodeConfig(
            self.place.name,
            store="memory",
            listen=address,
            peers=self._peers(),
            socket="none",
            metered=self.site.is_metered,
            view=self.site.view,
        )
        with closing(MemoryStore(self.disk)) as store:
            replica = load_replica(config, store, NodeClock().now(), self._rng.getrandbits)
            async with listening(config) as (listener,):
                options: dict[str, Any] = {"advertise": [address], "identity": self._identity, "rng": self._rng}
                options["surroundings"] = Surroundings(self.place.network, self.place.name)
                self.replica = replica
                node = Node(config, store, replica, [_OwnersListener(listener)], discover=False, **options)
                await node.run(self._stop, lambda address: None)

    def _ask_to_stop(self) -> None:
        self._stop.set()

    def _keep_state(self) -> None:
        dying, self.disk = self.disk, MemoryDisk(self.disk.snapshot())
        self.disk.failure = dying.failure

    def forget(self) -> None:
        """Empty the store."""
        self.disk = MemoryDisk()


class AgentProgram(Program):
    """An agent that uses the node of its host. Its files are below `folder`."""

    def __init__(
        self,
        kind: Callable[[], AgentKind[Any]],
        name: str,
        place: Place,
        folder: FilePath,
        options: Mapping[str, Any],
        rng: random.Random,
    ) -> None:
        super().__init__(f"{kind().kind}/{name}@{place.name}", place)
        self.data = folder / "data"
        """Its data folder. A kill changes it."""
        self.secrets: Mapping[str, Any] = {}
        self._kind: Final = kind
        self._agent_name: Final = name
        self._options: Final = options
        self._rng: Final = rng

    async def main(self) -> None:
        """Run the agent."""
        place = self.place
        process = Process(f"{place.name}/{place.boots}", os.getpid(), lambda: self._rng.randbytes(8).hex())
        if self.secrets:
            write_private(self.data / "secrets.yaml", json.dumps(self.secrets).encode())
        machine = Machine(self.data, None, self._options)
        await serve(self._kind(), self._agent_name, [place.address], machine=machine, process=process)

    def _keep_state(self) -> None:
        dying, self.data = self.data, self.data.with_name(f"data-{self._rng.randbytes(4).hex()}")
        if dying.exists():
            shutil.copytree(dying, self.data)

    def forget(self) -> None:
        """Go on in a folder that has only the keys."""
        old, self.data = self.data, self.data.with_name(f"data-{self._rng.randbytes(4).hex()}")
        shutil.copytree(old, self.data, ignore=lambda _, names: set(names) - {KEY, TRUST})
