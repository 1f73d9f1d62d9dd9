"""Where a board appears in the tree. Its name, such as ``house.attic``, starts with the name of its agent."""

from __future__ import annotations

from typing import Final

from kvnode.core.path import Path
from kvnode.model.sources import STATUS

ENTRIES: Final = Path(("agent", "satellite"))
STATUSES: Final = STATUS / ("satellite",)
CONSOLES: Final = Path(("@", "console", "satellite"))


def status_of(name: Path) -> Path:
    """Return a board's status path. A board in the agent's own entry uses ``board`` below the agent's status."""
    return STATUSES / (name if len(name) > 1 else (*name, "board"))
