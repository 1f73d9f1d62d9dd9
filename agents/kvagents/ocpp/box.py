"""One connected wallbox: the answers to its messages, and the requests to it."""

from __future__ import annotations

import logging
from datetime import datetime, timedelta
from typing import Any, Final

import anyio
from aiohttp import ClientWebSocketResponse, WSMsgType, web
from ocpp.exceptions import OCPPError
from ocpp.routing import on
from ocpp.v16 import ChargePoint, call, call_result

from kvagents.framework import Failed, shown
from kvagents.ocpp.config import Charger
from kvagents.ocpp.messages import (
    MEASURANDS,
    PLUGGED_IN,
    STATES,
    UNPLUGGED,
    lasting_profile,
    readings_of,
    time_text,
    timed_profile,
)
from kvnode.data.clock import SYSTEM

log: Final = logging.getLogger(__name__)
library_log: Final = logging.getLogger(f"{__name__}.library")
library_log.setLevel(logging.CRITICAL)  # it quotes whole messages, with the numbers of RFID cards

ANSWER_S: Final = 20
HEARTBEAT_S: Final = 60
TRIGGERED_S: Final = 5
"""The wait for a message that the box has agreed to send."""
SAMPLE_S: Final = 10
VOLTAGE: Final = 230
OWN_TAG: Final = "kvnode"
RATE_UNIT: Final = "ChargingScheduleAllowedChargingRateUnit"
PHASE_SWITCH: Final = "ConnectorSwitch3to1PhaseSupported"


class Socket:
    """A WebSocket as the library expects it."""

    def __init__(self, socket: web.WebSocketResponse | ClientWebSocketResponse) -> None:
        self._socket: Final = socket

    async def send(self, text: str) -> None:
        """Send a message. Raises ConnectionError."""
        await self._socket.send_str(text)

    async def recv(self) -> str:
        """Wait for a message. Raises ConnectionError."""
        message = await self._socket.receive()
        if message.type is not WSMsgType.TEXT:
            raise ConnectionError
        return str(message.data)


class Box(ChargePoint):  # type: ignore[misc]  # the library ships no types
    """A wallbox, for as long as its connection lasts."""

    def __init__(self, charger: Charger, socket: Socket) -> None:
        super().__init__(charger.id, socket, response_timeout=ANSWER_S, logger=library_log)
        self.charger = charger
        self.state = self.fault = ""
        self.news: dict[str, Any] = {}
        """The readings that have not been passed on yet."""
        self.changed = anyio.Event()
        self.booted: Final = anyio.Event()
        self.closed: Final = anyio.Event()
        self.has_time_out = True
        """False if it takes only profiles that last for ever."""
        self.can_switch_phases = True
        """False if it says that it cannot. Many boxes that can do not say so."""
        self._unit = "A"
        self._calls = 0
        self._stepped = SYSTEM.stepped()
        """The sum of the clock's steps when the time was last sent to the box."""
        self._told_time = anyio.Event()
        self.needs_profile = anyio.Event()
        """Set when the box's clock was stepped, and its profile has the wrong dates."""

    async def route_message(self, raw_msg: str) -> None:
        """Handle a message. The library would keep answers that nothing waits for, so they are dropped."""
        if self._calls or raw_msg.lstrip("[ \t\r\n").startswith("2"):
            try:
                await super().route_message(raw_msg)
            except (OCPPError, TypeError, ValueError, RecursionError):
                log.debug("ignoring a malformed message of %s", self.id)

    async def set_up(self) -> None:
        """Ask for its state and for regular readings. A box may refuse any of this."""
        if await self._setting(RATE_UNIT) in ("power", "w"):
            self._unit = "W"
        if self.charger.phases_output is not None:
            self.can_switch_phases = await self._setting(PHASE_SWITCH) != "false"
        await self._accepts(call.TriggerMessage("StatusNotification", self.charger.connector))
        await self._accepts(call.ChangeConfiguration("MeterValueSampleInterval", str(SAMPLE_S)))
        for count in range(len(MEASURANDS), 0, -1):
            if await self._accepts(call.ChangeConfiguration("MeterValuesSampledData", ",".join(MEASURANDS[:count]))):
                break

    async def set_limit(self, current: float, phases: int | None = None) -> None:
        """Offer this current until the time-out, and the safe current after it. Raises :class:`Failed`.

        The `phases` stay after the time-out, so that the contactor is not switched under load.
        """
        charger, unit = self.charger, self._unit
        factor = VOLTAGE * (phases or charger.phases) if unit == "W" else 1
        limit, safe = current * factor, charger.safe_current * factor
        timed = timed_profile(limit, safe, unit, await self._earliest_time(), charger.timeout_s, phases=phases)
        for profile in (timed, lasting_profile(limit, unit, phases=phases)):
            if await self._accepts(call.SetChargingProfile(charger.connector, profile)):
                self.has_time_out = profile is timed
                return
        raise Failed("rejected", f"{self.id} refuses the charging profile; turn on smart charging in the wallbox")

    async def _earliest_time(self) -> datetime:
        """The earliest time that its clock may show. A profile that starts later would not limit it at all.

        A box takes its time from our answers to its heartbeats, so it is asked for one after a step of our clock.
        """
        if SYSTEM.stepped() != self._stepped and await self._accepts(call.TriggerMessage("Heartbeat")):
            with anyio.move_on_after(TRIGGERED_S):
                while SYSTEM.stepped() != self._stepped:
                    await self._told_time.wait()
        return SYSTEM.now() - timedelta(seconds=max(SYSTEM.stepped() - self._stepped, 0))

    def _tell_time(self) -> str:
        before, self._stepped = self._stepped, SYSTEM.stepped()
        if before != self._stepped:
            self.needs_profile.set()
        self._told_time.set()
        self._told_time = anyio.Event()
        return time_text(SYSTEM.now())

    async def start_charging(self) -> None:
        """Start a transaction, for a box that waits for a card."""
        await self._accepts(call.RemoteStartTransaction(OWN_TAG, self.charger.connector))

    async def _setting(self, key: str) -> str:
        """One of its configuration keys in lower case, or an empty string."""
        reply = await self._ask(call.GetConfiguration(key=[key]))
        for entry in getattr(reply, "configuration_key", None) or ():
            if entry.get("key") == key:
                return str(entry.get("value")).strip().lower()
        return ""

    async def _accepts(self, request: object) -> bool:
        return getattr(await self._ask(request), "status", None) in ("Accepted", "RebootRequired")

    async def _ask(self, request: object) -> Any:
        """The answer, or None if it is an error. Raises :class:`Failed` if there is none."""
        self._calls += 1
        try:
            return await self.call(request)
        except OCPPError:
            return None
        except (TimeoutError, ConnectionError):
            raise Failed("timeout", f"{self.id} does not answer {type(request).__name__}") from None
        finally:
            self._calls -= 1

    def _report(self, readings: dict[str, Any]) -> None:
        self.news |= readings
        self.changed.set()

    def _verdict(self, tag: str) -> dict[str, str]:
        tags = self.charger.tags
        is_known = tags is None or tag.upper() in tags or (tag == OWN_TAG and self.charger.remote_start)
        return {"status": "Accepted" if is_known else "Invalid"}

    # Real boxes break the schemas in harmless ways, such as long names, so their reports are read leniently.

    @on("BootNotification", skip_schema_validation=True)  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_boot(self, **_: Any) -> Any:
        self.booted.set()
        return call_result.BootNotification(self._tell_time(), HEARTBEAT_S, "Accepted")

    @on("Heartbeat")  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_heartbeat(self) -> Any:
        return call_result.Heartbeat(self._tell_time())

    @on("StatusNotification", skip_schema_validation=True)  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_status(self, connector_id: object = 0, status: str = "", error_code: object = "", **_: Any) -> Any:
        if connector_id == self.charger.connector and status in STATES:
            self.state, self.fault = status, shown(error_code) if status == "Faulted" else ""
            self._report({"state": status})
            if status in (*PLUGGED_IN, *UNPLUGGED):
                self._report({"connected": status in PLUGGED_IN})
        return call_result.StatusNotification()

    @on("MeterValues", skip_schema_validation=True)  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_meter_values(self, connector_id: object = 0, meter_value: object = None, **_: Any) -> Any:
        if connector_id == self.charger.connector:
            self._report(readings_of(meter_value))
        return call_result.MeterValues()

    @on("Authorize")  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_authorize(self, id_tag: str) -> Any:
        return call_result.Authorize(self._verdict(id_tag))

    @on("StartTransaction", skip_schema_validation=True)  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_start(self, id_tag: object = "", **_: Any) -> Any:
        return call_result.StartTransaction(int(SYSTEM.wall()) % 2**31, self._verdict(str(id_tag)))

    @on("StopTransaction", skip_schema_validation=True)  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_stop(self, **_: Any) -> Any:
        return call_result.StopTransaction()

    @on("DataTransfer", skip_schema_validation=True)  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_data(self, **_: Any) -> Any:
        return call_result.DataTransfer("UnknownVendorId")
