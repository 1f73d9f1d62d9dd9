"""Applies commands from the tree to a device, and records what became of them.

A *level* is retried until the device answers, unless the command becomes too old or the device is operated in the
meantime. An *action* is recorded, and then tried once. ``decider`` says whose commands count. Failures are
recorded below the output's entry, apart from its readings.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Awaitable, Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import anyio

from kvagents.framework.driving.answers import DONE, SENT, compare, is_hopeless
from kvagents.framework.driving.decider import Decider, Order, Traits
from kvagents.framework.driving.fade import faded_points
from kvagents.framework.driving.insisting import Insisting
from kvagents.framework.driving.output_control import Control
from kvagents.framework.driving.output_policy import NOTHING, Apply, Command, Refuse
from kvagents.framework.driving.turns import answers_a_turn
from kvagents.framework.errors import Failed, shown
from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.declare import sources_of
from kvagents.framework.readings.feed import Feed as Feed
from kvagents.framework.supervision.connection import Lost
from kvagents.framework.tree.kv import WatchItem
from kvagents.framework.tree.reporter import COMMAND
from kvnode.client import ABSENT, Change, Uptodate
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import Severity
from kvnode.data.holds import HOLDS, SafetyHold
from kvnode.data.outcomes import Last, Outcome, Result, holder_of
from kvnode.data.wakeup import Wakeup

if TYPE_CHECKING:
    from kvagents.framework.link import Link

log = logging.getLogger(__name__)

LAST_ACT_S: Final = 3.0
"""The time limit for applying the fail-safe value at shutdown."""
ANSWER_S: Final = 3.0
"""The usual wait for a device that reports its new state in a message of its own."""


async def drive(
    link: Link,
    output: Output,
    apply: Callable[[Any], Awaitable[Any]],
    *,
    read: Callable[[], Awaitable[Any]] | None = None,
    answer_s: float = 0.0,
    resume: bool = False,
    cooldown_s: float = 0.0,
    forgets: bool = False,
) -> None:
    """Apply commands from the tree to a device, until cancelled.

    `apply` sets the device and returns its raw read-back, or None if there is none. It raises :class:`Failed` if it
    cannot. If the agent shuts down, the device is set to the fail-safe value.

    `read` returns the device's raw state at the start, or None. Without it, and without a :class:`Feed`, the state is
    unknown until the first command. `answer_s` is for devices that answer through their feed: the outcome waits that
    long for a reading. `resume` is for devices that forget their outputs: when the binding restarts, the value in force
    is applied again. `cooldown_s` is a pause after each attempt; of the commands that arrive during it, only the last
    is applied. `forgets` is for outputs that nobody operates by hand, and that lose their value with the agent: at the
    start, a rule's wish or a hand hold is set again.
    """
    is_new = link.outputs.is_new(output)
    control = await link.control(output)
    is_read = link.outputs.is_read(output.path)
    traits = Traits(output.rules, output.turn is not None, forgets or resume, is_read)
    driver = _Driver(link, output, apply, (control, traits), answer_s)
    if not is_read and output.path == link.path:
        link.up()  # no reading will say that the binding works
    if not is_read and not link.reporter.points.has_planned(link.path):
        for state, source in sources_of(link.reporter.book.subsystem, [output]).items():
            link.reporter.discover(state, source)
    with link.outputs.listening(output.path, driver):
        await driver.find_state(read, is_new=is_new)
        await driver.run(cooldown_s, resume=resume)


class _Awaited(NamedTuple):
    """A command whose outcome waits for a reading. `found` is the last one since it was sent."""

    command: Command
    until: float
    found: Any = NOTHING


class _Driver:
    """The driver of one output. It wakes on a notification or at its control's deadline."""

    def __init__(
        self,
        link: Link,
        output: Output,
        apply: Callable[[Any], Awaitable[Any]],
        parts: tuple[Control, Traits],
        answer_s: float,
    ) -> None:
        control, traits = parts
        now = SYSTEM.steady()
        self._link = link
        self._output = output
        self._apply = apply
        self._control = control
        self._turns = None if output.turn is None else link.turns_of_device(output.turn)
        self._heard: Change | None = None
        self._read_back: Any = NOTHING
        self._has_recorded_lease = False
        self._answer_s = answer_s
        self._awaited: _Awaited | None = None
        self._overtaken: Command | None = None
        self._unfulfilled: Command | None = None
        """The last command, if it is a level that has failed. The device may yet get there."""
        self._errors = output.path / (COMMAND,)
        self._wake: Final = Wakeup()
        self._decider = Decider(
            traits,
            (control, *link.outputs.memory(output, now)),
            answer=self._answer,
            last=partial(link.outputs.last, output.src),
            guard=self._hold_against_fade,
            wall=link.wall,
            now=now,
        )
        self._ends: list[Callable[[], None]] = []
        self._is_listening = self._is_defied = False

    def _hold_against_fade(self, author: str) -> str | None:
        """A fade obeys the holds on its light."""
        sources = filter(None, map(self._link.reporter.points.sources.get, faded_points(self._output.state)))
        reasons = (self._link.outputs.hold_against(source.set, author) for source in sources if source.set)
        return next(filter(None, reasons), None)

    async def find_state(self, read: Callable[[], Awaitable[Any]] | None, *, is_new: bool) -> None:
        """Replace the state that an earlier run left in the tree. The device may have lost power since."""
        state = self._output.state
        try:
            raw = None if read is None or state is None else await read()
            found = self._link.outputs.reading(self._output.path) if raw is None else self._to_tree(raw)
        except Lost:
            raise
        except Failed as error:
            log.debug("cannot read its state: %s", error, extra={"path": str(self._output.path)})
            found = NOTHING
        if found is not NOTHING:
            self._read_back = found
            self._decider.reported(found, 0.0, SYSTEM.steady())
            self._tell_read_back()
        elif state is not None and (is_new or read is not None):
            self._link.tell(state, ABSENT, config=self._output.path)

    def _to_tree(self, raw: Any) -> Any:
        return self._output.converter.to_tree(raw)

    def reported(self, value: Any, delta: float) -> bool:
        """Handle a reading. It may be the first news of the state, the answer to a command, or a person's choice."""
        deadline = self._decider.deadline()
        is_news = self._decider.reported(value, delta, SYSTEM.steady())
        if is_news or deadline != self._decider.deadline():
            self._wake.set()
        if self._read_back is NOTHING:
            self._read_back = value
            self._tell_read_back()
        if self._awaited is not None:
            self._awaited = self._awaited._replace(found=value)
            if value == self._awaited.command.value:
                self._end_waiting()
        elif (late := self._unfulfilled) is not None and value == late.value:
            if late is self._control.command:
                self._give_up(late)
            self._conclude(late, DONE)
        return is_news and self._save()

    def operated(self) -> None:
        """Handle the news that someone has operated the device."""
        self._decider.operated(SYSTEM.steady())
        self._save()
        self._wake.set()

    def _save(self, now: float | None = None) -> bool:
        """Until the holds are known, the record must go on naming the one that was in force."""
        return self._is_listening and self._link.outputs.decide(self._output.src, self._decider.decision(now))

    def overtaken(self) -> None:
        """Do not repeat the present command, because that would undo what has happened at the device."""
        self._overtaken = command = self._control.command
        if command is not None and self._control.has_failed:
            self._give_up(command)

    async def run(self, cooldown_s: float, *, resume: bool) -> None:
        self._control.listen(resume=resume)
        link, output = self._link, self._output
        self._ends += [
            link.on_connection(self._on_connection),
            link.on_lag(self._on_lag),
            link.on_rights(self._on_rights),
        ]
        if self._turns is not None:
            self._ends.append(self._turns.on_end(self._make_safe))
        follow_holds = partial(link.subscribe, HOLDS, config=output.path, below=True)
        self._ends.append(link.outputs.holds.listen(output.src, self._on_hold, follow_holds))
        try:
            while True:
                await self._next(cooldown_s)
        except anyio.get_cancelled_exc_class():
            if await link.is_at_its_end():
                await self._fail_safe_on_exit()
                if self._save(SYSTEM.steady()):
                    link.leave(*link.outputs.record(output.src))
            raise
        finally:
            for call in self._ends:
                call()

    def _on_hold(self, hold: SafetyHold | None) -> None:
        """Commands are heard only once the safety holds are known."""
        self._decider.impose(hold, SYSTEM.steady())
        if not self._is_listening:
            self._is_listening = True
            self._ends.append(self._link.subscribe(self._output.src, self._hear, config=self._output.path))
        self._wake.set()

    def _on_connection(self, is_up: bool) -> None:
        self._control.connection(is_up)
        self._wake.set()

    def _on_lag(self, lags: bool) -> None:
        self._control.lag(lags)
        self._wake.set()

    def _on_rights(self) -> None:
        """Retry a refused read-back, because the next command may be days away."""
        if self._link.is_refused(self._output.path):
            self._tell_read_back()

    def _tell_read_back(self) -> None:
        if self._output.state is not None and self._read_back is not NOTHING:
            self._link.tell(self._output.state, self._read_back, config=self._output.path)

    def _make_safe(self) -> None:
        self._control.make_safe(SYSTEM.steady())
        self._wake.set()

    def _hear(self, item: WatchItem) -> None:
        if self._turns is None:
            self._hear_command(item)
        elif isinstance(item, Uptodate):
            self._decider.started(SYSTEM.steady())
            self._wake.set()
        elif isinstance(item, Change) and item.path == self._output.src:
            if item.deleted:  # a release needs no turn: falling back is always allowed
                self._make_safe()
            elif self._turns.obeys(item.author):
                self._heard = item
                self._control.obey(item.value, SYSTEM.steady(), Command(item.value, item.time, dot=str(item.dot)))
                self._decider.defer()
                self._wake.set()
            elif not answers_a_turn(item.author) and item.lease is None:
                why = f"the output obeys only a controller that answers the turns at {self._output.turn}"
                self._link.outputs.answer(item.path, Last(str(item.dot), Result(Outcome.OVERRULED, why)))

    def _hear_command(self, item: WatchItem) -> None:
        """Handle a new, expired or deleted command.

        Deleting a command without a lease has no effect. A command that is superseded before it runs is skipped.
        """
        now = SYSTEM.steady()
        if isinstance(item, Uptodate):
            self._decider.found_all(now)
        elif isinstance(item, Change) and item.path == self._output.src:
            if not item.deleted:
                self._heard = item
            if self._heard is None or (item.deleted and self._heard.lease is None):
                return
            over = item.deleted or item.expired
            command, lease = Command(self._heard.value, self._heard.time, over, str(self._heard.dot)), self._heard.lease
            self._decider.hear(Order(command, self._heard.author, None if lease is None else lease.ttl_ms / 1000), now)
        self._wake.set()

    async def _next(self, cooldown_s: float) -> None:
        """Perform the next action, or wait for one."""
        self._wake.clear()
        if self._awaited is not None and SYSTEM.steady() >= self._awaited.until:
            self._end_waiting()
        now = SYSTEM.steady()
        self._decider.advance(now)
        insisting, must_insist = self._decider.insisting, self._decider.is_insisting(now)
        self._report_defiance(insisting)
        what = self._control.next(now) if insisting is None else None
        if isinstance(what, Refuse):
            self._refuse(what)
        elif what is not None:
            await self._carry_out(what)
            self._save()
            if cooldown_s:
                await anyio.sleep(cooldown_s)
        elif insisting is not None and must_insist:
            await self._insist(insisting)
        else:
            self._save()
            deadline = min(self._decider.deadline(), math.inf if self._awaited is None else self._awaited.until)
            await (self._wake.wait() if deadline == math.inf else SYSTEM.wait(self._wake, deadline - SYSTEM.steady()))

    async def _insist(self, insisting: Insisting) -> None:
        self._save()
        try:
            await self._set(Apply(insisting.hold.value), None)
        except Lost:
            raise
        except Failed as error:
            log.warning("not set to the value of its safety hold: %s", error, extra={"path": str(self._output.path)})
            insisting.wrote(SYSTEM.steady(), has_worked=False)
        else:
            insisting.wrote(SYSTEM.steady(), has_worked=True)

    def _report_defiance(self, insisting: Insisting | None) -> None:
        was_defied, self._is_defied = self._is_defied, insisting is not None and insisting.is_defied
        if insisting is not None and self._is_defied and not was_defied:
            hold = insisting.hold
            message = f"{self._output.src}: the device does not take {shown(hold.value)}, as {hold.holder} demands"
            self._link.failed(self._errors, "safety", message)
        elif was_defied and not self._is_defied:
            self._link.works(self._errors)

    def _refuse(self, what: Refuse) -> None:
        """Report a command that is too old. One that was tried before keeps its failure, which says more."""
        last = self._link.outputs.last(self._output.src)
        message = f"{self._output.src}: {what.message}"
        is_known = last is not None and what.command is not None and last.dot == what.command.dot
        if last is not None and is_known and last.result.outcome is Outcome.FAILED:
            self._link.failed(self._errors, "stale_command", f"{message} ({last.result.message})")
        else:
            self._link.failed(self._errors, "stale_command", message, Severity.WARNING)
            self._answer(what.command, Result(Outcome.EXPIRED, what.message))

    async def _carry_out(self, what: Apply) -> None:
        command, had_failed = self._control.command, self._control.has_failed
        if command is not None:
            self._awaited = _Awaited(command, math.inf) if self._answer_s else None
            self._unfulfilled = None
            if self._output.rules.is_action:
                self._record(command)  # first, because a device that restarts may take the binding with it
                self._control.stands(what, SYSTEM.steady())
        try:
            if command is not None and self._output.rules.is_action:
                await self._store_record()
            result = await self._set(what, command)
        except Failed as error:
            self._awaited = None
            self._failed(what, command, error)
            if isinstance(error, Lost):
                raise  # reported as an error of the connection
            return
        self._control.stands(what, SYSTEM.steady())
        if command is None:
            if result.outcome is Outcome.FAILED or had_failed or not what.is_fail_safe:
                self._conclude(None, result)
            return
        self._record(command)
        if self._awaited is not None and result is SENT and not self._output.rules.is_action:
            self._awaited = self._awaited._replace(until=SYSTEM.steady() + self._answer_s)
        elif not self._answer_s or self._awaited is not None:  # or else the feed has answered already
            self._awaited = None
            self._conclude(command, result)

    async def _store_record(self) -> None:
        if not await self._link.outputs.store(self._output.src):
            raise Failed("unavailable", "the action was not sent, because no node could record it")

    def _failed(self, what: Apply, command: Command | None, error: Failed) -> None:
        self._control.failed(what, SYSTEM.steady())
        self._answer(command, Result(Outcome.FAILED, error.message))
        if not isinstance(error, Lost):
            self._link.failed(self._errors, error.code, error.message, error.severity)
        is_current = command is not None and command is self._control.command
        if command is not None and is_current and (is_hopeless(error) or command is self._overtaken):
            self._give_up(command)

    def _give_up(self, command: Command) -> None:
        self._control.give_up(SYSTEM.steady())
        self._record(command)
        self._wake.set()

    def _end_waiting(self) -> None:
        """Judge the command by the last reading since it was sent. Many devices report only changes."""
        assert self._awaited is not None
        (command, _, found), self._awaited = self._awaited, None
        if found is not NOTHING:
            self._conclude(command, compare(command.value, found))
        elif self._link.outputs.reading(self._output.path) == command.value:
            self._conclude(command, DONE)
        else:
            self._conclude(command, Result(Outcome.SENT, "the device has not reported its new state"))

    def _conclude(self, command: Command | None, result: Result) -> None:
        self._answer(command, result)
        if result.outcome is Outcome.FAILED:
            self._link.failed(self._errors, "read_back", f"{self._output.src}: {result.message}")
        else:
            self._link.works(self._errors)

    def _answer(self, command: Command | None, result: Result) -> None:
        if command is not None:
            has_failed = result.outcome is Outcome.FAILED and not self._output.rules.is_action
            self._unfulfilled = command if has_failed else None
            heard, last = self._heard, self._link.outputs.last(self._output.src)
            if command.dot and heard is not None and last is not None and command.dot != last.dot == str(heard.dot):
                return  # a newer command has its outcome already, and would be pending for ever without it
            holder = None if heard is None else holder_of(heard)
            self._link.outputs.answer(self._output.src, Last(command.dot, result, holder))

    def _record(self, command: Command) -> None:
        """Record an executed command, so that a restart does not execute it again.

        With ``restore`` or ``repeat`` that would do no harm, so renewals of a lease are skipped to spare the disk. A
        turn is void after a restart anyway.
        """
        rules, is_leased = self._output.rules, self._control.is_leased
        is_repeatable = rules.restore or rules.repeat_s is not None
        if self._turns is None and not (is_repeatable and is_leased and self._has_recorded_lease):
            self._link.carried_out(self._output.src, command.written, command.dot)
        self._has_recorded_lease = is_leased

    async def _set(self, what: Apply, command: Command | None) -> Result:
        """Set the device. Raises :class:`Failed`, also if it does not take its fail-safe value."""
        raw = self._output.converter.to_device(what.value)
        self._decider.writing(what, command, SYSTEM.steady())
        try:
            answer = await self._apply(raw)
        except Failed:
            self._decider.failed(SYSTEM.steady())
            raise
        if what.is_fail_safe:
            log.warning("set to its fail-safe value", extra={"path": str(self._output.path)})
        if self._output.rules.is_action:
            answer = None
        # A round trip through the converter may not yield exactly the same float.
        self._read_back = what.value if answer in (None, raw) else self._to_tree(answer)
        self._decider.wrote(what, None if answer is None else self._read_back)
        self._save()
        self._tell_read_back()
        result = SENT if answer is None else compare(what.value, self._read_back)
        if what.is_fail_safe and result not in (DONE, SENT):
            raise Failed("read_back", f"{self._output.src}: {result.message}")
        return result

    async def _fail_safe_on_exit(self) -> None:
        """Make the output safe, unless a safety hold says what is safe."""
        what = self._control.lost() if self._decider.insisting is None else None
        if what is None:
            return
        with anyio.move_on_after(LAST_ACT_S, shield=True):
            try:
                self._decider.writing(what, None, SYSTEM.steady())
                await self._apply(self._output.converter.to_device(what.value))
                self._decider.wrote(what, what.value)
                if self._output.state is not None:
                    self._link.leave(self._output.state, what.value)
            except Failed as error:
                log.warning("not set to its fail-safe value: %s", error, extra={"path": str(self._output.path)})
