"""The restart of an agent at a user's request. It stops in order, as for a signal, and starts again in its process."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

import anyio

from kvagents.framework.tree.questions import Question

RESTART_CALL: Final = "restart"


class RestartRequest:
    """Answers :data:`RESTART_CALL`, which takes the right to configure the agent."""

    def __init__(self) -> None:
        self.made: Final = anyio.Event()

    async def answer(self, question: Question) -> AsyncIterator[bool]:
        """Confirm the request before it takes effect, since a stopping agent sends no answers."""
        yield True
        self.made.set()
