"""Keeps an agent's adopted points in step with their devices: with their states, and with their announcements.

The birth message makes gateways repeat all their states, to which another controller may react. So in a trial it
waits for the first hand-over.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final

import anyio

from kvagents.framework import Link
from kvagents.mqtt.adoption.gateways import BIRTH, Question, is_slow
from kvagents.mqtt.own_events import OwnEvents
from kvagents.mqtt.tree.paths import path_of
from kvnode.client import KvError
from kvnode.core.path import Path
from kvnode.data.system.wakeup import Wakeup

GATHER_S: Final = 1.0
"""The delay before devices are asked, so that one question serves many points."""
AGAIN_S: Final = (40.0, 120.0, 600.0)
"""The pauses before unanswered questions are repeated. Zigbee2MQTT answers a birth message after 30 seconds."""
SLOW_S: Final = 10.0
"""The pause after a question that occupies a radio, so that commands get through."""
ECHO_S: Final = 60.0
"""For this long after a birth message, a gateway's "online" is part of its answer."""


async def send_questions(link: Link, events: OwnEvents, questions: Iterable[Question]) -> None:
    """Publish questions, if a node is reachable. Its return is a gap, after which they are asked again."""
    for topic, payload in questions:
        with suppress(KvError):
            await events.send(link, path_of(topic), payload)


class CatchUp:
    """Asks devices and gateways for the states that the agent may have missed."""

    def __init__(self) -> None:
        self._unanswered: Final[dict[Path, tuple[Question, ...]]] = {}
        self._new: set[Path] = set()
        self._once: dict[Question, None] = {}
        self._slow: Final[dict[Question, None]] = {}
        """The slow questions that wait for their turn."""
        self._has_slow: Final = Wakeup()
        self._born_at = -math.inf
        self._owes_birth: Final = Wakeup()
        self._wake = anyio.Event()

    def ask(self, questions: Iterable[Question]) -> None:
        """Ask once, soon."""
        self._once.update(dict.fromkeys(questions))
        self._wake.set()

    def reconnected(self) -> None:
        """Note that Zigbee2MQTT has said "online" twice in a row. It drops states while it has no broker."""
        if anyio.current_time() - self._born_at > ECHO_S:
            self.ask([BIRTH])

    def awaits(self, entry: Path, questions: tuple[Question, ...]) -> None:
        """Ask soon, and a few more times, until the entry has its answer."""
        self._unanswered[entry] = questions
        self._new.add(entry)
        self._wake.set()

    def forget(self, entry: Path) -> None:
        """Stop asking for an entry."""
        self._unanswered.pop(entry, None)

    async def run(self, link: Link, events: OwnEvents) -> None:
        """Publish the questions, until cancelled."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._ask_in_turn, link, events)
            tasks.start_soon(self._make_up_for_birth, link)
            await self._ask_when_due(link, events)

    async def _make_up_for_birth(self, link: Link) -> None:
        while True:
            await self._owes_birth.wait()
            await link.outputs.trial.until_no_guest()
            self._owes_birth.clear()
            if any(BIRTH in questions for questions in self._unanswered.values()):
                self.ask([BIRTH])

    async def _ask_in_turn(self, link: Link, events: OwnEvents) -> None:
        while True:
            self._has_slow.clear()
            while self._slow:
                question = next(iter(self._slow))
                if any(question in questions for questions in self._unanswered.values()):
                    await send_questions(link, events, [question])
                    await anyio.sleep(SLOW_S)
                del self._slow[question]
            await self._has_slow.wait()

    async def _ask_when_due(self, link: Link, events: OwnEvents) -> None:
        pauses: Iterator[float] = iter(())
        again_at = math.inf
        while True:
            with anyio.CancelScope(deadline=again_at):
                await self._wake.wait()
            await anyio.sleep(GATHER_S)
            self._wake = anyio.Event()
            entries, due = self._new & self._unanswered.keys(), self._once
            self._new, self._once = set(), {}
            if entries:
                pauses = iter(AGAIN_S)
            if anyio.current_time() >= again_at:
                entries, again_at = set(self._unanswered), math.inf
            if entries:
                again_at = anyio.current_time() + next(pauses, math.inf)
            due |= {question: None for entry in entries for question in self._unanswered[entry]}
            if BIRTH in due and link.outputs.trial.is_guest:
                del due[BIRTH]
                self._owes_birth.set()
            elif BIRTH in due:
                self._born_at = anyio.current_time()
            self._slow.update(dict.fromkeys(filter(is_slow, due)))
            self._has_slow.set()
            await send_questions(link, events, [question for question in due if not is_slow(question)])


class Announced:
    """Holds back the messages of a point whose announcement has changed, until its entry has followed.

    Otherwise the first reading in Wh would be taken for kWh.
    """

    def __init__(self) -> None:
        self._checksums: dict[Path, int | None] | None = None
        self.vacated: Final[set[Path | None]] = set()
        """The points that have been moved or removed. Their bindings run a moment longer, and must not write."""
        self._changed = anyio.Event()

    def update(self, checksums: dict[Path, int | None] | None) -> None:
        """Set the checksum of each entry's announcement. None holds back one entry, or all."""
        self._checksums = checksums
        self._changed.set()
        self._changed = anyio.Event()

    def hold_back(self, entries: Iterable[Path]) -> None:
        """Hold back these entries until the next update."""
        if self._checksums is not None:
            self._checksums.update(dict.fromkeys(entries))

    def is_current(self, entry: Path, checksum: int) -> bool:
        """Return True if an entry with this checksum may read messages."""
        return self._checksums is not None and self._checksums.get(entry, checksum) == checksum

    async def changed(self) -> None:
        """Wait for the next update."""
        await self._changed.wait()
