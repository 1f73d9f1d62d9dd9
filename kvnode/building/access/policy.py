"""The household's rights as a node's :class:`~kvnode.node.application.AccessPolicy`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final

from kvnode.codec.client_messages import Batch, SendEvent
from kvnode.core.effects import Notify
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.model.effects import ANSWER, INBOX
from kvnode.model.hosts import HOSTS
from kvnode.model.household import Household
from kvnode.node.clients.gate import denied
from kvnode.node.clients.rows import RowEncoder
from kvnode.node.clients.validation import checked_path
from kvnode.node.driver import Driver
from kvnode.security.rights import WRITE, Rights
from kvnode.security.trustset import TrustSet

from .authors import signed
from .device_guard import forbidden, refusal_of_answer
from .device_index import DESCRIPTIONS, DeviceIndex, unpacked
from .device_rights import DeviceRights
from .guests import with_rooms
from .status_excerpts import ExcerptEncoder


class HouseholdPolicy:
    """Judges by the devices that are described in the tree of `driver`."""

    def __init__(self, driver: Driver) -> None:
        self._driver: Final = driver
        self.devices: Final = DeviceIndex(driver.replica.tree)

    def effective_rights(self, granted: Rights) -> Rights:
        """Apply the rules to the devices, and add those in a guest's rooms."""
        return with_rooms(granted, lambda: self.devices.household)

    def update(self, changes: Sequence[Notify]) -> bool:
        """Follow the descriptions of the devices. Return True if one has changed."""
        return self.devices.update(changes)

    def changes_view(self, rights: Rights, changes: Sequence[Notify]) -> bool:
        """Return True for a guest, and if devices rather than paths decide on something that the user reads."""
        if not isinstance(rights, DeviceRights):
            return False
        if rights.visit is not None or rights.has_read_by_device:
            return True
        household = self.devices.household
        renewed = DeviceRights(rights, lambda: household)
        for entry in (Path.from_key(change.key) for change in changes):
            if entry[:2] in DESCRIPTIONS:
                for path in (entry, *_described_by(household, entry, rights)):
                    renewed.reads(path)
        return renewed.has_read_by_device

    def reveals(self, rights: Rights, path: tuple[str | int, ...]) -> bool:
        """Show a host's view of the election to those who may read its node's record, as every agent may.

        Agents and servers also see the records of all nodes, which say whether their reports cross a metered link.
        """
        if path[:2] in (("@", "nodes"), ("@", "partial")):
            return rights.is_agent
        return path[:2] == HOSTS and rights.reads(("@", "nodes", *path[2:]))

    def encoder_for(self, rights: Callable[[], Rights], whole: RowEncoder) -> RowEncoder:
        """Return an encoder that cuts the statuses of agents down."""
        return ExcerptEncoder(self._driver, whole, rights, self.devices)

    def check(self, rights: Rights, request: Batch | SendEvent) -> None:
        """Raise RequestError for a write or an event that is beyond the user's role in the household."""
        is_guarded = rights.depends_on_devices and not self.devices.household.is_empty
        if isinstance(request, SendEvent):
            if is_guarded and request.path[:1] != ("@",):
                self._check_devices(rights, {request.path: request.value})
        elif is_guarded or any(op.path[:1] == ("@",) for op in request.ops):
            for op in request.ops:
                if op.path[:2] == SOURCES:
                    _check_source(rights, op.value)
            self._check_devices(rights, {op.path: op.value for op in request.ops})

    def may_write(self, rights: Rights, path: tuple[str | int, ...]) -> bool:
        """Judge a write of an unknown value by the worst that it could do."""
        is_guarded = rights.depends_on_devices and (path[:1] != ("@",) or path[:2] == INBOX)
        return not is_guarded or forbidden(self.devices, rights, {path: None}) is None

    def may_answer(self, rights: Rights, question: tuple[str | int, ...], action: str) -> bool:
        """Judge an answer by what it sets. The owner has given an adult the channel, so they need no grant on it."""
        if rights.operator:
            return True
        if rights.is_child and not rights.may(question, WRITE):
            return False
        return refusal_of_answer(self.devices, rights, checked_path(question), {ANSWER: action}) is None

    def signed(self, author: str, user: str, rights: Rights, trust: TrustSet) -> str:
        """Replace an author that poses as someone else, and mark those of programs and children."""
        return signed(author, user, rights, trust)

    def _check_devices(self, rights: Rights, writes: Mapping[tuple[str | int, ...], bytes | None]) -> None:
        if (what := forbidden(self.devices, rights, writes)) is not None:
            raise denied(what)


def _described_by(household: Household, entry: Path, rights: Rights) -> list[Path]:
    """Return the paths that a description may have made a part of a device."""
    point = Path(entry[2:])
    if (source := household.points.sources.get(point)) is not None:
        return [point, source.set or point]
    device = None if rights.reads_all_below(point) else household.device_at(point)
    return [] if device is None else [part.path for part in device.parts]


def _check_source(rights: Rights, value: bytes | None) -> None:
    """Check that the writer of a source may also write to its command path.

    Web pages and Home Assistant write commands to that path with the rights of their own user.
    """
    source = unpacked(value)
    goes_to = source.get("set") if isinstance(source, dict) else None
    if goes_to is not None and not (isinstance(goes_to, Path) and rights.may(goes_to, WRITE)):
        raise denied(f"direct commands to {goes_to}")
