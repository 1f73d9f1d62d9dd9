"""A client on a machine that sleeps."""

from __future__ import annotations

import anyio
import pytest

from kvnode.client.errors import NOT_DONE, Unavailable
from kvnode.client.session import Session
from kvnode.codec import client_messages as p
from kvnode.codec.client import framed
from tests.support.clocks import DAY_S, HOUR_S, Machine
from tests.support.loops import anyio_backend

__all__ = ["anyio_backend"]

pytestmark = pytest.mark.anyio


class Line:
    def __init__(self) -> None:
        self.frames: list[bytes] = []

    def queue(self, frame: bytes) -> bool:
        self.frames.append(frame)
        return True

    def push(self) -> None:
        pass


async def test_a_call_that_ran_out_during_a_suspension_is_not_sent() -> None:
    machine, line = Machine(), Line()
    session = Session(clock=machine.clock)

    async def early() -> None:
        with pytest.raises(Unavailable) as caught:
            await session.call(p.Ping(session.next_id()), HOUR_S)
        assert caught.value.outcome == NOT_DONE

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(early)
        await anyio.wait_all_tasks_blocked()
        machine.suspend(DAY_S)
        tasks.start_soon(session.call, p.Ping(session.next_id()), HOUR_S)
        await anyio.wait_all_tasks_blocked()
        session.up(line, p.ServerHello(1, "a", 1))
        assert line.frames == [framed(p.Ping(2))]
        await anyio.wait_all_tasks_blocked()
        tasks.cancel_scope.cancel()
