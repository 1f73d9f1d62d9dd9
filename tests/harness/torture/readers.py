"""Readers that run through all faults: a mirror on each node, one that fails over, and a subscriber of a broker."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Any, Final

import anyio
from anyio.abc import Process
from anyio.streams.buffered import BufferedByteReceiveStream

from kvnode.client import ABSENT, KvError, Options, connect
from kvnode.testing.processes import ProcessError, environment, free_port

from .cluster import SUBSCRIBER, Cluster
from .faults import POLL_S
from .history import MIRRORED, Copied, History, Shown
from .load import TIMEOUT_S, Recorder
from .tools import RESUME_WAIT_S

BROKER: Final = "broker"
ROAMING: Final = "roaming mirror"
MAX_LINE_BYTES: Final = 1_000
_OPTIONS: Final = Options(backoff_most=0.5)


class Readers:
    """Records what each reader shows of the mirrored paths. The broker runs on the node `broker_node`."""

    def __init__(self, cluster: Cluster, history: History) -> None:
        self._cluster: Final = cluster
        self._history: Final = history
        self.broker_node: Final = next(iter(cluster.nodes))
        names = [*map(_mirror_on, cluster.nodes), ROAMING, BROKER]
        self._copies: Final[dict[str, dict[str, int]]] = {name: {} for name in names}
        self._changed = anyio.Event()
        self._probes = 0

    async def run(self) -> None:
        """Read until cancelled. Raises ProcessError."""
        nodes = self._cluster.nodes
        async with anyio.create_task_group() as tasks:
            for name, node in nodes.items():
                tasks.start_soon(self._mirror, _mirror_on(name), [node.address])
            tasks.start_soon(self._mirror, ROAMING, [node.address for node in nodes.values()])
            await self._subscribe()

    async def probe(self, hand: Recorder) -> None:
        """Write at a node until that succeeds, and wait until the node's readers show it."""
        self._probes += 1
        path = f"{MIRRORED}.probe.n{self._probes}"
        while True:
            with suppress(KvError):
                await hand.client.set(path, 1, timeout=TIMEOUT_S, if_changed=True)
                break
            await anyio.sleep(POLL_S)
        names = [_mirror_on(hand.node)]
        if hand.node == self.broker_node:
            names.append(BROKER)
        while not all(path in self._copies[name] for name in names):
            await self._changed.wait()

    async def until_complete(self, final: Mapping[str, list[Any]]) -> None:
        """Wait until every reader shows one of the final values at each path, and nothing else."""
        stored = {path: values for path, values in final.items() if path.startswith(f"{MIRRORED}.") and values}
        while not all(map(partial(_matches, stored), self._copies.values())):
            await self._changed.wait()

    def finish(self) -> None:
        """Record that all copies should now be complete."""
        for name in self._copies:
            self._history.add(Copied(self._history.now, name))

    def _show(self, reader: str, path: str, value: int | None) -> None:
        self._history.add(Shown(self._history.now, reader, path, value, is_message=reader == BROKER))
        if value is None:
            self._copies[reader].pop(path, None)
        else:
            self._copies[reader][path] = value
        self._changed.set()
        self._changed = anyio.Event()

    async def _mirror(self, name: str, addresses: Sequence[str]) -> None:
        async with (
            connect(addresses, options=_OPTIONS, patient=True) as client,
            client.mirror(MIRRORED, type=int, wait_s=RESUME_WAIT_S) as mirror,
        ):
            for path in mirror.paths():
                self._show(name, str(path), mirror[path])
            async for update in mirror:
                self._show(name, str(update.path), None if update.value is ABSENT else update.reading.value)

    async def _subscribe(self) -> None:
        address = f"127.0.0.1:{free_port()}"
        node = self._cluster.nodes[self.broker_node]
        log = anyio.Path(self._cluster.folder / "broker.log")
        topics = f"kv/{MIRRORED.replace('.', '/')}/#"
        token = self._cluster.subscriber_token
        subscription = ["sub", "--broker", address, "-v", "-t", topics]
        if token:
            subscription += ["--user", SUBSCRIBER]
        async with _mqtt_command(log, "serve", "--listen", address, "--node", node.address) as broker:
            while "the node is connected" not in await log.read_text():
                if broker.returncode is not None:
                    raise ProcessError(f"the broker did not start; see {log}")
                await anyio.sleep(POLL_S)
            async with _mqtt_command(log, *subscription, password=token) as subscriber:
                await self._read_messages(subscriber)
        raise ProcessError(f"the broker's subscriber has ended; see {log}")

    async def _read_messages(self, subscriber: Process) -> None:
        assert subscriber.stdout is not None
        lines = BufferedByteReceiveStream(subscriber.stdout)
        with suppress(anyio.IncompleteRead):
            while True:
                line = await lines.receive_until(b"\n", MAX_LINE_BYTES)
                topic, _, payload = line.decode().partition(" ")
                path = topic.removeprefix("kv/").replace("/", ".")
                self._show(BROKER, path, int(payload) if payload.isdigit() else None)


def _mirror_on(node: str) -> str:
    return f"mirror on {node}"


def _matches(stored: Mapping[str, list[Any]], copy: Mapping[str, int]) -> bool:
    return copy.keys() == stored.keys() and all(value in stored[path] for path, value in copy.items())


@asynccontextmanager
async def _mqtt_command(log: anyio.Path, *words: str, password: str = "") -> AsyncIterator[Process]:
    """Run ``kv mqtt`` with its errors in `log`, and kill it afterwards."""
    command = [sys.executable, "-m", "kvnode", "mqtt", *words]
    env = environment({"KV_MQTT_PASSWORD": password})
    with (await log.open("ab")).wrapped as errors:
        process = await anyio.open_process(command, env=env, stdin=subprocess.DEVNULL, stderr=errors)
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        with anyio.CancelScope(shield=True):
            await process.aclose()
