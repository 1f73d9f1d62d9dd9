"""Runs each binding independently, retries it on failure, and starts or stops it as the configuration changes."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Coroutine, Hashable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, Generic, NoReturn, TypeVar

import anyio
from anyio.abc import TaskGroup

from kvagents.framework.errors import Failed
from kvagents.framework.planning.config import difference
from kvagents.framework.supervision.retry import DEFAULT_POLICY, UNTRIED, RetryPolicy
from kvnode.client import KvError
from kvnode.core.path import Path
from kvnode.data.errors import Severity

log = logging.getLogger(__name__)

Spec = TypeVar("Spec")

ENDED: Final = Failed("ended", "the binding ended by itself")
BINDING: Final = "binding"
"""The owner of the errors that a kind's own code raises or reports."""


class Watcher:
    """An observer of the health of bindings; see :class:`kvagents.framework.tree.reporter.Reporter`.

    Each error has an `owner`, which is the only one that can close it.
    """

    def failed(
        self, path: Path, code: str, message: str, severity: Severity = Severity.ERROR, *, owner: Hashable = BINDING
    ) -> None:
        """Report that the binding at `path`, or a part of it, failed."""

    def works(self, path: Path, *, owner: Hashable = BINDING) -> None:
        """Report that the binding or part works, as far as this owner knows."""

    def resolve(self, path: Path, owner: Hashable) -> None:
        """Close an owner's error, without saying that the entry works."""

    def disown(self, owner: Hashable) -> None:
        """Leave the errors of an owner that has ended to the next one that reports on their entries."""

    def started(self, path: Path, owner: Hashable) -> None:
        """Report that a new attempt begins."""

    def stayed_up(self, path: Path, owner: Hashable) -> None:
        """Report that the attempt has lasted. This closes the error of an earlier attempt, but not one of its own."""


@dataclass(eq=False)
class Run:
    """One attempt at running a binding, through which it reports to the supervisor.

    `first` marks the first attempt since the binding was started or changed. `is_wanted` returns whether it is still
    configured unchanged.
    """

    tasks: TaskGroup
    count_as_working: Callable[[], Coroutine[Any, Any, None]]
    first: bool
    is_wanted: Callable[[], bool]
    is_up: bool = False

    def up(self) -> None:
        """Report that the binding is up. It counts as working once it has stayed up for a while."""
        if not self.is_up:
            self.is_up = True
            self.tasks.start_soon(self.count_as_working)


@dataclass
class _Running(Generic[Spec]):
    spec: Spec
    scope: anyio.CancelScope
    ended: anyio.Event
    is_wanted: bool = True


class Supervisor(Generic[Spec]):
    """Keeps one task per binding in `tasks`. `run` runs a binding until it is cancelled or fails.

    Time comes from the event loop (:func:`anyio.current_time`), so that tests can make it virtual.
    """

    def __init__(
        self,
        tasks: TaskGroup,
        run: Callable[[Path, Spec, Run], Awaitable[None]],
        watcher: Watcher,
        *,
        random: Callable[[], float],
        policy: RetryPolicy = DEFAULT_POLICY,
        owner: Hashable = BINDING,
    ) -> None:
        self._owner = owner
        self._tasks = tasks
        self._run = run
        self._watcher = watcher
        self._random = random
        self._policy = policy
        self._running: dict[Path, _Running[Spec]] = {}

    async def apply(self, wanted: Mapping[Path, Spec]) -> None:
        """Stop obsolete bindings and start new ones. A binding ends before its successor starts."""
        diff = difference({path: running.spec for path, running in self._running.items()}, wanted)
        ending = [self._running.pop(path) for path in diff.stop]
        for old in ending:
            old.is_wanted = False
            old.scope.cancel()
        for old in ending:
            await old.ended.wait()
        for path in diff.start:
            self._running[path] = new = _Running(wanted[path], anyio.CancelScope(), anyio.Event())
            self._tasks.start_soon(self._keep, path, new)

    async def _keep(self, path: Path, running: _Running[Spec]) -> None:
        try:
            with running.scope:
                await keep_trying(
                    path,
                    partial(self._run, path, running.spec),
                    self._watcher,
                    random=self._random,
                    policy=self._policy,
                    is_wanted=lambda: running.is_wanted,
                    owner=self._owner,
                )
        finally:
            running.ended.set()


async def keep_trying(
    path: Path,
    run: Callable[[Run], Awaitable[None]],
    watcher: Watcher,
    *,
    random: Callable[[], float],
    policy: RetryPolicy,
    is_wanted: Callable[[], bool] = lambda: True,
    owner: Hashable = BINDING,
) -> NoReturn:
    """Keep retrying the work configured at `path` until cancelled, and report its health."""
    health = UNTRIED
    first = True
    while True:
        worked, error = await _try(path, run, watcher, policy, first=first, is_wanted=is_wanted, owner=owner)
        first = False
        health = (UNTRIED if worked else health).failed()
        code, message, severity = describe(error)
        watcher.failed(path, code, message, severity, owner=owner)
        await anyio.sleep(policy.after(code).delay_s(health.failures, random))


async def _try(
    path: Path,
    run: Callable[[Run], Awaitable[None]],
    watcher: Watcher,
    policy: RetryPolicy,
    *,
    first: bool,
    is_wanted: Callable[[], bool],
    owner: Hashable,
) -> tuple[bool, Exception]:
    """Run once. Return how the attempt ended, and whether it had counted as working."""
    worked = False

    async def count_as_working() -> None:
        nonlocal worked
        await anyio.sleep(policy.working_after_s)
        worked = True
        watcher.stayed_up(path, owner)

    watcher.started(path, owner)
    error: Exception = ENDED
    try:
        async with anyio.create_task_group() as tasks:
            attempt = Run(tasks, count_as_working, first, is_wanted)
            await run(attempt)
            tasks.cancel_scope.cancel()
    except* Exception as errors:  # under Trio, a group may also hold cancellations
        error = first_error(errors)
    return worked, error


def first_error(error: Exception) -> Exception:
    """Unwrap an exception group to its first error, which ended the others. Other errors are returned as is."""
    while isinstance(error, ExceptionGroup):
        error = error.exceptions[0]
    return error


def describe(error: Exception) -> tuple[str, str, Severity]:
    """Return an error's code, message and severity.

    Anything but :class:`Failed` is a bug, logged with its traceback.
    """
    if isinstance(error, Failed):
        return error.code, error.message, error.severity
    if isinstance(error, KvError):
        return error.code, str(error), Severity.ERROR
    log.error("unexpected error", exc_info=error)
    text = str(error).partition("\n")[0]
    return "internal", f"{type(error).__name__}: {text}" if text else type(error).__name__, Severity.ERROR
