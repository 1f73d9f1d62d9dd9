"""Running agents: restarts, cuts, expiry, and rights."""

from __future__ import annotations

from contextlib import AsyncExitStack, closing
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.past import Past, client, wire
from kvagents.framework.past.track import DAY, HOUR, SECOND, Span, micros
from kvagents.series import edits, recorder
from kvagents.series.agent import Series, Timing
from kvagents.series.commands.common import call
from kvagents.series.meaning import About
from kvagents.series.store import Store
from kvagents.series.tables import NEVER
from kvnode.client import Client, KvError, connect
from kvnode.core.path import Path
from kvnode.model.sources import Source
from kvnode.testing.processes import NodeProcess
from kvnode.transport.memory import MemoryTransport
from tests.agents.series.support import T0, TEMP, errors, running, served, today, track, until, values
from tests.harness.inprocess import running_node
from tests.harness.served import ServedNode, served_client

pytestmark = pytest.mark.integration
CONFIG = "agent.series.house"


async def stored(kv: Client, agent: str, path: str = "home.temp") -> list[Any]:
    parts = await call(kv, agent, "tracks", {"paths": [Path.parse(path)], "start": 0, "end": NEVER})
    return [value for part in parts for value in part["values"]]


@pytest.mark.anyio
async def test_it_records_without_configuration_and_fills_a_restart_from_history(tmp_path: FilePath):
    async with served() as (dial, kv):
        await kv.set("@.history.home", {"pattern": "home.#", "versions": 10})
        async with running(dial, tmp_path) as agent:
            await kv.set(TEMP, 1)
            await kv.set("@.sources.home.temp", Source("x/y", TEMP, kind="temperature").value())
            await until(partial(stored, kv, agent), [1])
            assert (await Past(kv).points(TEMP, *today()))[TEMP].unit == "°C"
        for value in (2, 3):
            await kv.set(TEMP, value, raw=True)
        assert await values(kv) == [1, 2, 3], "without an agent, the node answers"
        for _ in range(2):
            async with running(dial, tmp_path):
                assert await stored(kv, agent) == [1, 2, 3]


@pytest.mark.anyio
async def test_changes_come_in_order_across_pages_and_power_adds_up(
    tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(client, "BUFFERED", 1_000)
    async with served() as (dial, kv), running(dial, tmp_path) as agent:
        start = micros(today()[0]) + HOUR
        for first in (0, 1):
            numbers = list(range(first, 8_000, 2))
            given = {"times": [start + n * SECOND for n in numbers], "values": numbers}
            await call(kv, agent, "insert", {"path": f"home.n{first}", **given})
        await kv.set("home.unrecorded", 8_000)
        assert await values(kv) == list(range(8_001))
        given = {"times": [start, start + 3 * HOUR], "values": [500, None]}
        await call(kv, agent, "insert", {"path": "oven", "unit": "W", **given})
        assert sum(total.value or 0 for total in await Past(kv).totals("oven", *today())) == pytest.approx(1.5)


@pytest.mark.anyio
async def test_points_expire_by_pattern_and_plots_use_the_hours(tmp_path: FilePath):
    start, meter = datetime.now(UTC) - timedelta(days=20), Path.parse("home.meter")
    with closing(Store(tmp_path / "here", T0)) as store:
        for path in (TEMP, meter):
            store.name([(path, About())])
            edits.insert(store, path, None, track({micros(start) + n * HOUR: n for n in range(5)}))
    async with served() as (dial, kv):
        await kv.set(f"{CONFIG}.short", {"pattern": "home.meter", "keep": "7d"})
        async with running(dial, tmp_path, kind=Series(Timing(settle_s=0))) as agent:
            await until(partial(stored, kv, agent, "home.meter"), [4])
            assert await stored(kv, agent) == [0, 1, 2, 3, 4]
            points = (await Past(kv).points(meter, start, today()[1], most=50))[meter]
            assert (min(points.low), max(points.high), len(points.times) <= 50) == (0, 4, True)


@pytest.mark.anyio
async def test_a_boot_in_the_wrong_year_expires_nothing_and_says_so(tmp_path: FilePath):
    now = micros(datetime.now(UTC))
    with closing(Store(tmp_path / "here", now)) as store:
        store.name([(TEMP, About())])
        store.append(now, [(TEMP, now - (5 - n) * DAY, n) for n in range(5)])
        store.compress()
    kind = Series(Timing(settle_s=0), lambda: datetime.now(UTC) + timedelta(days=3650))
    async with served() as (dial, kv), running(dial, tmp_path, kind=kind) as agent:
        await until(partial(errors, kv), {"clock"})
        assert (await stored(kv, agent))[:5] == [0, 1, 2, 3, 4]


@pytest.mark.anyio
async def test_a_correction_reaches_an_instance_that_starts_later(tmp_path: FilePath):
    time = micros(today()[0]) + HOUR

    async def gain(agent: str) -> float:
        parts = await call(kv, agent, "spans", {"paths": [TEMP], "start": time, "end": time + 1, "by": "hour"})
        return sum(span.gain for part in parts for span in wire.to_spans(part["spans"]))

    async with served() as (dial, kv), running(dial, tmp_path) as first:
        await call(kv, first, "insert", {"path": str(TEMP), "times": [time], "values": [1]})
        await call(kv, first, "correct", {"path": str(TEMP), "time": time, "gain": 7, "made": 1})
        async with running(dial, tmp_path, host="there") as second:
            await until(partial(gain, second), 7)


@pytest.mark.anyio
async def test_a_damaged_store_is_reported(tmp_path: FilePath):
    (tmp_path / "here").mkdir()
    (tmp_path / "here/series.sqlite").write_bytes(b"junk" * 1000)
    async with served() as (dial, kv), running(dial, tmp_path, answers=False):
        await until(partial(errors, kv), {"store_unavailable"})


@pytest.mark.anyio
async def test_instances_complete_each_other_after_a_cut(tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(recorder, "LATE", timedelta(milliseconds=50))
    network = MemoryTransport()
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        node, a = await enter(served_client("a", network=network))
        other, b = await enter(served_client("b", network=network))
        await a.set(CONFIG, {"pattern": "home.#"})
        async with running_node(ServedNode("c"), network, seeds=["a", "b"]):  # the only link between the two
            await other.until(CONFIG, {"pattern": "home.#"})
        left, right = [
            await enter(running(partial(connect, f"memory:{name}", transport=network), tmp_path, host=name))
            for name in "ab"
        ]
        await a.set("@.sources.home.temp", Source("x/y", TEMP).value())
        async with running_node(ServedNode("d"), network, seeds=["a", "b"]):
            for value in (999, 1):
                await a.set(TEMP, value, raw=True)
            await until(partial(stored, b, right), [999, 1])
        await node.until_linked()
        await b.set("@.status.agent.x.y", {"state": "stopped"})
        await until(partial(stored, b, right), [999, 1, None])
        await b.set("@.status.agent.x.y", {"state": "running"})
        await until(partial(stored, b, right), [999, 1, None, 1])
        for value in (2, 3, 4):
            await a.set(TEMP, value, raw=True)
            await b.set("home.other", value)
            await anyio.sleep(0.06)  # the length of the cut
        await call(
            a, left, "delete", {"id": "x", "path": "home.temp", "start": 0, "end": NEVER, "above": 100, "dry": False}
        )
        hours = wire.from_spans([Span(T0, T0 + HOUR, 1, 2, 3, 2, 0, HOUR)])
        await call(a, left, "insert", {"path": "old", "times": [], "values": [], "hours": hours})
        async with running_node(ServedNode("e"), network, seeds=["a", "b"]):
            for kv, agent in ((a, left), (b, right)):
                await until(partial(stored, kv, agent), [1, 2, 3, 4])
                await until(partial(stored, kv, agent, "home.other"), [2, 3, 4])
                await until(partial(call, kv, agent, "paths", {"patterns": ["old"]}), [[Path.parse("old")]])


def test_nobody_gets_the_past_of_a_path_they_may_not_read(
    tmp_path: FilePath, kv_here: Any, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    sockets = [word for user in ("eva", "past") for word in ("--user-socket", f"{user}:600={tmp_path / user}")]
    with NodeProcess("n", tmp_path, socket=tmp_path / "admin", args=sockets):
        for line in (
            "cluster secure --yes",
            "user add past --agent series/house",
            "grant past read home.#",
            "user add eva",
            "grant eva read home.# --except home.safe",
            "grant eva write home.temp",
        ):
            result = kv_here(*line.split(), "--node", f"unix:{tmp_path}/admin")
            assert result.code == 0, result.err
        anyio.run(_ask_as_eva, tmp_path)


async def _ask_as_eva(folder: FilePath) -> None:
    safe = Path.parse("home.safe")
    async with AsyncExitStack() as stack:
        admin, own, eva = [
            await stack.enter_async_context(connect(f"unix:{folder}/{n}")) for n in ("admin", "past", "eva")
        ]
        await admin.set(CONFIG, {"pattern": "home.#"})
        agent = await stack.enter_async_context(running(partial(connect, f"unix:{folder}/past"), folder))
        for path, value in ((TEMP, 1), (TEMP, 2), (safe, 1234)):
            await admin.set(path, value)
        async with eva.events("@") as overheard:
            await until(partial(stored, admin, agent, "home.safe"), [1234])
            assert await values(eva, "#") == [1, 2]
            assert (await anext(overheard)).path[:3] == ("@", "answer", "eva")
        assert await Past(eva).paths("#") == [TEMP]
        for read in (Past(eva).points, Past(eva).spans, Past(eva).totals):
            with pytest.raises(KvError, match="may not read"):
                await read(safe, *today())
        question = {"paths": [safe], "patterns": ["home.safe"], "path": "home.temp", "start": T0, "end": T0 + DAY}
        for name in ("points", "spans", "tracks", "paths", "inventory"):
            assert await call(eva, agent, name, question) == []
        for name in ("insert", "delete", "hello", "journal", "day"):
            with pytest.raises(KvError, match="may not"):
                await call(eva, agent, name, question)
        assert await call(own, agent, "hello", {}), "instances may ask each other"
        with pytest.raises(KvError, match="may not change the history"):
            await call(own, agent, "delete", {**question, "id": "x"})
        assert await errors(admin) == set()


@pytest.mark.anyio
async def test_a_value_that_cannot_be_converted_is_reported_until_one_can(tmp_path: FilePath):
    async with served() as (dial, kv):
        await kv.set(CONFIG, {"pattern": "home.#", "scale": 10})
        async with running(dial, tmp_path):
            await kv.set(TEMP, "warm")
            await until(partial(errors, kv), {"conversion"})
            await kv.set(TEMP, 2)
            await until(partial(errors, kv), set())
