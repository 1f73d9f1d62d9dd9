"""A counter is one value, in every call that takes a path, and for every kind of grant."""

from __future__ import annotations

from contextlib import asynccontextmanager
from datetime import UTC, datetime

import anyio
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvnode.client import ABSENT, CasFailed, Change, Del, Path, Pattern, Put, Refused, Uptodate
from kvnode.client.counters import counter_shares
from kvnode.client.outline import Branch
from kvnode.codec import client_messages as p
from kvnode.node.clients.totals import TotalsTree
from kvnode.security.rights import Rights, Rule
from tests.harness.inprocess import WAIT_S
from tests.harness.served import served_client
from tests.unit.node.clients.test_server import raw_client

pytestmark = pytest.mark.anyio

STARTS = Path.parse("plant.pump.starts")
RUN = "cellar~00000000000000aa"
FOLDED = [Put(STARTS, 2), Put(STARTS / "cellar", 10), Put(STARTS / RUN, 20)]


@asynccontextmanager
async def plant(*rules, **more):
    """Yield a node with a counter of 42 that has each kind of entry, and a client with these rights, or all."""
    with anyio.fail_after(WAIT_S):
        async with served_client() as (node, kv):
            await kv.batch(FOLDED)
            await kv.increment(STARTS, 10)
            if rules:
                (session,) = node.clients._sessions
                session._gate.rights = Rights(rules, **more)
            yield node, kv


def grant(mode, pattern, *exceptions):
    return Rule(Pattern(pattern), tuple(map(Pattern, exceptions)), mode)


async def values(stream):
    async with stream as items:
        return {item.path: item.value async for item in items if hasattr(item, "value")}


async def next_change(stream):
    while not isinstance(item := await anext(stream), Change):
        pass
    return item.path, item.value


@pytest.mark.parametrize("pattern", [None, "plant.+.starts", "plant.#"])
async def test_every_read_gives_the_total(pattern):
    rules = [grant("read", pattern), grant("write", pattern)] if pattern else []
    async with plant(*rules) as (_, kv):
        reading = await kv.get(STARTS)
        assert (reading.value, reading.is_counter, reading.conflict) == (42, True, False)
        assert await kv.counter(STARTS) == (await kv.point(STARTS)).reading.value == 42
        assert await values(kv.tree("plant")) == await values(kv.tree(STARTS, depth=0)) == {STARTS: 42}
        assert await values(kv.tree(pattern="plant.+.starts")) == {STARTS: 42}
        assert await values(kv.tree("plant", after=STARTS)) == {}
        assert await values(kv.changes("plant.#", datetime.fromtimestamp(0, UTC))) == {STARTS: 42}
        assert await kv.children("plant.pump") == [(STARTS, True, False)]
        assert [recorded.version.value for recorded in (await kv.history(STARTS)).current] == [42]
        async with kv.inspection.outline(Path.parse("plant"), None, 1) as outline:
            assert [item async for item in outline] == [Branch(STARTS.parent, 1)]
        async with kv.watch("plant") as watch, kv.follow([STARTS]) as follow:
            assert await next_change(watch) == await next_change(follow) == (STARTS, 42)
            assert await kv.increment(STARTS) == 43
            assert await next_change(watch) == await next_change(follow) == (STARTS, 43)
            await kv.delete(STARTS)
            assert await next_change(watch) == await next_change(follow) == (STARTS, ABSENT)
        assert await kv.increment(STARTS) == 1


async def test_a_fold_shows_no_other_number():
    async with plant() as (_, kv), kv.watch("plant") as watch:
        await next_change(watch)
        await kv.batch([Put(STARTS / "a", 20), Del(STARTS / RUN), Put(STARTS / "cellar~00000000000000bb", 0)])
        await kv.increment(STARTS)
        assert [await next_change(watch) for _ in range(2)] == [(STARTS, 42), (STARTS, 43)]


async def test_a_state_file_reports_a_counter_only_if_it_has_changed(tmp_path):
    async def news():
        async with kv.resume_watch(tmp_path / "state", "plant") as watch:
            changes = []
            while not isinstance(item := await anext(watch), Uptodate):
                changes.append(item.value)
            return changes

    async with plant() as (_, kv):
        assert [await news(), await news()] == [[42], []]
        await kv.delete(STARTS / "cellar")
        assert await news() == [32]


async def test_a_write_replaces_the_whole_counter_or_is_refused():
    async with plant() as (_, kv):
        await kv.set("@.history.plant", {"pattern": "plant.#", "versions": 5})
        outdated = await kv.get(STARTS)
        await kv.increment(STARTS)
        for expect in (ABSENT, outdated):
            with pytest.raises(CasFailed):
                await kv.delete(STARTS, expect=expect)
        with pytest.raises(Refused, match="is a counter"):
            await kv.update(STARTS, lambda total: total + 1)
        with pytest.raises(Refused, match="is a counter"):
            await kv.undo(STARTS)
        await kv.delete(STARTS, expect=await kv.get(STARTS))
        assert await kv.counter(STARTS) == 0
        await kv.undo(STARTS)
        assert await kv.increment(STARTS) == 44
        written = await kv.set(STARTS, 43, if_changed=True)
        assert (await kv.get(STARTS)).dot == written.dot
        assert await counter_shares(kv, STARTS) == {STARTS: 43}


async def test_an_addition_at_the_wrong_path_neither_hides_nor_deletes_other_values():
    temperature = Path.parse("room.temperature")
    async with plant() as (_, kv):
        await kv.set(temperature, 20)
        total = await kv.increment("room")
        assert await values(kv.tree("room")) == {temperature.parent: total, temperature: 20}
        with pytest.raises(Refused, match="other numbers"):
            await kv.set("room", 0)
        await kv.delete("room")
        assert await values(kv.tree("room")) == {temperature: 20}


async def test_a_text_that_an_earlier_release_has_put_over_a_counter_is_shown_and_deleted_with_it():
    async with plant() as (node, kv):
        await node.set(str(STARTS), "text")
        assert await values(kv.tree("plant")) == {STARTS: "text"}
        await kv.delete_tree("plant")
        assert await counter_shares(kv, STARTS) == {}


async def test_a_type_applies_to_the_total():
    async with plant() as (_, kv):
        await kv.set("@.types.starts", {"pattern": "plant.#", "schema": {"minimum": 0, "maximum": 50}})
        with pytest.raises(Refused, match="does not fit"):
            await kv.increment(STARTS, 9)
        assert await kv.increment(STARTS, -40) == 2


@pytest.mark.parametrize("patterns", [("yard.#",), ("plant.#", "plant.pump.starts"), ("plant.pump.starts.cellar",)])
async def test_without_the_right_on_its_path_a_counter_is_refused(patterns):
    async with plant(grant("read", *patterns), grant("write", *patterns)) as (_, kv):
        for call in (kv.counter, kv.increment, kv.get, kv.delete):
            with pytest.raises(Refused, match="you may not"):
                await call(STARTS)
        with pytest.raises(Refused, match="you may not"):
            await kv.set(STARTS / RUN, 0)
        assert await values(kv.tree("plant")) == {}


async def test_the_right_on_a_path_does_not_reach_other_values_below_it():
    async with plant(grant("read", "room"), grant("write", "room"), grant("read", "plant.#")) as (node, kv):
        await node.set("room.a", 20)
        calls = [(kv.counter, "room"), (kv.get, "room.a"), (kv.set, f"room.{RUN}", 0), (kv.increment, STARTS)]
        for call, *arguments in calls:
            with pytest.raises(Refused, match="you may not"):
                await call(*arguments)


async def test_the_family_cannot_change_a_reading_by_adding_to_it():
    rules = [grant("read", "home.#"), grant("write", "home.#")]
    async with plant(*rules, of_family=rules) as (node, kv):
        await node.set("@.sources.home.temp", {"agent": "onewire/bus", "config": Path.parse("agent.onewire.bus.t")})
        with pytest.raises(Refused, match="you may not"):
            await kv.increment("home.temp")
        assert await kv.increment("home.visits") == 1


async def test_a_client_without_the_feature_gets_the_shares():
    async with raw_client(p.ClientHello(1, 1)) as (node, _, client):
        await client.ask(p.Watch(1, ("visits",), None, None, False, 100))
        await client.next()
        await node.set(f"visits.{RUN}", 5)
        assert (await client.next()).rows[0].siblings[0].body.path == ("visits", RUN)
        assert (await client.ask(p.Get(2, Path.parse("visits").key))).row is None


async def test_a_long_listing_has_each_counter_once():
    async with plant() as (_, kv):
        await kv.batch(Put(("many", n) if n % 97 else ("many", n, RUN), n) for n in range(1500))
        assert list((await values(kv.tree("many"))).items()) == [(("many", n), n) for n in range(1500)]


PLACES = st.lists(st.sampled_from(["a", "cellar", RUN, "a~00000000000000cc", 1]), max_size=2)


@settings(max_examples=30, deadline=None)
@given(st.lists(st.tuples(PLACES, st.sampled_from([None, 1, 2, "text"])), max_size=12))
def test_a_mirror_a_listing_and_a_restarted_node_agree(writes):
    async def story():
        async with served_client() as (node, kv), kv.mirror("top") as mirror:
            for number, (place, value) in enumerate(writes):
                path = Path(("top", "c", *place))
                literal = Del(path / "z~0000000000000000")
                await kv.batch([literal, Del(path) if value is None else Put(path, value)])
                await mirror.set("top.step", number)
                listed = await values(kv.tree("top"))
                assert dict(mirror.items()) == listed
                restarted = TotalsTree(node.driver.replica.state, node.driver.wall_ms)
                assert restarted.count_values(b"\x02top", b"\xff") == len(listed)

    anyio.run(story)
