"""Keeps the calls to a binding while its connection is down.

A call is an event that asks for an action. A command stays in the tree until its device is back, but an event is sent
only once, and a binding runs only while its connection is open. So the framework listens for it. A call is either
passed on in time, once and in order, or reported as an error.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import ExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Final, Self

import anyio
import anyio.lowlevel

from kvagents.framework.errors import Failed
from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S
from kvagents.framework.supervision.connection import Lost
from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.reporter import Reporter
from kvnode.client import EventItem
from kvnode.core.path import Path

MAX_WAITING: Final = 1000


@dataclass(frozen=True, slots=True)
class CallSource:
    """The events at and below a path that are calls to a binding."""

    path: Path
    name_of: Callable[[EventItem], str | None]
    """Returns the name under which a call's errors go below the binding, or None if the event is not meant for it."""
    max_age_s: float = DEFAULT_COMMAND_AGE_S


@dataclass(frozen=True, slots=True, eq=False)
class Call:
    """An event, the name that its source has given it, and the time from which it is too old."""

    event: EventItem
    name: str
    deadline: float

    def __str__(self) -> str:
        return f"the event {self.event.path} from {self.event.author}"

    def check_age(self) -> None:
        """Raise :class:`Failed` if it is too old to be carried out."""
        if anyio.current_time() >= self.deadline:
            raise Failed("not_sent", f"{self} was dropped, because it could not be delivered in time")


class WaitingCalls:
    """The calls that a binding has yet to take. It iterates over them while it is connected."""

    def __init__(self, follower: Follower, reporter: Reporter, binding: Path) -> None:
        self._follower: Final = follower
        self._reporter: Final = reporter
        self._binding: Final = binding
        self._waiting: Final[deque[Call]] = deque()
        self._arrived = anyio.Event()

    @asynccontextmanager
    async def listening(self, sources: Iterable[CallSource]) -> AsyncIterator[Self]:
        """Collect calls until the block ends."""
        with ExitStack() as stack:
            stack.callback(self._drop_all)
            for source in sources:
                add = partial(self._add, source)
                stack.callback(self._follower.subscribe(source.path, add, config=self._binding, below=True))
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._expire)
                yield self
                tasks.cancel_scope.cancel()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Call:
        while True:
            await anyio.lowlevel.checkpoint()
            if not self._waiting:
                await self._arrived.wait()
            elif not self._drop_if_late(call := self._waiting.popleft()):
                return call

    @contextmanager
    def delivering(self, call: Call) -> Iterator[None]:
        """Report the call if the connection ends during the block. It is not repeated, since it may have arrived."""
        try:
            yield
        except (Lost, anyio.get_cancelled_exc_class()):
            self._report(call, "not_sent", "may not have been carried out, because the connection ended")
            raise

    def _add(self, source: CallSource, item: object) -> None:
        if not isinstance(item, EventItem) or (name := source.name_of(item)) is None:
            return
        if len(self._waiting) >= MAX_WAITING:
            self._report(self._waiting.popleft(), "too_many", f"was dropped, because {MAX_WAITING} are waiting")
        deadline = anyio.current_time() + source.max_age_s - self._follower.aged(item).age
        self._waiting.append(Call(item, name, deadline))
        self._arrived.set()
        self._arrived = anyio.Event()

    async def _expire(self) -> None:
        while True:
            with anyio.CancelScope(deadline=min((call.deadline for call in self._waiting), default=math.inf)):
                await self._arrived.wait()
            for call in list(self._waiting):
                if self._drop_if_late(call):
                    self._waiting.remove(call)

    def _drop_if_late(self, call: Call) -> bool:
        try:
            call.check_age()
        except Failed as error:
            self._reporter.failed(self._binding / (call.name,), error.code, error.message)
            return True
        return False

    def _drop_all(self) -> None:
        while self._waiting:
            self._report(self._waiting.popleft(), "not_sent", "was dropped, because the agent stopped or was changed")

    def _report(self, call: Call, code: str, fate: str) -> None:
        if self._reporter.points.is_planned(self._binding):  # nothing would close the error of a deleted entry
            self._reporter.failed(self._binding / (call.name,), code, f"{call} {fate}")
