"""Loads the shares in a dump so that each counter gets the total that it had.

The node may have folded those shares since, or added others. Writing them one by one would then count some twice.
"""

from __future__ import annotations

from collections import OrderedDict, defaultdict
from collections.abc import Iterable
from typing import TYPE_CHECKING, Final

from kvnode.cli.inputs.lines import Item
from kvnode.core.path import Path
from kvnode.data.counters import counter_of_run_share, is_number

if TYPE_CHECKING:
    from kvnode.cli.connecting.session import CommandSession
    from kvnode.client import Del, Put

MAX_RECENT: Final = 10_000
"""The number of lines that may lie between the entries of one counter."""


class LoadedCounters:
    """Remembers the last numbers of the input, since a counter's entries can fall into two batches."""

    def __init__(self) -> None:
        self._recent: Final[OrderedDict[Path, float]] = OrderedDict()

    def note(self, item: Item) -> None:
        """Record a line of the input."""
        self._recent.pop(item.path, None)
        if is_number(item.value):
            self._recent[item.path] = item.value
        if len(self._recent) > MAX_RECENT:
            self._recent.popitem(last=False)

    async def writes(self, link: CommandSession, paths: Iterable[Path]) -> dict[Path, Put | Del | None]:
        """Return the write for each entry of the counters among `paths`, or None if its counter is unchanged."""
        from kvnode.client import Del, Put
        from kvnode.client.counters import stored_entries

        shares: dict[Path, list[Path]] = defaultdict(list)
        for path in paths:
            if (counter := counter_of_run_share(path)) and path in self._recent:
                shares[counter].append(path)
        writes: dict[Path, Put | Del | None] = {}
        for counter, named in shares.items():
            with link.limit():
                readings = await stored_entries(link.client, counter)
            stored = {path: reading.value for path, reading in readings.items()}
            wanted = {path: self._recent[path] for path in (counter, *stored, *named) if path in self._recent}
            if wanted == stored:
                writes |= dict.fromkeys(wanted)
            else:
                writes |= {path: Del(path) for path in stored}
                writes |= {path: Put(path, amount, raw=True) for path, amount in wanted.items()}
        return writes
