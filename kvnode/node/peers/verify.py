"""``kv verify``: compares a subtree with the peers' copies, over the existing links.

The queries are those of settle (:mod:`kvnode.core.reconcile`), but they travel in the link layer, like pings. The
replica never sees them, and they repair nothing.

Trees routinely differ while changes are in flight. A difference counts as *diverged* only if the same keys still have
the same two fingerprints after both nodes have learned everything that either knew at the earlier comparison. By then,
the changes that were in flight must have arrived.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final

import anyio
import anyio.lowlevel

from kvnode.codec import admin_messages as ip
from kvnode.codec.framing import FrameError
from kvnode.core.compare import Narrowing
from kvnode.core.effects import LinkId, Now
from kvnode.core.messages import KeyRange, PeerMessage, PrintAsk, PrintTell
from kvnode.core.path import Path, key_range_end
from kvnode.core.peer.reply import Pause
from kvnode.core.ticks import Known
from kvnode.core.view import ViewFilter
from kvnode.node.clients.validation import RequestError, lacking, obtainable
from kvnode.node.driver import Driver

from .link import PeerLink

MOST_PATHS: Final = 1_000
"""The maximum number of differing paths that one comparison reports."""
MOST_REPLIES: Final = 64
"""The number of long replies to peers that can be in progress."""
MOST_AT_ONCE: Final = 8
"""The maximum number of concurrent comparisons. Others wait."""
ANSWER_S: Final = 5.0
"""A peer that does not answer a query within this time is reported as silent."""
WALK_S: Final = 20.0
"""The time limit for narrowing down a difference, regardless of the peer's replies."""
SETTLED_S: Final = 1.0
"""The delay before a difference is rechecked, since a repair may be in progress."""
LOOK_S: Final = 0.05
"""The interval for polling a peer's acknowledgements, which trigger no notification."""
VERIFY_MESSAGES: Final = (PrintAsk, PrintTell)
"""The messages that the verifier handles when they arrive in the link layer."""


@dataclass(slots=True)
class _Question:
    """A question to a peer, and its answer."""

    asked: anyio.Event = field(default_factory=anyio.Event)
    answer: PrintTell | None = None


class Verifier:
    """Sends and answers one node's verify queries. `links` returns the established links."""

    def __init__(self, driver: Driver, links: Callable[[], Iterable[PeerLink]]) -> None:
        self._driver: Final = driver
        self._links: Final = links
        self._limit: Final = anyio.CapacityLimiter(MOST_AT_ONCE)
        self._replies: Final[deque[tuple[PeerLink, Iterator[Pause]]]] = deque()
        self._waiting: dict[tuple[LinkId, tuple[KeyRange, ...]], list[_Question]] = {}

    # -- the link's side -------------------------------------------------------------------------------------

    def received(self, link: PeerLink, message: PeerMessage) -> None:
        """Handle one of :data:`VERIFY_MESSAGES` from the link layer."""
        if isinstance(message, PrintAsk):
            self._answer(link, message)
        elif isinstance(message, PrintTell):
            questions = self._waiting.get((link.id, message.asked))
            if questions:
                question = questions.pop(0)
                question.answer = message
                question.asked.set()

    def _answer(self, link: PeerLink, message: PrintAsk) -> None:
        replica = self._driver.replica
        known_link = replica.links.get(link.id)
        if known_link is None or not known_link.ready:
            return
        if len(self._replies) >= MOST_REPLIES:
            return  # the peer reports that there was no answer
        self._replies.append((link, replica.settle.tell(known_link, message.ranges, link.tell)))
        if len(self._replies) == 1:
            self._reply(self._driver.now())

    def _reply(self, now: Now) -> None:
        """Take one step of the reply whose turn it is."""
        link, steps = self._replies.popleft()
        try:
            if not link.connection.is_closed and next(steps, None) is not None:
                self._replies.append((link, steps))
        except (ValueError, FrameError) as err:
            link.connection.close(str(err))
        if self._replies:
            self._driver.post(self._reply)

    async def _ask(self, link: PeerLink, ranges: tuple[KeyRange, ...]) -> PrintTell | None:
        """Query the peer and return its reply, or None if there is no reply."""
        question = _Question()
        waiting = self._waiting.setdefault((link.id, ranges), [])
        waiting.append(question)
        link.tell(PrintAsk(ranges))
        try:
            with anyio.move_on_after(ANSWER_S):
                await question.asked.wait()
        finally:
            if question in waiting:
                waiting.remove(question)
            if not waiting:
                self._waiting.pop((link.id, ranges), None)
        return question.answer

    # -- verifying -------------------------------------------------------------------------------------------

    async def verify(self, request: ip.Verify, low: bytes, wait_s: float) -> list[ip.Verified]:
        """Compare the subtree at key `low` with all linked peers, or with the one named in the request.

        Unlinked members are listed too. Raises RequestError for an unknown name.
        """
        links = {link.name: link for link in self._links() if link.name}
        members = self._driver.replica.members() - {self._driver.replica.name}
        names = sorted(members | links.keys()) if request.peer is None else [request.peer]
        if request.peer is not None and request.peer not in members | links.keys():
            raise RequestError("not_found", f"no member or peer is called {request.peer!r}")
        found: dict[str, ip.Verified] = {name: ip.Verified(name, ip.UNLINKED) for name in names}

        async def compare(name: str) -> None:
            async with self._limit:
                found[name] = await self._compare(links[name], low, wait_s)

        async with anyio.create_task_group() as tasks:
            for name in names:
                if name in links:
                    tasks.start_soon(compare, name)
        return [found[name] for name in names]

    async def _compare(self, link: PeerLink, low: bytes, wait_s: float) -> ip.Verified:
        """Walk, wait for the changes then in flight to arrive, and walk again, as often as time allows."""
        until = anyio.current_time() + wait_s
        before = await self._walk(link, low)
        while before is not None and before.differing:
            arrived = await self._everything_arrived(link, until)
            await anyio.sleep(max(min(SETTLED_S, until - anyio.current_time()), 0))
            after = await self._walk(link, low)
            if after is None:
                break
            still = [key for key, prints in after.differing.items() if before.differing.get(key) == prints]
            if arrived and still:
                return self._verified(link, ip.DIVERGED, still, more=after.more)
            if after.differing and anyio.current_time() >= until:
                return self._verified(link, ip.BEHIND, list(after.differing), more=after.more)
            before = after
        if before is None or before.differing:
            return self._verified(link, ip.SILENT, [])
        return self._verified(link, ip.EQUAL, [])

    async def _walk(self, link: PeerLink, low: bytes) -> Narrowing | None:
        """Narrow the difference down; None if the peer does not answer."""
        walk = Narrowing(low, key_range_end(low), MOST_PATHS)
        replica = self._driver.replica
        peer = replica.links.get(link.id)
        view = None if peer is None else peer.view_filter
        with anyio.move_on_after(WALK_S):
            while ranges := walk.question():
                told = await self._ask(link, ranges)
                if told is None:
                    return None
                walk.parts([(a, b, await self._print_of(view, a, b), theirs) for a, b, theirs in told.parts])
                for a, b, listed in told.leaves:
                    ours: dict[bytes, int] = {}
                    for start, stop in replica.tree.slices(a, b, replica.limits.slice_keys):
                        ours.update(await self._prints(view, start, stop))
                        if len(ours) > len(listed) + MOST_PATHS:  # more differences than are reported
                            break
                    walk.leaf(ours, {key: print_ for key, print_ in listed if key < stop})
            return walk
        return None

    async def _prints(self, view: ViewFilter | None, low: bytes, high: bytes) -> list[tuple[bytes, int]]:
        """Return the fingerprints of one slice, in a turn of its own."""
        await anyio.lowlevel.checkpoint()
        tree = self._driver.replica.tree
        return tree.prints(low, high) if view is None else view.prints(tree, low, high)

    async def _print_of(self, view: ViewFilter | None, low: bytes, high: bytes) -> int:
        replica = self._driver.replica
        if view is None:
            return replica.tree.print_of(low, high)
        total = 0
        for start, stop in replica.tree.slices(low, high, replica.limits.slice_keys):
            for _, print_ in await self._prints(view, start, stop):
                total ^= print_
        return total

    async def _everything_arrived(self, link: PeerLink, until: float) -> bool:
        """Wait until each node knows what the other knows now. Return False if `until` passes first."""
        replica = self._driver.replica
        ours, theirs = replica.known.copy(), self._known_of(link)
        if theirs is None:
            return False
        left_s = max(until - anyio.current_time(), 0)
        if not await self._driver.wait_known(obtainable(theirs, replica), left_s):
            return False
        while self._they_lack(link, ours):
            if anyio.current_time() >= until:
                return False
            await anyio.sleep(LOOK_S)
        return replica.is_current

    def _known_of(self, link: PeerLink) -> Known | None:
        """Return the ticks that the peer has acknowledged."""
        held = self._driver.replica.acks.processes.current(link.name)
        return None if held is None else held.known.copy()

    def _they_lack(self, link: PeerLink, ours: Known) -> int:
        theirs = self._known_of(link)
        return _count(lacking(obtainable(ours, self._driver.replica), Known() if theirs is None else theirs))

    def _verified(self, link: PeerLink, result: str, keys: list[bytes], *, more: bool = False) -> ip.Verified:
        replica = self._driver.replica
        theirs = self._known_of(link)
        we_lack = 0 if theirs is None else _count(lacking(obtainable(theirs, replica), replica.known))
        paths = tuple(Path.from_key(key) for key in keys)
        peer = replica.links.get(link.id)
        if replica.state.view is not None or (peer is not None and peer.partial):
            # Ticks outside a view do not count as missing.
            return ip.Verified(link.name, result, paths, len(keys) + more, 0, 0)
        return ip.Verified(link.name, result, paths, len(keys) + more, we_lack, self._they_lack(link, replica.known))


def _count(known: Known) -> int:
    return sum(len(ticks) for ticks in known.map.values())
