"""Opens, answers and withdraws the questions of :mod:`.inbox`. Each function raises KvError."""

from __future__ import annotations

from contextlib import suppress
from datetime import timedelta
from hashlib import sha256
from typing import TYPE_CHECKING, Any, Final

import msgspec

from kvagents.framework.errors import Failed
from kvagents.framework.toolbox.inbox import (
    KEPT,
    MAX_TEXT,
    MAX_TITLE,
    Answer,
    Question,
    answer_event,
    answer_path,
    asked_at,
    entry_of,
)
from kvagents.framework.tree.reads import reading_at
from kvnode.client import ABSENT, AckTimeout, CasFailed, Client
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvagents.framework.link import Link

ATTEMPTS: Final = 3
UNSENT_FOR: Final = timedelta(days=1)
EXPIRED: Final = "This question has expired."


class Closed(Failed):
    """The question takes no answer. The message is meant for the person who has tried."""

    def __init__(self, question: Question | None, otherwise: str = EXPIRED) -> None:
        given = None if question is None else question.answer
        self.answered_by = None if given is None else given.by
        super().__init__("expired", otherwise if given is None else f"{given.by} has answered already.")


async def open_question(kv: Client, entry: Path, question: Question) -> None:
    """Store a question, unless that has been done."""
    with suppress(CasFailed, AckTimeout):
        await kv.set(entry, question.value(), expect=ABSENT, expiry=question.expires + KEPT)


async def withdraw_question(kv: Client, entry: Path) -> None:
    """Delete a question that has not been answered."""
    reading = await reading_at(kv, entry)
    question = None if reading is None else Question.from_value(reading.value)
    if question is not None and question.answer is None:
        with suppress(CasFailed, AckTimeout):
            await kv.delete(entry, expect=reading)


async def answer_question(kv: Client, entry: Path, answer: Answer) -> None:
    """Store the first answer, and announce it. Raises Closed, or Failed if the question has no such action."""
    for _ in range(ATTEMPTS):
        reading = await reading_at(kv, entry)
        question = None if reading is None else Question.from_value(reading.value)
        if question is None or not question.is_open(answer.time):
            raise Closed(question)
        if all(button.action != answer.action for button in question.actions):
            raise Failed("bad_request", "the question has no such action")
        answered = msgspec.structs.replace(question, answer=answer)
        try:
            with suppress(AckTimeout):  # the write was applied
                await kv.set(entry, answered.value(), expect=reading, expiry=answer.time + KEPT)
        except CasFailed:
            continue
        await kv.send(answer_path(asked_at(entry)), answer_event(question, answer))
        return
    raise Closed(None)


def keep_unsent(link: Link, path: Path, message: Any, author: str) -> None:
    """Queue a message that a trial holds back for the inbox. It replaces its author's last one at that path."""
    fields = message if isinstance(message, dict) else {"message": message}
    title = f"Trial, not sent: {fields.get('title') or path}"
    now = link.wall()
    unsent = Question(str(fields.get("message", ""))[:MAX_TEXT], (), now, now + UNSENT_FOR, title[:MAX_TITLE])
    link.tell(entry_of(path, sha256(author.encode()).hexdigest()[:32]), unsent.value())
