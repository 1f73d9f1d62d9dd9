"""The notify agent."""

from __future__ import annotations

import logging
import math
from collections import deque
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, ExitStack, nullcontext, suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any, ClassVar, Final

import anyio

from kvagents.framework import (
    AWAY,
    OUT_OF_REACH,
    READS,
    WRITES,
    AgentKind,
    AttributeProblem,
    Config,
    Connection,
    Failed,
    Link,
    Option,
    Plan,
    Problem,
    Role,
    Tie,
    Use,
    WatchItem,
    checker_for,
    plan_bindings,
)
from kvagents.framework.toolbox.binding_state import BindingState, binding_state
from kvagents.framework.toolbox.http_client import HttpClient
from kvagents.framework.toolbox.inbox import Question, answer_path, asks, is_answer
from kvagents.framework.toolbox.inbox_writes import open_question
from kvagents.framework.toolbox.origins import ALLOW
from kvagents.notify.access import Access
from kvagents.notify.answers import Answers
from kvagents.notify.config import SUBMISSION_PORT, TLS_PORT, Channel, Mail, Ntfy, PushService, read_channel
from kvagents.notify.delivery import check_reachable, deliver, secret_names
from kvagents.notify.inbox_only import fill_inbox
from kvagents.notify.language import read_language
from kvagents.notify.message import STATES, Deferred, Notification, Paused, Rejected
from kvagents.notify.missed import MissedMessages, sender_of
from kvagents.notify.outbox import Outbox, Parcel, memory
from kvagents.notify.questions import Questions, entry_for
from kvagents.notify.telegram import Bot
from kvagents.notify.troubles import WATCHED, Trouble, Troubles
from kvnode.client import ABSENT, Change, Client, EventItem, KvError, Uptodate
from kvnode.client.house import house_zone, read_wording
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import CLOCK, GAP_S, SYSTEM, TRUST_AFTER_S
from kvnode.data.errors import Severity
from kvnode.model.effects import ANSWER, INBOX
from kvnode.model.literals import MISFIT
from kvnode.model.messages import MESSAGES
from kvnode.model.points import Points
from kvnode.model.wording import Wording

log = logging.getLogger(__name__)

SCHEMA: Final = "agent-notify"
CHECK_S: Final = 10.0
"""How often the clock is checked for errors that have lasted, and for the end of quiet hours."""
STANDSTILL_S: Final = 60.0
"""A longer pause between two checks means that the host was suspended, or the process stopped."""
IDLE_PAUSE_S: Final = 0.2
"""The pause between two idle rounds, so that a flood of events causes few writes."""
LANGUAGE_S: Final = 1.0
"""A message waits this long for a node that hangs, and then goes in the language that was last known."""
NAMES_S: Final = 5.0
"""An error is sent without the names of its devices if reading them takes longer."""
MAX_REMEMBERED: Final = 2_000
"""The number of events that are recognized if they come again. A node remembers fewer."""


class Notify(AgentKind[Channel]):
    """Agent kind ``notify``. A binding is a channel."""

    kind: ClassVar[str] = "notify"
    summary: ClassVar[str] = "Notifications by push service, mail or webhook"
    role = Role.RECORDER
    tie = Tie.DIALS
    may_read = ("@.acknowledged.#", "@.allowed.notify.#", "@.house")
    may_write = ("@.notify.{name}.#", "@.inbox.#")
    options: ClassVar[tuple[Option, ...]] = (ALLOW, Option("zone", "ZONE", "the time zone, such as Europe/Berlin"))
    schema: ClassVar[str | None] = SCHEMA

    def plan(self, config: Config) -> Plan[Channel]:
        """One channel for each entry that names a target."""
        return plan_bindings(config, checker_for(SCHEMA), read_channel, '{"ntfy": "https://ntfy.sh/{secret:topic}"}')

    def warnings(self, config: Config, plan: Plan[Channel]) -> Iterator[Problem]:
        """Encryption that does not fit the mail server's port."""
        for path, channel in plan.bindings.items():
            if not isinstance(channel.target, Mail):
                continue
            port = channel.target.server.port
            usual = {TLS_PORT: "tls", SUBMISSION_PORT: "starttls"}.get(port)
            if usual is not None and channel.target.security not in (usual, "none"):
                yield Problem(path, f"port {port} takes {usual}", "security", MISFIT, is_warning=True)

    def uses(self, path: Path, spec: Channel) -> Iterator[Use]:
        """The events that a channel sends on, and those with its answers."""
        for pattern in map(Pattern, spec.events):
            yield Use(path, READS, pattern)
            if spec.has_buttons:
                answers = answer_path(pattern.prefix) if pattern.is_exact else Pattern(f"{pattern.text}.{ANSWER}")
                yield Use(path, WRITES, answers)

    def connection(self, spec: Channel) -> Connection | None:
        """The chats of a Telegram bot share its updates."""
        if spec.is_telegram and isinstance(spec.target, PushService):
            return Connection(spec.agent, spec.target.url)
        return None

    def open(self, connection: Connection) -> AbstractAsyncContextManager[Bot]:
        """Provide a bot. It contacts Telegram only while a question is open."""
        return nullcontext(Bot())

    def in_trial(self, path: Path, spec: Channel) -> Channel:
        """Put the messages into the inbox."""
        return spec

    async def run(self, path: Path, spec: Channel, link: Link) -> None:
        """Serve one channel."""
        while True:
            with link.outputs.trial.until_changed(path) as is_held_back:
                if is_held_back:
                    await fill_inbox(spec, link)
                access = Access(spec.target, link)
                items = memory(link.taken_over or link.wall())
                http = HttpClient(access.machine, hidden=secret_names(spec.target))
                async with binding_state(link, STATES / path[2:], items) as state, http:
                    await _Sender(spec, link, state, http, access).run()


class _Sender:
    def __init__(self, channel: Channel, link: Link, state: BindingState, http: HttpClient, access: Access) -> None:
        self._channel: Final = channel
        self._link: Final = link
        self._state: Final = state
        self._http: Final = http
        self._access: Final = access
        self._outbox: Final = Outbox(channel, state.value)
        self._troubles: Final = Troubles(link.path, link.wall(), link.node)
        self._is_cut_off = False
        """True from a failure of the network until the next contact with the server."""
        self._patterns: Final = [Pattern(text) for text in channel.events]
        self._questions: Final = Questions(link.path, self._patterns)
        self._missed: Final = MissedMessages(link.path, self._patterns, channel.max_age_s, self._outbox.ledger.taken)
        self._answers: Answers | None = None
        if channel.has_buttons and isinstance(channel.target, Ntfy | PushService):
            self._answers = Answers(channel.target, self._questions, link, http)
        self._unopened: Final[dict[Path, Question]] = {}
        """The questions of senders that store none themselves, such as ``kv event send``."""
        self._watched: Final = () if channel.severity is None else WATCHED
        self._loading: Final[set[Path]] = set()
        self._wake = anyio.Event()
        self._delivery = anyio.CancelScope()
        self._failures = 0
        self._retry_at = -math.inf
        self._deferrals = 0
        self._resend_at = -math.inf
        self._stepped = SYSTEM.stepped()
        self._checked_at = SYSTEM.steady()
        stored = (*self._outbox.ledger.queue, *self._outbox.ledger.deferred)
        is_long_ago = any((link.wall() - message.time).total_seconds() > GAP_S for message in stored)
        self._clock_sure_at: Final = SYSTEM.steady() + (TRUST_AFTER_S if is_long_ago else 0)
        """A long pause looks like a start in a wrong year, so stored messages do not expire before this time."""
        self._heard_before: Final = dict(self._outbox.ledger.heard)
        self._heard: Final[deque[tuple[str, int]]] = deque(maxlen=MAX_REMEMBERED)
        self._outbox.ledger.since = min(self._outbox.ledger.since or link.wall(), link.wall())
        self._listened_s: Final = (link.wall() - self._outbox.ledger.since).total_seconds() - SYSTEM.steady()
        """Added to the steady time, this gives the age of the channel."""

    async def run(self) -> None:
        link = self._link
        try:
            await self._access.check()
            link.works(link.path)
        except Failed as error:  # say so now, not when the first message is due
            link.failed(link.path, error.code, error.message)
        self._state.on_facts = self._take_facts
        with ExitStack() as stack:
            stack.callback(self._save)
            stack.callback(link.on_hosts(self._follow_hosts))
            stack.enter_context(link.answering(f"test {Path(link.path[2:])}", self._test))
            stack.enter_context(link.answering(f"secret {Path(link.path[2:])}", self._access.take_secret))
            stack.callback(link.on_connection(lambda is_up: self._troubles.connected(is_up, link.wall())))
            tops = {*self._watched, *self._missed.tops, *(pattern.prefix for pattern in self._patterns)}
            if self._answers is not None:
                tops |= self._questions.tops
            self._loading.update(top for top in tops if not any(top.is_below(other) for other in tops - {top}))
            for top in list(self._loading):
                stack.callback(link.subscribe(top, partial(self._hear, top), below=True))
            async with anyio.create_task_group() as tasks:
                if self._answers is not None:
                    tasks.start_soon(self._answers.run)
                if isinstance(link.kv, Client):
                    for pattern in self._patterns:
                        tasks.start_soon(self._catch_up, link.kv, pattern)
                await self._learn_household()  # the first message may be that the node is away
                while True:
                    await self._round()

    async def _catch_up(self, kv: Client, pattern: Pattern) -> None:
        """Take the events that the node has kept while this channel was stopped or cut off."""
        try:
            async with kv.events(pattern.prefix, pattern, back=self._channel.max_age_s) as events:
                async for event in events:
                    if self._link.is_void(event):
                        self._outbox.hear(sender_of(event), event.seq)  # or the next instance would send it
                        self._missed.note_taken(event)
                        self._wake.set()
                    elif event.age <= self._listened_s + SYSTEM.steady():
                        self._take(event)
        except KvError as error:  # the subscription reports what is wrong
            log.info("cannot ask for missed events: %s", error)

    def _take(self, event: EventItem) -> None:
        if event.seq > self._heard_before.get(sender_of(event), -1):
            self._queue(event, self._link.wall() - timedelta(seconds=event.age))

    def _take_missed(self) -> None:
        """Queue the copies of missed events. While hosts meet, the news that they were delivered may still come."""
        if self._loading or self._link.is_catching_up:
            return
        for event, time in self._missed.take(self._link.wall()):
            self._queue(event, time, is_copy=True)

    def _queue(self, event: EventItem, time: datetime, *, is_copy: bool = False) -> None:
        sender = sender_of(event)
        if is_answer(event.path, event.value) or (sender, event.seq) in self._heard:
            return
        self._missed.note_taken(event)
        self._heard.append((sender, event.seq))
        self._outbox.hear(sender, event.seq)
        if self._missed.is_sent_anew(event, SYSTEM.steady(), is_copy=is_copy):
            return
        unfollowed_s = SYSTEM.stepped() - self._stepped  # the next round adds this to the whole queue
        message = Notification.of(event.value, time - timedelta(seconds=unfollowed_s))
        if asks(event.path, event.value):
            message = self._with_question(message, event)
        self._outbox.add(replace(message, sender=sender, seq=event.seq))
        self._wake.set()

    def _with_question(self, message: Notification, event: EventItem) -> Notification:
        place = self._link.path / ("actions",)
        try:
            question = Question.of(event.value, message.time)
        except AttributeProblem as error:
            self._link.failed(place, "value", f"a message at {event.path} has no buttons: {error}")
            return message
        self._link.works(place)
        entry = entry_for(event)
        if entry[-1] != event.value.get("question"):
            self._unopened[entry] = question
        return self._questions.with_buttons(message, entry, question) if self._channel.has_buttons else message

    async def _open_questions(self) -> None:
        for entry, question in list(self._unopened.items()):
            try:
                if question.is_open(self._link.wall()):
                    await open_question(self._link.kv, entry, question)
            except AWAY:
                return
            except KvError as error:
                self._link.failed(self._link.path / ("actions",), error.code, f"a question is not stored: {error}")
            del self._unopened[entry]

    def _take_facts(self, ledger: Any) -> None:
        self._outbox.take_facts(ledger)
        self._missed.merge(self._outbox.ledger.taken)
        self._save()
        self._wake.set()

    def _follow_hosts(self) -> None:
        """Give up a delivery on a host without a cable. It would arrive with the cable, after the new lead's own."""
        if self._link.is_offline:
            self._delivery.cancel()
            self._is_cut_off = True
        self._wake.set()

    def _follow_clock(self) -> None:
        if SYSTEM.steady() - self._checked_at > STANDSTILL_S:
            self._troubles.has_woken(self._link.wall())
        self._checked_at = SYSTEM.steady()
        stepped = SYSTEM.stepped()
        if stepped != self._stepped:
            step, self._stepped = timedelta(seconds=stepped - self._stepped), stepped
            self._outbox.shift(step)
            self._troubles.shift(step, self._link.wall())

    def _hear(self, top: Path, item: WatchItem) -> None:
        if isinstance(item, Uptodate):
            self._loading.discard(top)
        elif isinstance(item, EventItem) and any(pattern.matches(item.path) for pattern in self._patterns):
            self._take(item)
        elif isinstance(item, Change) and item.path.is_below(MESSAGES):
            self._missed.on_change(item, is_snapshot=top in self._loading)
        elif isinstance(item, Change) and item.path.is_below(INBOX) and self._answers is not None:
            self._answers.take(item.path, None if item.deleted else item.value)
        elif isinstance(item, Change) and any(map(item.path.is_below, self._watched)):
            self._troubles.take(item.path, ABSENT if item.deleted else item.value, item.node)
        else:
            return
        self._wake.set()

    def _save(self) -> None:
        if not self._loading:
            self._outbox.ledger.taken = self._missed.pruned()
        self._state.save(self._outbox.value())

    async def _round(self) -> None:
        self._take_missed()
        self._wake = anyio.Event()
        if self._link.kv.is_connected:
            await self._open_questions()
        self._follow_clock()
        now = self._link.wall()
        wait_s = self._retry_at - anyio.current_time()
        if not self._loading:
            troubles = self._troubles.current(now)
            if self._has_date():
                await self._learn_language()
                self._outbox.greet(troubles, now)
            is_clock_sure = SYSTEM.doubt() is None and SYSTEM.steady() >= self._clock_sure_at
            parcel = self._outbox.next(troubles, now, is_clock_sure=is_clock_sure)
            self._save()
            may_send = wait_s <= 0 and not self._link.is_offline
            if parcel is not None and may_send:
                await self._learn_household()
                worded = troubles if parcel.items[0].key is None else await self._worded(troubles, now)
                parcel = self._outbox.next(worded, now, is_clock_sure=is_clock_sure)
            if parcel is not None and may_send:
                with anyio.CancelScope() as self._delivery:
                    await self._send(parcel, troubles)
                self._save()
                return
            if self._outbox.ledger.deferred and may_send:
                wait_s = self._resend_at - anyio.current_time()
                if wait_s <= 0:
                    with anyio.CancelScope() as self._delivery:
                        await self._resend()
                    return
        await anyio.sleep(IDLE_PAUSE_S)
        with anyio.move_on_after(wait_s if 0 < wait_s < CHECK_S else CHECK_S):
            await self._wake.wait()

    async def _learn_language(self) -> None:
        with anyio.move_on_after(LANGUAGE_S):
            self._outbox.language = await read_language(self._link.kv, self._outbox.language)

    async def _learn_household(self) -> None:
        """Read the language and the zone. A channel that was added on the page has no zone of its own."""
        kv = self._link.kv
        with anyio.move_on_after(LANGUAGE_S), suppress(KvError):
            await self._learn_language()
            if kv.is_connected:
                self._outbox.zone = await house_zone(kv) or self._outbox.zone

    async def _worded(self, troubles: dict[str, Trouble], now: datetime) -> dict[str, Trouble]:
        """Add the names that people know. They are read only now, so a large house costs no lasting memory."""
        kv = self._link.kv
        wording = Wording(Points())
        if kv.is_connected:
            with anyio.move_on_after(NAMES_S), suppress(KvError):
                wording = await read_wording(kv)
        outbox = self._outbox
        return {key: trouble.worded(wording, now, outbox.zone, outbox.language) for key, trouble in troubles.items()}

    async def _deliver(self, message: Notification) -> int | None:
        await self._access.check()
        return await deliver(self._channel.target, message, machine=self._access.machine, http=self._http)

    def _has_date(self) -> bool:
        """Return whether a sign of life is wanted, and can be timed."""
        place = self._link.path / ("clock",)
        if self._channel.alive is not None and not SYSTEM.is_set():
            self._link.failed(place, CLOCK, f"{SYSTEM.doubt()}, so the sign of life waits", Severity.WARNING)
            return False
        self._link.works(place)
        return self._channel.alive is not None

    async def _send(self, parcel: Parcel, troubles: Mapping[str, Trouble]) -> None:
        link = self._link
        message = self._questions.as_of(parcel.message, link.wall())
        reported = [troubles[item.key] for item in parcel.items if item.key and item.key in troubles]
        try:
            if self._is_cut_off and any(trouble.is_absence for trouble in reported):
                await check_reachable(self._channel.target, self._access.machine)
                self._note_contact()  # its devices may be just as slow to notice that the network is back
                return
            message_id = await self._deliver(message)
        except Rejected as error:
            self._outbox.done(parcel, link.wall(), delivered=False)
            link.failed(link.path, error.code, f"a message was dropped: {error.message}")
        except Deferred as error:
            self._outbox.done(parcel, link.wall())
            self._outbox.defer(parcel.message, error.recipients)
            self._failures = 0
            self._put_off(error)
        except Failed as error:
            self._failures += 1
            self._is_cut_off = error.code in OUT_OF_REACH
            pause_s = error.pause_s if isinstance(error, Paused) else 0
            self._retry_at = anyio.current_time() + max(link.policy.delay_s(self._failures, link.random), pause_s)
            link.failed(link.path, error.code, error.message)
        else:
            self._outbox.done(parcel, link.wall())
            self._works()
            if message_id is not None and self._answers is not None:
                self._answers.shown(message.question, message_id)

    async def _resend(self) -> None:
        """Try a deferred mail again. If that fails, the others get their turn first."""
        deferred, link = self._outbox.ledger.deferred, self._link
        try:
            await self._deliver(deferred[0])
        except Rejected as error:
            self._outbox.ledger.dropped += 1
            link.failed(link.path, error.code, f"a message was dropped: {error.message}")
        except Failed as error:
            deferred.append(replace(deferred[0], to=error.recipients) if isinstance(error, Deferred) else deferred[0])
            self._put_off(error)
        else:
            self._deferrals = 0
            if len(deferred) == 1:
                link.works(link.path)
        del deferred[0]

    def _put_off(self, error: Failed) -> None:
        self._deferrals += 1
        self._resend_at = anyio.current_time() + self._link.policy.delay_s(self._deferrals, self._link.random)
        self._link.failed(self._link.path, error.code, error.message)

    def _note_contact(self) -> None:
        if self._is_cut_off:
            self._is_cut_off = False
            self._troubles.network_is_back(self._link.wall())
            self._link.works(self._link.path)

    def _works(self) -> None:
        self._note_contact()
        self._failures = 0
        self._retry_at = -math.inf
        if not self._outbox.ledger.deferred:
            self._link.works(self._link.path)

    async def _test(self, arguments: Mapping[str, Any]) -> AsyncIterator[bool]:
        await self._learn_language()
        text = self._outbox.language.text("The channel {name} works.", name=Path(self._link.path[2:]))
        await self._deliver(Notification(self._link.wall(), text, "Test"))
        self._works()
        yield True
