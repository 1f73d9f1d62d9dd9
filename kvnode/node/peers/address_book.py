"""Knows where each member is and has been. A node finds them by that after they have moved, or it has lost its store.

A secured node keeps the addresses in a file beside its keys: a JSON object with a list for each name. The list has
the addresses in ``@.nodes``, and then former ones. It replaces the record of a member of which the store knows nothing.
An address grants nothing: the node there must still prove its name.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Final

import anyio.to_thread
import msgspec

from kvnode.core.effects import Notify
from kvnode.core.system import flagged
from kvnode.core.ticks import name_of
from kvnode.data.system.private_files import write_private
from kvnode.data.system.wakeup import Wakeup
from kvnode.node.driver import Driver
from kvnode.node.membership import Membership
from kvnode.security.identity import MEMBERS
from kvnode.security.statements import NODE
from kvnode.transport.address import Address, AddressError, parse_address

from .discovery import NODES_KEY, by_name, learned

RETRY_S: Final = 60.0
"""The delay before a failed write of the file is repeated."""
MOST_FORMER: Final = 4
"""The maximum number of former addresses to keep for a member, beside those among the configured peers."""

_log: Final = logging.getLogger(__name__)

Addresses = dict[str, tuple[Address, ...]]


class AddressBook:
    """The addresses of the other members. Those on loopback count only with `loopback`. `seeds` are the peers."""

    def __init__(
        self, driver: Driver, membership: Membership, *, loopback: bool, seeds: Sequence[Address] = ()
    ) -> None:
        self._seeds: Final = seeds
        self._driver: Final = driver
        self._replica: Final = driver.replica
        self._membership: Final = membership
        self._loopback: Final = loopback
        self._saved = self._load()
        self._known = self._saved
        """The contents for the file, whether or not they have been written."""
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

    def names(self) -> set[str]:
        """Return the other members, including those that have only a key so far."""
        identity = self._membership.identity
        with_keys = () if identity is None else identity.trust.names(NODE)
        return {*self._replica.members(), *with_keys} - {self._replica.name}

    def former(self) -> Addresses:
        """Return the addresses that each member no longer has, newest first. None are kept for a metered link."""
        current = self.addresses()
        former: Addresses = {}
        for name in self._known.keys() & self._replica.members():
            if self._replica.is_metered or flagged(self._replica.tree, name, "metered"):
                continue
            lost = [address for address in self._known[name] if address not in current.get(name, ())]
            seeds = [address for address in lost[MOST_FORMER:] if address in self._seeds]
            former[name] = tuple(address for address in (*lost[:MOST_FORMER], *seeds) if not address.is_loopback)
        return former

    def hints(self) -> Addresses:
        """Return the addresses at which each member on another machine might be: by name, recorded, and former.

        A node that has never had a link knows the members only by their keys, and expects them at its peers' port.
        A remote site gets no addresses, so it relies on announcements in its own network.
        """
        current = self.addresses()
        former = self.former()
        is_new = self._replica.members() <= {self._replica.name}
        first_peers = [seed for seed in self._seeds if is_new and not seed.is_loopback]
        is_remote_site = self._is_remote_site()
        hints: Addresses = {}
        for name in self.names():
            known = [address for address in (*current.get(name, ()), *former.get(name, ())) if not address.is_loopback]
            ports = [address.port for address in (*known, *first_peers)]
            if ports:
                hints[name] = () if is_remote_site else (*by_name(self._replica.tree, name, ports[0]), *known)
        return hints

    def _is_remote_site(self) -> bool:
        """Return True if a metered link may lead to the other members, and to the name server."""
        tree = self._replica.tree
        is_outlying = self._replica.state.view is not None or flagged(tree, self._replica.name, "nat")
        return is_outlying and any(flagged(tree, name, "metered") for name in self._replica.members())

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
        names = self._replica.members().union(self.forgotten()) - {self._replica.name}
        current = self.addresses()
        former = self.former()
        members = {name: (*current.get(name, ()), *former.get(name, ())) for name in sorted(names)}
        self._known = members
        identity = self._membership.identity
        if identity is None or members == self._saved:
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
