"""Two instances of one agent: one drives, the other stands by and takes over. In virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import anyio
import anyio.lowlevel
import pytest

from kvagents.framework.claims.claim import Claim, Terms
from kvagents.framework.claims.process import Process
from kvnode.client import ABSENT
from kvnode.client.metering import Metering
from kvnode.client.session import Session
from tests.support.virtual_node import RunningAgent, VirtualNode, on_trio
from tests.unit.kvagents.toy import Toy, running

__all__ = ["on_trio"]
pytestmark = pytest.mark.anyio

CLAIM = "@.claims.toy.t"
HERE, THERE = Process("here", 1), Process("there", 1)
UNSAFE = Terms(lease_s=30, two_holders="unsafe")


def tree() -> VirtualNode:
    return VirtualNode({"agent.toy.t.a": {"says": "hi"}})


class Instance(RunningAgent):
    def __init__(self, kv: VirtualNode, process: Process, **options: Any) -> None:
        self.toy = Toy()
        super().__init__(self.toy, kv, "t", process=process, **options)

    @property
    def drives(self) -> bool:
        """Whether its binding runs."""
        ran = [what for _, what, who in self.toy.log if who == "a"]
        return ran[-1:] == ["start"]


@asynccontextmanager
async def two(kv: VirtualNode, **options: Any) -> AsyncIterator[tuple[Instance, Instance]]:
    """The first drives, the second stands by."""
    one, other = Instance(kv, HERE, **options), Instance(kv, THERE, **options)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(one.run)
        await anyio.sleep(1)
        tasks.start_soon(other.run)
        await anyio.sleep(1)
        assert (one.drives, other.drives) == (True, False)
        yield one, other
        tasks.cancel_scope.cancel()


@pytest.fixture
def metered(monkeypatch):
    monkeypatch.setattr(Metering, "covers", lambda self, path: True)


@pytest.mark.usefixtures("metered")
@pytest.mark.parametrize("is_holder_alive", [True, False])
async def test_a_metered_claim_is_renewed_on_request_or_taken_after_the_usual_lease(is_holder_alive):
    kv = tree()
    holder, rival = Instance(kv, HERE, terms=UNSAFE), Instance(kv, THERE, terms=UNSAFE)
    async with anyio.create_task_group() as tasks:
        await tasks.start(holder.run)
        await anyio.sleep(200)
        assert len(kv.written(CLAIM)) == len(holder.toy.starts("a")) == 1
        if not is_holder_alive:
            await holder.kill()
        await tasks.start(rival.run)
        await anyio.sleep(29)
        assert not rival.drives
        await anyio.sleep(700 if is_holder_alive else 2)
        assert (holder.drives, rival.drives) == (is_holder_alive, not is_holder_alive)
        assert len(holder.toy.starts("a")) == 1
        tasks.cancel_scope.cancel()


@pytest.mark.usefixtures("metered")
async def test_an_unsafe_metered_claim_ends_after_the_usual_lease_without_a_node():
    kv = tree()
    async with running(kv, Toy(), terms=UNSAFE) as agent:
        await anyio.sleep(100)
        assert agent.drives
        kv.away = True
        await anyio.sleep(31)
        assert not agent.drives
        kv.away = False
        await anyio.sleep(10)
        assert agent.drives


async def test_the_claim_is_renewed_and_released():
    kv, toy = tree(), Toy()
    async with running(kv, toy) as agent:
        await anyio.sleep(1)
        first = Claim.from_value(kv.at(CLAIM))
        assert first is not None
        assert (first.holder, first.token, first.released) == ("toy/t", 1, False)
        assert kv.at("@.status.agent.toy.t")["session"] == first.session
        await anyio.sleep(60)
        assert kv.at(CLAIM)["renewed"] > first.renewed
        assert sum(str(path) == CLAIM for path, _ in kv.writes) == 7
        assert agent.drives
    assert kv.at(CLAIM)["released"] is True
    assert len(toy.starts("a")) == 1


async def test_the_second_takes_over_at_once_when_the_first_ends():
    kv = tree()
    async with two(kv) as (one, other):
        await anyio.sleep(200)
        assert (one.drives, other.drives) == (True, False)
        await one.stop()
        await anyio.sleep(0.5)
        assert (one.drives, other.drives) == (False, True)
        assert kv.at(CLAIM)["token"] == 2


async def test_the_second_takes_over_within_a_lease_when_the_first_is_killed():
    kv = tree()
    async with two(kv) as (one, other):
        await one.kill()
        await anyio.sleep(28)
        assert not other.drives
        await anyio.sleep(3)
        assert other.drives


async def test_a_process_that_is_known_to_be_dead_is_not_waited_for():
    kv = tree()
    async with two(kv) as (one, _):
        await one.kill()
        again = Instance(kv, HERE)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(again.run)
            await anyio.sleep(0.5)
            assert again.drives
            tasks.cancel_scope.cancel()


@pytest.mark.parametrize(("host", "is_at_the_same_node"), [("pi/2", True), ("pi/2", False), ("other/2", True)])
async def test_a_claim_from_before_a_boot_is_not_waited_for(host: str, is_at_the_same_node: bool):
    kv, far = tree(), VirtualNode()
    kv.join(far)
    async with running(kv, Toy(), process=Process("pi/1", 1), crash=True):
        await anyio.sleep(1)
    async with running(kv if is_at_the_same_node else far, Toy(), process=Process(host, 1)) as agent:
        await anyio.sleep(1)
        assert agent.drives is (host == "pi/2" and is_at_the_same_node)


async def test_two_machines_of_one_name_do_not_take_the_claim_in_turns():
    kv = tree()
    async with running(kv, Toy(), process=Process("pi/1", 1)) as first:
        await anyio.sleep(1)
        async with running(kv, Toy(), process=Process("pi/2", 1)) as second:
            await anyio.sleep(40)
            assert (first.drives, second.drives, kv.at(CLAIM)["token"]) == (False, True, 2)


async def test_the_loser_of_a_healed_cut_stops_at_once_and_stays_away():
    kv = tree()
    async with two(kv) as (one, other):
        kv.put(CLAIM, {**kv.at(CLAIM), "session": "other", "host": "other", "token": 9})
        await anyio.sleep(0.5)
        assert not one.drives
        assert not other.drives
        await anyio.sleep(29)
        assert not one.drives
        await anyio.sleep(3)
        assert one.drives != other.drives, "nobody renews it"
        assert kv.at(CLAIM)["token"] == 10


@pytest.mark.parametrize(("terms", "goes_on"), [(Terms(), True), (UNSAFE, False)])
async def test_without_a_node_the_holder_goes_on_only_where_two_do_no_harm(terms: Terms, goes_on: bool):
    kv = tree()
    async with two(kv, terms=terms) as (one, other):
        kv.away = True
        await anyio.sleep(18)
        assert one.drives
        await anyio.sleep(13)
        assert one.drives is goes_on
        kv.away = False
        await anyio.sleep(40)
        assert one.drives != other.drives


async def test_a_node_that_does_not_answer_does_not_keep_the_holder_driving(monkeypatch: pytest.MonkeyPatch):
    kv = tree()
    async with two(kv, terms=UNSAFE) as (one, _):
        monkeypatch.setattr(Session, "take", lambda *_: None)
        await anyio.sleep(30.5)
        assert not one.drives


async def test_a_claim_that_is_deleted_is_made_again():
    kv = tree()
    async with two(kv) as (one, other):
        kv.put(CLAIM, ABSENT)
        await anyio.sleep(1)
        assert one.drives != other.drives
        assert kv.at(CLAIM)["token"] == 2


async def test_nonsense_in_the_place_of_the_claim_is_replaced():
    kv = tree()
    kv.put(CLAIM, "mine!")
    one = Instance(kv, HERE)
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(one.run)
        await anyio.sleep(1)
        assert one.drives
        tasks.cancel_scope.cancel()
