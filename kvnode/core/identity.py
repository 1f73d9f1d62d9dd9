"""Incarnations and the node's own record in ``@.nodes`` (R3).

Closing marks travel with hellos and acknowledgements (see acks.py), so they outlive the record. The record makes them
visible to users and to later runs of the node.

A new incarnation is minted at the first write after a start, or immediately if the running one turns out to be closed
or in use by another process. Its first change is the record: ``{"inc": ..., "closes": [...], "addresses": [...]}``. The
list closes the predecessor and every other incarnation of this name that has holes, so that their void ticks can be
determined. It also retains the closed incarnations of retired members until those are complete.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from . import coverage
from .acks import Acks
from .change import Change
from .effects import Now
from .path import Path
from .state import State
from .system import closed_by, maps_in
from .ticks import Incarnation, durable_twin, incarnation, is_incarnation, is_volatile, name_of, volatile_twin

_MAX_DELAY_MS: Final = 600_000
_LINE_FIELDS: Final = ("metered", "view", "nat", "host")

Write = Callable[[Change, Now], None]


class Identity:
    """The node's incarnation and its record."""

    def __init__(self, state: State, acks: Acks, write: Write, now: Now, *, metered: bool = False) -> None:
        self._state: Final = state
        self._acks: Final = acks
        self._write: Final = write
        self._where: Final = Path(("@", "nodes" if state.view is None else "partial", state.name))
        self._addresses: tuple[str, ...] | None = None
        self._is_metered: Final = metered
        self._is_behind_nat = any(record.get("nat") for record in self._records())
        self._host = next((record.get("host") for record in self._records()), None)
        self._is_retired = False
        self._delay = state.limits.close_delay_ms
        self._handled: set[Incarnation] = set()
        self.due = now.mono + self._delay
        self._predecessors = {i for r in self._records() if isinstance(i := r.get("inc"), str) and is_incarnation(i)}
        """The earlier runs named by the stored record. Any that appear later may belong to a running clone."""

    # -- the record ------------------------------------------------------------------------------------------

    def _records(self) -> list[dict[str, object]]:
        return list(maps_in(self._state.tree.at(self._where)))

    def _listed(self) -> set[Incarnation]:
        """Return the incarnations that the record's current versions close."""
        return {i for record in self._records() for i in closed_by(record)}

    def _own(self) -> set[Incarnation]:
        """Return all incarnations of this name that are known or named by a record, except the running one."""
        own = {durable_twin(i) for i in self._state.known.map if name_of(i) == self._state.name}
        own |= {i for r in self._records() if isinstance(i := r.get("inc"), str) and is_incarnation(i)}
        return own - {self._state.inc}

    def _has_holes(self, inc: Incarnation) -> bool:
        known = self._state.known
        return not (known[inc].is_whole and known[volatile_twin(inc)].is_whole)

    def _to_close(self, predecessors: set[Incarnation]) -> set[Incarnation]:
        """Return the predecessors, and the closed incarnations that still have holes."""
        holed = {i for i in self._listed() if self._has_holes(i)}
        return {i for i in predecessors | holed if i != self._state.inc}

    def _record(self, predecessors: set[Incarnation], more: set[Incarnation], now: Now) -> None:
        closes = sorted(self._to_close(predecessors) | more)
        self._state.mark(closes)
        addresses = self._addresses
        if addresses is None:
            known = [a for r in self._records() if isinstance(a := r.get("addresses"), list)]
            addresses = tuple(a for a in (known[0] if known else []) if isinstance(a, str))
        value = {"inc": self._state.inc, "closes": closes, "addresses": list(addresses), **self._line()}
        self._write(Change(self._where, msgspec.msgpack.encode(value), author="node"), now)

    def _line(self) -> dict[str, object]:
        """Return the fields of the record that describe this node's connection."""
        fields: dict[str, object] = {}
        view = self._state.view
        if self._is_metered:
            fields["metered"] = True
            if view is not None:
                fields["view"] = [pattern.text for pattern in view]
        if self._is_behind_nat and view is None:
            fields["nat"] = True
        if self._host and view is None:
            fields["host"] = self._host
        return fields

    # -- minting ---------------------------------------------------------------------------------------------

    def mint(self, now: Now) -> None:
        """Ensure before a write that an incarnation exists, with its record as its first change."""
        if self._state.inc is None:
            self._mint(now)

    def _mint(self, now: Now, more: set[Incarnation] | None = None) -> None:
        before = {self._state.inc} if self._state.inc is not None else self._predecessors
        self._state.inc = inc = incarnation(self._state.name, self._state.random_bits(64))
        self._state.counters |= {inc: 0, volatile_twin(inc): 0}
        self._record(before, more or set(), now)

    def claimed(self, inc: Incarnation, tick: int, now: Now) -> None:
        """Check a tick that a peer knows. A tick of our running incarnation that we never issued indicates a clone."""
        if tick <= self._state.counters.get(inc, tick) or durable_twin(inc) != self._state.inc:
            return
        coverage.hit("own-ticks-ahead")
        self._state.report(
            "copied_process", inc, f"another process uses the incarnation {inc}: was this machine's memory copied?"
        )
        self._mint(now)

    # -- upkeep ----------------------------------------------------------------------------------------------

    def announce(self, addresses: tuple[str, ...], now: Now, *, behind_nat: bool | None = None, host: str = "") -> None:
        """Register as a member at these addresses, unless this process has retired itself."""
        if self._is_retired:
            return
        self._addresses = addresses
        self._host = host
        if behind_nat is not None:
            self._is_behind_nat = behind_nat
        records = self._records()
        stored_line = {key: record[key] for record in records for key in _LINE_FIELDS if key in record}
        is_outdated = stored_line != self._line()
        if self._state.view is None:
            is_contested = self._where.key in self._state.undecided
            is_outdated |= is_contested or len(records) != 1 or records[0].get("addresses") != list(addresses)
        if is_outdated:
            self.refresh(set(), now)

    def retire(self, name: str, now: Now) -> None:
        """Close every incarnation of another member."""
        known = self._state.known.map
        more = {durable_twin(i) for i in known if name_of(i) == name and i != self._state.inc}
        if name == self._state.name:
            self._addresses, self._is_retired = (), True
        self.mint(now)
        self._record(set(), more, now)

    def refresh(self, more: set[Incarnation], now: Now) -> None:
        """Write the record again, closing `more` incarnations too."""
        if self._state.inc is None:
            self._mint(now, more)
        else:
            self._record(set(), more, now)

    def look(self, now: Now) -> None:
        """Handle a change in the node records."""
        self._state.nodes_changed = False
        inc = self._state.inc
        if inc is not None and self._state.is_closed(inc):
            coverage.hit("own-incarnation-closed")
            self._state.report("incarnation_closed", inc, f"{inc} was closed by another node; starting a new one")
            self._mint(now)

    def wake(self, now: Now) -> None:
        """Close newly found incarnations of this name with holes or another record, unless a clone may be alive."""
        if now.mono < self.due:
            return
        self.due = now.mono + self._delay
        if self._state.name in self._acks.processes.suspects:
            return
        if self._state.view is None and self._state.name not in self._state.members:
            return
        # Reactivate a finished mark if more ticks of its incarnation have appeared.
        self._state.reopen(sorted(i for i in self._listed() if self._has_holes(i)))
        strangers = {i for r in self._records() if isinstance(i := r.get("inc"), str)} - {self._state.inc}
        holed = {i for i in self._own() if self._has_holes(i)} - self._listed()
        if self._state.inc is None and len(self._records()) == 1:
            strangers -= self._predecessors  # an earlier run wrote the record, and it is still correct
        todo = (strangers | holed) - self._handled
        if not todo:
            self._delay = self._state.limits.close_delay_ms
            return
        self._handled |= todo
        self._delay = min(2 * self._delay, _MAX_DELAY_MS)
        self.refresh({i for i in todo if is_incarnation(i) and not is_volatile(i)}, now)
