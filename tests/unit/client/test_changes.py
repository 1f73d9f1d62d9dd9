"""What has changed at several places since a time, from real nodes."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import anyio
import pytest

from kvnode.client import Change, Client, Put, Refused, Unrecorded
from kvnode.codec.client import decode_answer, framed
from kvnode.codec.client_messages import Rows
from kvnode.codec.follow_messages import Changes
from kvnode.core.path import Path, Pattern
from kvnode.node.clients.changes import ChangesStream
from kvnode.node.clients.limits import ClientLimits
from tests.harness.inprocess import WAIT_S
from tests.harness.served import served_client

pytestmark = pytest.mark.anyio

LONG_AGO = datetime(2020, 1, 1, tzinfo=UTC)


async def told(kv: Client, patterns: Any, since: datetime) -> list[Any]:
    """Paths and values; a path alone where what was before is not on record."""
    found: list[Any] = []
    with anyio.fail_after(WAIT_S):
        async with kv.changes(patterns, since) as items:
            async for item in items:
                found.append((str(item.path), item.value or None) if isinstance(item, Change) else str(item.path))
    return found


async def test_all_that_was_written_comes_in_order_of_time() -> None:
    async with served_client() as (_, kv):
        await kv.set("@.history.all", {"pattern": "#", "versions": 100})
        for number in range(1, 6):
            await kv.batch([Put("home.a", number), Put("home.b", -number), Put("x", number)])
        await kv.delete("home.a")
        expected = [(path, value) for n in range(1, 6) for path, value in (("home.a", n), ("home.b", -n))]
        start = (await kv.history("home.a")).past[-1].version.time
        assert await told(kv, "home.+", LONG_AGO) == ["home.a", expected[0], "home.b", *expected[1:], ("home.a", None)]
        assert await told(kv, ["home.a", Path(("home", "b"))], start + timedelta(days=1)) == []


async def test_only_what_was_written_since() -> None:
    async with served_client() as (_, kv):
        await kv.set("@.history.all", {"pattern": "#", "versions": 100})
        for number in range(1, 40):
            await kv.batch([Put("a", number), Put("a.b", number)])
        await anyio.sleep(0.002)  # so that what follows has another time, by the millisecond
        written = await kv.set("a", "x")
        await kv.set("a", "y")
        await kv.set("new", 1)
        assert await told(kv, "#", written.time) == [("a", "x"), ("a", "y"), ("new", 1)]


async def test_it_says_where_the_record_does_not_reach_back_far_enough() -> None:
    async with served_client() as (_, kv):
        await kv.set("@.history.few", {"pattern": "few", "versions": 2})
        await anyio.sleep(0.002)
        since = (await kv.set("mark", 0)).time
        for number in range(1, 6):
            await kv.batch([Put("few", number), Put("none", number)])
        await kv.set("one", 1)
        async with kv.changes(["few", "none"], since) as items:
            found = [item async for item in items]
        assert [item.path for item in found if isinstance(item, Unrecorded)] == [("few",), ("none",)]
        assert await told(kv, ["few", "none"], since) == [
            "few",
            ("few", 3),
            ("few", 4),
            ("few", 5),
            "none",
            ("none", 5),
        ]


async def test_more_than_a_node_holds_comes_in_parts() -> None:
    async with served_client(limits=ClientLimits(changes_bytes=1_000)) as (_, kv):
        await kv.set("@.history.all", {"pattern": "#", "versions": 1_000})
        for number in range(1, 100):
            await kv.batch([Put(f"p.{number % 7}", number), Put("q", number)], ack="memory")
        found = [item for item in await told(kv, ["p.#", "q"], LONG_AGO) if isinstance(item, tuple)]
        assert found == [pair for n in range(1, 100) for pair in ((f"p.{n % 7}", n), ("q", n))]


async def test_what_a_user_may_not_read_is_left_out() -> None:
    async with served_client() as (node, kv):
        await kv.set("@.history.all", {"pattern": "#", "versions": 100})
        for number in range(3):
            await kv.batch([Put("open", number), Put("secret", number)])
        request = Changes(5, ("#",), 0, 1_000)
        stream = ChangesStream(request, [Pattern("#")], node.driver, 1 << 20, lambda path: path[0] == "open")
        await stream.begin()
        rows: list[Any] = []

        def emit(message: Any) -> int:
            answer = decode_answer(framed(message)[4:])
            rows.extend(answer.rows if isinstance(answer, Rows) else [])
            return 0

        while stream.ready:
            stream.produce(emit)
        assert [row.siblings[0].body.path for row in rows] == [("open",)] * 3


async def test_a_time_needs_its_zone_and_a_pattern_its_form() -> None:
    async with served_client() as (_, kv):
        with pytest.raises(Refused, match="time zone"):
            kv.changes("a", datetime(2026, 1, 1))  # noqa: DTZ001  # that is what is wrong
        with pytest.raises(Refused, match="empty element"):
            kv.changes("a..b", LONG_AGO)


async def test_a_listing_goes_on_behind_a_path() -> None:
    async with served_client() as (_, kv):
        await kv.batch([Put(path, 1) for path in ("a", "a.b", "b", "c")])
        async with kv.tree(after="a.b") as rows:
            assert [str(row.path) async for row in rows] == ["b", "c"]
