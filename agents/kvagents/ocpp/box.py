"""One connected wallbox: its reports, and the optional requests to it. It may refuse or ignore any of those."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final

import anyio
from ocpp.v16 import call
from ocpp.v16.enums import MessageTrigger

from kvagents.framework import shown
from kvagents.ocpp.config import Charger
from kvagents.ocpp.judging import PRESENT_S, BoxClock
from kvagents.ocpp.messages import (
    MEASURANDS,
    PLUGGED_IN,
    STATES,
    UNPLUGGED,
    Load,
    dated,
    load_of,
    maps,
    power_of,
    readings_of,
    time_text,
)
from kvagents.ocpp.restart import Evidence
from kvagents.ocpp.rpc import Payload, Peer, Socket
from kvnode.data.clock import SYSTEM
from kvnode.data.system.wakeup import Wakeup

HEARTBEAT_S: Final = 60
SAMPLE_S: Final = 10
OWN_TAG: Final = "kvnode"
NOTIFICATIONS: Final = (
    "DiagnosticsStatusNotification",
    "FirmwareStatusNotification",
    "LogStatusNotification",
    "SecurityEventNotification",
    "SignedFirmwareStatusNotification",
)


@dataclass(slots=True)
class Memory:
    """The knowledge of a wallbox that outlasts its connections."""

    clock: BoxClock = field(default_factory=BoxClock)
    transaction: int | None = None
    needs_transaction_profile: bool = False
    ignores_timed_profiles: bool = False
    car_phases: int = 0
    """The phases that the present car was found to use, or 0."""
    stopped: str = ""
    """The reason why the present car may not charge."""
    excess: str = ""
    """The warning about a limit that it exceeded after its last restart."""
    excess_until: float = 0.0


class Box:
    """A wallbox, for as long as its connection lasts."""

    def __init__(self, charger: Charger, socket: Socket, memory: Memory) -> None:
        self.id: Final = charger.id
        self.charger = charger
        self.memory: Final = memory
        self.peer: Final = Peer(socket, self._answer)
        self.state = ""
        self.faults: Final[dict[str, str]] = {}
        """The error codes by connector. Connector 0 is the whole box."""
        self.news: dict[str, Any] = {}
        """The readings that have not been passed on yet."""
        self.load: Load | None = None
        """The newest load, until it has been judged."""
        self.measured_at = SYSTEM.steady()
        """The time of the last load, or of the last change of state."""
        self.evidence: Final = Evidence()
        self.changed: Final = Wakeup()
        self.booted: Final = Wakeup()
        self.needs_profile: Final = Wakeup()
        """Set when it may have lost its profile, or needs a different one."""
        self.closed: Final = anyio.Event()
        self._voltages: dict[str, float] = {}
        self._power_at = -math.inf
        self._stepped = SYSTEM.stepped()
        """The sum of the clock's steps when the box last got the time, or showed that it has it."""

    async def accepts(self, request: object) -> bool:
        """Make an optional request."""
        reply = await self.peer.ask(request) or {}
        return reply.get("status") in ("Accepted", "RebootRequired")

    async def setting(self, key: str) -> str:
        """Ask for one of its configuration keys. Returns the value in lower case, or an empty string."""
        reply = await self.peer.ask(call.GetConfiguration(key=[key])) or {}
        for entry in maps(reply.get("configuration_key")):
            if str(entry.get("key")).lower() == key.lower():
                return str(entry.get("value", "")).strip().lower()
        return ""

    async def subscribe(self) -> None:
        """Ask for regular readings of as many measurands as it has, and for the state of the whole box."""
        await self.accepts(call.ChangeConfiguration("MeterValueSampleInterval", str(SAMPLE_S)))
        if not await self._samples(*MEASURANDS):
            accepted: list[str] = []
            for measurand in MEASURANDS:
                if await self._samples(*accepted, measurand):
                    accepted.append(measurand)
        await self.accepts(call.TriggerMessage(MessageTrigger.status_notification, 0))

    async def _samples(self, *measurands: str) -> bool:
        return await self.accepts(call.ChangeConfiguration("MeterValuesSampledData", ",".join(measurands)))

    async def trigger(self, message: str) -> None:
        """Ask for a message about the connector. Some boxes take that request only for all connectors."""
        if not await self.accepts(call.TriggerMessage(MessageTrigger(message), self.charger.connector)):
            await self.accepts(call.TriggerMessage(MessageTrigger(message)))

    async def set_clock(self) -> None:
        """A box takes its time from our answers to its heartbeats, so ask for one after a step of our clock."""
        if SYSTEM.stepped() != self._stepped:
            await self.accepts(call.TriggerMessage(MessageTrigger.heartbeat))

    def earliest_time(self) -> datetime:
        """The earliest time that its clock may show. A profile that starts later would not limit it at all."""
        return SYSTEM.now() - timedelta(seconds=max(SYSTEM.stepped() - self._stepped, 0))

    def _answer(self, action: str, given: Payload) -> Payload | None:
        is_ours = str(given.get("connector_id")) == str(self.charger.connector)
        reply: Payload = {}
        match action:
            case "BootNotification":
                self.evidence.has_booted = True
                self.booted.set()
                self.needs_profile.set()
                reply = {"status": "Accepted", "current_time": self._tell_time(), "interval": HEARTBEAT_S}
            case "Heartbeat":
                reply = {"current_time": self._tell_time()}
            case "StatusNotification":
                self._on_status(given, is_ours)
            case "MeterValues":
                if is_ours:
                    self._on_meter_values(given)
            case "Authorize":
                reply = self._verdict(given)
            case "StartTransaction":
                transaction = int(SYSTEM.wall()) % 2**31
                reply = {"transaction_id": transaction, **self._verdict(given)}
                if is_ours:
                    self.memory.transaction = transaction
                    self.needs_profile.set()
            case "StopTransaction":
                if given.get("transaction_id") == self.memory.transaction:
                    self.memory.transaction = None
            case "DataTransfer":
                reply = {"status": "UnknownVendorId"}
            case "SignCertificate":
                reply = {"status": "Rejected"}
            case _ if action not in NOTIFICATIONS:
                return None
        return reply

    def _tell_time(self) -> str:
        self._clocks_agree()
        return time_text(SYSTEM.now())

    def _clocks_agree(self) -> None:
        if self._stepped != SYSTEM.stepped():
            self._stepped = SYSTEM.stepped()
            self.needs_profile.set()

    def _verdict(self, given: Payload) -> Payload:
        tag, tags = str(given.get("id_tag", "")), self.charger.tags
        is_known = tags is None or tag.upper() in tags or (tag == OWN_TAG and self.charger.remote_start)
        return {"id_tag_info": {"status": "Accepted" if is_known else "Invalid"}}

    def _on_status(self, given: Payload, is_ours: bool) -> None:
        status, connector = given.get("status"), str(given.get("connector_id"))
        if status not in STATES or not (is_ours or connector == "0"):
            return
        self.faults[connector] = shown(given.get("error_code")) if status == "Faulted" else ""
        self.changed.set()
        if not is_ours:
            return
        self.evidence.states.add(status)
        if status != self.state:
            self.state = self.news["state"] = status
            self.measured_at = SYSTEM.steady()
            if status != "Charging":
                self.load = Load(0)
        if status in (*PLUGGED_IN, *UNPLUGGED):
            self.news["connected"] = status in PLUGGED_IN
        if status in UNPLUGGED:
            self.memory.transaction = None
            self.memory.car_phases = 0
            if self.memory.stopped:
                self.memory.stopped = ""
                self.needs_profile.set()

    def _note_evidence(self, readings: dict[str, float]) -> None:
        evidence = self.evidence
        evidence.energy = readings.get("energy", evidence.energy)
        if (load := load_of(readings, self.charger.phases)) is not None:
            evidence.peak_current = max(evidence.peak_current, load.current)

    def _on_meter_values(self, given: Payload) -> None:
        entries, clock = dated(given.get("meter_value"), SYSTEM.now()), self.memory.clock
        if not entries:
            return
        for _, entry in entries:
            self._note_evidence(readings_of([entry]))
        newest_s, _ = entries[-1]
        behind_s = clock.behind_s
        if not clock.is_present(newest_s, SYSTEM.steady()):
            return
        if clock.behind_s != behind_s:
            self.needs_profile.set()
        if not clock.behind_s:
            self._clocks_agree()
        if isinstance(given.get("transaction_id"), int):
            self.memory.transaction = given["transaction_id"]
        readings = readings_of([entry for age_s, entry in entries if age_s - newest_s <= PRESENT_S])
        self._voltages |= {part: value for part, value in readings.items() if part.startswith("voltage")}
        if "power" in readings:
            self._power_at = SYSTEM.steady()
        self.news |= readings
        if (load := load_of(readings, self.charger.phases)) is not None:
            self.load = load
            self.measured_at = SYSTEM.steady()
            if self.measured_at - self._power_at > PRESENT_S:
                self.news["power"] = power_of(self._voltages | readings)
        self.changed.set()
