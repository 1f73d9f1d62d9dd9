"""Simulated hosts for :mod:`.histories`: the real broker, with what its driver does."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from kvagents.mqtt.session import Broker, ClientProtocol, Limits
from kvagents.mqtt.tree import TreeUpstream, TreeView, TypedValues
from kvagents.mqtt.tree.node import Then, WriteResult
from kvnode.client import Change, Del, EventItem, Put, Uptodate
from kvnode.core.path import Path
from tests.agents.mqtt.sim_clients import Client, Subscriber
from tests.agents.mqtt.sim_nodes import SimNode

if TYPE_CHECKING:
    from tests.agents.mqtt.histories import World

FollowItem = Change | EventItem | Uptodate


class Port:
    """The node as a broker has it, until either ends; then open writes are lost."""

    def __init__(self, host: Host, node: SimNode) -> None:
        self.host, self.node, self.is_open = host, node, True
        self._open: dict[int, Then] = {}
        self._count = 0
        self._free = 0.0
        self.disk = host.world.rng.choice((0.002, 0.002, 0.3))

    def write(self, writes: Sequence[Put | Del], author: str, then: Then) -> None:
        self._call(lambda: self.node.write(writes, author), then, self.disk)

    def send(self, path: Path, value: Any, author: str, then: Then | None) -> None:
        self._call(lambda: self.node.event(path, value, author) or True, then or (lambda outcome, why: None), 0)

    def _call(self, call: Callable[[], bool], then: Then, delay: float) -> None:
        self._count += 1
        self._open[self._count] = then
        self.host.world.after(0.001, self._at_node, self._count, call, delay)

    def _at_node(self, number: int, call: Callable[[], bool], delay: float) -> None:
        if self.is_open and self.node.up:
            outcome = WriteResult.DONE if call() else WriteResult.CHANGED
            self.host.world.after(delay + 0.001, self.host.get, "node", self._answer, number, outcome)

    def _answer(self, number: int, outcome: WriteResult) -> None:
        if (then := self._open.pop(number, None)) is not None:
            then(outcome, "")

    def tell(self, item: FollowItem) -> None:
        world = self.host.world
        self._free = max(self._free, world.now + world.rng.choice((0.0005, 0.001, 0.006)))
        world.after(self._free - world.now, self.host.get, "node", self._tell, item)

    def _tell(self, item: FollowItem) -> None:
        if self.is_open:
            self.host.upstream.apply([item])

    def close(self) -> None:
        self.is_open = False
        for then in self._open.values():
            then(WriteResult.LOST, "")


class Host:
    """A broker process, with what the driver in :mod:`kvagents.mqtt.io` does."""

    def __init__(self, world: World, node: SimNode) -> None:
        self.world, self.node, self.run = world, node, 0
        self.dead = False
        self.kept: dict[str, Any] = {}
        self.stamps: dict[str, int] = {}
        self.subscribers = [Subscriber(world, self, "clean"), Subscriber(world, self, "stored")]
        self.start()

    def start(self) -> None:
        self.run += 1
        self.up, self.stopped, self.port = True, False, None
        self.later: list[tuple[str, Callable[..., None], tuple[Any, ...]]] = []
        view = TreeView(TypedValues(lambda kind: None, lambda: None), lambda: self.world.now)  # type: ignore[arg-type]
        self.downtime = view.downtime
        self.downtime.restore(self.stamps, 0.0)
        self.upstream = TreeUpstream(view, f"{self.node.name}{self.run}", self.world.now, self._problem)
        self.broker = self.upstream.broker = Broker(self.upstream, Limits(), lambda: "made-up")
        for client, session in self.kept.items():
            self.broker.restore(session)
            self.world.say(self.node.name, "restores", client)
        self.world.after(self.world.rng.uniform(0, 1), self._tick, self.run)
        for subscriber in self.subscribers:
            subscriber.connect()

    def _problem(self, client: str, code: str, why: str) -> None:
        raise AssertionError(f"{client}: {code}: {why}")

    def kill(self) -> None:
        if self.up:
            self.up = self.stopped = False
            self.downtime.mark_saved(self.downtime.unsaved())
            self.kept = {name: s for name, s in self.broker.sessions.items() if s.expiry_s}
            for session in self.kept.values():
                session.connection = None
            if self.port is not None:
                self.port.is_open = False
                self.node.reader = None

    def get(self, kind: str, call: Callable[..., None], *args: Any) -> None:
        """What comes from node or socket. A stopped process finds it when it goes on, what the node says first."""
        if self.stopped:
            self.later.append((kind, call, args))
        elif self.up:
            self.broker.now = self.world.now
            call(*args)
            self.flush()

    def go_on(self) -> None:
        if not self.stopped:
            return
        self.stopped = False
        later, self.later = sorted(self.later, key=lambda item: item[0] != "node"), []
        for kind, call, args in later:
            self.get(kind, call, *args)

    def received(self, connection: ClientProtocol, data: bytes) -> None:
        if not connection.over:
            connection.received(data, self.world.now)

    def flush(self) -> None:
        while self.broker.replay(self.world.now):
            pass
        for connection in self.broker.flushed():
            data = b"".join(connection.out)
            connection.written(False)
            client: Client = connection.peer  # type: ignore[assignment]  # any object will do
            client.get(connection, data)

    def _tick(self, run: int) -> None:
        if run != self.run or not self.up:
            return
        self.world.after(1, self._tick, run)
        self.get("tick", self._work)

    def _work(self) -> None:
        now = self.world.now
        self._look_for_node()
        self.broker.tick(now)
        for connection in list(self.broker.connections):
            if connection.session is not None:
                connection.proceed(now)  # what had to wait while the tree was read

    def _look_for_node(self) -> None:
        if self.port is not None and self.node.reader is not self.port:
            port, self.port = self.port, None
            self.upstream.node_lost()
            port.close()
        if self.port is None and self.node.up:
            port = self.port = Port(self, self.node)
            self.node.reader = port
            self.upstream.node_connected(port, self.node.name, self.world.now)
            for path in sorted(path for path, held in self.node.tree.items() if held):
                port.tell(self.node.change(path))
            port.tell(Uptodate())
