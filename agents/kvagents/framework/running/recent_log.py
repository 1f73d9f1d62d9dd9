"""An agent's last log lines, for the web interface. They stay in memory, and leave it only when someone asks."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final

from kvagents.framework.tree.questions import Answer, Question
from kvnode.data.system.logs import RecentLines

LOG_CALL: Final = "log"
MAX_LINES: Final = 100

_keeper: Final[ContextVar[RecentLines | None]] = ContextVar("keeper", default=None)
"""Tells apart the lines of agents that share a process."""


@contextmanager
def recent_log(agent: str) -> Iterator[Answer]:
    """Keep what the block and its tasks log. Provides the handler for :data:`LOG_CALL`."""
    kept = RecentLines(agent)
    kept.addFilter(lambda record: _keeper.get() is kept)

    async def answer(question: Question) -> AsyncIterator[Any]:
        for line in kept.lines()[-MAX_LINES:]:
            fields = json.loads(line)
            del fields["node"], fields["logger"]
            yield fields

    token = _keeper.set(kept)
    kept.attach()
    try:
        yield answer
    finally:
        kept.detach()
        _keeper.reset(token)
