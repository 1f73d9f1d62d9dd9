"""One writer for each device: what its agent obeys, in virtual time and in random histories."""

from __future__ import annotations

from typing import Any

import anyio
import pytest
import trio.testing
from hypothesis import given, settings
from hypothesis import strategies as st

from kvagents.framework.driving.turns import GOOD_S, Turn, Turns
from kvnode.client import ABSENT
from tests.unit.kvagents.framework.driving.test_drive import PUMP, Pump, running, tree

BATTERY = {"src": "set", "state": "is", "fail_safe": "off", "table": PUMP["table"], "turn": "turn"}


def test_one_writer_is_obeyed_until_its_turn_is_old():
    turns = Turns("d")
    first = turns.give(0)
    assert first == Turn("d", 1)
    assert turns.give(9.9) is None
    assert turns.obeys(first.answered("ems/house", "w1"), 1)
    assert not turns.obeys(first.answered("ems/other", "w2"), 2), "somebody is obeyed"
    assert turns.ends() == GOOD_S
    second = turns.give(10)
    assert second is not None
    assert turns.obeys(second.answered("ems/house", "w1"), 12)
    assert not turns.obeys(first.answered("ems/house", "w1"), 13), "it was overtaken"
    assert turns.ends() == 10 + GOOD_S
    assert not turns.obeys(second.answered("ems/house", "w1"), 10 + GOOD_S)
    turns.released()
    third = turns.give(50)
    assert third is not None
    assert turns.obeys(third.answered("ems/other", "w2"), 50)


@pytest.mark.parametrize("author", ["", "ems/house", "x [w answers other:1]", "x [w answers d:2]", "x [w answers d:1"])
def test_who_answers_no_turn_of_this_session_is_not_obeyed(author: str):
    turns = Turns("d")
    turns.give(0)
    assert not turns.obeys(author, 1)


@settings(derandomize=True)
@given(st.lists(st.tuples(st.integers(0, 2), st.floats(0, 60), st.floats(0, 8)), max_size=60))
def test_never_two_at_once(steps: list[tuple[int, float, float]]):
    """Writers answer what they heard last, however late; each acts only while a turn it answered is young."""
    turns, now, heard = Turns("d"), 0.0, [Turn("d", 0)] * 3
    acts: dict[int, float] = {}
    for writer, delay, pause in steps:
        new = turns.give(now)
        if new is not None:
            heard[writer] = new
        if now >= turns.ends():
            acts.clear()
            turns.released()
        if turns.obeys(heard[writer].answered("w", f"w{writer}"), now + delay % 3):
            acts[writer] = turns.ends()
        assert len([w for w, until in acts.items() if until > now]) <= 1
        assert turns.ends() - now < GOOD_S + 1e-6 or turns.writer is None
        now += pause


pytestmark = pytest.mark.anyio


@pytest.fixture
def anyio_backend() -> Any:
    return "trio", {"clock": trio.testing.MockClock(autojump_threshold=0)}


def put(kv: Any, value: str, author: str) -> None:
    kv.author = author
    kv.put("set", value)


async def test_an_output_obeys_setpoints_that_answer_its_turns():
    kv, pump = tree({"agent.pump.t": BATTERY}), Pump()
    kv.put("set", "on")
    async with running(kv, pump):
        assert (pump.done, kv.at("is")) == ([0], "off"), "safe first, whatever stood there"
        assert kv.at("@.volatile.pump.t.turn") == {"pattern": "turn"}
        put(kv, "on", "ems/house")
        await anyio.sleep(1)
        assert pump.done == [0]
        for _ in range(5):
            turn = Turn.from_value(kv.at("turn"))
            assert turn is not None
            put(kv, "on", turn.answered("ems/house", "w1"))
            await anyio.sleep(10)
            assert kv.at("turn")["obeys"] == "w1"
        assert pump.done[-1] == 1
        turn = Turn.from_value(kv.at("turn"))
        assert turn is not None
        put(kv, "off", turn.answered("ems/other", "w2"))
        await anyio.sleep(1)
        assert pump.done[-1] == 1
        await anyio.sleep(30)
        assert (pump.done[-1], kv.at("turn")["obeys"]) == (0, None)
        kv.put("set", ABSENT)


async def test_without_a_node_nobody_is_obeyed_for_long():
    kv, pump = tree({"agent.pump.t": BATTERY}), Pump()
    async with running(kv, pump):
        turn = Turn.from_value(kv.at("turn"))
        assert turn is not None
        put(kv, "on", turn.answered("ems/house", "w1"))
        await anyio.sleep(1)
        assert pump.raw == 1
        kv.away = True
        await anyio.sleep(30)
        assert pump.raw == 0


async def test_deleting_a_setpoint_releases_the_output_at_once():
    kv, pump = tree({"agent.pump.t": BATTERY}), Pump()
    async with running(kv, pump):
        put(kv, "on", Turn.from_value(kv.at("turn")).answered("ems/house", "w1"))
        await anyio.sleep(1)
        kv.put("set", ABSENT)
        await anyio.sleep(1)
        assert pump.done == [0, 1, 0]
