"""Handlers for administrative requests, one per request type (see :mod:`kvnode.codec.admin_messages`).

Slow requests are bounded by their own timeout. Large results are cut off at about one frame, and the client
requests the rest.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final

from kvnode.codec import admin_messages as ip
from kvnode.codec.client_messages import Compact, Message
from kvnode.core.entry import encode_record
from kvnode.core.messages import KeyRange
from kvnode.core.path import key_range_end, path_key
from kvnode.core.reconcile import MOST_RANGES, tell_prints
from kvnode.data.text.prometheus import Metric, render
from kvnode.node.driver import Driver
from kvnode.store.base import StoreError

from .history import Recall
from .quarantine import SetAside
from .streams import FRAME_BYTES
from .validation import RequestError, checked_known, checked_path, lacking, obtainable

MOST_WAIT_MS: Final = 60_000
"""The longest that a request may wait for the node to receive missing changes."""

Answer = Callable[[Any, str], Awaitable[Any]]
"""A handler that takes a request and its author. Raises RequestError or NodeError."""
Examine = Callable[[bool], Awaitable[Any]]
"""Runs the node's doctor. If the argument is true, the result includes a support bundle."""


class Inspector:
    """Handlers for administrative requests.

    `verify` compares with peers, `examine` runs the node's doctor, and `metrics` collects them. If they are omitted (in
    tests), those requests are refused.
    """

    def __init__(
        self,
        driver: Driver,
        *,
        verify: Callable[[ip.Verify, bytes, float], Awaitable[list[ip.Verified]]] | None = None,
        examine: Examine | None = None,
        metrics: Callable[[], Awaitable[Sequence[Metric]]] | None = None,
    ) -> None:
        self._driver: Final = driver
        self._verify: Final = verify
        self._examine: Final = examine
        self._metrics: Final = metrics
        aside = SetAside(driver)
        self.answers: Final[Mapping[type[Message], Answer]] = {
            ip.History: Recall(driver).answer,
            ip.Prints: self.prints,
            ip.Held: self.held,
            ip.Lacks: self.lacks,
            ip.Verify: self.verify,
            ip.Aside: aside.list,
            ip.Restore: aside.restore,
            ip.Discard: aside.discard,
            ip.Diagnose: self.diagnose,
            ip.Metrics: self.metrics,
            Compact: self.compact,
        }

    async def prints(self, request: ip.Prints, author: str) -> ip.Told:
        """See :class:`~kvnode.codec.admin_messages.Prints`."""
        replica = self._driver.replica
        low = path_key(checked_path(request.path))
        whole = (low, key_range_end(low))
        asked = request.ranges or (() if request.listed else (whole,))
        for ranges in (asked, request.listed):
            if len(ranges) > 8 * MOST_RANGES or not all(_is_within(r, whole) for r in ranges):
                raise RequestError("bad_request", "too many ranges, or one that is not within the path")
        tree, known = replica.tree, replica.known.hash()
        leaves = tuple((a, b, tuple(tree.prints(a, b))) for a, b in request.listed)
        if request.split:
            told = tell_prints(tree, asked, replica.limits)
            return ip.Told(known, told.parts, (*leaves, *told.leaves))
        return ip.Told(known, tuple((a, b, tree.print_of(a, b)) for a, b in asked), leaves)

    async def held(self, request: ip.Held, author: str) -> list[bytes | None]:
        """See :class:`~kvnode.codec.admin_messages.Held`."""
        low = path_key(checked_path(request.path))
        high = key_range_end(low)
        if len(request.keys) > ip.MOST_KEYS or not all(low <= key < high for key in request.keys):
            raise RequestError("bad_request", f"more than {ip.MOST_KEYS} keys, or one that is not within the path")
        records: list[bytes | None] = []
        size = 0
        for key in request.keys:
            siblings = self._driver.replica.tree.get(key)
            record = encode_record(siblings) if siblings else None
            records.append(record)
            size += len(record or b"")
            if size >= FRAME_BYTES:
                break
        return records

    async def lacks(self, request: ip.Lacks, author: str) -> dict[str, tuple[int, ...]]:
        """See :class:`~kvnode.codec.admin_messages.Lacks`."""
        changes = checked_known(request.changes)
        replica = self._driver.replica
        await self._driver.wait_known(obtainable(changes, replica), wait_s(request.wait_ms))
        return {inc: ticks.bounds for inc, ticks in lacking(changes, replica.known).map.items()}

    async def verify(self, request: ip.Verify, author: str) -> list[ip.Verified]:
        """See :class:`~kvnode.codec.admin_messages.Verify`."""
        if self._verify is None:
            raise RequestError("unavailable", "this node has no peers to compare with")
        return await self._verify(request, path_key(checked_path(request.path)), wait_s(request.wait_ms))

    async def diagnose(self, request: ip.Diagnose, author: str) -> Any:
        """See :class:`~kvnode.codec.admin_messages.Diagnose`."""
        if self._examine is None:
            raise RequestError("unavailable", "this node cannot examine itself")
        return await self._examine(request.bundle)

    async def metrics(self, request: ip.Metrics, author: str) -> str:
        """See :class:`~kvnode.codec.admin_messages.Metrics`."""
        if self._metrics is None:
            raise RequestError("unavailable", "this node has no metrics")
        return render(await self._metrics())

    async def compact(self, request: Compact, author: str) -> tuple[int, int]:
        """See :class:`~kvnode.codec.client_messages.Compact`."""
        try:
            return await self._driver.store.compact()
        except StoreError as err:
            raise RequestError(err.code, str(err)) from None


def _is_within(inner: KeyRange, outer: KeyRange) -> bool:
    return outer[0] <= inner[0] < inner[1] <= outer[1]


def wait_s(wait_ms: int) -> float:
    """Clamp a wait time to its limit and convert it to seconds."""
    return min(max(wait_ms, 0), MOST_WAIT_MS) / 1000
