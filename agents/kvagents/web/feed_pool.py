"""The feeds of one session. Viewers with the same scope share one, which runs while it has any."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

import anyio
from anyio.abc import TaskGroup

from kvagents.web.device_feed import DeviceFeed
from kvagents.web.feeds import Feed, Scope, Watching
from kvagents.web.index import Index
from kvagents.web.point_feed import PointFeed
from kvagents.web.problem import Problem, problem_of
from kvnode.client import Client, KvError

log: Final = logging.getLogger(__name__)


class Feeds:
    """The feeds of one connection to a node."""

    def __init__(self, kv: Client, tasks: TaskGroup) -> None:
        self._index: Index | None = None
        self._kv: Final = kv
        self._tasks: Final = tasks
        self._feeds: Final[dict[Scope, Feed]] = {}

    def index(self) -> Index:
        """Return the session's index, and start it if necessary. Use it at once."""
        if self._index is None or not self._index.is_open:
            self._index = Index()
            self._tasks.start_soon(self._index.follow, self._kv)
        return self._index

    def join(self, scope: Scope, listener: Watching) -> Callable[[], None]:
        """Send `listener` all current rows, then changes. Returns a function that unsubscribes."""
        feed = self._feeds.get(scope)
        if feed is None:
            feed = self._feeds[scope] = self._make(scope)
            self._tasks.start_soon(self._run, feed)
        feed.flush()
        listener.update(feed.rows)
        if feed.is_complete:
            if not feed.is_current:
                listener.mark("current", False)
            listener.mark("uptodate", True)
        feed.listeners[listener] = None

        def leave() -> None:
            feed.listeners.pop(listener, None)
            if not feed.listeners:
                self._drop(feed)

        return leave

    def _make(self, scope: Scope) -> Feed:
        if scope.devices:
            return DeviceFeed(scope, self.index())
        return PointFeed(scope, self.index()) if scope.points else Feed(scope)

    def _drop(self, feed: Feed) -> None:
        if self._feeds.get(feed.scope) is feed:
            del self._feeds[feed.scope]
        feed.stop()

    async def _run(self, feed: Feed) -> None:
        if not feed.listeners:
            return
        async with anyio.create_task_group() as tasks:
            feed.stop = tasks.cancel_scope.cancel
            tasks.start_soon(feed.publish)
            try:
                await feed.follow(self._kv)
            except* (KvError, Problem) as failures:
                self._fail(feed, _first_problem(failures))
            feed.stop()

    def _fail(self, feed: Feed, problem: Problem) -> None:
        log.debug("a watch ended: %s", problem, extra={"path": str(feed.scope.path)})
        listeners = list(feed.listeners)
        feed.listeners.clear()
        self._drop(feed)
        for listener in listeners:
            listener.mark("problem", problem.body())


def _first_problem(failures: BaseExceptionGroup[KvError | Problem]) -> Problem:
    first = failures.exceptions[0]
    if isinstance(first, BaseExceptionGroup):
        return _first_problem(first)
    return first if isinstance(first, Problem) else problem_of(first)
