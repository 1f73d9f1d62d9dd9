"""Reports the grants that an agent lacks in a secured cluster, with the commands that add them.

A node leaves unreadable paths out of a stream without saying so. The agent therefore compares its rights with the paths
that it follows and feeds.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final

import anyio

from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.reporter import Reporter
from kvnode.client import Client, KvError
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import until_next

if TYPE_CHECKING:
    from kvnode.security.rights import Rights

CHECK_S: Final = 5.0
RETRY_S: Final = 1.0
MAX_PATTERNS: Final = 3
"""More patterns than this are replaced by their common parent."""


class RefusedValues:
    """Queues the values that the node has refused again when the agent's rights change.

    A new device reports at once, while the right to its points is still being signed. It may not speak again for days.
    """

    def __init__(self) -> None:
        self._newest: Final[dict[Path, tuple[Callable[[], None], int]]] = {}
        """For each value that is not stored yet, the function that queues it, and the revision of the rights then."""
        self._refused: Final[set[Path]] = set()
        self._revision = 0

    def queued(self, path: Path, again: Callable[[], None]) -> None:
        """Note the newest value of a path."""
        self._newest[path] = again, self._revision
        self._refused.discard(path)

    def settled(self, path: Path, again: Callable[[], None], *, is_refused: bool) -> None:
        """Note the node's answer. A refusal may be that of rights which have changed since."""
        newest, revision = self._newest.get(path, (None, 0))
        if newest is not again:
            return
        if not is_refused:
            del self._newest[path]
        elif revision != self._revision:
            self._requeue(path)
        else:
            self._refused.add(path)

    def rights_changed(self) -> None:
        """Queue all refused values again."""
        self._revision += 1
        while self._refused:
            self._requeue(self._refused.pop())

    def _requeue(self, path: Path) -> None:
        queue_again, _ = self._newest.pop(path)
        queue_again()


class Grants:
    """Keeps one error record that lists the missing grants. Does nothing without a login."""

    def __init__(self, kv: Client, reporter: Reporter, follower: Follower) -> None:
        self._kv: Final = kv
        self._reporter: Final = reporter
        self._follower: Final = follower
        self._declared: Final[list[Collection[Pattern]]] = []
        self._rights: Rights | None = None
        self._hash = b""
        self._checked: object = None
        self.refused: Final = RefusedValues()
        self._callbacks: Final[set[Callable[[], None]]] = {self.refused.rights_changed}

    def on_change(self, callback: Callable[[], None]) -> Callable[[], None]:
        """Call `callback` when the rights may have changed. Return a function to unsubscribe."""
        self._callbacks.add(callback)
        return lambda: self._callbacks.discard(callback)

    @contextmanager
    def reading(self, patterns: Collection[Pattern]) -> Iterator[None]:
        """Check these patterns too, until the block ends."""
        self._declared.append(patterns)
        try:
            yield
        finally:
            self._declared.remove(patterns)

    async def load(self, *, wait: bool = False) -> None:
        """Fetch the agent's rights if they have changed. If no node answers, keep the previous ones."""
        user = self._kv.user
        if not user:
            return
        with suppress(KvError):
            current = await self._kv.trust.update(lambda _: None, self._hash, wait=wait)
            if current == self._hash or (trust := await self._kv.trust.get()) is None:
                return
            if (entry := trust.value("user", user)) is not None:
                group = "-".join(map(str, self._reporter.agent[:2]))
                self._rights = await self._kv.trust.rights(user)
                self._reporter.rights_changed(group if group in entry.get("groups", ()) else user)
                for callback in list(self._callbacks):
                    callback()
            self._hash = current

    async def run(self) -> None:
        """Check until cancelled."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._check_often)
            while True:
                known = self._hash
                retry_at = anyio.current_time() + (RETRY_S if self._kv.user else CHECK_S)
                await self.load(wait=True)
                if self._hash == known:  # without a node or a login, that has returned at once
                    await anyio.sleep_until(retry_at)

    async def _check_often(self) -> None:
        await anyio.sleep(CHECK_S)
        while True:
            await self._check()
            await anyio.sleep(until_next(CHECK_S))

    async def _check(self) -> None:
        if self._rights is None or self._rights.operator:
            self._reporter.works(self._reporter.grants)
            return
        if self._state() == self._checked:
            return
        if commands := self._missing():
            # Entries and rights that change together reach the agent one after the other.
            await anyio.sleep(CHECK_S / 5)
            await self.load()
            commands = self._missing()
        self._checked = self._state()
        if commands:
            self._reporter.failed(self._reporter.grants, "denied", f"grants are missing: {'; '.join(commands)}")
        else:
            self._reporter.works(self._reporter.grants)

    def _state(self) -> object:
        return self._rights, self._follower.revision, list(self._declared), self._reporter.points.revision

    def _missing(self) -> list[str]:
        if self._rights is None or self._rights.operator:
            return []
        reads = self._follower.patterns().union(*self._declared)
        return missing_grants(self._reporter.grantee, self._rights, reads, self._reporter.fed_paths())


def missing_grants(grantee: str, rights: Rights, reads: Iterable[Pattern], writes: Iterable[Path]) -> list[str]:
    """The ``kv grant`` commands that are needed. Reads below ``@`` are optional for agents, and are left out."""
    missing = {
        "read": [pattern for pattern in reads if pattern.prefix[:1] != ("@",) and not _reads_some(rights, pattern)],
        "write": [Pattern.exact(path) for path in writes if not rights.may(path, "write")],
    }
    return [
        shlex.join(["kv", "grant", grantee, mode, *shortened(patterns)])
        for mode, patterns in missing.items()
        if patterns
    ]


def _reads_some(rights: Rights, pattern: Pattern) -> bool:
    """Return True if any part of a pattern may be read. A partial grant counts as deliberate."""
    if pattern.is_exact:
        return rights.reads(pattern.prefix)
    tops = [rule.pattern.prefix for rule in rights.rules if rule.mode == "read"]
    if not pattern.prefix:  # every agent reads its own entries
        return any(top[:1] not in (("@",), ("agent",)) for top in tops)
    return any(top.is_below(pattern.prefix) or pattern.prefix.is_below(top) for top in tops)


def shortened(patterns: Collection[Pattern]) -> list[str]:
    """Return the texts of some patterns, with their common parent in place of many."""
    by_top: dict[object, list[Pattern]] = {}
    for pattern in patterns:
        by_top.setdefault(pattern.prefix[:1], []).append(pattern)
    texts: list[str] = []
    for group in by_top.values():
        parent = group[0].prefix
        while not all(pattern.prefix.is_below(parent) for pattern in group):
            parent = parent.parent
        if len(group) > MAX_PATTERNS:
            texts.append(Pattern.below(parent).text)
        else:
            texts.extend(pattern.text for pattern in group)
    return sorted(texts)
