"""The turns of the driver, in which the replica takes input and its effects are executed.

Every input goes into the inbox. Each turn passes the inbox, up to a limit, to the replica and executes the effects in
order. The event loop schedules the turns, and nothing waits during one, so code that reads the replica's tree between
two awaits sees a consistent state. Delayed results (a disk write, a peer's acknowledgement) come back through the
inbox.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Any, Final

import anyio
import anyio.lowlevel
from anyio.abc import TaskStatus

from kvnode.core.effects import Now, Report
from kvnode.core.replica import Replica
from kvnode.store.base import Store
from kvnode.transport.callbacks import Callback, callback

from .ack_waiters import Waiting
from .conditions import Conditions
from .effect_runner import Outlet
from .errors import Stopping
from .pending import PendingCall, PendingWrite
from .proposer import Proposer
from .reports import Reports
from .timer import NEVER, Alarm
from .writer import Writer

TURN_CHANGES: Final = 4_000
"""A turn takes no further input once it has applied this many changes. It never splits an atomic batch."""
LATE_MS: Final = 500
"""A turn that is delayed by more than this counts as late, which indicates an overloaded or suspended machine."""
IDLE_MS: Final = 2
"""Input that comes this long after the last turn is taken without a pass through the event loop."""


class TurnLoop:
    """The base of :class:`.driver.Driver`; see the module docstring."""

    def __init__(self, replica: Replica, store: Store, clock: Callable[[], Now]) -> None:
        self.replica: Final = replica
        self.reports: Final = Reports()
        self.counters: dict[str, int] = dict.fromkeys(
            (
                *("turns", "late_turns", "writes", "refused", "sent", "received", "notified", "events"),
                *("scrubbed_rows", "scrub_rounds", "store_faults", "memory_faults"),
            ),
            0,
        )
        self.store: Final = Writer(store, self._durable, self._store_failing)
        self._clock: Final = clock
        self._doubt = 0
        self.turn_time = Now(0, 0)
        """The time of the running or last turn."""
        self._in_turn = False
        self._turn_changes = 0
        self._inputs_left = 0
        """The inputs that the running turn has yet to take. Those that come during it wait for the next."""
        self._expected: Now | None = None
        self._outputs: dict[Callback, None] = {}
        self._inbox: deque[tuple[Callable[..., None], tuple[Any, ...]]] = deque()
        self._turns: Callback | None = None
        """Schedules turns; None until :meth:`run` is called."""
        self._turned: anyio.Event | None = None
        self._due = NEVER
        """The deadline for the next turn, in milliseconds of `Now.mono`. Only turns change it."""
        self._alarm: Final = Alarm(lambda: self._due, clock, self._ring)
        self._outlet: Final = Outlet(self.store, self.reports, self.counters)
        self._waiting: Final = Waiting(replica)
        self._proposer: Final = Proposer(replica, self.store, self.counters)
        self._conditions: Final = Conditions()
        self._ended = False
        self._stopping = False

    async def run(self, *, task_status: TaskStatus[None] = anyio.TASK_STATUS_IGNORED) -> None:
        """Run until :meth:`stop` or cancellation, then store everything accepted so far."""
        self._due = self.replica.next_deadline
        self._turns = callback(self._turn)
        if self._stopping:
            self._turns.end()
        if self._inbox:
            self._turns.ask()
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._write_shielded, name="store writer")
                tasks.start_soon(self._alarm.run, name="alarm")
                task_status.started()
                try:
                    await self._turns.run()
                    self._turn()
                finally:
                    self._store_lazy()
                    self._stopping = True
                    self.store.end()
                    tasks.cancel_scope.cancel()
            self._turn()  # process the result of the last commit
        finally:
            self._end()

    def stop(self) -> None:
        """Make :meth:`run` return once the current inbox is processed."""
        self._stopping = True
        if self._turns is not None:
            self._turns.end()

    def _store_lazy(self) -> None:
        """Hand the lazy writes that are waiting to the store."""
        if self.replica.state.store_at is not None:
            self.replica.state.store_now()
            self._outlet.carry_out(self.replica.take_effects(), self._clock())

    async def _write_shielded(self) -> None:
        with anyio.CancelScope(shield=True):
            await self.store.run()

    def _schedule_turn(self) -> None:
        """Schedule a turn."""
        if self._turns is not None:
            self._turns.ask()

    def expect(self) -> Now:
        """Announce inputs that were read just now, and return the time. Call :meth:`proceed` before the next await."""
        self._expected = now = self._clock()
        return now

    def proceed(self) -> None:
        """Take the announced inputs: at once if the node was idle, and otherwise together with those that follow."""
        now = self._expected
        if self._inbox and self._turns is not None:
            if now is not None and now.mono - self.turn_time.mono >= IDLE_MS and not self._in_turn:
                self._turns.call()
            else:
                self._turns.ask()
        self._expected = None

    def _turn(self) -> None:
        now = self.turn_time = self._expected or self._clock()
        self._in_turn, self._expected = True, None
        if now.doubt != self._doubt:
            self._doubt = now.doubt
            self.replica.follow_clock(now)
        self._take_inbox(now)
        replica = self.replica
        effects = replica.take_effects(store=False)
        must_store = replica.state.must_store(now)
        deadline = replica.next_deadline
        if deadline <= now.mono:
            replica.wake(now)
            effects += replica.take_effects(store=False)
            must_store = replica.state.must_store(now)
            deadline = replica.next_deadline
        self._outlet.carry_out(effects, now)
        if must_store:
            self._push()  # watchers need not wait while the transaction is encoded
            self._outlet.carry_out(replica.take_effects(), now)
            deadline = replica.next_deadline
        if self._proposer.needs_disk or replica.state.is_awaited:
            self._proposer.needs_disk = replica.state.is_awaited = False
            self.store.hurry()
        self._answer(now)
        self._push()
        self._in_turn = False
        self._conditions.look()
        self.counters["turns"] += 1
        if self._turned is not None:
            self._turned.set()
            self._turned = None
        due = self._waiting.next_due
        self._due = deadline if due is None or deadline < due else due
        self._alarm.changed()

    def _take_inbox(self, now: Now) -> None:
        self._turn_changes = 0
        self._inputs_left = len(self._inbox)
        while self._inputs_left:
            if self._turn_changes >= TURN_CHANGES and not self._stopping:
                self._schedule_turn()
                return
            self._inputs_left -= 1
            handler, args = self._inbox.popleft()
            handler(now, *args)

    def after_turn(self, output: Callback) -> None:
        """Call `output` at the end of the running turn or, outside a turn, soon."""
        if self._in_turn:
            self._outputs[output] = None
        else:
            output.ask()

    def _push(self) -> None:
        while self._outputs:
            outputs, self._outputs = self._outputs, {}
            for output in outputs:
                output.call()

    def _ring(self) -> None:
        """Signal that a turn is due."""
        if self._alarm.late_ms > LATE_MS:
            self.counters["late_turns"] += 1
        self._schedule_turn()

    def _answer(self, now: Now) -> None:
        """Answer the writes that have reached their ack level or timed out."""
        if self._outlet.acknowledged:
            self._outlet.acknowledged = False
            self._waiting.look()
        if self._proposer.applied:
            made, self._proposer.applied = self._proposer.applied, []
            self._waiting.add(made, self._outlet.token)
        due = self._waiting.next_due
        if due is not None and due <= now.mono:
            self._waiting.expire(now.mono)

    def _post(self, handler: Callable[..., None], *args: Any) -> None:
        self._inbox.append((handler, args))
        if self._expected is None:
            self._schedule_turn()

    async def _next_turn(self) -> None:
        """Wait until the next turn is over."""
        if self._turned is None:
            self._turned = anyio.Event()
        await self._turned.wait()

    def _end(self) -> None:
        """Notify all remaining waiters that the driver has stopped."""
        self._ended = self._stopping = True
        inbox, self._inbox = self._inbox, deque()
        for _, args in inbox:
            if args and isinstance(args[0], (PendingWrite, PendingCall)):
                args[0].answer(Stopping())
        self._waiting.end()
        if self._turned is not None:
            self._turned.set()

    def report(self, kind: str, subject: str, text: str, *, resolved: bool = False) -> None:
        """Add to :attr:`reports` from outside the replica."""
        self.reports.take(Report(kind, subject, text, resolved), self._clock())

    # -- the store -------------------------------------------------------------------------------------------

    def _durable(self, token: int) -> None:
        self._waiting.stored(token)  # answer the writes now, without waiting for a turn
        if self._can_put_off_turn():
            self._inbox.append((self._persisted, (token,)))
        else:
            self._post(self._persisted, token)

    def _can_put_off_turn(self) -> bool:
        """Return whether the replica can learn of a commit in a turn that is due anyway.

        That halves the turns for a client that writes one value after another.
        """
        if self._waiting.changes or self._turned is not None:
            return False
        for link in self.replica.links.values():
            if link.acks.hurry is not None:
                return False
        return self._due <= self.turn_time.mono + self.replica.limits.ack_delay_ms

    def _persisted(self, now: Now, token: int) -> None:
        self.replica.persisted(token, now)
        if self._waiting.changes:  # a full turn may have taken a redundant write ahead of this news
            self._waiting.stored(token)

    def _store_failing(self, why: str | None) -> None:
        if why is None:
            for kind in ("store_failed", "store_hangs"):
                self.report(kind, "store", "the store works again", resolved=True)
            return
        kind = "store_hangs" if self.store.hangs else "store_failed"
        self.report(kind, "store", f"the store is failing, so no write is acknowledged as on disk: {why}")
        self._waiting.failing(why)
        self._schedule_turn()  # wakes the tasks that are waiting in room()
