"""The virtual clock and anyio's worker threads."""

from __future__ import annotations

import threading
import time

import anyio
import anyio.to_thread

from kvhouse.testing import loop


def run_virtually(main):
    return anyio.run(main, backend_options={"loop_factory": loop.VirtualLoop})


async def time_after_work_in_a_thread() -> float:
    with anyio.move_on_after(60):
        await anyio.to_thread.run_sync(time.sleep, 0.05, abandon_on_cancel=True)
    await anyio.sleep(1)
    return anyio.current_time()


def test_the_clock_stands_still_while_a_thread_works() -> None:
    assert round(run_virtually(time_after_work_in_a_thread)) == 1


def test_a_thread_of_another_loop_does_not_hold_the_clock(monkeypatch) -> None:
    monkeypatch.setattr(loop, "THREAD_WAIT_S", float("inf"))
    assert round(anyio.run(anyio.to_thread.run_sync, run_virtually, time_after_work_in_a_thread)) == 1


def test_a_thread_that_is_slow_to_leave_another_loop_holds_the_clock() -> None:
    def linger() -> None:
        jobs = threading.current_thread().queue

        def done_once_the_next_job_waits() -> None:
            del jobs.task_done
            with jobs.not_empty:
                jobs.not_empty.wait_for(lambda: jobs.queue, 5)
            jobs.task_done()

        jobs.task_done = done_once_the_next_job_waits

    anyio.run(anyio.to_thread.run_sync, linger)
    assert round(run_virtually(time_after_work_in_a_thread)) == 1
