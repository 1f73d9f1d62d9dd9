"""Reports single telegrams as events, and sends those that events ask for. The fields are Home Assistant's."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

import anyio
from anyio.streams.memory import MemoryObjectReceiveStream, MemoryObjectSendStream
from xknx.dpt.payload import DPTArray, DPTBinary
from xknx.exceptions import ConversionError
from xknx.telegram import AddressFilter, GroupAddress

from kvagents.framework import CallSource, Failed, Link, Lost, shown
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import EVENT, SEND, TelegramExchange
from kvagents.knx.datapoints import Datapoint, Payload, address_number, address_text, type_number
from kvagents.knx.heard import Heard
from kvagents.knx.key_errors import KEYS, report_keys
from kvnode.client import EventItem, KvError
from kvnode.data.errors import Severity
from kvnode.model.trial import HELD_BACK

MAX_WAITING: Final = 1000
"""The most telegrams that may wait for the node."""
SENDS: Final = "sends"


def event_of(heard: Heard, datapoint: Datapoint | None) -> dict[str, Any]:
    """Describe a telegram. ``data`` is a number for up to six bits, or else a list of bytes, and ``byte`` its first."""
    event: dict[str, Any] = {
        "destination": address_text(heard.address),
        "source": heard.source,
        "direction": "Outgoing" if heard.is_own else "Incoming",
        "telegramtype": f"GroupValue{'Read' if heard.payload is None else 'Response' if heard.is_answer else 'Write'}",
        "data": None,
        "value": None,
    }
    if heard.payload is not None:
        raw = heard.payload.value
        event |= {"data": raw} if isinstance(raw, int) else {"data": list(raw), "byte": next(iter(raw), None)}
        with suppress(ValueError):
            event["value"] = datapoint and datapoint.decode(heard.payload)
    return event


def payload_of(request: Mapping[str, Any]) -> Payload:
    """Encode the ``payload`` of a request, as its ``type`` says or else as it is. Raises ValueError."""
    payload = request.get("payload")
    if isinstance(payload, str) and payload.isdecimal() and request.get("type") is None:
        payload = int(payload)
    if request.get("type") is not None:
        return Datapoint(type_number(request["type"])).encode(payload)
    with suppress(ConversionError):
        if isinstance(payload, int):
            return DPTBinary(int(payload))
        if isinstance(payload, list) and payload and all(type(one) is int and 0 <= one <= 255 for one in payload):
            return DPTArray(tuple(payload))
    raise ValueError(f"without a type, the payload is a number up to 63 or a list of bytes, not {shown(payload)}")


def send_source(spec: TelegramExchange) -> CallSource:
    """Return the source of the requests for telegrams, without those that another bus sends."""

    def name_of(event: EventItem) -> str | None:
        if isinstance(event.value, dict):
            with suppress(ValueError):
                address = address_number(str(event.value.get("address")))
                if address in spec.elsewhere and address not in spec.sends:
                    return None
        return SENDS if event.path == SEND else None

    return CallSource(SEND, name_of)


class Exchange:
    """Runs the ``events`` and ``sends`` of one bus."""

    def __init__(self, spec: TelegramExchange, link: Link, bus: KnxConnection) -> None:
        self._spec: Final = spec
        self._link: Final = link
        self._bus: Final = bus
        bus.roams = lambda: link.roams
        self._filters: Final = [(AddressFilter(text), datapoint) for text, datapoint in spec.events]
        self._secured: Final[set[int]] = set()
        """The addresses of events that have been unreadable."""

    async def run(self) -> None:
        """Run until cancelled."""
        report, reports = anyio.create_memory_object_stream[dict[str, Any]](MAX_WAITING)
        calls = self._link.calls
        assert calls is not None

        def hear_bus(heard: Heard) -> None:
            types = [datapoint for pattern, datapoint in self._filters if pattern.match(GroupAddress(heard.address))]
            if types:
                self._enqueue(report, event_of(heard, next(filter(None, types), None)))

        ends = [
            self._bus.on(None, hear_bus),
            self._bus.unreadable.watch(self._check_keys),
        ]
        self._check_keys(None)
        try:
            async with report, reports, anyio.create_task_group() as tasks:
                tasks.start_soon(self._report_all, reports)
                for heard in self._bus.take_backlog(self._link.path):
                    hear_bus(heard)
                self._link.up()
                async for call in calls:
                    with calls.delivering(call):
                        await self._send(call.event.value)
        finally:
            for end in ends:
                end()

    def _check_keys(self, address: int | None) -> None:
        if address is not None and any(pattern.match(GroupAddress(address)) for pattern, _ in self._filters):
            self._secured.add(address)
        unreadable = self._bus.unreadable
        reasons = filter(None, map(unreadable.reason, self._secured))
        report_keys(self._link, self._link.path / KEYS, next(reasons, unreadable.routing_problem))

    def _enqueue(self, queue: MemoryObjectSendStream[Any], item: Any) -> None:
        try:
            queue.send_nowait(item)
        except anyio.WouldBlock:
            self._link.failed(
                self._link.path / "queue", "too_many", f"a telegram is dropped: {MAX_WAITING} are waiting"
            )

    async def _report_all(self, reports: MemoryObjectReceiveStream[dict[str, Any]]) -> None:
        async for event in reports:
            try:
                await self._link.kv.send(EVENT, event)
            except (KvError, ValueError) as error:
                self._link.failed(self._link.path / "queue", "not_sent", f"a telegram is dropped: {error}")
            else:
                self._link.works(self._link.path / "queue")

    async def _send(self, request: Any) -> None:
        place = self._link.path / SENDS
        if self._link.in_trial(SEND):
            self._link.failed(place, "trial", HELD_BACK.message, Severity.WARNING)
            return
        try:
            if not isinstance(request, dict):
                raise ValueError(f"expected a map such as {{address: 1/2/3, payload: 1}}, not {shown(request)}")
            address = address_number(str(request.get("address")))
            if address not in self._spec.sends:
                raise Failed("not_allowed", f"{address_text(address)} is not among the sends of {self._spec.bus_path}")
            payload, is_answer = payload_of(request), bool(request.get("response"))
            await (self._bus.answer if is_answer else self._bus.write)(address, payload)
        except Lost:
            raise
        except Failed as error:
            self._link.failed(place, error.code, error.message)
        except ValueError as error:
            self._link.failed(place, "value", str(error))
        else:
            self._bus.tell_points(address, payload, is_answer=is_answer)
            self._link.works(place)
