"""Turns: a device's agent grants them, writers follow them, and outputs go safe when no writer answers."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from types import TracebackType
from typing import Final, Self

import anyio

from kvagents.framework.driving.turns import Turn, Turns
from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.kv import WatchItem
from kvagents.framework.tree.writer import Writer
from kvnode.client import Change
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM


class DeviceTurns:
    """The turns given at `path`, for all outputs that name it."""

    def __init__(self, path: Path, writer: Writer) -> None:
        self._path: Final = path
        self._writer: Final = writer
        self._turns: Final = Turns(secrets.token_hex(4))
        self._outputs: Final[set[Callable[[], None]]] = set()
        self._wake = anyio.Event()

    def obeys(self, author: str) -> bool:
        """Return True if the setpoint that has just arrived from this author is to be carried out."""
        writer = self._turns.writer
        is_obeyed = self._turns.obeys(author, SYSTEM.steady())
        if self._turns.writer != writer:
            self._wake.set()
        return is_obeyed

    def on_end(self, make_safe: Callable[[], None]) -> Callable[[], None]:
        """Call `make_safe` now and whenever no writer is obeyed any more. Return a function to unsubscribe."""
        make_safe()
        self._outputs.add(make_safe)
        return lambda: self._outputs.discard(make_safe)

    async def run(self) -> None:
        """Give turns until cancelled."""
        obeyed: str | None = None
        turn = None
        while True:
            now = SYSTEM.steady()
            if now >= self._turns.ends():
                for make_safe in list(self._outputs):
                    make_safe()
                self._turns.released()
            new = self._turns.give(now)
            if new is not None or obeyed != self._turns.writer:
                turn = new or turn
                obeyed = self._turns.writer
                assert turn is not None
                self._writer.tell(self._path, turn.value(obeyed))
            self._wake = anyio.Event()
            wait_s = min(self._turns.next_at(), self._turns.ends()) - SYSTEM.steady()
            await SYSTEM.wait(self._wake, wait_s)


class FollowedTurns:
    """A follower of the turns published at `path`."""

    def __init__(self, follower: Follower, path: Path, *, config: Path) -> None:
        self._follower: Final = follower
        self._path: Final = path
        self._config: Final = config
        self.newest: Turn | None = None
        """None until the device's agent publishes a turn."""

    def __enter__(self) -> Self:
        """Start following."""
        self._end = self._follower.subscribe(self._path, self._on_change, config=self._config)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Stop following."""
        self._end()

    def _on_change(self, item: WatchItem) -> None:
        if isinstance(item, Change) and item.path == self._path:
            self.newest = Turn.from_value(item.value)
