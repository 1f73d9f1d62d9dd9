"""The questions that one channel shows, and what a press of one of their buttons means. Pure.

A button carries a token that is derived from the secret ID of its question and from the channel. So a token cannot be
made up, fits no other question or channel, and is still valid after a takeover.
"""

from __future__ import annotations

import hmac
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from hashlib import sha256
from typing import Any, Final

from kvagents.framework.toolbox.inbox import KEPT, Button, Question, asked_at, entry_of
from kvagents.notify.message import Notification, ShownButton
from kvnode.client import EventItem
from kvnode.core.path import Path, Pattern
from kvnode.model.effects import INBOX

ON_ITS_WAY: Final = timedelta(minutes=1)
"""The entry of a question may arrive this long after its message."""


def entry_for(event: EventItem) -> Path:
    """Return the entry of the question that a message asks. All channels and instances find the same one."""
    given = event.value.get("question")
    if isinstance(given, str) and given.isascii() and given.isalnum() and len(given) == 32:
        return entry_of(event.path, given)
    return entry_of(event.path, sha256(f"{event.node}/{event.session}/{event.seq}".encode()).hexdigest()[:32])


class Questions:
    """The entries below ``@.inbox`` that belong to the `patterns` of the channel configured at `channel`."""

    def __init__(self, channel: Path, patterns: Sequence[Pattern]) -> None:
        self._channel: Final = channel
        self._patterns: Final = patterns
        self._known: dict[str, tuple[Path, Question]] = {}
        """By the text of the path. A question that was withdrawn stays here, as expired."""

    @property
    def tops(self) -> set[Path]:
        """The subtrees to follow."""
        return {INBOX / pattern.prefix for pattern in self._patterns}

    def take(self, entry: Path, value: Any, now: datetime) -> None:
        """Record a change below one of :attr:`tops`."""
        if not any(pattern.matches(asked_at(entry)) for pattern in self._patterns):
            return
        self._known = {key: known for key, known in self._known.items() if now - known[1].expires < KEPT}
        question = Question.from_value(value)
        if question is not None:
            self._known[str(entry)] = entry, question
        elif (known := self._known.get(str(entry))) is not None:
            before = known[1]
            self._known[str(entry)] = entry, Question(before.message, before.actions, before.asked, now)

    def open(self, now: datetime) -> dict[str, datetime]:
        """Return when each open question expires."""
        return {key: question.expires for key, (_, question) in self._known.items() if question.is_open(now)}

    def is_closed(self, question: str, now: datetime) -> bool:
        """Return True if a question is known to take no more answers."""
        return question in self._known and not self._known[question][1].is_open(now)

    def with_buttons(self, message: Notification, entry: Path, question: Question) -> Notification:
        """Add the buttons of its question to a message."""
        buttons = tuple(ShownButton(button.title, token) for token, button in self._tokens(entry, question))
        return replace(message, question=str(entry), buttons=buttons)

    def as_of(self, message: Notification, now: datetime) -> Notification:
        """Return a message that is about to be sent, without its buttons if they would no longer work."""
        known = self._known.get(message.question)
        is_open = now - message.time < ON_ITS_WAY if known is None else known[1].is_open(now)
        return message if is_open or not message.buttons else replace(message, question="", buttons=())

    def pressed(self, token: str) -> tuple[Path, Button] | None:
        """Return the question and the button that a token stands for."""
        for entry, question in self._known.values():
            for own, button in self._tokens(entry, question):
                if token.isascii() and hmac.compare_digest(own, token):
                    return entry, button
        return None

    def text_of(self, entry: Path) -> str:
        """Return the message of a question that :meth:`pressed` has just found."""
        return self._known[str(entry)][1].message

    def _tokens(self, entry: Path, question: Question) -> Iterator[tuple[str, Button]]:
        for number, button in enumerate(question.actions):
            digest = hmac.new(str(entry[-1]).encode(), f"{self._channel} {number}".encode(), sha256)
            yield digest.hexdigest()[:32], button
