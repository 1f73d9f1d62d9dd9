"""A client for the ``wago`` daemon. Any number of tasks can share one connection."""

from __future__ import annotations

import os
from collections import deque
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from typing import Final

import anyio
from anyio.abc import ByteStream, SocketAttribute
from anyio.streams.buffered import BufferedByteReceiveStream

from kvagents.framework import Failed, Lost, first_error, shown
from kvagents.framework.toolbox.tcp import connect_host, discard_late_data
from kvagents.wago.protocol import (
    MAX_LINE,
    MAX_TIME_S,
    MIN_PING_S,
    MIN_REPORT_S,
    POWER_ON_POLL_S,
    Card,
    Channel,
    Direction,
    Parser,
    ProtocolError,
    Reply,
    Signal,
    Timer,
    parse_cards,
    parse_host,
    parse_timers,
    seconds,
)

TIMEOUT_S: Final = 5.0
PING_S: Final = 5.0
MISSED_PINGS: Final = 2.5
"""A controller that is silent for this many ping intervals is considered lost."""
MAX_SIGNALS: Final = 1000
"""Unread signals kept per monitor. Each carries a full level or count, so dropping old ones loses no state."""


class Monitor:
    """Receives the signals of one monitor in the controller."""

    def __init__(self, number: int | None = None) -> None:
        self.number = number
        self.has_ended = False
        self._signals: Final[deque[str]] = deque(maxlen=MAX_SIGNALS)
        self._arrived = anyio.Event()

    def deliver(self, signal: Signal) -> None:
        """Queue a signal."""
        if signal.is_last:
            self.has_ended = True
        else:
            self._signals.append(signal.text)
        self._arrived.set()

    async def receive(self) -> str | None:
        """The next signal, or None once the monitor has ended."""
        while not self._signals and not self.has_ended:
            self._arrived = anyio.Event()
            await self._arrived.wait()
        return self._signals.popleft() if self._signals else None


@dataclass(slots=True)
class _Request:
    line: str
    monitor: Monitor | None
    answered: anyio.Event = field(default_factory=anyio.Event)
    reply: Reply | None = None


class ControllerLink:
    """An open connection; see :func:`connect`. Methods raise :class:`Failed` if the daemon refuses a command."""

    def __init__(self, stream: ByteStream, name: str, timeout_s: float) -> None:
        self.name: Final = name
        self.cards: dict[int, Card] = {}
        self._is_first_client = False
        self._has_restarted = False
        self._written: Final[set[Channel]] = set()
        self._stream: Final = stream
        self._reader: Final = BufferedByteReceiveStream(stream)
        self._timeout_s: Final = timeout_s
        self._pending: Final[deque[_Request]] = deque()
        self._monitors: Final[dict[int, Monitor]] = {}
        self._unsent: list[str] = []
        self._queued = anyio.Event()

    def check(self, channel: Channel, direction: Direction | None = None) -> Card:
        """The card of a digital channel. Raises :class:`Failed` with the reason if there is no such channel."""
        card = self.cards.get(channel.card)
        if card is None:
            problem = f"there is no card {channel.card} (found: {', '.join(map(str, self.cards)) or 'none'})"
        elif card.direction is None:
            problem = f"card {card.number} ({card.model}, {card.type}) is not a digital card"
        elif direction not in (None, card.direction):
            problem = f"card {card.number} has {card.direction}s, not {direction}s"
        elif not 1 <= channel.number <= card.channels:
            problem = f"card {card.number} has channels 1 to {card.channels}, not {channel.number}"
        else:
            return card
        raise Failed("no_channel", f"{self.name}: {problem}")

    async def ask(self, line: str) -> Reply:
        """Send a raw command and wait for its reply."""
        return await self._reply(self._queue(line))

    async def set_poll(self, poll_s: float) -> None:
        """Set how often the controller samples its inputs, and note whether it has restarted since that was last done.

        The daemon tells no uptime. But it numbers its monitors from 1, and it forgets the interval.
        """
        before, _, _ = (await self.ask("d")).text.partition(" ")
        is_forgotten = before == f"{POWER_ON_POLL_S:g}" and poll_s != POWER_ON_POLL_S
        self._has_restarted = self._is_first_client or is_forgotten
        await self.ask(f"d {seconds(poll_s)}")

    def is_as_at_power_on(self, channel: Channel) -> bool:
        """Return True if :meth:`set_poll` has found the controller restarted, and this output is still unwritten."""
        return self._has_restarted and channel not in self._written

    async def sample(self, every_s: float) -> None:
        """Have the controller sample its inputs in between, until cancelled. Its own interval stays as it is."""
        while True:
            await self.ask("dc")
            await anyio.sleep(every_s)

    async def read(self, channel: Channel) -> bool:
        """The level of an input or output."""
        verb = "i" if self.check(channel).direction == "input" else "I"
        return self._level(await self.ask(channel.command(verb)))

    async def write(self, channel: Channel, level: bool, *times_s: float) -> Monitor | None:
        """Set an output, replacing any timer on it. Returns the monitor of the new timer, if there is one.

        Given one time, the controller switches back after it. Given two, it alternates until the next write.
        """
        self.check(channel, "output")
        if not all(0 < time_s <= MAX_TIME_S for time_s in times_s):
            raise Failed("value", f"a time must be above 0 and at most {MAX_TIME_S} seconds")
        self._written.add(channel)
        # These go out in one packet, so a lost connection cannot leave the output on with its timer deleted.
        for timer in await self.timers(channel):
            self._queue(f"m- {timer.monitor}")
        if times_s:  # a timer only starts from the opposite level
            self._queue(channel.command("c" if level else "s"))
        monitor = Monitor() if times_s else None
        await self._reply(self._queue(channel.command("s" if level else "c", *map(seconds, times_s)), monitor))
        return monitor

    async def timers(self, channel: Channel) -> list[Timer]:
        """The timers on an output, including those started by other connections."""
        return [timer for timer in parse_timers((await self.ask("m")).rows) if timer.channel == channel]

    async def attach(self, timer: Timer) -> Monitor | None:
        """Take over a timer's signals. None if it has ended, or still belongs to another connection."""
        if timer.monitor in self._monitors:
            return self._monitors[timer.monitor]
        monitor = Monitor(timer.monitor)
        reply = await self._reply(self._queue(f"m? {timer.monitor}", monitor), check=False)
        return monitor if reply.ok else None

    async def levels(self, channel: Channel, report: Callable[[bool], None]) -> None:
        """Report an input's level now and after every edge, until cancelled."""
        self.check(channel, "input")
        first = self._queue(channel.command("i"))  # in the same packet, so the monitor starts from this level
        async with self._monitoring(channel.command("m+", "*")) as monitor:
            report(self._level(await self._reply(first)))
            while (signal := await monitor.receive()) is not None:
                report(signal == "H")

    async def count(self, channel: Channel, edges: str, every_s: float, report: Callable[[int], None]) -> None:
        """Report the number of new `edges` (``+``, ``-`` or ``*``) at most every `every_s`, until cancelled."""
        self.check(channel, "input")
        seen = 0
        async with self._monitoring(channel.command("m#", edges, seconds(max(every_s, MIN_REPORT_S)))) as monitor:
            while (signal := await monitor.receive()) is not None:
                try:
                    total = int(signal)
                except ValueError:
                    raise Failed("protocol", f"{self.name}: expected a count, got {shown(signal)}") from None
                report((total - seen) % 2**32)  # the controller's counter wraps
                seen = total

    @asynccontextmanager
    async def _monitoring(self, line: str) -> AsyncGenerator[Monitor]:
        """An input monitor for the duration of the block, which is expected to run until cancelled."""
        monitor = Monitor()
        try:
            await self._reply(self._queue(line, monitor))
            yield monitor
        finally:
            if monitor.number is not None and not monitor.has_ended:
                self._queue(f"m- {monitor.number}")
            monitor.has_ended = True
        raise Failed("refused", f"{self.name}: the controller ended monitor {monitor.number} ({line})")

    def _level(self, reply: Reply) -> bool:
        if reply.text not in ("0", "1"):
            raise Failed("protocol", f"{self.name}: expected a level, got {shown(reply.text)}")
        return reply.text == "1"

    def _queue(self, line: str, monitor: Monitor | None = None) -> _Request:
        """Queue a command. It keeps its place even if the caller is cancelled, so replies stay in step."""
        request = _Request(line, monitor)
        self._pending.append(request)
        self._unsent.append(f"{line}\n")
        self._queued.set()
        return request

    async def _reply(self, request: _Request, *, check: bool = True) -> Reply:
        with anyio.move_on_after(self._timeout_s):
            await request.answered.wait()
        if request.reply is None:
            raise Lost("timeout", f"{self.name}: no reply within {self._timeout_s:g} s")
        if check and not request.reply.ok:
            raise Failed("refused", f"{self.name} refused {request.line!r}: {shown(request.reply.text)}")
        return request.reply

    async def _send(self) -> None:
        while True:
            await self._queued.wait()
            lines, self._unsent, self._queued = self._unsent, [], anyio.Event()
            with self._translating_errors():
                await self._stream.send("".join(lines).encode())

    async def _receive(self, silence_s: float) -> None:
        parser = Parser()
        with self._translating_errors():
            while True:
                message = parser.feed(await self._line(silence_s))
                if isinstance(message, Reply):
                    self._answer(message)
                elif message is not None and message.monitor in self._monitors:
                    self._monitors[message.monitor].deliver(message)
                    if message.is_last:
                        del self._monitors[message.monitor]

    def _answer(self, reply: Reply) -> None:
        if not self._pending:
            raise ProtocolError(f"unsolicited reply {shown(reply.text)}")
        request = self._pending.popleft()
        if reply.ok and (monitor := request.monitor) is not None:
            monitor.number = reply.monitor or monitor.number
            if monitor.number is None:
                raise ProtocolError(f"expected a monitor, got {shown(reply.text)}")
            self._monitors[monitor.number] = monitor  # here, because its first signal may be the next line
            if monitor.has_ended:  # the caller was cancelled while waiting
                self._queue(f"m- {monitor.number}")
        request.reply = reply
        request.answered.set()

    async def _line(self, timeout_s: float) -> str:
        with anyio.move_on_after(timeout_s):
            return (await self._reader.receive_until(b"\n", MAX_LINE)).decode(errors="replace").rstrip()
        raise Lost("timeout", f"{self.name}: the controller has been silent for {timeout_s:g} s")

    @contextmanager
    def _translating_errors(self) -> Iterator[None]:
        try:
            yield
        except (anyio.IncompleteRead, anyio.BrokenResourceError, OSError):
            raise Lost("closed", f"{self.name}: the controller closed the connection") from None
        except (ProtocolError, anyio.DelimiterNotFound) as error:
            reason = error if isinstance(error, ProtocolError) else f"a line of more than {MAX_LINE} bytes"
            raise Lost("protocol", f"{self.name} does not speak the wago protocol: {reason}") from None

    @asynccontextmanager
    async def running(self, ping_s: float) -> AsyncGenerator[None]:
        """Wait for the greeting, start pings and discover the cards; then serve the connection during the block."""
        with self._translating_errors():
            if not (greeting := await self._line(self._timeout_s)).startswith("* WAGO"):
                raise ProtocolError(f"unexpected greeting {shown(greeting)}")
        ping_s = max(ping_s, MIN_PING_S)
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._send)
                tasks.start_soon(self._receive, ping_s * MISSED_PINGS)
                pings = await self.ask(f"Da {seconds(ping_s)}")
                self._is_first_client = pings.monitor == 1
                self.cards = parse_cards((await self.ask("Dp")).rows)
                yield
                tasks.cancel_scope.cancel()
        except ExceptionGroup as group:
            raise first_error(group) from None


async def dial(host: str, timeout_s: float = TIMEOUT_S) -> ByteStream:
    """Open a TCP connection to ``HOST[:PORT]``."""
    address = parse_host(host)
    stream = await connect_host(address.host, address.port, timeout_s)
    discard_late_data(stream.extra(SocketAttribute.raw_socket))
    return stream


@asynccontextmanager
async def connect(
    host: str, *, poll_s: float | None = None, ping_s: float = PING_S, timeout_s: float = TIMEOUT_S
) -> AsyncGenerator[ControllerLink]:
    """Connect to a controller. If the connection fails, the block is cancelled and :class:`Lost` is raised.

    `poll_s` sets how often the controller samples its inputs, for all of its clients.
    """
    try:
        stream = await dial(host, timeout_s)
    except TimeoutError:
        raise Lost("unreachable", f"cannot connect to {host}: no answer within {timeout_s:g} s") from None
    except OSError as error:
        cause = first_error(error.__cause__) if isinstance(error.__cause__, Exception) else error
        number = getattr(cause, "errno", None) or 0
        reason = os.strerror(number) if number > 0 else getattr(cause, "strerror", None) or cause
        raise Lost("unreachable", f"cannot connect to {host}: {reason}") from None
    controller = ControllerLink(stream, host, timeout_s)
    async with stream, controller.running(ping_s):
        if poll_s is not None:
            await controller.set_poll(poll_s)
        yield controller
