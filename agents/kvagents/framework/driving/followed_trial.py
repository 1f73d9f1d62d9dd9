"""The state of the trial, shared by all bindings of an agent."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import anyio

from kvnode.core.path import Path
from kvnode.data._trial import HouseTrial


class FollowedTrial:
    """The `current` state. It is set before any binding starts, and stays while no node is reachable."""

    def __init__(self) -> None:
        self.current = HouseTrial()
        self._scopes: Final[dict[anyio.CancelScope, tuple[Path | None, ...]]] = {}

    def update(self, trial: HouseTrial) -> None:
        """Take a new state."""
        before = self.current
        self.current = trial
        for scope, paths in self._scopes.items():
            if trial.holds_back(*paths) != before.holds_back(*paths):
                scope.cancel()

    @contextmanager
    def until_changed(self, *paths: Path | None) -> Iterator[bool]:
        """Yield whether these paths are held back, and cancel the block when that changes."""
        with anyio.CancelScope() as scope:
            self._scopes[scope] = paths
            try:
                yield self.current.holds_back(*paths)
            finally:
                del self._scopes[scope]
