"""Searches for members that are no longer at the addresses in their records, as after a change of router.

A member's record is replicated over links, so once all links are lost, it cannot say where the member has gone. The
search then dials every other address that might lead there: those announced by mDNS, the member's host names, and its
former addresses. All of these are only hints. The node that answers must prove the member's key, if the cluster has
keys. With the first link, the records are exchanged, and :mod:`.targets` has the right addresses again.

The search runs beside :mod:`.targets`, so that wrong hints never delay an attempt at the recorded addresses. It works
in rounds, with pauses that double. Both sides of a split miss each other, so each announces itself while it searches,
and a complete cluster sends nothing. Nothing is sent for the sake of a metered member either.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import replace
from typing import Final, Protocol, TypeVar

import anyio
from anyio.abc import TaskGroup

from kvnode.core.replica import Replica
from kvnode.core.system import SYSTEM, flagged, maps_in
from kvnode.data.system.backoff import backoff_s
from kvnode.data.system.wakeup import Wakeup
from kvnode.transport.address import Address
from kvnode.transport.connection import DialFailed

from .address_book import AddressBook
from .dial import Backoff, DialLimits, NotAMember, Target
from .discovery import MAX_ADDRESSES
from .link import PeerLink

MOST_PER_ROUND: Final = 16
"""The maximum number of members that one round searches for. If more are missing, it picks them at random."""
ANNOUNCES_ITSELF: Final = "it announces itself at a new address"

_log: Final = logging.getLogger(__name__)

T = TypeVar("T")


class LocalNetwork(Protocol):
    """The announcements of nodes on the local network."""

    def own_hosts(self) -> Sequence[str]:
        """Return this machine's addresses."""

    async def announce(self) -> None:
        """Announce this node, until cancelled."""

    async def find(self) -> dict[str, list[Address]]:
        """Ask for announcements, and return the addresses for each name."""


class Search:
    """The search for missing members. `connect` and `linked` are those of :class:`.targets.Targets`."""

    def __init__(
        self,
        replica: Replica,
        book: AddressBook,
        network: LocalNetwork | None,
        *,
        connect: Callable[[Address, Target], Awaitable[PeerLink]],
        linked: Callable[[], AbstractSet[str]],
        random: Callable[[], float],
        limits: DialLimits,
    ) -> None:
        self._replica: Final = replica
        self._book: Final = book
        self._network: Final = network
        self._connect: Final = connect
        self._linked: Final = linked
        self._random: Final = random
        self._limits: Final = replace(limits, answer_least_s=limits.hint_answer_s)
        self._changed: Final = Wakeup()
        self._once_linked: Final[set[str]] = set()
        self.dialling: Final[set[str]] = set()
        """The members whose hints are being dialled, or whose link the search has made."""
        self.failures: Final[dict[str, str]] = {}
        """The dialling error of each member that has announced a new address in the last round."""

    def look(self) -> None:
        """Recheck who is missing, after a change of the links or the members."""
        self._once_linked.update(self._linked())
        self._changed.set()

    async def run(self) -> None:
        """Search whenever a member is missing, until cancelled."""
        async with anyio.create_task_group() as dialling:
            while True:
                await self._until_missing()
                await anyio.sleep(self._limits.search_after_s)
                if self._missing():
                    await self._search(dialling)

    def _unlinked(self) -> set[str]:
        return {name for name in self._book.names() - self._linked() if not self._is_metered(name)}

    def _is_metered(self, name: str) -> bool:
        tree = self._replica.tree
        is_partial_and_metered = any(record.get("metered") for record in maps_in(tree.at((SYSTEM, "partial", name))))
        return is_partial_and_metered or flagged(tree, name, "metered")

    def _missing(self) -> set[str]:
        """Return the members that are out of reach, or have lost their direct link to this node."""
        if self._replica.state.view is not None and self._replica.reachable():
            return set()  # a partial replica needs only one peer, and cannot tell whom that reaches
        only_ever_relayed = self._replica.reachable() - self._once_linked
        return self._unlinked() - only_ever_relayed

    async def _until_missing(self) -> None:
        while not self._missing():
            self._changed.clear()
            if self._unlinked():
                await self._changed.wait(self._limits.look_s)  # the loss of another node's link shows only by polling
            else:
                await self._changed.wait()

    async def _search(self, dialling: TaskGroup) -> None:
        """Announce this node and run rounds, until no member is missing."""
        async with anyio.create_task_group() as tasks:
            if self._network is not None:
                tasks.start_soon(self._network.announce)
            retries = 0
            while missing := self._missing():
                own_hosts = self._own_hosts()
                await self._run_round(missing, dialling)
                pause_s = backoff_s(retries, self._limits.search_after_s, self._limits.search_most_s)
                await self._pause(pause_s, missing, own_hosts)
                if self._has_news(missing, own_hosts):
                    retries = 0
                else:
                    retries += 1
            tasks.cancel_scope.cancel()
        self.failures.clear()

    def _own_hosts(self) -> Sequence[str]:
        return () if self._network is None else self._network.own_hosts()

    def _has_news(self, missing: set[str], own_hosts: Sequence[str]) -> bool:
        """Return True if another member has gone missing, or this machine has moved."""
        return bool(self._missing() - missing) or self._own_hosts() != own_hosts

    async def _pause(self, pause_s: float, missing: set[str], own_hosts: Sequence[str]) -> None:
        """Wait for the next round. News cuts the pause short, but not below its least length."""
        with anyio.move_on_after(pause_s):
            await anyio.sleep(self._limits.search_after_s)
            while self._missing() and not self._has_news(missing, own_hosts):
                self._changed.clear()
                await self._changed.wait(self._limits.search_after_s)

    async def _run_round(self, missing: set[str], dialling: TaskGroup) -> None:
        hints = self._book.hints()
        sought = sorted(name for name in missing if name in hints)
        if not sought:
            return
        announced = {} if self._network is None else await self._network.find()
        recorded = self._book.addresses()
        for name in self._sample(sought, MOST_PER_ROUND):
            if name in self.dialling:
                continue
            new = [address for address in announced.get(name, ()) if address not in recorded.get(name, ())]
            self.dialling.add(name)
            dialling.start_soon(self._dial, name, self._sample(new, MAX_ADDRESSES), hints[name], name=f"find {name}")

    def _sample(self, items: Sequence[T], count: int) -> list[T]:
        """Pick at random, so that no item is left out in every round."""
        return sorted(items, key=lambda item: self._random())[:count]

    async def _dial(self, name: str, announced: Sequence[Address], others: Sequence[Address]) -> None:
        """Dial these addresses in turn while the member is missing. If one links, run that link until it closes."""
        addresses = tuple(dict.fromkeys((*announced, *others)))
        target = Target(addresses, Backoff(self._random, self._limits), name, learned=True, is_hint=True)
        failure = ""
        try:
            for address in addresses:
                if name not in self._missing():
                    return
                target.backoff.reset()
                try:
                    link = await self._connect(address, target)
                except DialFailed as err:
                    _log.debug("not found", extra={"peer": name, "why": str(err)})
                    if address in announced and not isinstance(err, NotAMember):
                        failure = self.failures[name] = f"{ANNOUNCES_ITSELF}, {err}"
                else:
                    if link.name:
                        failure = ""
                        return
        finally:
            self.dialling.discard(name)
            if not failure:
                self.failures.pop(name, None)
