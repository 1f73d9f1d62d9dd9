"""Runs one group address: writes its telegrams to the tree and sends its commands."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import anyio

from kvagents.framework import ConversionError, Failed, Feed, Link, Report, WatchItem
from kvagents.framework.driving.drive import drive
from kvagents.framework.planning.profiles import TIMEOUT_S
from kvagents.framework.planning.rounding import as_written
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import Payload, address_text
from kvagents.knx.heard import Heard
from kvagents.knx.listening import Effect
from kvagents.knx.running_points import points_on
from kvagents.knx.state_reader import StateReader
from kvnode.client import Change
from kvnode.model.holds import Decision
from kvnode.model.needs import Need

ANSWER_S: Final = 3.0
"""How long to wait for an actuator to report its new state."""
SCENE_S: Final = 1.0
"""How long an actuator gets to carry out a scene before its state is read."""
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
        self._reader: StateReader | None = None
        is_reported = point.input is not None and point.state_address != point.address
        kind = point.input.kind if point.input is not None and is_reported else None
        is_slow = kind == ("lock" if point.confirm else "cover")
        self._patience_s: Final = TIMEOUT_S[kind] if kind is not None and is_slow else 0.0
        """For a slow device. No write waits for its report."""

    @property
    def point(self) -> KnxPoint:
        """Its configuration."""
        return self._point

    @property
    def reported_value(self) -> Any:
        """The value of the last telegram at the state address, or None."""
        return None if self._reported is None else self._point.datapoint.decode(self._reported)

    def begin(self) -> Callable[[], None]:
        """Subscribe to the point's addresses, and have its state read. Returns the function that ends this."""
        point, ends = self._point, self._ends
        running = points_on(self._bus, point.bus)
        ends.append(running.add(self, self._link, self._bus))
        for address in (point.state_address, *point.further_states):
            ends.append(self._bus.on(address, self._hear_state))
        if point.output is not None or point.siblings:
            ends.append(self._bus.on(point.address, self._hear_command))
        if point.respond:
            self._asked = anyio.Event()
            ends.append(self._bus.on(point.address, self._hear_question))
            if point.output is not None:
                ends.append(self._link.subscribe(point.output.src, self._hear_tree, config=point.path))
        if point.output is None and (missed := self._bus.take_missed(point.state_address)) is not None:
            self._hear_state(missed)
        gives_commands = self._feed is not None and self._feed.gives_commands
        if point.input is not None and point.read_s is not None and not gives_commands:
            answers = None if point.input.is_event else running.answers
            self._reader = StateReader(point, self._link, self._bus, point.state_address, answers, need=self._need)
            ends.append(self._reader.end)
        for heard in self._bus.take_backlog(self._link.path):
            self._catch_up(heard)
        return self._end

    def _catch_up(self, heard: Heard) -> None:
        """Handle a telegram that has come while the point waited for its turn."""
        point = self._point
        if heard.address in (point.state_address, *point.further_states):
            self._hear_state(heard)
        if heard.address == point.address and (point.output is not None or point.siblings):
            self._hear_command(heard)
        if heard.address in point.listens_to and not heard.is_answer:
            self.overhear(heard, Effect.COMMAND, is_manual=True)

    def _end(self) -> None:
        for end in self._ends:
            end()

    def _need(self) -> Need:
        """Return how urgently the point's state is needed after connecting."""
        point = self._point
        if self._is_held():
            return Need.HOLD
        if point.input is None:
            return Need.NONE
        return points_on(self._bus, point.bus).needs.of(point.input.dest)

    def _is_held(self) -> bool:
        if self._point.output is None:
            return False
        _, record = self._link.outputs.entry(self._point.output.src)
        decision = Decision.from_record(record)
        if decision is None:
            return False
        return decision.hold is not None or decision.safety is not None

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
                        rounds=self._round if point.shift is None else None,
                    )
                await anyio.sleep_forever()
        finally:
            self._end()

    # -- from the bus ------------------------------------------------------------------------------------------

    def overhear(self, heard: Heard, effect: Effect, *, is_manual: bool) -> None:
        """Handle a write to an address that the point listens to. If it `is_manual`, it counts as a wall switch."""
        has_status = self._point.state_address != self._point.address
        if effect is Effect.COMMAND and not has_status:
            self._hear(heard)
        elif effect is Effect.UNKNOWN and not has_status:
            self._forget_state()
        if is_manual:
            self._note_wall_switch(self._asked_by(heard) if effect is Effect.COMMAND else None)
        if effect is Effect.COMMAND and not heard.is_own:
            self._show_in_trial(heard)

    def _forget_state(self) -> None:
        self._state = self._reported = None
        if self._feed is not None:
            self._feed.withdraw()
        if self._reader is not None:
            self._reader.read_in(SCENE_S)

    def _hear_state(self, heard: Heard) -> None:
        """Handle a telegram at a state address. Where commands go too, only an answer shows that the device works."""
        point = self._point
        is_command = point.output is not None and heard.address == point.address and not heard.is_answer
        is_from_device = heard.payload is not None and not is_command and not heard.is_own
        if self._reader is not None and is_from_device:
            self._reader.heard_device(is_answer=heard.is_answer and heard.address == point.state_address)
        self._hear(heard)

    @property
    def _is_lost(self) -> bool:
        return self._reader is not None and self._reader.is_lost

    def _hear(self, heard: Heard) -> None:
        if heard.payload is None or self._is_lost:
            return
        is_secured = self._point.is_secured and heard.address == self._point.address
        if self._bus.unreadable.refusal(heard.address, is_secured=is_secured):
            return  # the secured devices have ignored this plain telegram too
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
        if self._feed is None:
            self._show_read_back(value)
        elif not is_echo:
            self._publish(value, Report.STORED if heard.is_answer else Report.PRESS)

    def _publish(self, value: Any, report: Report) -> None:
        assert self._feed is not None
        self._feed.tell(value, report=report)

    def _show_read_back(self, raw: Any) -> None:
        """Keep the ``state`` of an output without a reading in step with what others have sent."""
        output = self._point.output
        link = self._link
        if output is None or output.state is None:
            return
        if output.rules.is_action or output.path in link.outputs.derived:
            return
        with suppress(Failed):
            link.tell(output.state, output.converter.to_tree(raw), config=output.path)
            link.reporter.filled(output.state)

    def _hear_command(self, heard: Heard) -> None:
        if heard.payload is not None and not heard.is_answer:
            self._note_wall_switch(self._asked_by(heard))
            self._show_in_trial(heard)

    def _asked_by(self, heard: Heard) -> Any:
        """Return the value in the tree that a wall switch's telegram stands for, or None."""
        output = self._point.output
        if output is None or heard.payload is None or self._point.shift is not None:
            return None
        try:
            return output.converter.to_tree(self._point.datapoint.decode(heard.payload))
        except (ValueError, Failed):
            return None

    def _note_wall_switch(self, asked: Any = None) -> None:
        """A wall switch has spoken to the device, so no earlier command may be repeated."""
        self._link.outputs.operated(self._point.path, asked)
        for sibling in self._point.siblings:
            self._link.outputs.operated(sibling)

    def _show_in_trial(self, heard: Heard) -> None:
        if self._feed is None and self._point.output is not None and heard.payload is not None:
            with suppress(ValueError, Failed):
                self._link.overheard(self._point.output, self._point.datapoint.decode(heard.payload))

    @property
    def _is_button(self) -> bool:
        """True if a repeated value means another press. The answer to a periodic read must not look like one."""
        given = self._point.input
        return given is not None and given.filter.heartbeat_s == 0 and given.stale_after_s is None

    # -- to the bus --------------------------------------------------------------------------------------------

    async def _set(self, value: Any) -> Any:
        """Send a command, and return the state that the actuator reports if it has a state address."""
        point = self._point
        payload = self._encode(value)
        await self._send(payload)
        if point.state_address == point.address:
            self._state = self._reported = payload
            if self._feed is not None and not self._is_lost:
                self._feed.tell(as_written(value, self._round))  # the bus does not echo our own telegrams
            return None
        is_action = point.output is not None and point.output.rules.is_action
        is_prompt = point.confirm and not is_action and not self._patience_s
        return await self._confirmation(value, payload) if is_prompt else None

    def _encode(self, value: Any) -> Payload:
        try:
            return self._point.datapoint.encode(value)
        except ValueError as error:
            raise Failed("value", str(error)) from None

    def _round(self, raw: float) -> Any:
        return self._point.datapoint.decode(self._encode(raw))

    async def _send(self, payload: Payload) -> None:
        self._heard = anyio.Event()
        await self._bus.write(self._point.address, payload, is_secured=self._point.is_secured)

    async def _ask(self) -> None:
        if self._point.read_s is not None:
            await self._bus.read(self._point.state_address)

    async def _confirmation(self, value: Any, payload: Payload) -> Any:
        """Wait until the actuator's state is `payload`. Returns `value` then, or else the value that it settled on.

        Many actuators report only changes, and dimmers report the steps on their way.
        """
        point, has_reported = self._point, False
        with anyio.move_on_after(ANSWER_S):
            while self._reported is None or point.datapoint.decode(self._reported) != point.datapoint.decode(payload):
                assert self._heard is not None
                await self._heard.wait()
                self._heard = anyio.Event()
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
                await self._bus.answer(self._point.address, self._state, is_secured=self._point.is_secured)
