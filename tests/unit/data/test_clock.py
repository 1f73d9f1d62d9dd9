"""The clock object, and the detector of steps."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime

import anyio
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvnode.data.clock import (
    GAP_S,
    STEP_S,
    SYSTEM,
    TRUST_AFTER_S,
    Clock,
    StepDetector,
    running_on,
    suspension_meter,
)
from tests.support.clocks import DAY_S, START_S, YEAR_S, Machine
from tests.support.loops import anyio_backend

__all__ = ["anyio_backend"]


def test_an_even_clock_and_a_small_correction_are_trusted() -> None:
    steps = StepDetector(START_S, 0)
    assert steps.observe(START_S + YEAR_S, YEAR_S) == 0
    wall = START_S + YEAR_S + STEP_S - 1
    assert (steps.trusted(wall, YEAR_S), steps.settles_at) == (wall, None)


def test_a_step_forward_is_trusted_once_it_has_lasted() -> None:
    steps = StepDetector(START_S, 0)
    assert steps.observe(START_S + YEAR_S, 0) == YEAR_S
    assert steps.trusted(START_S + YEAR_S + TRUST_AFTER_S - 1, TRUST_AFTER_S - 1) == START_S + TRUST_AFTER_S - 1
    assert steps.trusted(START_S + YEAR_S + TRUST_AFTER_S, TRUST_AFTER_S) == START_S + YEAR_S + TRUST_AFTER_S


def test_another_step_starts_the_wait_again() -> None:
    steps = StepDetector(START_S, 0)
    steps.observe(START_S + YEAR_S, 0)
    assert steps.trusted(START_S + DAY_S + TRUST_AFTER_S, TRUST_AFTER_S) == START_S + TRUST_AFTER_S
    assert steps.settles_at == 2 * TRUST_AFTER_S


@pytest.mark.parametrize("error_s", [YEAR_S, -YEAR_S])
def test_a_return_to_the_old_time_is_trusted_at_once(error_s: float) -> None:
    steps = StepDetector(START_S, 0)
    assert steps.trusted(START_S + error_s, 0) == min(START_S, START_S + error_s)
    assert steps.observe(START_S + 720, 720) == -error_s
    assert (steps.doubt_s, steps.settles_at) == (0, None)


@pytest.mark.parametrize(("pause_s", "doubt_s"), [(-YEAR_S, 0), (GAP_S, 0), (GAP_S + 1, GAP_S + 1)])
def test_a_long_pause_between_runs_counts_as_a_step(pause_s: float, doubt_s: float) -> None:
    steps = StepDetector(START_S + pause_s, 5)
    steps.resume(START_S, 5)
    assert steps.doubt_s == doubt_s


@given(st.lists(st.tuples(st.integers(0, 170), st.integers(-(10**7), 10**7)), max_size=20))
def test_no_clock_that_is_wrong_for_less_than_an_hour_moves_the_trusted_time_ahead(
    readings: list[tuple[int, int]],
) -> None:
    steps, steady = StepDetector(START_S, 0), 0
    for wait_s, error_min in readings:
        steady += wait_s
        assert steps.trusted(START_S + steady + 60 * error_min, steady) <= START_S + steady


def test_suspension_never_falls_and_ignores_noise() -> None:
    meter = suspension_meter(iter([7.0, 7.001, 5.0, 107.0, 106.0]).__next__)
    assert [meter() for _ in range(4)] == [0, 0, 100, 100]


def test_now_is_the_wall_time() -> None:
    assert Clock(lambda: DAY_S).now() == datetime(1970, 1, 2, tzinfo=UTC)


@pytest.mark.anyio
async def test_the_system_clock_runs_forward() -> None:
    before = SYSTEM.steady()
    await SYSTEM.sleep(0)
    assert SYSTEM.steady() >= before


@pytest.mark.anyio
async def test_a_sleep_counts_suspension_and_ignores_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvnode.data.clock.LOOK_S", 0.001)
    machine, done = Machine(), anyio.Event()

    async def wait() -> None:
        await machine.clock.sleep(DAY_S)
        done.set()

    with anyio.fail_after(60):
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(wait)
            await machine.clock.sleep(0.005)
            machine.step(YEAR_S)
            await machine.clock.sleep(0.005)
            assert not done.is_set()
            machine.suspend(DAY_S)


@pytest.mark.anyio
async def test_system_reads_the_clock_of_the_running_task() -> None:
    machine = Machine(wall=0)
    with running_on(machine.clock):
        assert (SYSTEM.now().year, SYSTEM.is_set(), SYSTEM.doubt()) == (1970, False, "the clock has not been set")
        machine.step(START_S)
        assert (round(SYSTEM.stepped()), SYSTEM.is_set()) == (START_S, True)
        assert SYSTEM.trusted() < DAY_S
        assert SYSTEM.doubt() == "the clock has jumped within the last hour"
        machine.suspend(TRUST_AFTER_S)
        assert SYSTEM.trusted() > START_S
        assert SYSTEM.doubt() is None
    assert SYSTEM.now().year == datetime.now(UTC).year


@pytest.mark.anyio
async def test_a_wait_ends_at_a_step_and_after_a_suspension() -> None:
    machine = Machine()
    for change in (machine.step, machine.suspend):
        with anyio.fail_after(60):
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(machine.clock.wait, anyio.Event(), DAY_S)
                await anyio.wait_all_tasks_blocked()
                change(DAY_S)


@pytest.mark.anyio
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
async def test_waiting_tasks_share_one_look_at_the_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvnode.data.clock.LOOK_S", 0.001)
    readings, enough = [], anyio.Event()

    def wall() -> float:
        readings.append(asyncio.current_task())
        if len(readings) > 150:
            enough.set()
        return START_S

    clock = Clock(wall)
    async with anyio.create_task_group() as tasks:
        for _ in range(100):
            tasks.start_soon(clock.wait, anyio.Event(), DAY_S)
        await enough.wait()
        tasks.cancel_scope.cancel()
    assert sum(task is not None for task in readings) == 101
