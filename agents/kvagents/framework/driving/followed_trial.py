"""The state of the trial, shared by all bindings of an agent."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import anyio

from kvnode.core.path import Path
from kvnode.model.trial import HouseTrial


class FollowedTrial:
    """The `current` state. It is set before any binding starts, and stays while no node is reachable."""

    def __init__(self) -> None:
        self.current = HouseTrial()
        self._scopes: Final[dict[anyio.CancelScope, tuple[Path | None, ...]]] = {}
        self._changed: anyio.Event | None = None

    def update(self, trial: HouseTrial) -> None:
        """Take a new state."""
        before = self.current
        self.current = trial
        for scope, paths in self._scopes.items():
            if trial.holds_back(*paths) != before.holds_back(*paths):
                scope.cancel()
        if self._changed is not None:
            self._changed.set()
            self._changed = None

    @property
    def is_guest(self) -> bool:
        """True in a trial in which nothing has been handed over."""
        return self.current.is_on and not self.current.live

    async def until_no_guest(self) -> None:
        """Wait for the first hand-over, or the end of the trial."""
        while self.is_guest:
            self._changed = self._changed or anyio.Event()
            await self._changed.wait()

    @contextmanager
    def until_changed(self, *paths: Path | None) -> Iterator[bool]:
        """Yield whether these paths are held back, and cancel the block when that changes."""
        with anyio.CancelScope() as scope:
            self._scopes[scope] = paths
            try:
                yield self.current.holds_back(*paths)
            finally:
                del self._scopes[scope]
