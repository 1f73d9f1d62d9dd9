"""Finds out which paths are replicated over a metered link, so that a program can write them less often."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from kvnode.core.path import Path, PathError, Pattern

from .api import Client
from .errors import Refused

METERED_REPORT_S: Final = 180.0
"""The interval at which a program repeats an unchanged report that crosses a metered link."""
_RECORDS: Final = (Path(("@", "nodes")), Path(("@", "partial")))


class Metering:
    """The views of the metered nodes, as of the last :meth:`refresh`."""

    def __init__(self) -> None:
        self._views: list[list[Pattern] | None] = []

    async def refresh(self, client: Client) -> None:
        """Read the nodes' records, as far as the client may. Raises KvError."""
        records = []
        for top in _RECORDS:
            with suppress(Refused):
                async with client.tree(top) as rows:
                    records += [row.value async for row in rows if isinstance(row.value, dict)]
        self._views = [_view_in(record) for record in records if record.get("metered")]

    def covers(self, path: Path) -> bool:
        """Return True if a metered node holds this path."""
        return any(view is None or any(pattern.matches(path) for pattern in view) for view in self._views)


def _view_in(record: dict[str, object]) -> list[Pattern] | None:
    texts = record.get("view")
    if not isinstance(texts, list):
        return None
    try:
        return [Pattern(str(text)) for text in texts]
    except PathError:
        return []
