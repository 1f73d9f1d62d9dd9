"""A broker follows the values of the whole tree only once a client has used a topic below ``kv/``. Pure.

Most houses use their broker for devices alone. Following every reading would double its CPU time.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from kvagents.framework.toolbox.topics import EXACT, TYPED
from kvnode.data.subtrees import ABOUT, SOURCES

from .large import PARTS
from .paths import STATUSES
from .presence import BROKERS, WILLS
from .view import RETAINED

ALWAYS: Final = tuple(f"{top}.#" for top in (EXACT, BROKERS, PARTS, RETAINED, WILLS, SOURCES, ABOUT))
EVERYTHING: Final = "#"
_FIRST_LEVELS: Final = frozenset({"#", "+", STATUSES, TYPED.rstrip("/")})


class Demand:
    """Asks for the values when they are first needed. Without a call of :meth:`through`, they are followed already."""

    def __init__(self) -> None:
        self._follow: Callable[[str], None] | None = None
        self.has_values = True
        self.is_awaited = False
        """True while clients wait for the values."""
        self.waiting: list[Callable[[], None]] = []
        """The messages to publish then."""

    def through(self, follow: Callable[[str], None]) -> None:
        """Note that only :data:`ALWAYS` is followed, and that `follow` adds a pattern."""
        self._follow, self.has_values = follow, False

    def use(self, first_level: str, *, can_wait: bool) -> None:
        """Note the first level of a topic or filter that is in use."""
        if self._follow is not None and first_level in _FIRST_LEVELS:
            follow, self._follow, self.is_awaited = self._follow, None, can_wait
            follow(EVERYTHING)

    def release(self) -> None:
        """End the wait, because the values have arrived or the node is gone."""
        waiting, self.waiting, self.is_awaited = self.waiting, [], False
        for publish in waiting:
            publish()
