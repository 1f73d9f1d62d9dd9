"""Reports the mistakes in configuration that a command has loaded from a file, as ``kv set`` does for one entry."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import complain
from kvnode.cli.inputs.lines import Item
from kvnode.core.path import Path


class LoadedEntries:
    """The agents whose entries have passed by, and the mistakes in the entries that users write below ``@``."""

    def __init__(self) -> None:
        self._agents: Final[dict[Path, None]] = {}
        self._mistakes: Final[dict[str, None]] = {}

    async def noting(self, items: AsyncIterator[Item]) -> AsyncIterator[Item]:
        """Yield the items unchanged."""
        async for item in items:
            if len(item.path) > 2 and item.path[0] == "agent":
                self._agents[Path(item.path[:3])] = None
            elif len(item.path) > 2 and item.path[0] == "@":
                from kvnode.cli.checks.entry_checks import KEYS, system_mistakes

                if item.path[1] in KEYS:
                    self._mistakes.update(dict.fromkeys(system_mistakes(item.path, item.value)))
            yield item

    async def report(self, link: CommandSession) -> None:
        """Print the mistakes on standard error, after everything has been written."""
        lines = list(self._mistakes)
        if self._agents:
            from kvnode.cli.checks.entry_checks import review_agents

            lines += await review_agents(link, self._agents)
        for line in lines:
            complain(line)
