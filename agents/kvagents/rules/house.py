"""Connects one agent's rules to the tree: follows their inputs and writes their outputs."""

from __future__ import annotations

import logging
import math
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Hashable, Mapping
from contextlib import AsyncExitStack
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final, NamedTuple

import anyio
import anyio.lowlevel
from anyio.abc import TaskGroup

from kvagents.framework import Failed, Inputs, Known, Link, Question, WatchItem, as_path, values_below
from kvagents.rules.engine import Engine
from kvagents.rules.facts import MISSING, Explained, Fact, Undecided, Unknown
from kvagents.rules.outbox import Outbox, Pending
from kvagents.rules.rule import AUTHOR, MAX_MEMBERS, Aggregate, Rule
from kvagents.rules.running import Trouble
from kvagents.rules.safety import Safety
from kvagents.rules.state import STATES, State, state_of
from kvagents.rules.steps import Act
from kvnode.client import ABSENT, Change, EventItem, KvError, Uptodate
from kvnode.core.path import Element, Path
from kvnode.data.clock import SYSTEM, loop_time, until_next
from kvnode.data.holds import HOLDS
from kvnode.data.hosts import echoed_tick
from kvnode.data.outcomes import COMMANDS
from kvnode.data.points import Point
from kvnode.data.sources import Quality
from kvnode.data.system.wakeup import Wakeup

log = logging.getLogger(__name__)

CHECK_S: Final = 5.0
"""How often inputs are checked for staleness, and the clock for steps."""
STARTUP_S: Final = 5.0
"""The longest wait for all rules to load at startup, so that none acts before one of a higher rank is known."""
FORGET_S: Final = 2.0
"""A rule's state is deleted this long after its entry."""
MOST_EVENTS: Final = 2000
"""The number of events whose IDs are kept, which covers all that a takeover replays."""
_NOT_REPORTED: Final = Trouble("new", "")


@dataclass(eq=False)
class _Member:
    """A running rule with its link."""

    rule: Rule
    link: Link
    inputs: Inputs
    pending: Pending
    known: Mapping[str, Known]
    """The inputs as the engine has them."""
    state_name: str
    """The name of the rule's stored state among the inputs."""
    check_at: datetime | None = None
    """When time alone may next change an input. None if something has happened since the last check."""
    is_checking: bool = False
    reported: Trouble | None = _NOT_REPORTED
    seen: dict[Path, Any] = field(default_factory=dict)
    """The values of ``when`` that its stored state has, for the next lead."""


class _Occurrence(NamedTuple):
    path: Path
    value: Any
    author: str
    number: int
    """The number of the event, or the tick of the write."""
    age_s: float = 0.0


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
        self._events: Final[OrderedDict[tuple[int, int], None]] = OrderedDict()
        """The last change at each path, and the IDs of recent events, because several rules report the same one."""
        self._outbox: Final = Outbox(self._hear_own_event, self._report_refusal)
        self._starting: Final[set[Path]] = set()
        """The rules that wait for their inputs to load."""
        self._early: dict[Hashable, _Occurrence] | None = {}
        """The events and presses of a takeover, by ID, that came before all rules had loaded. None afterwards."""
        self._forgetting = 0
        self._wake: Final = Wakeup()
        self._session = 0
        self._tasks: TaskGroup | None = None

    # -- one rule ----------------------------------------------------------------------------------------------

    async def run(self, rule: Rule, link: Link) -> None:
        """Run a rule until cancelled."""
        self._session = self._session or int(link.random() * 2**53) + 1
        self._starting.add(rule.path)
        state_path = state_of(rule.path)
        paths = {path for path in (*rule.inputs.values(), *rule.when.values()) if isinstance(path, Path)}
        paths |= {place for write in rule.writes for place in (write.path, write.command)}
        try:
            async with AsyncExitStack() as stack:
                reports = self._follow_reports(link)
                names = {str(path): path for path in (*paths, state_path)}
                inputs = await stack.enter_async_context(link.inputs(names))
                for path in set(rule.when.values()):
                    stack.callback(self._listen(path, inputs, link))
                for one in rule.inputs.values():
                    if isinstance(one, Aggregate):
                        await self._follow_pattern(one, inputs, link, stack)
                await reports.wait()
                known = inputs.now()
                self._take(inputs, known, link)
                stored = known[str(state_path)].value
                state = State.from_value(stored)
                member = _Member(rule, link, inputs, self._outbox.open(rule, link), known, str(state_path))
                self._members[rule.path] = member
                self._engine.add(rule, state, self._now(link), goes_on=self._takes_over(link))
                if self._takes_over(link) and state is not None:
                    self._engine.hear_missed(rule.path, _seen_in(stored, rule), self._now(link))
                stack.push_async_callback(self._leave, rule, link)
                self._starting.discard(rule.path)
                self._wake.set()
                with link.answering(f"explain {rule.name}", partial(self._explain, rule.path, link), public=True):
                    while True:
                        await inputs.changed()
                        self._take_news(member)
        finally:
            self._starting.discard(rule.path)
            self._wake.set()

    def _takes_over(self, link: Link) -> bool:
        return self._early is not None and link.taken_over is not None

    def _follow_reports(self, link: Link) -> anyio.Event:
        """Follow ``@.commands`` and ``@.holds``, once for all rules."""
        if self._reports is not None:
            return self._reports
        known = anyio.Event()
        waiting = {COMMANDS, HOLDS}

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
        step_s = SYSTEM.stepped() - self._stepped
        now = link.wall()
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
        del self._members[rule.path]
        writes = self._outbox.close(rule)
        for act in acts:
            writes |= act.writes
        if acts:
            writes[state_of(rule.path)] = self._value_of(rule, state.value())
        if await link.is_at_its_end():
            for path, value in writes.items():
                link.leave(path, value)
            return
        for path, value in writes.items():
            link.tell(path, value)
        if self._tasks is not None:
            self._tasks.start_soon(self._forget, rule.path[:3], link)

    def _take_news(self, member: _Member) -> None:
        """Pass the changes of a rule's inputs and of its stored state to the engine."""
        rule, inputs, link = member.rule, member.inputs, member.link
        before = member.known
        known = member.known = inputs.now()
        is_check = member.is_checking
        member.is_checking = False
        member.check_at = None
        news = {name: one for name, one in known.items() if is_check or not _is_same(one, before.get(name))}
        self._take(inputs, news, link)
        if known[member.state_name].change != before[member.state_name].change:
            self._meet(rule, known[member.state_name].change, link)
        has_heard_its_writes = not member.pending.writes and loop_time() > member.pending.wrote_at + CHECK_S
        if has_heard_its_writes:
            self._engine.repair(rule.path, self._now(link))
            if is_check:
                member.check_at = inputs.next_change()
        if self._engine.has_work:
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

    def _meet(self, rule: Rule, change: Change | None, link: Link) -> None:
        """Handle a state that another instance wrote during a partition. Without an election, the newer one counts."""
        if change is None or self._members[rule.path].rule is not rule:
            return
        for version in change.siblings:
            is_own = isinstance(version.value, dict) and version.value.get("by") == self._session
            if is_own or (state := State.from_value(version.value)) is None:
                continue
            if link.roams:
                self._engine.overrule(rule.path, state, self._now(link))
            elif version.dot == change.dot:
                log.info("continuing from the state of another instance", extra={"rule": rule.name})
                self._engine.add(rule, state, self._now(link))
            self._wake.set()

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
                author = AUTHOR + ".".join(map(str, path[2:]))
                for hold in self._safety.left_by(author):
                    link.tell(hold, ABSENT)
                link.tell(path, ABSENT)
                if (state := State.from_value(value)) is not None:
                    self._engine.forget(state, self._now(link))
                    self._wake.set()

    # -- inputs ------------------------------------------------------------------------------------------------

    def _take(self, inputs: Inputs, known: Mapping[str, Known], link: Link) -> None:
        """Pass the current inputs and their freshness to the engine."""
        for name, one in known.items():
            if one.change is not None:
                self._hear(inputs, one.change, one, link)
                continue
            path = as_path(name)
            is_explained = one.is_explained or one.freshness is Quality.UNKNOWN
            fact = replace(MISSING, is_explained=is_explained, at_rest=_at_rest(one))
            before = self._engine.facts[path]
            has_changed = (before.is_explained, before.at_rest) != (fact.is_explained, fact.at_rest)
            if self._heard.pop(path, None) is not None or has_changed:
                self._engine.hear(path, fact, self._now(link))

    def _hear(self, inputs: Inputs, change: Change, known: Known, link: Link) -> None:
        is_new = self._heard.get(change.path) != change.dot
        self._heard[change.path] = change.dot
        point = inputs.point(str(change.path))
        is_event = is_new and point.is_event and known.change is not None
        is_sign_of_life = is_event and not self._starting and known.freshness is not Quality.STALE
        trouble = "" if known.is_fresh or is_sign_of_life else str(known.freshness)
        is_remote = link.roams and change.node != link.node
        fact = Fact(
            known.value,
            change.time,
            change.author,
            trouble,
            known.reason,
            str(change.dot),
            is_remote,
            known.is_explained,
            _at_rest(known),
        )
        is_quiet = point.is_release(known.value)
        if is_event and not is_quiet and self._early is not None and _was_missed(change, link):
            self._early[change.dot.tick] = _Occurrence(change.path, known.value, change.author, change.dot.tick)
            is_quiet = True
        self._engine.hear(change.path, fact, self._now(link), is_event=is_event, is_quiet=is_quiet)

    def _listen(self, path: Path, inputs: Inputs, link: Link) -> Callable[[], None]:
        """Subscribe to every change and event at `path`, since polling `inputs` would merge quick changes."""

        def hear(item: WatchItem) -> None:
            if isinstance(item, Change) and not item.deleted:
                self._hear(inputs, item, inputs.now()[str(path)], link)
            elif isinstance(item, EventItem):
                self._hear_event(item, inputs.point(str(path)), link)
            self._wake.set()

        return link.subscribe(path, hear)

    def _hear_event(self, event: EventItem, point: Point, link: Link) -> None:
        key = event.session, event.seq
        if key in self._events:
            return
        self._events[key] = None
        if len(self._events) > MOST_EVENTS:
            self._events.popitem(last=False)
        early = None if link.taken_over is None else self._early
        if (tick := echoed_tick(event.author)) is not None:
            if early is not None and event.node == link.node and point.is_event and not point.is_release(event.value):
                early[tick] = _Occurrence(event.path, event.value, event.author, tick)
        elif point.repeats_a_write(event.author):
            return
        elif early is not None:
            early[key] = _Occurrence(event.path, event.value, event.author, event.seq, event.age)
        else:
            self._engine.hear_event(event.path, event.value, self._now(link), event.author)

    async def _follow_pattern(self, aggregate: Aggregate, inputs: Inputs, link: Link, stack: AsyncExitStack) -> None:
        """Add all present and future values that match the aggregate's pattern to `inputs`, until `stack` ends."""
        complete = anyio.Event()
        members: set[Path] = set()

        def hear(item: WatchItem) -> None:
            if isinstance(item, Change) and aggregate.matches(item.path) and item.path not in members:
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
            self._tasks.start_soon(self._outbox.work)
            self._tasks.start_soon(self._check_often)
            with anyio.move_on_after(STARTUP_S):
                while self._starting or not self._members:
                    self._wake.clear()
                    await self._wake.wait()
            early, self._early = self._early or {}, None
            if (member := self._any_member()) is not None:
                self._tasks.start_soon(self._forget, member.rule.path[:3], member.link)
                for one in sorted(early.values(), key=lambda one: (-one.age_s, one.number)):
                    self._engine.hear_event(one.path, one.value, self._now(member.link), one.author)
            while True:
                self._catch_up()
                self._wake.clear()
                wait_s = self._step()
                if wait_s == 0:
                    await anyio.lowlevel.checkpoint()  # this step's writes leave before the next one
                await self._wake.wait(math.inf if wait_s > CHECK_S else wait_s)

    def _catch_up(self) -> None:
        """A trigger reaches the engine at once. The values that came with it must not wait for their rule's task."""
        for member in self._members.values():
            if member.inputs.has_changed:
                self._take_news(member)

    def _any_member(self) -> _Member | None:
        """Return some rule, for its link to the clock and the tree."""
        return next(iter(self._members.values()), None)

    def _step(self) -> float:
        """Step the engine, and return the seconds until the next step is due."""
        member = self._any_member()
        if member is None:
            return math.inf
        now = self._now(member.link)
        for act in self._engine.step(now):
            _follow_declarations(act, self._members[act.rule.path].inputs)
            self._outbox.add(act)
            self._members[act.rule.path].check_at = None
        changed = self._engine.changed()
        if member.link.roams:
            changed += self._note_seen(set(changed))
        for path in changed:
            member = self._members[path]
            seen = _seen_entry(member) if member.link.roams else {}
            self._outbox.add_state(member.rule, self._value_of(member.rule, self._engine.saved(path)) | seen)
            member.check_at = None
        for path, trouble in self._engine.troubles().items():
            member = self._members[path]
            if holds := self._safety.writes(member.rule):
                self._outbox.add_holds(member.rule, holds)
            unheld = self._safety.trouble(member.rule) if member.rule.is_safety else None
            _report(member, member.pending.refusal or unheld or trouble)
        due = self._engine.due(now)
        return math.inf if due is None else max((due - now).total_seconds(), 0.0)

    def _note_seen(self, saving: set[Path]) -> list[Path]:
        """Update what each rule has seen of its ``when``. Return those that must be saved for that reason alone.

        A number may change every second, so it is kept only along with a run.
        """
        outdated = []
        for path, member in self._members.items():
            before = dict(member.seen)
            for when in member.rule.when.values():
                value = self._engine.last_value(when)
                if value == before.get(when) or member.inputs.point(str(when)).is_event:
                    continue
                if value is not None and (path in saving or isinstance(value, (bool, str))):
                    member.seen[when] = value
                else:
                    member.seen.pop(when, None)
            if path not in saving and member.seen != before:
                outdated.append(path)
        return outdated

    def _value_of(self, rule: Rule, state: Mapping[str, Any]) -> dict[str, Any]:
        sets = list(dict.fromkeys(write.command for write in rule.writes))
        return {**state, "by": self._session, "sets": sets}

    def _hear_own_event(self, pending: Pending, path: Path, value: Any) -> None:
        """Pass an event to the engine, because a node does not return it to its sender."""
        self._engine.hear_event(path, value, self._now(pending.link), pending.rule.author)
        self._wake.set()

    def _report_refusal(self, pending: Pending) -> None:
        member = self._members.get(pending.rule.path)
        if member is not None and member.pending is pending:
            _report(member, pending.refusal)


def _seen_entry(member: _Member) -> dict[str, Any]:
    """Return the part of a stored state that has the values of ``when``."""
    if not member.seen:
        return {}
    if len(member.rule.when) == 1:
        return {"seen": next(iter(member.seen.values()))}
    return {"seen_at": {str(path): value for path, value in member.seen.items()}}


def _seen_in(stored: Mapping[str, Any], rule: Rule) -> dict[Path, Any]:
    """Read what :func:`_seen_entry` wrote."""
    paths = rule.when.values()
    if len(paths) == 1:
        return {path: stored["seen"] for path in paths if "seen" in stored}
    seen = stored.get("seen_at")
    return {path: seen[str(path)] for path in paths if isinstance(seen, dict) and str(path) in seen}


def _follow_declarations(act: Act, inputs: Inputs) -> None:
    """Keep a write from passing for the reading of a device that was declared since its rule was planned.

    A state rule makes its wish once it has been planned anew.
    """
    for write in act.rule.writes:
        if write.path in act.writes and (command := inputs.point(str(write.path)).command) != write.path:
            value = act.writes.pop(write.path)
            if command is not None and not act.rule.is_state:
                act.writes[command] = value
                act.authors[command] = act.rule.author


def _report(member: _Member, trouble: Trouble | None) -> None:
    if trouble == member.reported:
        return
    member.reported = trouble
    if trouble is None or trouble.code == Explained.code:
        member.link.works(member.rule.path)
    elif trouble.code == Unknown.code:
        member.link.lacks(member.rule.path, trouble.code, trouble.message)
    elif trouble.code != Undecided.code:
        member.link.failed(member.rule.path, trouble.code, trouble.message)


def _at_rest(known: Known) -> Any:
    """Return the value that a point has between its events, or None if it has a state."""
    if known.source is None or not known.source.event:
        return None
    is_press = known.source.kind == "button" if known.value is None else isinstance(known.value, bool)
    return False if is_press else ""


def _was_missed(change: Change, link: Link) -> bool:
    """Return True for a write since the former host was last heard. Only this host's clock can tell that."""
    return link.taken_over is not None and change.node == link.node and link.taken_over < change.time <= link.wall()


def _is_same(known: Known, before: Known | None) -> bool:
    if before is None or known.change is not before.change or known.source is not before.source:
        return False
    return (known.freshness, known.reason, known.is_explained) == (before.freshness, before.reason, before.is_explained)
