"""Keeps the members' addresses beside a node's keys, so that it finds them after it has lost its store.

The file is a JSON object with a list of addresses for each name. It is a copy of ``@.nodes``, and counts only for
members of which the store knows nothing. An address grants nothing: the node there must still prove its name.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Final

import anyio.to_thread
import msgspec

from kvnode.core.effects import Notify
from kvnode.core.ticks import name_of
from kvnode.data.system.private_files import write_private
from kvnode.data.system.wakeup import Wakeup
from kvnode.node.driver import Driver
from kvnode.node.membership import Membership
from kvnode.security.identity import MEMBERS
from kvnode.security.statements import NODE
from kvnode.transport.address import Address, AddressError, parse_address

from .discovery import NODES_KEY, learned

RETRY_S: Final = 60.0
"""The delay before a failed write of the file is repeated."""

_log: Final = logging.getLogger(__name__)

Addresses = dict[str, tuple[Address, ...]]


class AddressBook:
    """The addresses of the other members. Those on loopback count only with `loopback`."""

    def __init__(self, driver: Driver, membership: Membership, *, loopback: bool) -> None:
        self._driver: Final = driver
        self._replica: Final = driver.replica
        self._membership: Final = membership
        self._loopback: Final = loopback
        self._saved = self._load()
        self._changed: Final = Wakeup()
        membership.on_change(lambda news: self._changed.set())

    def addresses(self) -> Addresses:
        """Return where to dial each member that has an address."""
        members = learned(self._replica.tree, self._replica.name, loopback=self._loopback)
        for name in self.forgotten():
            usable = tuple(address for address in self._saved[name] if self._loopback or not address.is_loopback)
            if usable:
                members[name] = usable
        return members

    def forgotten(self) -> list[str]:
        """Return the members that the store has lost. It still knows the ticks of one that was retired."""
        identity = self._membership.identity
        missing = self._saved.keys() - self._replica.members() - {self._replica.name}
        if identity is None or not missing:
            return []
        missing -= {name_of(incarnation) for incarnation in self._replica.known.map}
        return sorted(missing.intersection(identity.trust.names(NODE)))

    async def keep_saved(self) -> None:
        """Write the file whenever the members or their addresses change, until cancelled."""
        unsubscribe = self._driver.on_system_notify(self._on_notify)
        try:
            while True:
                self._changed.clear()
                try:
                    await self._save()
                except OSError as error:
                    _log.warning("cannot save the members' addresses: %s", error)
                    await self._changed.wait(RETRY_S)
                else:
                    await self._changed.wait()
        finally:
            unsubscribe()

    def _on_notify(self, changes: Sequence[Notify]) -> None:
        if any(change.key.startswith(NODES_KEY) for change in changes):
            self._changed.set()

    async def _save(self) -> None:
        identity = self._membership.identity
        if identity is None:
            return
        names = self._replica.members().union(self.forgotten()) - {self._replica.name}
        addresses = self.addresses()
        members = {name: addresses.get(name, ()) for name in sorted(names)}
        if members == self._saved:
            return
        texts = {name: [str(address) for address in members[name]] for name in members}
        await anyio.to_thread.run_sync(write_private, identity.folder / MEMBERS, msgspec.json.encode(texts) + b"\n")
        self._saved = members

    def _load(self) -> Addresses:
        identity = self._membership.identity
        if identity is None:
            return {}
        file = identity.folder / MEMBERS
        try:
            texts = msgspec.json.decode(file.read_text("utf-8-sig"), type=dict[str, list[str]])
            return {name: tuple(map(parse_address, texts[name])) for name in texts}
        except FileNotFoundError:
            return {}
        except (OSError, UnicodeError, msgspec.DecodeError, AddressError) as error:
            _log.warning("%s is unreadable, and will be rebuilt from the store: %s", file, error)
            return {}
