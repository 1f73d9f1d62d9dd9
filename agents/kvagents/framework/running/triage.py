"""During a slow start, lets the points that are needed go first, and lets them act before the others have started.

For example, a driver has started 100 of its 1 500 points when a lamp gets a command. The triage sees that in a stream
of its own, and moves the lamp to the front of the queue, followed by its ``families``. Once those have started, it
releases them: they learn of their safety holds, and then of their commands.

Meanwhile the buttons and the points of rules go before the rest, and are released in waves.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

from kvagents.framework.running.families import Families, Footprint
from kvagents.framework.services import Services
from kvagents.framework.supervision.slices import Priority, Slices
from kvagents.framework.tree.declarations import is_below_any
from kvnode.client import Change, KvError, Uptodate
from kvnode.core.path import Path, Pattern
from kvnode.data.subtrees import ABOUT
from kvnode.model.about import About
from kvnode.model.holds import HOLDS
from kvnode.model.needs import NEEDS, Need, Needs

WAVES: Final = 30
"""Each release may cost a whole status, so their number must not grow with the building."""
_PRIORITIES: Final = {Need.HOLD: Priority.ALERT, Need.RULE: Priority.RULE, Need.NONE: Priority.NONE}


class Triage:
    """Orders and releases the `bindings` that are starting in `slices`."""

    def __init__(self, slices: Slices, services: Services, bindings: Mapping[Path, Footprint]) -> None:
        self._slices: Final = slices
        self._services: Final = services
        self._bindings: Final = bindings
        self._commanded: Final = defaultdict[Path, list[Path]](list)
        """The bindings of each command path."""
        for path, footprint in bindings.items():
            for output in footprint.outputs:
                self._commanded[output.src].append(path)
        self._abouts: Final[dict[Path, About]] = {}
        self._need_entries: Final[dict[Path, Any]] = {}
        self._families: Families | None = None
        """None until the annotations have arrived."""
        self._urgent: Final[set[Path]] = set()
        self._preferred: Final[set[Path]] = set()
        """The buttons and the points of rules. No wave is spent on the others."""
        self._wave_size: Final = len(bindings) / WAVES
        self._left_over = 0
        """The number of bindings that the last wave could not release."""

    async def follow(self) -> None:
        """Follow what is needed, until cancelled. If the node refuses that, all are released together at the end."""
        patterns = [Pattern(f"{top}.#") for top in (ABOUT, NEEDS, HOLDS)]
        patterns += map(Pattern.exact, self._commanded)
        with suppress(KvError):
            async with self._services.kv.follow(patterns, events=False) as stream:
                while True:
                    self._on_items(await stream.take())

    def _on_items(self, items: Iterable[object]) -> None:
        must_rank = False
        for item in items:
            if isinstance(item, Uptodate):
                must_rank = True
            elif isinstance(item, Change):
                changes_ranks = self._on_change(item)
                must_rank |= changes_ranks and self._families is not None
        if must_rank:
            self._rank()

    def _on_change(self, change: Change) -> bool:
        """Note a change. Return True if it concerns the families or the needs of rules."""
        path = change.path
        if path.is_below(ABOUT):
            self._abouts[Path(path[len(ABOUT) :])] = About.from_value(change.value)
            return True
        if path.is_below(NEEDS):
            self._need_entries[path] = change.value
            return True
        src = Path(path[len(HOLDS) : -1]) if path.is_below(HOLDS) else path
        if not self._services.outputs.has_handled(src, str(change.dot)):
            for binding in self._commanded.get(src, ()):
                self._slices.start_now(binding)
        return False

    def _rank(self) -> None:
        self._families = Families(self._bindings, self._abouts)
        needs = Needs(self._need_entries.values())
        ranked = defaultdict[Priority, list[Path]](list)
        for path, footprint in self._bindings.items():
            ranked[_priority(footprint, needs)].append(path)
        for priority in (Priority.ALERT, Priority.RULE):
            self._preferred.update(ranked[priority])
            self._advance(ranked[priority], priority)

    def _advance(self, bindings: Iterable[Path], priority: Priority) -> None:
        for family in self._families_of(bindings):
            self._slices.advance(family, priority)

    def _families_of(self, bindings: Iterable[Path]) -> list[list[Path]]:
        assert self._families is not None
        by_first = {family[0]: family for family in map(self._families.of, bindings)}
        return list(by_first.values())

    def release_due(self) -> None:
        """Release the urgent bindings that are ready, and the next wave if it is full. Call it after each slice."""
        if self._families is None:
            return
        slices = self._slices
        self._advance(slices.urgent, Priority.RELATIVE)
        self._urgent.update(slices.urgent)
        slices.urgent.clear()
        if slices.waiting.isdisjoint(self._urgent):  # together, so that many commands cost few writes
            self._release(self._urgent & slices.held)
        is_wave_full = len(slices.held) >= self._left_over + self._wave_size
        if is_wave_full and not self._preferred.isdisjoint(slices.held):
            self._release(slices.held)
            self._left_over = len(slices.held)

    def _release(self, bindings: Iterable[Path]) -> None:
        ready = [family for family in self._families_of(bindings) if self._is_ready(family)]
        if not ready:
            return
        self._slices.held.difference_update(*ready)
        self._urgent.difference_update(*ready)
        services = self._services
        services.reporter.write_gathered()
        services.writer.end_gathering()
        services.outputs.holds.withhold(self._is_held)
        services.follower.withhold(self._is_held)

    def _is_ready(self, family: list[Path]) -> bool:
        """Return True if a family has started, and its outputs can find one another."""
        if not self._slices.waiting.isdisjoint(family):
            return False
        if len(family) == 1:
            return True
        started = self._slices.held.intersection(family)
        drivers = self._services.outputs.drivers
        return all(output.path in drivers for path in started for output in self._bindings[path].outputs)

    def _is_held(self, entry: Path) -> bool:
        return is_below_any(entry, self._slices.held)


def _priority(footprint: Footprint, needs: Needs) -> Priority:
    """Rank a binding. One without points or outputs may serve the others, as a bridge does."""
    if not footprint.points:
        return Priority.NONE if footprint.outputs else Priority.ALERT
    if any(source.event or source.kind == "button" for source in footprint.points.values()):
        return Priority.ALERT
    return _PRIORITIES[min(map(needs.of, footprint.points))]
