"""The house's :class:`~kvnode.node.application.WriteCheck`: holds by children, fencing, and types."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from kvnode.codec.values import ValueCodecError, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Notify
from kvnode.core.path import Path
from kvnode.core.policy import NEWEST, read
from kvnode.core.state import State
from kvnode.data.checking.budget import Budget
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.fencing import is_decision
from kvnode.model.holds import Intent, Mark
from kvnode.model.hosts import agent_of
from kvnode.model.value_types import MAX_STEPS
from kvnode.node.clients.gate import denied
from kvnode.node.clients.validation import RequestError
from kvnode.node.errors import RefusedError
from kvnode.security.rights import Rights

from .type_guard import TypeGuard

_SOURCES: Final = SOURCES.key
_ABOUT: Final = ABOUT.key


class HouseWriteCheck:
    """Checks the writes to one replica. The election sets `fenced` and `keeps_back`."""

    def __init__(self, state: State) -> None:
        self._state: Final = state
        self._types: Final = TypeGuard(state)
        self._above_points: Final[set[bytes]] = set()
        """The keys of the paths below which a point has ever been declared. An adopted device is at one of them."""
        for key, _ in state.tree.scan(SOURCES):
            self._note_point(key)
        self.fenced: frozenset[str] = frozenset()
        """The agents that are active on another host."""
        self.keeps_back: Callable[[Sequence[Change], int], bool] = lambda changes, mono: False
        """Gets each batch with its time of arrival. Returns True if it has taken it, because this host has hung."""

    def check(
        self,
        changes: Sequence[Change],
        author: str,
        *,
        rights: Rights,
        mono: int,
        work: Budget,
        as_read: Callable[[Change], Change],
    ) -> None:
        """Raise RequestError or RefusedError if a batch must not be written."""
        if rights.is_child and Mark.of(author).intent is not Intent.COMMAND:
            raise denied("hold or release a device; an adult can")
        if self.fenced:
            self._check_fence(changes, author)
        if self._types.concerns(changes):
            self._check_types([as_read(change) for change in changes], rights, work)
        if self.keeps_back(changes, mono):
            raise RequestError("fenced", "this host has hung; its readings count only if no other host has newer ones")

    def on_system_changes(self, changes: Sequence[Notify]) -> None:
        """Follow the declarations of points."""
        for change in changes:
            if change.key.startswith(_SOURCES):
                self._note_point(change.key)

    def _note_point(self, source_key: bytes) -> None:
        path = Path.from_key(source_key[len(_SOURCES) :])
        while len(path) > 1 and (path := path.parent).key not in self._above_points:
            self._above_points.add(path.key)

    def is_reading(self, key: bytes) -> bool:
        """Return True if a path may be that of a point, a device or a group. The client finds out which."""
        tree = self._state.tree
        if key in self._above_points or _SOURCES + key in tree:
            return True
        if _ABOUT + key not in tree:
            return False
        try:
            about = read(tree.get(_ABOUT + key), NEWEST, 0, unpack)
        except ValueCodecError:
            return False
        if about is None or not isinstance(about.value, dict):
            return False
        return "type" in about.value or "members" in about.value

    def _check_fence(self, changes: Sequence[Change], author: str) -> None:
        """Refuse the decisions of an instance that has yet to learn that it is deposed."""
        agent = agent_of(author)
        if agent in self.fenced and any(is_decision(change.path, author) for change in changes):
            raise RequestError("fenced", f"{agent} is active on another host")

    def _check_types(self, changes: Sequence[Change], rights: Rights, work: Budget) -> None:
        budget = Budget(MAX_STEPS)
        mismatch = self._types.mismatch(changes, budget, rights.reads)
        work.left -= MAX_STEPS - budget.left
        if mismatch is not None:
            raise RefusedError(mismatch)
