"""Forwarding to real VictoriaMetrics, InfluxDB and Graphite, and to a simulated Akumuli."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from itertools import cycle
from pathlib import Path as FilePath
from string import punctuation
from typing import Any

import anyio
import pytest
from anyio.to_thread import run_sync

from kvagents.framework.cli.overview import read_status
from kvagents.framework.errors import Failed
from kvagents.framework.machine import Machine
from kvagents.framework.past.track import SECOND
from kvagents.framework.testing.http_server import LocalServer, Response
from kvagents.framework.toolbox.http_client import HttpClient
from kvagents.framework.toolbox.origins import parse_allowed
from kvagents.series.agent import Series
from kvagents.series.akumuli.agent import Akumuli
from kvagents.series.akumuli.simulated import SimulatedAkumuli
from kvagents.series.remote import Remote, Sample, load
from kvagents.series.remote.outbox import Outbox
from kvnode.cli.processes.ports import free_port
from kvnode.client import Client, Put
from tests.agents.series.databases import Carbon, Database, InfluxDb, Victoria
from tests.agents.series.support import FAST, T0, TEMP, running, served, until, values
from tests.agents.series.test_recording import config

pytestmark = [pytest.mark.anyio, pytest.mark.integration]
PROOF = [pytest.mark.proof, pytest.mark.timeout(900)]
VICTORIA, INFLUX = pytest.mark.needs("victoria-metrics"), pytest.mark.needs("influxd")
ODD = 'a b,c=d"\\\nevil value=1'


class Simulated(Database):
    hang_up_after = 7

    def __init__(self, folder: FilePath) -> None:
        super().__init__(folder)
        self._http_port = free_port()
        self.url = f"http://127.0.0.1:{self._http_port}"
        self._series: dict[str, list[tuple[int, float]]] = {}

    def __enter__(self) -> None:
        self._server = SimulatedAkumuli(self.port, self._http_port)
        self._server.series, self._server.hang_up_after = self._series, self.hang_up_after
        self._server.__enter__()

    def __exit__(self, *_: object) -> None:
        self._server.__exit__()

    def count_series(self) -> int:
        return len(self._series)

    def values(self) -> list[float]:
        return sorted(value for points in list(self._series.values()) for _, value in points)


@asynccontextmanager
async def client(store: str, server: Any, folder: FilePath, **more: Any) -> AsyncIterator[Remote]:
    machine = Machine(folder, options={"allow": parse_allowed(f"{server.host},{server.url}")})
    async with HttpClient(machine) as http:
        yield load(store)(load(store).server(store, {"host": server.host, "url": server.url, **more}), http, machine)


async def note(kv: Client) -> str | None:
    return next((one.shown(datetime.now(UTC))[1].get("note") for one in (await read_status(kv)).agents), None)


@pytest.mark.parametrize(
    ("make", "store", "count"),
    [
        pytest.param(InfluxDb, "influx", 100, marks=INFLUX),
        pytest.param(Simulated, "akumuli", 100),
        pytest.param(Victoria, "influx", 100_000, marks=[VICTORIA, *PROOF]),
        pytest.param(InfluxDb, "influx", 100_000, marks=[INFLUX, *PROOF]),
        pytest.param(Simulated, "akumuli", 100_000, marks=PROOF),
    ],
)
async def test_an_outage_and_a_restart_neither_lose_nor_duplicate(
    tmp_path: FilePath, make: Any, store: str, count: int
):
    server, width = make(tmp_path / "server"), min(count // 20, 200)
    arrived, patience_s = partial(run_sync, server.values), 40 + count / 300
    async with served() as (dial, kv):

        async def write(start: int, end: int) -> None:
            for first in range(start, end, width):
                await kv.batch([Put(f"home.r{n}.temp", first + n) for n in range(width)], timeout=60)
                await anyio.sleep(0.002)  # VictoriaMetrics resolves milliseconds

        await kv.set(
            "agent.series.house.db", {"store": store, "url": server.url, "host": server.host, "pattern": "home.#"}
        )
        agent = partial(running, dial, tmp_path, allow=f"{server.host},{server.url}")
        async with agent():
            with server:
                await write(0, width)
                confirmed = anyio.Path(tmp_path / "here/queues/agent.series.house.db/confirmed")
                await until(confirmed.exists)
                await until(confirmed.read_text, f"{width}\n")
            await write(width, width + count)
            await until(partial(note, kv), f"db: {count} points queued", patience_s)
        async with agent():
            with server:
                await until(arrived, list(range(width + count)), patience_s)
                await write(width + count, 2 * width + count)
                await until(arrived, list(range(2 * width + count)), patience_s)
                await until(partial(note, kv), None)


@VICTORIA
@pytest.mark.parametrize("flags", [(), pytest.param(("-dedup.minScrapeInterval=1ms",), marks=PROOF)])
async def test_victoria_metrics_needs_deduplication_and_gets_no_text(tmp_path: FilePath, flags: tuple[str, ...]):
    with_flags = Victoria(tmp_path, *flags)
    with with_flags:
        async with client("influx", with_flags, tmp_path) as remote:
            assert (await remote.connect() is None) == bool(flags)
            for _ in range(2):
                await remote.write([Sample("temp", (("path", ODD),), T0, True), Sample("temp", (), T0, "eco")])
        await until(partial(run_sync, with_flags.values), [1] if flags else [1, 1])


@INFLUX
async def test_influxdb_takes_odd_text_and_a_partial_write_is_not_repeated(tmp_path: FilePath):
    server = InfluxDb(tmp_path)
    with server:
        server.fetch("/write", f"clash value=1i {T0}000".encode(), db="kvnode")
        samples = [Sample("clash", (), T0, 1), Sample("temp", (("a b", ODD),), T0 + 1, ODD), Sample(ODD, (), T0, 1)]
        async with client("influx", server, tmp_path) as remote:
            assert await remote.connect() is None
            assert "partial write" in (await remote.write(samples) or "")
        assert server.rows("SELECT text FROM temp") == [[T0 + 1, ODD.replace("\n", "\\n")]]
        assert len(server.rows("SHOW MEASUREMENTS")) == 3
        async with client("influx", server, tmp_path, database="missing") as remote:
            with pytest.raises(Failed, match="database not found"):
                await remote.write(samples)


async def test_a_batch_that_is_rejected_whole_loses_only_the_bad_points(tmp_path: FilePath):
    kept: list[bytes] = []

    def answer(request: Any) -> Response:
        if b"clash" in request.body or b"value=13.0" in request.body:
            return Response(b'{"error": "parsing failed for write_lp endpoint"}', status=400)
        kept.extend(request.body.splitlines())
        return Response(status=204)

    samples = [Sample(name, (), T0 + n, n) for n in range(1_000) for name in ("temp", "clash")]
    with LocalServer(answer) as server:
        async with client("influx", server, tmp_path) as remote:
            assert "parsing failed" in (await remote.write(samples) or "")
    assert len(set(kept)) == 999
    assert len(server.requests) < 60


@pytest.mark.parametrize(
    ("cause", "is_kept"),
    [
        ("error from wal: wal is shutdown and not accepting writes", True),
        ("error from wal: error writing wal file: No space left on device", True),
        ("catalog update error: object store error: Generic", True),
        ("line protocol parse failed: invalid column type", False),
    ],
)
async def test_points_wait_while_influxdb_3_cannot_write(tmp_path: FilePath, cause: str, is_kept: bool):
    samples = [Sample("temp", (), T0, 1)]
    with LocalServer(lambda _: Response({"code": "invalid", "message": f"write buffer error: {cause}"}, 400)) as server:
        async with client("influx", server, tmp_path, url=f"{server.url}/api/v2/write?bucket=b") as remote:
            if is_kept:
                with pytest.raises(Failed, match="write buffer error"):
                    await remote.write(samples)
            else:
                assert "parse failed" in (await remote.write(samples) or "")


@pytest.mark.parametrize(("status", "prefix"), [(422, ""), (400, "write buffer error: catalog update error: ")])
async def test_points_wait_while_influxdb_3_has_no_room_for_their_database(
    tmp_path: FilePath, status: int, prefix: str
):
    cause = "Adding a new database would exceed limit of 5 databases"
    with LocalServer(lambda _: Response({"error": prefix + cause}, status)) as server:
        async with client("influx", server, tmp_path) as remote:
            with pytest.raises(Failed, match="limit of 5 databases"):
                await remote.write([Sample("temp", (), T0, 1)])
            assert await remote.write([Sample("log", (), T0, cause)]), "a quoted point does not block the queue"


async def test_a_server_that_answers_everything_with_nothing_gets_text(tmp_path: FilePath):
    with LocalServer(lambda _: Response(b"")) as server:
        async with client("influx", server, tmp_path) as remote:
            assert await remote.connect() is None
            await remote.write([Sample("mode", (), T0, "eco")])
    assert b"eco" in server.requests[-1].body


async def test_a_full_write_url_gets_the_token_and_smaller_batches_on_request(tmp_path: FilePath):
    with LocalServer(lambda request: Response(status=413 if request.body.count(b"\n") > 1 else 204)) as server:
        (tmp_path / "secrets.yaml").write_text(f"'{server.host}': {{token: abc}}")
        (tmp_path / "secrets.yaml").chmod(0o600)
        async with client("influx", server, tmp_path, url=f"{server.url}/api/v2/write?bucket=b") as remote:
            await remote.write([Sample("temp", (), T0, 1)] * 2)
    seen = [(one.path, one.query, one.headers["authorization"]) for one in server.requests]
    assert seen == [("/api/v2/write", {"bucket": "b"}, "Bearer abc")] * 3


@pytest.mark.needs("carbon-cache")
@pytest.mark.proof
async def test_graphite_gets_the_queue_after_an_outage(tmp_path: FilePath):
    server, first = Carbon(tmp_path / "carbon"), int(time.time()) - 100_000
    outbox = Outbox(tmp_path / "here/queues/agent.series.house.db", 1 << 30, partial(datetime.now, UTC))
    outbox.names = {TEMP: ("home.temp", ())}
    with outbox.writing():  # Graphite holds one point per second, so the queue is filled with a day of them
        await outbox.store({}, [(TEMP, (first + n) * SECOND, n) for n in range(100_000)])
    async with served() as (dial, kv):
        await kv.set("agent.series.house.db", {"store": "graphite", "host": server.host})
        async with running(dial, tmp_path, allow=server.host):
            await until(partial(note, kv), "db: 100000 points queued")
            with server:
                await until(partial(run_sync, server.values), list(range(100_000)), 100)


async def test_graphite_lines_go_only_to_an_allowed_host(tmp_path: FilePath):
    server, received = Database(tmp_path), bytearray()

    async def take(stream: Any) -> None:
        async with stream:
            async for data in stream:
                received.extend(data)

    listener = await anyio.create_tcp_listener(local_host="127.0.0.1", local_port=server.port)
    async with listener, anyio.create_task_group() as tasks, client("graphite", server, tmp_path) as remote:
        tasks.start_soon(listener.serve, take)
        samples = [Sample("a b\n.c", (("k", "x;y"),), T0, True), Sample("text", (), T0, "eco")]
        await remote.write(samples)
        with pytest.raises(Failed, match="--allow"):
            await type(remote)(remote.address, remote.http, Machine(tmp_path)).write(samples)
        tasks.cancel_scope.cancel()
    assert received == b"a%20b%0A.c;k=x%3By 1.0 1767225600\n"


async def test_akumuli_skips_repeats_and_reports_late_points(tmp_path: FilePath):
    server = Simulated(tmp_path)
    with server:
        async with client("akumuli", server, tmp_path) as remote:
            results = []
            for numbers in ((3, 1), (1, 3, 4), (2, 5)):
                await remote.connect()
                results.append(await remote.write([Sample(ODD, (), T0 + n, n) for n in numbers]))
    assert results == [None, None, "Akumuli cannot store 1 point older than the end of the series"]
    assert server.values() == [1, 3, 4, 5]


async def test_akumuli_takes_many_new_series_at_the_first_attempt(tmp_path: FilePath):
    server = Simulated(tmp_path)
    with server:
        server._server.hang_up_after = -1
        async with client("akumuli", server, tmp_path) as remote:
            await remote.connect()
            assert await remote.write([Sample(f"temp{n}", (), T0, n) for n in range(30)]) is None
    assert server.values() == list(range(30))


async def test_akumuli_keeps_its_progress_when_queries_fail(tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch):
    answer, is_failing = SimulatedAkumuli._answer, cycle([False] * 5 + [True])
    monkeypatch.setattr(
        SimulatedAkumuli, "_answer", lambda *args: Response(status=503) if next(is_failing) else answer(*args)
    )
    server, samples = Simulated(tmp_path), [Sample(f"temp{n}", (), T0, n) for n in range(12)]
    with server:
        async with client("akumuli", server, tmp_path) as remote:
            for _ in range(20):
                with suppress(Failed):
                    await remote.connect()
                    assert await remote.write(samples) is None
                    break
            else:
                pytest.fail("the batch never gets through")
    assert server.values() == list(range(12))


async def test_a_standby_sends_what_the_writer_left_and_answers_from_akumuli(tmp_path: FilePath):
    server, stop = Simulated(tmp_path), anyio.Event()
    async with served() as (dial, kv), anyio.create_task_group() as tasks:
        await kv.set("agent.akumuli.house", {"host": server.host, "url": server.url, "pattern": "home.#"})
        await kv.set(TEMP, 1)

        async def writer() -> None:  # it never reaches the server
            async with running(dial, tmp_path, kind=Akumuli(FAST), host="a"):
                await stop.wait()

        tasks.start_soon(writer)
        await until(partial(note, kv), "house: 1 point queued")
        with server:
            async with running(dial, tmp_path, kind=Akumuli(FAST), host="b", allow=f"{server.host},{server.url}"):
                await kv.set(TEMP, 2)
                await until(partial(note, kv), "house: 2 points queued")
                assert server.values() == []
                stop.set()
                await until(partial(run_sync, server.values), [1, 2])
                assert await values(kv) == [1, 2]


async def test_a_full_queue_drops_the_oldest_even_during_a_write(tmp_path: FilePath):
    outbox = Outbox(tmp_path, 300_000, partial(datetime.now, UTC))
    outbox.names = {TEMP: ("x" * 1000, ())}
    with outbox.writing():
        await outbox.store({}, [(TEMP, T0, n) for n in range(100)])
        async with outbox.batch():
            await outbox.store({}, [(TEMP, T0, n) for n in range(100, 600)])
        async with outbox.batch() as samples:
            assert outbox.spool.dropped > 100
            assert [one.value for one in samples] == list(range(outbox.spool.dropped, 600))


@pytest.mark.parametrize(
    ("make", "store"),
    [
        pytest.param(InfluxDb, "influx", marks=INFLUX),
        pytest.param(Victoria, "influx", marks=VICTORIA),
        pytest.param(Carbon, "graphite", marks=pytest.mark.needs("carbon-cache")),
        pytest.param(Simulated, "akumuli"),
    ],
)
async def test_each_character_in_a_name_or_tag_gives_a_series_of_its_own(tmp_path: FilePath, make: Any, store: str):
    texts = [f"{character}a{character}" for character in f"{punctuation} \t\n\0\xa0ü温🌡"]
    now = int(time.time()) * SECOND
    samples = [Sample(text, tags, now, 1) for text in texts for tags in ((), ((text, text),))]
    server = make(tmp_path / "server")
    server.hang_up_after = -1
    with server:
        async with client(store, server, tmp_path) as remote:
            assert await remote.write(samples) is None
        await until(partial(run_sync, server.count_series), len(samples))


@pytest.mark.needs("carbon-cache")
@pytest.mark.parametrize("length", [252, 20_000])
async def test_a_name_that_is_too_long_for_carbon_is_reported_and_harms_no_other(tmp_path: FilePath, length: int):
    server = Carbon(tmp_path)
    now = int(time.time()) * SECOND
    with server:
        async with client("graphite", server, tmp_path) as remote:
            assert "too long" in await remote.write([Sample("x" * length, (), now, 1), Sample("temp", (), now, 1)])
            assert await remote.write([Sample("x" * 251, (), now, 1)]) is None
        await until(partial(run_sync, server.count_series), 2)


def test_a_reserved_tag_gets_a_warning():
    given = config(db={"store": "graphite", "host": "db.example", "tags": {"name": "{-1}", "room": "{1}"}})
    (warning,) = Series().warnings(given, Series().plan(given))
    assert "a tag called name" in warning.message
