"""Decides which peers to dial and when. One task per target keeps it linked.

At a start, every known member is dialled. Later, a newly learned one gets time to dial first.

A target is idle while its node is linked by another route. A dropped link is redialled immediately, repeated failures
back off, and any success elsewhere (the network is back) ends the back-off.

A discovered member that has never answered is probably behind NAT. It is dialled rarely while other nodes relay its
changes. A metered node does so in any case, if the member reports NAT.

A seed is outdated if it is a former address of a member. It then counts as that member's, so it rests while the member
is linked, and it never holds up an attempt at the member's new address.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from collections.abc import Set as AbstractSet
from typing import Final

import anyio
from anyio.abc import TaskGroup

from kvnode.core.effects import Notify, Now
from kvnode.core.handshake import ITSELF
from kvnode.core.system import flagged
from kvnode.node.driver import Driver
from kvnode.transport.address import Address
from kvnode.transport.connection import DialFailed

from .address_book import AddressBook
from .dial import Backoff, DialLimits, Target
from .discovery import NODES_KEY
from .link import PeerLink

NUDGE_EVERY_MS: Final = 5_000
"""The minimum interval between back-off resets caused by new links."""

_log: Final = logging.getLogger(__name__)


class Targets:
    """A node's dial targets: `seeds` and, with `discover`, the addresses in the `book`.

    `connect` dials an address and runs the link until it closes; it raises DialFailed. `linked` returns the names of
    the nodes with a network link; call :meth:`look` whenever they change. Serial lines do not count, so the network
    takes over again when it can. `searched` has the members that :mod:`.search` is dialling or has linked. For the
    other arguments, see :class:`Peers`.
    """

    def __init__(
        self,
        driver: Driver,
        seeds: Iterable[Address],
        *,
        connect: Callable[[Address, Target], Awaitable[PeerLink]],
        linked: Callable[[], AbstractSet[str]],
        clock: Callable[[], Now],
        random: Callable[[], float],
        discover: bool,
        book: AddressBook,
        searched: AbstractSet[str],
        limits: DialLimits,
    ) -> None:
        self._driver: Final = driver
        self._name: Final = driver.replica.name
        self._connect: Final = connect
        self._linked: Final = linked
        self._clock: Final = clock
        self._random: Final = random
        self._discover: Final = discover
        self._book: Final = book
        self._searched: Final = searched
        self._outdated_seeds: set[Target] = set()
        self._limits: Final = limits
        self._targets: list[Target] = [self._target((seed,)) for seed in seeds]
        self._has_seeds: Final = bool(self._targets)
        if discover:
            self._targets += [self._target(addresses, name) for name, addresses in book.addresses().items()]
        self._known_at_start: Final = tuple(self._targets)
        self._engaged: dict[str, Target] = {}
        self._changed = anyio.Event()
        self._records_changed = anyio.Event()
        self._nudged = -NUDGE_EVERY_MS
        self.urgent: frozenset[str] = frozenset()
        """The nodes that are dialled without waiting for another route."""

    def _target(self, addresses: tuple[Address, ...], name: str = "") -> Target:
        return Target(addresses, Backoff(self._random, self._limits), name, learned=bool(name))

    def __iter__(self) -> Iterator[Target]:
        return iter(self._targets)

    async def run(self) -> None:
        """Keep all targets linked, until cancelled."""
        async with anyio.create_task_group() as tasks:
            for target in self._targets:
                tasks.start_soon(self._keep, target, name=f"dial {target.text}")
            if self._discover:
                forget = self._driver.on_system_notify(self._on_notify)
                try:
                    await self._learn(tasks)
                finally:
                    forget()

    def has_tried_all(self) -> bool:
        """Return whether each peer that was known at the start is in reach, or has been dialled in vain."""
        untried = [target for target in self._known_at_start if not target.is_tried and target in self._targets]
        return not untried or {target.name for target in untried} <= self._driver.replica.reachable()

    def is_relayed_behind_nat(self, target: Target) -> bool:
        """Return whether NAT explains the lack of a direct link to a member that is in reach."""
        replica = self._driver.replica
        if not target.learned or target.has_answered:
            return False
        return flagged(replica.tree, target.name, "nat") and target.name in replica.reachable()

    def is_outdated(self, target: Target) -> bool:
        """Return whether a target is a seed at an address that its member has left."""
        return target in self._outdated_seeds

    def look(self) -> None:
        """Recheck the targets after a link was added or removed."""
        self._changed.set()
        self._changed = anyio.Event()

    def nudge(self, now_ms: int) -> None:
        """Signal that a link came up, so the network may be back for all targets."""
        if now_ms - self._nudged >= NUDGE_EVERY_MS:
            self._nudged = now_ms
            for target in self._targets:
                target.backoff.reset()
                target.wake()

    def hurry(self, names: Sequence[str]) -> None:
        """Dial these nodes at once. An unanswered attempt is given up, because the kernel repeats it ever later."""
        for target in self._targets:
            if names and (target.name in names or not target.name):
                target.backoff.reset()
                target.wake()
                if target.patience is not None:
                    target.patience.cancel()
        self.look()

    # -- learning addresses ----------------------------------------------------------------------------------

    def members_changed(self) -> None:
        """Read the members' addresses again."""
        self._records_changed.set()

    def _on_notify(self, changes: Sequence[Notify]) -> None:
        for change in changes:
            if change.key.startswith(NODES_KEY):
                self._records_changed.set()
                return

    async def _learn(self, tasks: TaskGroup) -> None:
        """Keep the discovered targets in line with the node records."""
        while True:
            self._records_changed = anyio.Event()
            current = self._book.addresses()
            self._retarget(current, tasks)
            self._find_outdated_seeds(current)
            await self._records_changed.wait()

    def _retarget(self, wanted: dict[str, tuple[Address, ...]], tasks: TaskGroup) -> None:
        have = {target.name: target for target in self._targets if target.learned}
        for name, target in have.items():
            if name not in wanted:
                self._targets.remove(target)
                target.scope.cancel()
            elif target.addresses != wanted[name]:
                target.addresses = wanted[name]
                target.backoff.reset()
                target.wake()
        for name in wanted.keys() - have.keys():
            target = self._target(wanted[name], name)
            self._targets.append(target)
            tasks.start_soon(self._keep, target, name=f"dial {name}")

    def _find_outdated_seeds(self, current: dict[str, tuple[Address, ...]]) -> None:
        in_use = {address for addresses in current.values() for address in addresses}
        former_owners = {address: name for name, addresses in self._book.former().items() for address in addresses}
        self._outdated_seeds = set()
        for seed in self._targets:
            owner = former_owners.get(seed.addresses[0])
            if seed.learned or owner not in current:
                continue
            if not seed.name and seed.addresses[0] not in in_use:
                seed.name = owner
            if seed.name == owner:
                self._outdated_seeds.add(seed)

    # -- dialling --------------------------------------------------------------------------------------------

    async def _keep(self, target: Target) -> None:
        """Keep one target linked."""
        with target.scope:
            patience_s = 0.0
            if target not in self._known_at_start:
                patience_s = self._limits.learn_again_s if target.is_local else self._limits.learn_first_s
            elif target.learned and self._has_seeds:
                await anyio.sleep(self._limits.seeds_first_s)
            while True:
                await self._until_wanted(target, patience_s)
                tried = target.addresses
                delay = await self._attempt(target)
                if not target.is_tried:
                    target.is_tried = True
                    self._driver.post(lambda now: None)  # a turn, in which those who wait look again
                patience_s = 0.0
                target.state = "waiting"
                with anyio.move_on_after(delay):
                    await target.nudge.wait()
                await self._pause_while_futile(target, tried)

    async def _pause_while_futile(self, target: Target, tried: tuple[Address, ...]) -> None:
        """Put off the next attempt at addresses that have never answered, unless the member needs a link."""
        if not self._is_futile(target):
            return
        with anyio.move_on_after(target.backoff.rarely()):
            while target.addresses == tried and self._is_futile(target):
                await self._look_again()

    def _is_futile(self, target: Target) -> bool:
        if not target.learned or target.has_answered or self._is_engaged(target):
            return False
        replica = self._driver.replica
        if replica.is_metered and flagged(replica.tree, target.name, "nat"):
            return True
        return target.name in replica.reachable()

    async def _until_wanted(self, target: Target, patience_s: float) -> None:
        """Wait until the node has been unlinked long enough that no other route is expected to link it."""
        while True:
            while self._is_engaged(target):
                target.state = "elsewhere"
                will_redial = target.name not in self._searched
                patience_s = self._limits.learn_again_s if target.learned and will_redial else 0.0
                await (self._changed.wait() if target.name in self._linked() else self._look_again())
            target.state = "waiting"
            if self._driver.is_starting and target in self._known_at_start and not target.is_tried:
                return
            if patience_s and self._name > target.name:
                patience_s += self._limits.yield_s * 10
            with anyio.move_on_after(patience_s) as waiting:
                while not self._is_engaged(target):
                    if target.name in self.urgent and not target.is_local:
                        return
                    await self._look_again()
            if waiting.cancelled_caught:
                return

    async def _look_again(self) -> None:
        """Wait for our links to change. Changes to other nodes' links are found only by polling."""
        with anyio.move_on_after(self._limits.look_s):
            await self._changed.wait()

    def _is_engaged(self, target: Target) -> bool:
        """Return whether the node is linked, or being dialled, by another route.

        A node on this machine needs no direct link while it is reachable through others: the topology of several nodes
        on one machine is deliberate.
        """
        if not target.name:
            return False
        if target.is_local and target.name in self._driver.replica.reachable():
            return True
        if target.name in self._linked():
            return True
        return not target.is_serial and self._engaged.get(target.name, target) is not target

    async def _attempt(self, target: Target) -> float:
        """Dial each address until one links, and run that link until it closes. Return the retry delay."""
        for address in target.addresses:
            target.state = "dialling"
            if target.name and not target.is_serial and not self.is_outdated(target):
                self._engaged[target.name] = target
            try:
                link = await self._connect(address, target)
            except DialFailed as err:
                target.error = str(err)
                continue
            finally:
                if self._engaged.get(target.name) is target:
                    del self._engaged[target.name]
                    self.look()
            has_reached_itself = target.learned and link.why == ITSELF  # this machine has got the member's address
            if (link.name or link.fatal) and not has_reached_itself:
                return self._pause_after(target, link)
            target.error = f"{address}: {link.why or link.connection.why or 'no answer'}"
        if not self.is_relayed_behind_nat(target) and target.is_news(target.error):
            _log.warning("no link", extra={"peer": target.name, "address": target.text, "why": target.error})
        return self._capped(target, target.backoff.failed(anyio.current_time()))

    def _capped(self, target: Target, pause_s: float) -> float:
        if target.name in self.urgent:
            pause_s = min(pause_s, self._limits.urgent_s)
        return min(pause_s, self._limits.serial_s) if target.is_serial else pause_s

    def _pause_after(self, target: Target, link: PeerLink) -> float:
        if link.fatal:
            target.error = f"{link.connection.peer}: {link.why}"
            if target.is_news(link.why):
                fields = {"peer": link.name, "address": link.connection.peer, "why": link.why}
                _log.log(logging.INFO if link.why == ITSELF else logging.WARNING, "peer unfit", extra=fields)
            return target.backoff.unfit()
        target.told.clear()
        up_for_s = (self._clock().mono - link.since) / 1000
        return self._capped(
            target, target.backoff.lost(up_for_s, anyio.current_time(), yielding=self._name > link.name)
        )
