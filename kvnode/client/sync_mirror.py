"""The blocking client's mirror. Every access runs in the client's thread, so it never sees a change half applied."""

from __future__ import annotations

import weakref
from collections.abc import Awaitable, Callable, Iterator
from typing import Final, Generic, Self, TypeVar, Unpack

from kvnode.core.path import Path

from .advice import BlockingOnly
from .api import Client
from .errors import Closed
from .host import ThreadBridge
from .items import AnyPath, Change, Written
from .keywords import DeleteOptions, SetOptions
from .mirror import LiveMirror, Unfit, Update

T = TypeVar("T")
V = TypeVar("V")


class SyncMirror(BlockingOnly, Generic[V]):
    """A blocking :class:`LiveMirror`. It is complete when you get it, and stays current until it is closed."""

    def __init__(self, host: ThreadBridge, make: Callable[[Client], LiveMirror[V]]) -> None:
        async def start(client: Client) -> tuple[Client, LiveMirror[V]]:
            return client, await make(client).__aenter__()

        self._host: Final = host
        self._owner, self._mirror = host.call(start)
        self._finalizer: Final = weakref.finalize(self, host.soon, self._mirror.close)
        self._finalizer.atexit = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __getitem__(self, path: AnyPath) -> V:
        return self._read(lambda: self._mirror[path])

    def __contains__(self, path: AnyPath) -> bool:
        return self._read(lambda: path in self._mirror)

    def __len__(self) -> int:
        return self._read(lambda: len(self._mirror))

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Update[V]:
        return self._call(self._mirror.__anext__)

    def close(self) -> None:
        """See :meth:`LiveMirror.close`."""
        self._finalizer()

    @property
    def is_current(self) -> bool:
        """False while disconnected, and while the node lacks changes that the mirror has seen."""
        return self._read(lambda: self._mirror.is_current)

    def accept_older(self) -> None:
        """See :meth:`LiveMirror.accept_older`."""
        self._read(self._mirror.accept_older)

    def get(self, path: AnyPath, default: V | None = None) -> V | None:
        """See :meth:`LiveMirror.get`."""
        return self._read(lambda: self._mirror.get(path, default))

    def reading(self, path: AnyPath) -> Change:
        """See :meth:`LiveMirror.reading`."""
        return self._read(lambda: self._mirror.reading(path))

    def view(self, path: AnyPath, type: type[T]) -> T:
        """See :meth:`LiveMirror.view`."""
        return self._read(lambda: self._mirror.view(path, type))

    def paths(self) -> list[Path]:
        """See :meth:`LiveMirror.paths`."""
        return self._read(self._mirror.paths)

    def items(self) -> Iterator[tuple[Path, V | Unfit]]:
        """See :meth:`LiveMirror.items`."""
        return self._read(self._mirror.items)

    def set(self, path: AnyPath, value: V, **options: Unpack[SetOptions]) -> Written:
        """See :meth:`LiveMirror.set`."""
        return self._call(lambda: self._mirror.set(path, value, **options))

    def delete(self, path: AnyPath, **options: Unpack[DeleteOptions]) -> Written:
        """See :meth:`LiveMirror.delete`."""
        return self._call(lambda: self._mirror.delete(path, **options))

    def _read(self, read: Callable[[], T]) -> T:
        async def run() -> T:
            return read()

        return self._call(run)

    def _call(self, function: Callable[[], Awaitable[T]]) -> T:
        async def run(client: Client) -> T:
            if client is not self._owner:
                raise Closed("closed", "the mirror belongs to the parent process; open a new one")
            if not self._finalizer.alive:
                raise Closed("closed", "the mirror is closed")
            return await function()

        return self._host.call(run)
