"""A watch for scripts, which does not take a node's word even for changes that are lost for good.

Every stream keeps what it knew while its node can still catch up (see :mod:`.guard`). This one also judges the reset
that comes when it cannot. A watch with a state file must be able to end, so it asks for that reset at once.

When a node resets the watch, its snapshot is first only compared with what the watch has seen. If the watch may go on,
it asks for the snapshot again and delivers that one, so nothing has to be held in memory.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import anyio
import msgspec

from kvnode.codec import client_messages as p
from kvnode.codec.client import known_of
from kvnode.core.path import Path
from kvnode.transport.wakeups import clock as loop_clock

from .errors import unavailable
from .going_back import SnapshotCheck
from .guard import Dots
from .items import Uptodate
from .resume import Item
from .session import Session
from .streams import RESUME_WAIT_S, Scope, WatchStream

RETRY_S: Final = 1.0
"""The pause before a node that is behind is asked again."""


class GuardedWatch(WatchStream):
    """A :class:`WatchStream` that never reports a path as deleted because the node has yet to get it.

    If `strict`, it never goes back either: it gives the node `wait_s` to catch up, and then fails. Otherwise it reports
    a gap and follows the older values.
    """

    def __init__(
        self,
        session: Session,
        scope: Scope,
        *,
        strict: bool,
        latest: bool = False,
        keys: bool = False,
        wait_s: float = RESUME_WAIT_S,
    ) -> None:
        super().__init__(session, scope, latest=latest, keys=keys, wait_s=wait_s, allow_older=strict)
        self._time: Final = loop_clock()  # messages arrive outside any task
        self._strict: Final = strict
        self._wait_s: Final = wait_s
        self.seen_earlier: Mapping[bytes, Dots] = {}
        """The live dots that an earlier run has seen. They count until the first snapshot is complete."""
        self.stamps_earlier: Mapping[bytes, int] = {}
        self._deadline: float | None = None
        self._reset: p.Begin | None = None
        self._check: SnapshotCheck | None = None
        self._awaits_pass = False
        self._is_paused = False

    async def __anext__(self) -> Item:
        self.require_open()
        while not (self._inbox or self._over):
            if self._is_paused:
                await anyio.sleep(min(RETRY_S, self._wait_s))
                self._reopen()
            else:
                self._filled.clear()
                await self._filled.wait()
        item = await super().__anext__()
        if isinstance(item, Uptodate):
            self.seen_earlier = {}
            self.stamps_earlier = {}
        return item

    def _reopen(self) -> None:
        if not self._over:
            self._is_paused = False
            self._session.open(self._id, self)

    def request(self) -> p.Message:
        """Build the request, with the time that the node has left to catch up."""
        self._reset = self._check = None
        self._awaits_pass = True
        if self._deadline is None:
            self._deadline = self._time() + self._wait_s
        left_s = max(self._deadline - self._time(), 0)
        return msgspec.structs.replace(super().request(), wait_ms=int(left_s * 1000) + 1)

    def broken(self) -> None:
        """Give the next connection the whole time again."""
        super().broken()
        self._deadline = None

    def _message(self, message: p.Answer, size: int) -> None:
        if isinstance(message, p.Begin):
            self._begin(message)
        elif self._check is None and not self._awaits_pass:
            super()._message(message, size)
        elif isinstance(message, p.Rows):
            if self._check is not None:
                self._check.rows(message.rows)
            self._put([], len(message.rows), size)
        elif isinstance(message, p.Marker) and self._check is not None:
            self._decide(self._check, message)

    def _begin(self, message: p.Begin) -> None:
        self._awaits_pass = False
        if message.kind == p.RESET and not self.state.is_node_behind:
            self._reset = message
        if self._reset is None:
            super()._message(message, 0)
        else:
            seen = {**self.seen_earlier, **self.state.live_dots}
            stamps = {**self.stamps_earlier, **self.state.live_stamps}
            self._check = SnapshotCheck(seen, known_of(self.state.context()), stamps)

    def _decide(self, check: SnapshotCheck, marker: p.Marker) -> None:
        assert self._reset is not None
        known = known_of(marker.context)
        unknown = check.unknown(known)
        behind_at = unknown | check.older(known, is_whole=marker.whole)
        if self._strict and behind_at:
            self._wait_or_fail(Path.from_key(min(behind_at)))
            return
        if not self._strict:
            self.state.forget(unknown)
            super()._message(self._reset, 0)
        self._reset = self._check = None
        self._awaits_pass = True
        self._session.send(p.Resync(self._id))

    def _wait_or_fail(self, path: Path) -> None:
        assert self._deadline is not None
        if self._time() >= self._deadline:
            text = f"the node lacks changes that this watch has seen, as at {path} (waited {self._wait_s:g} s)"
            self._end(unavailable(text, code="behind"), cancel=True)
            return
        self._session.forget(self._id, cancel=True)
        super().broken()
        self._is_paused = True
        self._notice()
