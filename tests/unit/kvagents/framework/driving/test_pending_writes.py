"""Which write a reading belongs to, and how long a device gets to obey."""

import anyio
import pytest

from kvagents.framework.driving.obedience import Obedience, read_until
from kvagents.framework.driving.pending_writes import PendingWrites
from kvagents.framework.driving.target import Cause
from kvagents.framework.errors import Failed
from kvagents.framework.supervision.connection import Lost
from kvnode.data.system.wakeup import Wakeup
from tests.support.virtual_node import anyio_backend
from tests.unit.kvagents.framework.driving.states import (
    BLIND,
    NUMBER,
    STOP,
    SWITCH,
    TILT,
    delivery_of,
    device_of,
    with_rules,
)

__all__ = ["anyio_backend"]


@pytest.mark.parametrize(
    ("first", "writes", "readings", "pending"),
    [
        ("a", "ba", "a", "ba"),
        ("a", "ba", "ab", "a"),
        ("a", "ba", "aba", ""),
        ("a", "bcd", "c", "d"),
        ("a", "bcd", "x", "bcd"),
        ("a", "bb", "", "b"),
        ("a", "ab", "a", "b"),
        (None, "bc", "c", "bc"),
    ],
)
def test_a_reading_confirms_writes_in_their_order(first, writes, readings, pending):
    known = PendingWrites()
    known.note_reading(first, 0)
    for value in writes:
        known.note_write(value, 0)
    for value in readings:
        known.note_reading(value, 1)
    assert (known.values(1), known.expected(1)) == (list(pending), (pending or readings)[-1])


def test_a_write_is_pending_for_four_seconds_unless_it_is_withdrawn():
    known = PendingWrites()
    known.note_write("a", 10)
    known.note_write("b", 11)
    assert [known.values(now) for now in (13.9, 14, 15)] == [["a", "b"], ["b"], []]
    known.note_reading("b", 14)
    assert known.values(14) == []
    for value in "cd":
        known.note_write(value, 14)
    known.withdraw_last()
    assert known.values(14) == ["c"]


def reader(*answers):
    """The last answer is repeated."""
    rest = list(answers)

    async def read():
        answer = rest.pop(0) if len(rest) > 1 else rest[0]
        if isinstance(answer, Exception):
            raise answer
        return answer

    return read


async def timed(waiting):
    began = anyio.current_time()
    return await waiting, round(anyio.current_time() - began, 2)


@pytest.mark.anyio
async def test_a_device_is_read_at_growing_intervals_for_four_seconds():
    assert await timed(read_until(1, reader(0, 0, 0, 0, 1))) == (1, 0.75)
    assert await timed(read_until(1, reader(0))) == (0, 4.35)


def obedience(described, before, *writes, others=()):
    _, part, *rest = device_of(described, *others)
    waiting = Obedience(part, Wakeup())
    waiting.note_reading(before)
    for value in writes:
        waiting.note_write(value)
    return waiting, part, *rest


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("writes", "answers", "result"),
    [
        ([50], [50], (50, 0)),
        ([50], [40], (40, 0)),
        ([0.1], [0.10000000149], (0.10000000149, 0)),
        ([50], [10, 10, 50], (50, 0.15)),
        ([50], [10, 10], (10, 4)),
        ([50], [90, 90], (90, 4)),
        ([50], [10, Failed("busy", ""), 50], (50, 0.15)),
        ([50], [10, Lost("gone", "")], (None, 0.05)),
        ([30, 50], [30, 50], (50, 0.05)),
        ([30, 10], [10, 30, 10], (10, 0.15)),
    ],
)
async def test_the_read_back_is_judged_once_it_shows_the_last_write_or_a_step_towards_it(writes, answers, result):
    waiting, _ = obedience(NUMBER, 10, *writes)
    assert await timed(waiting.wait(answers[0], reader(*answers[1:]), None)) == result


@pytest.mark.anyio
async def test_a_repetition_gets_no_more_time_unless_the_write_had_failed():
    for is_refused, wait_s in [(False, 1), (True, 4)]:
        waiting, _ = obedience(SWITCH, False, True)
        with anyio.move_on_after(3):
            await waiting.wait(False, reader(False), None)
        if is_refused:
            waiting.note_refusal()
        waiting.note_write(True)
        assert await timed(waiting.wait(False, reader(False), None)) == (False, wait_s)


@pytest.mark.anyio
async def test_a_device_with_repeat_gets_its_value_during_the_wait():
    waiting, _ = obedience(with_rules(SWITCH, repeat_s=2), False, True)
    assert await timed(waiting.wait(False, reader(False), reader(False, True))) == (True, 2.35)


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("index", "cause", "attempts", "ends"),
    [
        (0, Cause.WISH, 0, True),
        (1, Cause.WISH, 0, False),
        (1, Cause.SAFETY, 0, True),
        (1, Cause.SAFETY, 1, False),
        (2, Cause.COMMAND, 0, True),
    ],
)
async def test_the_wait_holds_up_no_newer_value_no_safety_hold_and_no_stop(index, cause, attempts, ends):
    waiting, *parts = obedience(BLIND, 0, 100, others=(TILT, STOP))
    parts[index].delivery = delivery_of(1, cause, attempts=attempts)
    assert await waiting.wait(0, reader(100), None) == (None if ends else 100)


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("described", "writes", "reading", "is_expected"),
    [
        (NUMBER, [30, 50], 30, True),
        (NUMBER, [30, 50], 10, True),
        (NUMBER, [30, 50], 70, False),
        (NUMBER, [50], 10, False),
        (BLIND, [30, 50], 30, False),
    ],
)
async def test_an_overtaken_write_that_shows_late_is_still_expected(described, writes, reading, is_expected):
    waiting, part = obedience(described, 10, *writes)
    waiting.note_reading(reading)
    assert (part.reports.expected_since >= 0) is is_expected
