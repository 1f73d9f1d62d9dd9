"""Background tasks scoped to a block of code."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Final

import anyio
from anyio.abc import TaskGroup

_ENDS_PROGRAM: Final = (KeyboardInterrupt, SystemExit)


@asynccontextmanager
async def background_tasks() -> AsyncIterator[TaskGroup]:
    """Open a task group whose tasks are cancelled at the end of the block.

    Exceptions from the block propagate unwrapped, unlike with a plain task group, because the caller does not know
    about the tasks. Exceptions from a task are raised as a group, unless they terminate the program.
    """
    failure: BaseException | None = None
    try:
        async with anyio.create_task_group() as tasks:
            try:
                yield tasks
            except (Exception, *_ENDS_PROGRAM) as err:
                failure = err
            finally:
                tasks.cancel_scope.cancel()
    except BaseExceptionGroup as group:
        if not isinstance(failure, _ENDS_PROGRAM):
            failure = first_in(group, *_ENDS_PROGRAM)  # Trio may raise Ctrl-C in any task
        if failure is None:
            raise
    if failure is not None:
        raise failure


@asynccontextmanager
async def guarded_by(task: Callable[[], Awaitable[None]]) -> AsyncIterator[None]:
    """Run `task` during the block. If it fails, the block is cancelled, and raises its error unwrapped."""
    failures: list[Exception] = []

    async def run() -> None:
        try:
            await task()
        except Exception as error:  # raised again below
            failures.append(error)
            tasks.cancel_scope.cancel()

    async with background_tasks() as tasks:
        tasks.start_soon(run)
        yield
    if failures:
        raise failures[0]


def first_in(error: BaseException, *kinds: type[BaseException]) -> BaseException | None:
    """Return the first exception of one of these kinds: `error` itself, or one in its nested groups."""
    if isinstance(error, BaseExceptionGroup):
        return next((found for inner in error.exceptions if (found := first_in(inner, *kinds))), None)
    return error if isinstance(error, kinds) else None
