"""Runs one group address: writes its telegrams to the tree and sends its commands."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import anyio

from kvagents.framework import ConversionError, Failed, Feed, Link, WatchItem
from kvagents.framework.driving.drive import drive
from kvagents.framework.planning.habits import PATIENCE_S
from kvagents.knx.bus import Heard, KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import Payload, address_text
from kvnode.client import Change

ANSWER_S: Final = 3.0
"""How long to wait for an actuator to report its new state."""
TRIGGER: Final = "1.017"
"""The type of which both values mean the same."""


class ServedPoint:
    """One group address on an open bus. For one that has no output and does not respond, :meth:`begin` is enough."""

    def __init__(self, point: KnxPoint, link: Link, bus: KnxConnection) -> None:
        self._point: Final = point
        self._link: Final = link
        self._bus: Final = bus
        bus.roams = lambda: link.roams
        self._feed: Final = None if point.input is None else Feed(link, point.input)
        self._state: Payload | None = None
        """The current value, for answering read requests."""
        self._reported: Payload | None = None
        """The last telegram at the state address."""
        self._heard: anyio.Event | None = None
        self._asked: anyio.Event | None = None
        self._ends: Final[list[Callable[[], None]]] = []
        self._failed_reads = 0
        is_reported = point.input is not None and point.state_address != point.address
        kind = point.input.kind if point.input is not None and is_reported else None
        is_slow = kind == ("lock" if point.confirm else "cover")
        self._patience_s: Final = PATIENCE_S[kind] if kind is not None and is_slow else 0.0
        """For a slow device. No write waits for its report."""

    def begin(self) -> Callable[[], None]:
        """Subscribe to the point's addresses, and have its state read. Returns the function that ends this."""
        point, ends = self._point, self._ends
        ends.append(self._bus.on(point.state_address, self._hear))
        if point.output is not None or point.siblings:
            ends.append(self._bus.on(point.address, self._hear_command))
        if point.respond:
            self._asked = anyio.Event()
            ends.append(self._bus.on(point.address, self._hear_question))
            if point.output is not None:
                ends.append(self._link.subscribe(point.output.src, self._hear_tree, config=point.path))
        if self._feed is not None and point.read_s is not None:
            ends.append(self._bus.keep_reading(point.state_address, self._next_read_s))
        return self._end

    def _end(self) -> None:
        for end in self._ends:
            end()

    async def run(self) -> None:
        """Serve the address until cancelled."""
        point = self._point
        try:
            self.begin()
            async with anyio.create_task_group() as tasks:
                if point.respond:
                    tasks.start_soon(self._answer)
                if point.output is not None:
                    await drive(
                        self._link,
                        point.output,
                        self._set,
                        answer_s=ANSWER_S if self._patience_s and point.confirm else 0.0,
                        patience_s=self._patience_s,
                        ask=self._ask,
                        cooldown_s=point.cooldown_s,
                    )
                await anyio.sleep_forever()
        finally:
            self._end()

    # -- from the bus ------------------------------------------------------------------------------------------

    def _hear(self, heard: Heard) -> None:
        if heard.payload is None:
            return
        try:
            value = self._point.datapoint.decode(heard.payload)
        except ValueError as error:
            where = address_text(heard.address)
            self._link.failed(self._point.path, "type", f"a telegram from {heard.source} to {where}: {error}")
            return
        is_echo = heard.is_answer and heard.payload == self._reported and self._is_button
        self._state = self._reported = heard.payload
        if self._heard is not None:
            self._heard.set()
        if self._point.input is not None and self._point.input.is_event:
            is_echo = heard.is_answer
            if self._point.datapoint.number == TRIGGER:
                value = True
        if self._feed is not None and not is_echo:
            self._feed.tell(value)

    def _hear_command(self, heard: Heard) -> None:
        """A wall switch has spoken to the device, so no earlier command may be repeated."""
        if heard.payload is not None and not heard.is_answer:
            for entry in (self._point.path, *self._point.siblings):
                self._link.outputs.operated(entry)
            if self._feed is None and self._point.output is not None:
                with suppress(ValueError, Failed):
                    self._link.overheard(self._point.output, self._point.datapoint.decode(heard.payload))

    @property
    def _is_button(self) -> bool:
        """True if a repeated value means another press. The answer to a periodic read must not look like one."""
        given = self._point.input
        return given is not None and given.filter.heartbeat_s == 0 and given.stale_after_s is None

    def _next_read_s(self, error: Failed | None) -> float | None:
        """Return when to request the state again. Many addresses do not respond, which is not an error."""
        link, every_s = self._link, self._point.read_s
        self._failed_reads = 0 if error is None else self._failed_reads + 1
        if error is not None:
            link.failed(self._point.path, error.code, error.message, error.severity)
            return link.policy.delay_s(self._failed_reads, link.random)
        return every_s * (0.9 + 0.2 * link.random()) if every_s else None

    # -- to the bus --------------------------------------------------------------------------------------------

    async def _set(self, value: Any) -> Any:
        """Send a command, and return the state that the actuator reports if it has a state address."""
        point = self._point
        try:
            payload = point.datapoint.encode(value)
        except ValueError as error:
            raise Failed("value", str(error)) from None
        heard = self._heard = anyio.Event()
        await self._send(payload)
        if point.state_address == point.address:
            self._state = self._reported = payload
            if self._feed is not None:
                self._feed.tell(value)  # the bus does not echo our own telegrams
            return None
        is_action = point.output is not None and point.output.rules.is_action
        is_prompt = point.confirm and not is_action and not self._patience_s
        return await self._confirmation(value, payload, heard) if is_prompt else None

    async def _send(self, payload: Payload) -> None:
        await self._bus.write(self._point.address, payload)

    async def _ask(self) -> None:
        if self._point.read_s is not None:
            await self._bus.read(self._point.state_address)

    async def _confirmation(self, value: Any, payload: Payload, heard: anyio.Event) -> Any:
        """Wait until the actuator's state is `payload`. Returns `value` then, or else the value that it settled on.

        Many actuators report only changes, and dimmers report the steps on their way.
        """
        point, has_reported = self._point, False
        with anyio.move_on_after(ANSWER_S):
            while self._reported is None or point.datapoint.decode(self._reported) != point.datapoint.decode(payload):
                await heard.wait()
                heard = self._heard = anyio.Event()
                has_reported = True
            return value
        if not has_reported or self._reported is None:
            raise Failed("no_answer", f"{address_text(point.state_address)} does not report a new state")
        return point.datapoint.decode(self._reported)

    # -- read requests -----------------------------------------------------------------------------------------

    def _hear_question(self, heard: Heard) -> None:
        if heard.payload is None and self._asked is not None:
            self._asked.set()

    def _hear_tree(self, item: WatchItem) -> None:
        """Track the tree value that is exposed to the bus: the newest one, however old."""
        output = self._point.output
        if output is None or not isinstance(item, Change) or item.deleted:
            return
        try:
            self._state = self._point.datapoint.encode(output.converter.to_device(item.value))
        except (ConversionError, ValueError):
            return  # the output reports this error

    async def _answer(self) -> None:
        while self._asked is not None:
            await self._asked.wait()
            self._asked = anyio.Event()
            if self._state is not None:
                await self._bus.answer(self._point.address, self._state)
