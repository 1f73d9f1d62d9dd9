"""Opens an error for each point whose secured telegrams cannot be read, and marks its value as lost."""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from kvagents.framework import Link
from kvagents.knx.config import KnxPoint
from kvagents.knx.unreadable import Unreadable
from kvnode.core.path import Path
from kvnode.model.sources import Quality

KEYS: Final = "keys"
"""The last element of the path of such an error."""


class KeyErrors:
    """Reports the problems of `unreadable` at the running points of its connection."""

    def __init__(self, unreadable: Unreadable) -> None:
        self._unreadable: Final = unreadable
        self._points: Final[dict[Path, tuple[KnxPoint, Link]]] = {}
        self._unlinked: Final[dict[Path, str]] = {}
        self._entries_by_address: defaultdict[int, list[Path]] | None = None
        """None until it is needed, which is never in a sound house."""
        unreadable.watch(self._on_change)

    def add(self, point: KnxPoint, link: Link, unlinked: str | None) -> None:
        """Begin to report for a point. `unlinked` says why its device would ignore the agent."""
        if unlinked is not None and (point.output is not None or point.respond):
            self._unlinked[point.path] = unlinked
        if not self._points:
            self._report_routing(point, link)
        self._points[point.path] = point, link
        self._entries_by_address = None
        self._report(point, link)

    def remove(self, entry: Path) -> None:
        """Stop reporting for a point."""
        _, link = self._points.pop(entry)
        self._unlinked.pop(entry, None)
        self._entries_by_address = None
        link.reporter.trust(entry, topic=KEYS)

    def _on_change(self, address: int | None) -> None:
        if address is not None:
            for entry in self._entries_at(address):
                self._report(*self._points[entry])
        elif self._points:
            self._report_routing(*next(iter(self._points.values())))
            for point, link in self._points.values():
                self._report(point, link)

    def _entries_at(self, address: int) -> list[Path]:
        if self._entries_by_address is None:
            self._entries_by_address = defaultdict(list)
            for point, _ in self._points.values():
                for own in set(_addresses(point)):
                    self._entries_by_address[own].append(point.path)
        return self._entries_by_address.get(address, [])

    def _report_routing(self, point: KnxPoint, link: Link) -> None:
        report_keys(link, point.bus_path / "routing keys", self._unreadable.routing_problem)

    def _report(self, point: KnxPoint, link: Link) -> None:
        reasons = {address: self._unreadable.reason(address) for address in _addresses(point)}
        if point.is_secured and reasons[point.address] is None:
            reasons[point.address] = self._unreadable.missing_key(point.address)
        report_keys(link, point.path / KEYS, next(filter(None, reasons.values()), self._unlinked.get(point.path)))
        loss = reasons[point.state_address] or self._unreadable.routing_problem
        if loss is None:
            link.reporter.trust(point.path, topic=KEYS)
        else:
            link.reporter.doubt(point.path, Quality.LOST, loss, topic=KEYS)


def report_keys(link: Link, place: Path, problem: str | None) -> None:
    """Open the error at `place`, or close it if there is no `problem`."""
    if problem is not None:
        link.failed(place, "secrets", problem)
    else:
        link.works(place)


def _addresses(point: KnxPoint) -> list[int]:
    addresses = [point.state_address, point.address, *point.further_states, *point.listens_to]
    if point.travel is not None:
        addresses += point.travel.stops
    if point.shift is not None:
        addresses.append(point.shift.state_address)
    return addresses
