"""Expands the `view` setting into all the patterns that a node holds."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kvnode.core.path import Path, Pattern, typed
from kvnode.core.view import SYSTEM_PATTERNS
from kvnode.data.errors import ErrorBook

_PER_AGENT: Final = ("@.status.agent", "@.errors", "@.acknowledged", "@.claims", "@.commands", "@.ask")
_PER_VALUE: Final = ("@.sources", "@.about", "@.holds", "@.commands.+.+")


def expand_view(name: str, texts: Sequence[str]) -> tuple[Pattern, ...] | None:
    """Return the view of the node `name`, or None for the whole tree. Raises PathError.

    A plain path stands for its subtree. An agent's configuration brings along what that agent keeps below ``@``.
    """
    if not texts:
        return None
    given = [Pattern(typed(text.strip())) for text in texts]
    own = [(Pattern.below(pattern.prefix) if pattern.is_exact else pattern).text for pattern in given]
    added = [*SYSTEM_PATTERNS, Pattern.below(ErrorBook(Path(("node", name))).top).text]
    agents = [text.removeprefix("agent.") for text in own if text.startswith("agent.")]
    if agents:
        values = [text for text in own if not text.startswith(("agent.", "@."))]
        added += [f"{place}.{agent}" for agent in agents for place in _PER_AGENT]
        added += ["@.buses.#", "@.trial.#", *(f"{place}.{text}" for text in values for place in _PER_VALUE)]
    return tuple(Pattern(text) for text in dict.fromkeys([*own, *added]))
