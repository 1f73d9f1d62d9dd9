"""A channel during a trial: its messages go to the inbox, and no service is contacted."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import ExitStack

import anyio

from kvagents.framework import Failed, Link, Question, WatchItem
from kvagents.framework.toolbox.inbox import asks, is_answer
from kvagents.framework.toolbox.inbox_writes import keep_unsent
from kvagents.framework.tree.reads import value_at
from kvagents.notify.access import Access
from kvagents.notify.config import Channel
from kvagents.notify.message import STATES
from kvnode.client import EventItem
from kvnode.core.path import Path, Pattern


async def fill_inbox(channel: Channel, link: Link) -> None:
    """Run until cancelled."""
    patterns = [Pattern(text) for text in channel.events]

    def hear(item: WatchItem) -> None:
        if not isinstance(item, EventItem) or not any(pattern.matches(item.path) for pattern in patterns):
            return
        is_in_inbox = asks(item.path, item.value) and "question" in item.value
        if not is_in_inbox and not is_answer(item.path, item.value):
            keep_unsent(link, item.path, item.value, item.author)

    def refuse_test(question: Question) -> AsyncIterator[bool]:
        raise Failed("bad_request", f"this is a trial, so nothing is sent; see kv trial hand-over {link.path}")

    name = Path(link.path[2:])
    ledger = await value_at(link.kv, STATES / name)
    if isinstance(ledger, dict) and ledger.get("taken") is not None:  # the trial's messages do not count as missed
        link.tell(STATES / name, ledger | {"taken": None})
    with ExitStack() as stack:
        stack.enter_context(link.answering(f"secret {name}", Access(channel.target, link).take_secret))
        stack.enter_context(link.answering(f"test {name}", refuse_test))
        for top in {pattern.prefix for pattern in patterns}:
            stack.callback(link.subscribe(top, hear, below=True))
        link.up()
        await anyio.sleep_forever()
