"""The deadline of a write, on the node's clock."""

from __future__ import annotations

import math

import pytest

from kvnode.client.node_clock import LATEST_MS, NodeClock
from kvnode.client.session import Session
from kvnode.codec import client_messages as p
from kvnode.codec.client import decode_request, encode_part
from kvnode.transport.wakeups import endings
from tests.support.loops import anyio_backend
from tests.unit.client.test_suspension import Line

__all__ = ["anyio_backend"]


@pytest.mark.parametrize(
    ("clock_ms", "received_at", "expected_ms"),
    [(100_000, 245, 200_000), (145_000, 245, 200_000), (103_000, 201, 202_000), (97_000, 201, 197_000)],
    ids=["late answer", "late question", "fast node", "slow node"],
)
def test_a_reading_corrects_drift_but_not_delay(clock_ms, received_at, expected_ms):
    clock = NodeClock(100)
    clock.correct(clock_ms, asked_at=200, received_at=received_at)
    assert clock.ms_at(300) == expected_ms


def test_an_endless_limit_has_a_deadline_that_can_be_sent():
    assert NodeClock(0).ms_at(math.inf) == LATEST_MS


@pytest.mark.anyio
async def test_deadlines_count_from_the_hello_and_follow_a_refusal():
    session = Session()
    line = Line()

    def write():
        session.start(p.Batch(session.next_id(), (), "memory", 0), 58, endings()(), read=False, again=True)

    write()
    session.up(line, p.ServerHello(1, "a", 1), session.steady() - 600)
    session.take([encode_part(p.Fail(1, "overloaded", "", {"clock_ms": 3_600_000}))])
    write()
    assert [round(decode_request(frame[4:]).deadline_ms / 60_000) for frame in line.frames] == [11, 61]
