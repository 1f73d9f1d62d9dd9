"""The house's :class:`~kvnode.node.application.WriteCheck`: holds by children, fencing, points, and types."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from kvnode.codec.client_messages import Op
from kvnode.core.change import Change
from kvnode.core.state import State
from kvnode.data.checking.budget import Budget
from kvnode.model.fencing import is_decision
from kvnode.model.holds import Intent, Mark
from kvnode.model.hosts import agent_of
from kvnode.model.value_types import MAX_STEPS
from kvnode.node.clients.gate import denied
from kvnode.node.clients.validation import RequestError
from kvnode.node.errors import RefusedError
from kvnode.security.rights import Rights

from .access.device_index import DeviceIndex
from .point_guard import PointGuard
from .type_guard import TypeGuard


class HouseWriteCheck:
    """Checks the writes to one replica. The election sets `fenced` and `keeps_back`."""

    def __init__(self, state: State, devices: DeviceIndex) -> None:
        self._types: Final = TypeGuard(state)
        self.points: Final = PointGuard(state.tree, devices)
        self.fenced: frozenset[str] = frozenset()
        """The agents that are active on another host."""
        self.keeps_back: Callable[[Sequence[Change], int], bool] = lambda changes, mono: False
        """Gets each batch with its time of arrival. Returns True if it has taken it, because this host has hung."""

    def check(
        self,
        changes: list[Change],
        author: str,
        *,
        ops: Sequence[Op],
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
        self.points.admit(changes, ops, as_read)
        if self._types.concerns(changes):
            self._check_types([as_read(change) for change in changes], rights, work)
        if self.keeps_back(changes, mono):
            raise RequestError("fenced", "this host has hung; its readings count only if no other host has newer ones")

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
