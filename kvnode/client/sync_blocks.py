"""Runs an ``async with`` block in the blocking client's event loop, for as long as a ``with`` block lasts."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractAsyncContextManager, contextmanager, suppress
from typing import Final, Generic, TypeVar

import anyio

from kvnode.transport.tasks import background_tasks

from .api import Client
from .errors import Closed
from .host import ThreadBridge

T = TypeVar("T")


@contextmanager
def entered(host: ThreadBridge, make: Callable[[Client], AbstractAsyncContextManager[T]]) -> Iterator[T]:
    """Enter a context manager. An exception in the caller's block cancels it, and so does closing the client.

    anyio's own wrapper would keep the event loop from ending, and go on entering after Ctrl-C.
    """

    async def create(client: Client) -> _Block[T]:
        return _Block(client, make(client))

    block = host.call(create)
    host.soon(block.run)
    try:
        yield host.call(lambda _: block.enter())
    except BaseException:
        with suppress(Closed):
            host.call(lambda _: block.cancel())
        raise
    host.call(lambda _: block.leave())


class _Block(Generic[T]):
    """One task enters and leaves the context manager, as its cancel scopes require."""

    def __init__(self, client: Client, manager: AbstractAsyncContextManager[T]) -> None:
        self._client: Final = client
        self._manager: Final = manager
        self._scope: Final = anyio.CancelScope()
        self._entered: Final = anyio.Event()
        self._leaving: Final = anyio.Event()
        self._ended: Final = anyio.Event()
        self._error: Exception | None = None

    async def run(self) -> None:
        try:
            with self._scope:
                async with background_tasks() as tasks:
                    tasks.start_soon(self._end_with_client)
                    async with self._manager as self._value:
                        self._entered.set()
                        await self._leaving.wait()
        except Exception as error:  # raised again in the caller's thread
            self._error = error
        finally:
            self._entered.set()
            self._ended.set()

    async def _end_with_client(self) -> None:
        async for _ in self._client.link_changes():
            pass
        self._error = Closed("closed", "the client is closed")
        self._scope.cancel()

    async def enter(self) -> T:
        await self._entered.wait()
        if self._error is not None:
            raise self._error
        return self._value

    async def leave(self) -> None:
        self._leaving.set()
        await self._ended.wait()
        if self._error is not None:
            raise self._error

    async def cancel(self) -> None:
        self._scope.cancel()
        await self._ended.wait()
