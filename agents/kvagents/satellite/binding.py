"""The binding of one board: one session after another, its status entry, and its console."""

from __future__ import annotations

import logging
import re
from collections.abc import AsyncIterator
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any, Final

import anyio

from kvagents.framework import Failed, Link, Question, first_error
from kvagents.satellite.cable import PlannedRestart
from kvagents.satellite.config import TCP, Board
from kvagents.satellite.online import UPDATE, Online
from kvagents.satellite.places import CONSOLES, status_of
from kvagents.satellite.session import HELLO_TIMEOUT_S, BoardSession, ByteStream, Ended
from kvnode.client import ABSENT, KvError
from kvnode.core.path import Path
from kvnode.transport.serial_port import PortError

log: Final = logging.getLogger(__name__)

CONSOLE_LINES_PER_S: Final = 20
CONSOLE_BACKLOG: Final = 100
REOPEN_S: Final = 0.1
_NOT_DIALED: Final[tuple[str, str]] = (
    "the board has not connected; check its power and Wi-Fi, which kv satellite install tests",
    "offline",
)


class Binding:
    """Keeps `board` connected. ``link.shared`` is its cable, or the handlers of the TCP listener."""

    def __init__(self, link: Link, board: Board) -> None:
        self._link: Final = link
        self._board: Final = board
        self._name: Final = Path(board.path[2:])
        self._status: dict[str, Any] = {}
        self._online: Online | None = None
        self._current = anyio.CancelScope()
        self._dial_problem = _NOT_DIALED
        self._restart: Final[PlannedRestart] = PlannedRestart() if board.port == TCP else link.shared.restart
        self._port_failures = 0
        self._text_in, self._text_out = anyio.create_memory_object_stream[str](CONSOLE_BACKLOG)
        self._dialed_in, self._dialed_out = anyio.create_memory_object_stream[tuple[BoardSession, anyio.Event]]()

    async def run(self) -> None:
        """Run until cancelled."""
        link, board = self._link, self._board
        link.begin([board.path / UPDATE, *(channel.path for channel in board.channels)])
        with self._text_in, self._text_out, self._dialed_in, self._dialed_out, ExitStack() as stack:
            for call in ("push", "restart", "scan"):
                stack.enter_context(link.answering(f"{call} {board.name}", partial(self._answer, call)))
            if board.port == TCP:
                link.shared[board.name] = self._admit
                stack.callback(link.shared.pop, board.name)
            try:
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(self._forward_console)
                    while True:
                        await self._attempt()
            finally:
                self._report(state="offline")
                if not link.is_configured:
                    link.tell(status_of(self._name), ABSENT)
                elif await link.is_at_its_end():
                    link.leave(status_of(self._name), self._status)

    async def _attempt(self) -> None:
        try:
            if self._board.port == TCP:
                await self._serve_next_caller()
            else:
                await self._serve(await self._open(self._link.shared.port(), self._board.baud))
        except Exception as group:
            error = first_error(group)
            if not isinstance(error, (Ended, Failed, PortError)):
                raise
            await anyio.sleep(self._on_failure(error))

    def _on_failure(self, error: Ended | Failed | PortError) -> float:
        """Report why a session has ended or not begun, unless a restart explains it. Return how long to pause."""
        link = self._link
        if isinstance(error, PortError):
            link.shared.close()
        if not isinstance(error, Failed) and self._restart.excuses_absence(anyio.current_time()):
            return REOPEN_S
        self._report(state="offline")
        if isinstance(error, PortError):
            link.failed(self._board.path, "offline", f"{self._board.port}: {error}")
            self._port_failures += 1
            return link.policy.after("offline").delay_s(self._port_failures, link.random)
        link.failed(self._board.path, error.code, str(error))
        return HELLO_TIMEOUT_S if isinstance(error, Failed) else REOPEN_S

    async def _open(self, line: ByteStream, baud: int) -> BoardSession:
        name = self._board.name
        key = self._link.machine.secret(name).get("key")
        if (key is not None or self._board.port == TCP) and not re.fullmatch("[0-9a-fA-F]{64}", str(key)):
            raise Failed("secrets", f"the secrets file has no valid key for {name}; kv satellite install creates one")
        session = BoardSession(line, baud, bytes.fromhex(str(key)) if key else None, self._console)
        await session.open()
        return session

    async def _admit(self, line: ByteStream) -> None:
        """Accept a TCP connection. It replaces the current session only after proving that it holds the key."""
        try:
            session, done = await self._open(line, 0), anyio.Event()
        except (Ended, Failed) as error:
            self._dial_problem = str(error), error.code
            return
        self._dial_problem = _NOT_DIALED
        self._current.cancel()
        with suppress(anyio.BrokenResourceError, anyio.ClosedResourceError):
            await self._dialed_in.send((session, done))
            await done.wait()

    async def _serve_next_caller(self) -> None:
        try:
            with anyio.fail_after(2 * HELLO_TIMEOUT_S):
                session, done = await self._dialed_out.receive()
        except TimeoutError:
            raise Ended(*self._dial_problem) from None
        try:
            with anyio.CancelScope() as self._current:
                await self._serve(session)
        finally:
            done.set()

    async def _serve(self, session: BoardSession) -> None:
        self._port_failures = 0
        # The line is shielded so that outputs can still be made safe while the agent stops.
        line_scope = anyio.CancelScope(shield=True)

        async def drive_line() -> None:
            with line_scope:
                await session.run()

        async with anyio.create_task_group() as tasks:
            tasks.start_soon(drive_line)
            self._online = Online(self._link, self._board, session, self._report)
            try:
                await self._online.run()
            finally:
                self._online = None
                line_scope.cancel()

    async def _answer(self, call: str, question: Question) -> AsyncIterator[Any]:
        if self._online is None:
            raise Failed("offline", f"{self._name} is offline")
        try:
            async for part in getattr(self._online, call)(question):
                yield part
        except Ended as error:
            raise Failed("offline", str(error)) from None

    def _report(self, **fields: Any) -> None:
        status = {**self._status, **fields}
        if status["state"] != "offline":
            self._restart.note_state(status["state"])
        if status["state"] != self._status.get("state"):
            status["since"] = self._link.wall()
        if status != self._status:
            self._status = status
            self._link.tell(status_of(self._name), status)

    def _console(self, text: str) -> None:
        with suppress(anyio.WouldBlock, anyio.ClosedResourceError):
            self._text_in.send_nowait(text)

    async def _forward_console(self) -> None:
        async for text in self._text_out:
            log.info("console", extra={"board": self._board.name, "text": text})
            with suppress(KvError):
                await self._link.kv.send(CONSOLES / self._name, text)
            await anyio.sleep(1 / CONSOLE_LINES_PER_S)
