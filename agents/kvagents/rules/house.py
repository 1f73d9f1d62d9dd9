"""Connects one agent's rules to the tree: follows their inputs and writes their outputs."""

from __future__ import annotations

import logging
import math
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final

import anyio
import anyio.lowlevel
from anyio.abc import TaskGroup

from kvagents.framework import AWAY, Failed, Inputs, Known, Link, Question, WatchItem, as_path, values_below
from kvagents.rules.engine import Act, Engine
from kvagents.rules.facts import MISSING, Fact
from kvagents.rules.language import AUTHOR, Aggregate, Rule
from kvagents.rules.safety import Safety
from kvagents.rules.state import STATES, State
from kvnode.client import ABSENT, Change, EventItem, KvError, Uptodate
from kvnode.core.path import Element, Path
from kvnode.data.clock import SYSTEM, loop_time, until_next
from kvnode.data.holds import HOLDS
from kvnode.data.outcomes import COMMANDS
from kvnode.data.sources import Quality
from kvnode.data.wakeup import Wakeup

log = logging.getLogger(__name__)

CHECK_S: Final = 5.0
"""How often inputs are checked for staleness, and the clock for steps."""
STARTUP_S: Final = 5.0
"""The longest wait for all rules to load at startup, so that none acts before one of a higher rank is known."""
RETRY_S: Final = 1.0
WRITES_AT_ONCE: Final = 32
"""Rules that react to the same change write concurrently, so that they share one sync of the disk."""
EVENT_AGE_S: Final = 600.0
"""An event is dropped if no node was reachable for this long."""
COMMAND_AGE_S: Final = 60.0
"""So is a command of a rule with ``when`` or ``at``, which would otherwise be written with a new time."""
FORGET_S: Final = 2.0
"""A rule's state is deleted this long after its entry."""
MAX_MEMBERS: Final = 1000
"""The most values that one pattern may match."""


@dataclass(eq=False)
class _Member:
    """A running rule with its link and its pending output."""

    rule: Rule
    link: Link
    inputs: Inputs
    check_at: datetime | None = None
    """When time alone may next change an input. None if something has happened since the last check."""
    is_checking: bool = False
    writes: dict[Path, Any] = field(default_factory=dict)
    """Pending writes."""
    events: list[tuple[float, Path, Any]] = field(default_factory=list)
    trouble: tuple[str, str] | None = ("new", "")
    refusal: tuple[str, str] | None = None
    """Why the node refused its last commands or events."""
    wrote_at: float = 0.0
    authors: dict[Path, tuple[str, float]] = field(default_factory=dict)
    """The author of each pending command, and when it was given."""
    holds: dict[Path, Any] = field(default_factory=dict)
    """Pending writes below ``@.holds``."""


def state_of(rule: Path) -> Path:
    """Return the path of a rule's persistent state."""
    return STATES / rule[2:]


class House:
    """Runs all rules of an agent on one shared engine."""

    def __init__(self) -> None:
        self._engine: Final = Engine()
        self._safety: Final = Safety(self._engine)
        self._reports: anyio.Event | None = None
        """Set once the records of devices and the safety holds are known."""
        self._subscriptions: Final = AsyncExitStack()
        self._stepped = SYSTEM.stepped()
        self._members: Final[dict[Path, _Member]] = {}
        self._heard: Final[dict[Path, object]] = {}
        self._events: Final[dict[Path, EventItem]] = {}
        """The last change and the last event at each path, because several rules report the same one."""
        self._last_writer: Final[dict[Path, Path]] = {}
        self._is_node_away = False
        self._starting = self._forgetting = 0
        self._wake: Final = Wakeup()
        self._to_write: Final = Wakeup()
        self._session = 0
        self._tasks: TaskGroup | None = None

    # -- one rule ----------------------------------------------------------------------------------------------

    async def run(self, rule: Rule, link: Link) -> None:
        """Run a rule until cancelled."""
        self._session = self._session or int(link.random() * 2**53) + 1
        self._starting += 1
        is_starting = True
        state_path = state_of(rule.path)
        paths = {path for path in (*rule.inputs.values(), rule.when) if isinstance(path, Path)}
        paths |= {place for write in rule.writes for place in (write.path, write.command)}
        try:
            async with AsyncExitStack() as stack:
                reports = self._follow_reports(link)
                names = {str(path): path for path in (*paths, state_path)}
                inputs = await stack.enter_async_context(link.inputs(names))
                if rule.when is not None:
                    stack.callback(self._listen(rule.when, inputs, link))
                for one in rule.inputs.values():
                    if isinstance(one, Aggregate):
                        await self._follow_pattern(one, inputs, link, stack)
                await reports.wait()
                self._take(inputs, inputs.now(), link)
                stored = State.from_value(inputs.now()[str(state_path)].value)
                self._members[rule.path] = _Member(rule, link, inputs)
                self._engine.add(rule, stored, self._now(link))
                stack.push_async_callback(self._leave, rule, link)
                self._starting -= 1
                is_starting = False
                self._wake.set()
                with link.answering(f"explain {rule.name}", partial(self._explain, rule.path, link), public=True):
                    await self._follow(rule, inputs, link, str(state_path))
        finally:
            self._starting -= is_starting
            self._wake.set()

    def _follow_reports(self, link: Link) -> anyio.Event:
        """Follow ``@.commands`` and ``@.holds``, once for all rules."""
        if self._reports is not None:
            return self._reports
        known, waiting = anyio.Event(), {COMMANDS, HOLDS}

        def hear(top: Path, item: WatchItem) -> None:
            if isinstance(item, Change) and top == HOLDS:
                self._safety.take(item.path, item.value)
                self._wake.set()
            elif isinstance(item, Change) and self._engine.hear_record(item.path, item.value):
                self._wake.set()
            elif isinstance(item, Uptodate):
                waiting.discard(top)
                if not waiting:
                    known.set()

        self._reports = known
        for top in (COMMANDS, HOLDS):
            self._subscriptions.callback(link.subscribe(top, partial(hear, top), below=True))
        return known

    def _now(self, link: Link) -> datetime:
        """Return the time, after passing any step of the clock on to the engine."""
        step_s, now = SYSTEM.stepped() - self._stepped, link.wall()
        if step_s:
            self._stepped += step_s
            self._engine.shift(timedelta(seconds=step_s), now)
            self._wake.set()
        return now

    async def _leave(self, rule: Rule, link: Link) -> None:
        """Undo what a run has begun when its rule is edited or deleted, or the agent stops. Safety holds stay."""
        now = self._now(link)
        if rule.alone:
            self._engine.give_up(rule.path, now)
        state = self._engine.state(rule.path)
        acts = self._engine.remove(rule.path, now)
        member = self._members.pop(rule.path)
        member.writes = self._take_writes(member)
        for act in acts:
            member.writes |= act.writes
        if acts:
            member.writes[state_of(rule.path)] = self._value_of(rule, state.value())
        if await link.is_at_its_end():
            for path, value in member.writes.items():
                link.leave(path, value)
            return
        for path, value in member.writes.items():
            link.tell(path, value)
        if self._tasks is not None:
            self._tasks.start_soon(self._forget, rule.path[:3], link)

    async def _follow(self, rule: Rule, inputs: Inputs, link: Link, state: str) -> None:
        member, now = self._members[rule.path], inputs.now()
        while True:
            await inputs.changed()
            before, now = now, inputs.now()
            is_check, member.is_checking, member.check_at = member.is_checking, False, None
            news = {name: one for name, one in now.items() if is_check or not _is_same(one, before.get(name))}
            self._take(inputs, news, link)
            found = now[state].value
            if (
                now[state].change != before[state].change
                and isinstance(found, dict)
                and found.get("by") != self._session
            ):
                self._adopt(rule, found, link)
            if not member.writes and loop_time() > member.wrote_at + CHECK_S:  # its own echo has arrived
                self._engine.repair(rule.path, self._now(link))
                member.check_at = inputs.next_change() if is_check else None
            if self._engine.is_dirty(rule.path) or self._engine.is_contested:
                self._wake.set()

    async def _check_often(self) -> None:
        """Judge the inputs again of each rule that has been busy, or whose inputs may have aged."""
        stepped = SYSTEM.stepped()
        while True:
            await anyio.sleep(until_next(CHECK_S))
            before, stepped = stepped, SYSTEM.stepped()
            for member in self._members.values():
                if member.check_at is None or stepped != before or member.link.wall() >= member.check_at:
                    member.is_checking = True
                    member.inputs.wake()
            self._wake.set()

    def _adopt(self, rule: Rule, value: Mapping[str, Any], link: Link) -> None:
        """Continue from the state that another instance wrote during a partition."""
        state = State.from_value(value)
        if state is not None and self._members[rule.path].rule is rule:
            log.info("continuing from the state of another instance", extra={"rule": rule.name})
            self._engine.add(rule, state, self._now(link))

    async def _explain(self, path: Path, link: Link, question: Question) -> AsyncIterator[Any]:
        if not await question.permitted([state_of(path)]):
            raise Failed("denied", f"you may not read {state_of(path)}")
        yield self._engine.explain(path, self._now(link))

    async def _forget(self, agent: tuple[Element, ...], link: Link) -> None:
        """Release the outputs and states of deleted rules, after a delay in which an edited rule restarts."""
        self._forgetting += 1
        await anyio.sleep(FORGET_S)
        self._forgetting -= 1
        if self._forgetting:  # one edit can restart all rules; the last call covers them all
            return
        try:
            entries = {path[2:] for path in await values_below(link.kv, Path(agent))}
            states = await values_below(link.kv, STATES / agent[2:])
        except KvError as error:
            log.debug("cannot check for deleted rules: %s", error)
            return
        for path, value in states.items():
            if path[2:] not in entries:
                for gone in (*self._safety.left_by([AUTHOR + ".".join(map(str, path[2:]))]), path):
                    link.tell(gone, ABSENT)
                if (state := State.from_value(value)) is not None:
                    self._engine.forget(state, self._now(link))
                    self._wake.set()

    # -- inputs ------------------------------------------------------------------------------------------------

    def _take(self, inputs: Inputs, known: Mapping[str, Known], link: Link) -> None:
        """Pass the current inputs and their freshness to the engine."""
        for name, one in known.items():
            if one.change is not None:
                self._hear(inputs, one.change, one, link)
            elif self._heard.pop(as_path(name), None) is not None:
                self._engine.hear(as_path(name), MISSING, self._now(link))

    def _hear(self, inputs: Inputs, change: Change, known: Known, link: Link) -> None:
        is_new = self._heard.get(change.path) != change.dot
        self._heard[change.path] = change.dot
        point = inputs.point(str(change.path))
        is_event = is_new and point.is_event and known.change is not None
        is_alive = is_event and not self._starting and known.freshness is not Quality.STALE  # a press is a sign of life
        trouble = "" if known.is_fresh or is_alive else str(known.freshness)
        fact = Fact(known.value, change.time, change.author, trouble, known.reason, str(change.dot))
        self._engine.hear(change.path, fact, self._now(link), is_event=is_event, is_quiet=point.is_release(known.value))

    def _listen(self, path: Path, inputs: Inputs, link: Link) -> Callable[[], None]:
        """Subscribe to every change and event at `path`, since polling `inputs` would merge quick changes."""

        def hear(item: WatchItem) -> None:
            if isinstance(item, Change) and not item.deleted:
                self._hear(inputs, item, inputs.now()[str(path)], link)
            elif isinstance(item, EventItem) and self._events.get(path) != item:
                self._events[path] = item
                if not inputs.point(str(path)).repeats_a_write(item.author):
                    self._engine.hear_event(path, item.value, self._now(link), item.author)
            self._wake.set()

        return link.subscribe(path, hear)

    async def _follow_pattern(self, aggregate: Aggregate, inputs: Inputs, link: Link, stack: AsyncExitStack) -> None:
        """Add all present and future values that match the aggregate's pattern to `inputs`, until `stack` ends."""
        complete = anyio.Event()
        members: set[Path] = set()

        def hear(item: WatchItem) -> None:
            if isinstance(item, Change) and aggregate.pattern.matches(item.path) and item.path not in members:
                members.add(item.path)
                if len(members) <= MAX_MEMBERS:
                    inputs.add(str(item.path), item.path)
            elif not isinstance(item, Change):
                complete.set()

        stack.callback(link.subscribe(aggregate.pattern.prefix, hear, below=True))
        await complete.wait()
        if len(members) > MAX_MEMBERS:
            raise Failed("too_many", f"{aggregate} matches {len(members)} values, the limit is {MAX_MEMBERS}")

    # -- all rules ---------------------------------------------------------------------------------------------

    async def work(self) -> None:
        """Step the engine whenever an input changes or a timer expires, until cancelled."""
        async with self._subscriptions, anyio.create_task_group() as self._tasks:
            self._tasks.start_soon(self._write_all)
            self._tasks.start_soon(self._check_often)
            with anyio.move_on_after(STARTUP_S):
                while self._starting or not self._members:
                    self._wake.clear()
                    await self._wake.wait()
            for member in list(self._members.values())[:1]:
                self._tasks.start_soon(self._forget, member.rule.path[:3], member.link)
            while True:
                self._wake.clear()
                wait_s = self._step()
                if wait_s == 0:
                    await anyio.lowlevel.checkpoint()  # this step's writes leave before the next one
                await self._wake.wait(math.inf if wait_s is None or wait_s > CHECK_S else wait_s)

    def _step(self) -> float | None:
        """Step the engine, and return the seconds until the next step is due."""
        if not self._members:
            return None
        link = next(iter(self._members.values())).link
        now = self._now(link)
        for act in self._engine.step(now):
            self._queue(act)
        for path in self._engine.changed():
            member = self._members[path]
            member.writes[state_of(path)] = self._value_of(member.rule, self._engine.saved(path))
            self._to_write.set()
        for path, trouble in self._engine.troubles().items():
            member = self._members[path]
            if holds := self._safety.writes(member.rule):
                member.holds |= holds
                self._to_write.set()
            unheld = self._safety.trouble(member.rule) if member.rule.is_safety else None
            self._report(member, member.refusal or unheld or trouble)
        due = self._engine.due(now)
        return None if due is None else max((due - now).total_seconds(), 0.0)

    def _value_of(self, rule: Rule, state: Mapping[str, Any]) -> dict[str, Any]:
        sets = list(dict.fromkeys(write.command for write in rule.writes))
        return {**state, "by": self._session, "sets": sets}

    def _queue(self, act: Act) -> None:
        member = self._members[act.rule.path]
        self._last_writer.update(dict.fromkeys(act.writes, act.rule.path))
        member.writes |= act.writes
        member.authors |= {path: (author, loop_time()) for path, author in act.authors.items()}
        member.events += [(loop_time(), path, value) for path, value in act.events]
        self._to_write.set()

    @staticmethod
    def _report(member: _Member, trouble: tuple[str, str] | None) -> None:
        if trouble == member.trouble:
            return
        member.trouble = trouble
        if trouble is None:
            member.link.works(member.rule.path)
        elif trouble[0] == "input":
            member.link.lacks(member.rule.path, *trouble)
        elif trouble[0] != "undecided":
            member.link.failed(member.rule.path, *trouble)

    # -- writing -----------------------------------------------------------------------------------------------

    async def _write_all(self) -> None:
        """Send pending writes in one batch per rule, and retry while no node is reachable."""
        while True:
            self._to_write.clear()
            waiting = [member for member in self._members.values() if member.writes or member.events or member.holds]
            for start in range(0, len(waiting), WRITES_AT_ONCE):
                await self._write_together(waiting[start : start + WRITES_AT_ONCE])
            must_retry, self._is_node_away = self._is_node_away, False
            await (anyio.sleep(RETRY_S) if must_retry else self._to_write.wait())

    async def _write_together(self, members: list[_Member]) -> None:
        if len(members) == 1:
            await self._write(members[0], self._take_writes(members[0]))
            return
        async with anyio.create_task_group() as tasks:
            for member in members:
                tasks.start_soon(self._write, member, self._take_writes(member))

    def _take_writes(self, member: _Member) -> dict[Path, Any]:
        """Remove and return a rule's pending writes, except commands that another rule has superseded."""
        writes, member.writes, rule = member.writes, {}, member.rule.path
        return {path: value for path, value in writes.items() if self._last_writer.get(path, rule) == rule}

    async def _write(self, member: _Member, writes: dict[Path, Any]) -> None:
        if member.events or member.holds or writes.keys() - {state_of(member.rule.path)}:
            member.refusal = None
        member.wrote_at, member.check_at = loop_time(), None
        holds, member.holds = member.holds, {}
        if holds and not await self._write_batch(member, holds, member.rule.author):  # apart: it takes another right
            member.holds = holds | member.holds
        events, member.events = member.events, []
        for author, batch in _batches(member, writes).items():
            if self._is_node_away or not await self._write_batch(member, batch, author):
                member.writes = {**batch, **member.writes}
        if self._is_node_away:
            member.events = events + member.events
            return
        for number, (time, path, value) in enumerate(events):
            if loop_time() - time > EVENT_AGE_S:
                continue
            try:
                await member.link.kv.send(path, value, author=member.rule.author)
            except AWAY as error:
                log.debug("cannot send an event yet: %s", error)
                member.events = events[number:] + member.events
                self._is_node_away = True
                return
            except KvError as error:
                self._refused(member, error.code, f"the node refuses the event at {path}: {error}")
            else:  # a node does not return an event to its sender
                self._engine.hear_event(path, value, self._now(member.link), member.rule.author)
                self._wake.set()

    async def _write_batch(self, member: _Member, batch: dict[Path, Any], author: str) -> bool:
        """Return False if no node is reachable."""
        try:
            if await member.link.write(batch, author=author) is None:
                self._is_node_away = True
                return False
        except Failed as error:
            self._refused(member, error.code, error.message)
        return True

    def _refused(self, member: _Member, code: str, message: str) -> None:
        member.refusal = (code, message)
        self._report(member, member.refusal)


def _is_same(known: Known, before: Known | None) -> bool:
    if before is None or known.change is not before.change or known.source is not before.source:
        return False
    return (known.freshness, known.reason) == (before.freshness, before.reason)


def _batches(member: _Member, writes: dict[Path, Any]) -> dict[str, dict[Path, Any]]:
    """Group writes by their author, and leave out late commands that start something. The state comes last."""
    rule, now = member.rule, loop_time()
    batches: dict[str, dict[Path, Any]] = {}
    state = state_of(rule.path)
    for path, value in writes.items():
        author, given_at = member.authors.get(path, (rule.author, now))
        is_late = not (rule.is_state or rule.computes) and author == rule.author and now - given_at > COMMAND_AGE_S
        if path != state and not (is_late and value):
            batches.setdefault(author, {})[path] = value
    if state in writes:
        batches.setdefault(next(reversed(batches), rule.author), {})[state] = writes[state]
    return batches
