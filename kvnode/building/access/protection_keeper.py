"""Makes the writes that :mod:`.protections` plans.

The node through which a device is added or removed does so in its next turn, before any agent can offer the device.
Other nodes leave it at that: they may have received only a part of the edit, and their writes would conflict.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Any, Final

from kvnode.codec.values import pack
from kvnode.core.change import Change
from kvnode.core.effects import Notify, Now
from kvnode.core.path import Path
from kvnode.core.ticks import name_of
from kvnode.data.subtrees import ABOUT
from kvnode.node.driver import Driver

from .device_index import value_at
from .protections import AGENTS, PROTECTIONS, marks_in, steps

AUTHOR: Final = "node"
_ABOUT: Final = ABOUT.key
_AGENTS: Final = AGENTS.key
_PROTECTIONS: Final = PROTECTIONS.key

_log: Final = logging.getLogger(__name__)


class ProtectionKeeper:
    """Keeps the marks of the devices in the tree of `driver`. Without any marks, it costs plain writes nothing."""

    def __init__(self, driver: Driver) -> None:
        self._driver: Final = driver
        self._is_following = False
        """True once the tree has had a mark or a record."""
        self._is_due = False
        driver.on_system_notify(self._on_system_changes)
        if self._below(PROTECTIONS) or any(map(marks_in, self._below(ABOUT).values())):
            self._follow()
            self._schedule()  # an older release has kept no records

    def _follow(self) -> None:
        self._is_following = True
        self._driver.on_notify(self._on_changes)

    def _on_system_changes(self, changes: Sequence[Notify]) -> None:
        if not self._is_following and any(map(self._has_marks, changes)):
            self._follow()
            self._on_changes(changes)

    def _has_marks(self, change: Notify) -> bool:
        if change.key.startswith(_ABOUT):
            return bool(marks_in(value_at(self._driver.replica.tree, Path.from_key(change.key))))
        return change.key.startswith(_PROTECTIONS)

    def _on_changes(self, changes: Sequence[Notify]) -> None:
        name = self._driver.replica.name
        for change in changes:
            if change.key.startswith((_ABOUT, _AGENTS)) and any(name_of(own.inc) == name for own in change.siblings):
                self._schedule()
                return

    def _schedule(self) -> None:
        if not self._is_due:
            self._is_due = self._driver.post(self._review)

    def _review(self, now: Now) -> None:
        self._is_due = False
        for writes in steps(self._below(AGENTS), self._below(ABOUT), self._below(PROTECTIONS)):
            changes = [Change(path, None if value is None else pack(value), AUTHOR) for path, value in writes.items()]
            outcome = self._driver.replica.propose(changes, now)
            if not isinstance(outcome, list):
                _log.warning("the marks of a device cannot be kept", extra={"path": str(outcome.path)})

    def _below(self, top: Path) -> dict[Path, Any]:
        tree = self._driver.replica.tree
        paths = (Path.from_key(key) for key, _ in tree.scan(top))
        return {path: value for path in paths if (value := value_at(tree, path)) is not None}
