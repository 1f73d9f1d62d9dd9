"""A simulated OCPP wallbox with a car that takes what it is offered. It dials the agent at --host and --port."""

from __future__ import annotations

import json
import sys
from base64 import b64encode
from collections import deque
from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from secrets import token_urlsafe
from typing import Any, Final
from urllib.parse import quote

import aiohttp
import anyio
from ocpp.v16 import call
from ocpp.v16.enums import ChargePointErrorCode, ChargePointStatus

from kvagents.framework import Failed, Machine
from kvagents.framework.cli.simulator import announce, run_simulator, simulator_parser
from kvagents.framework.running.process import until_signal
from kvagents.ocpp.config import PORT
from kvagents.ocpp.messages import SUBPROTOCOL, VOLTAGE, default_use, lasting_profile, time_text
from kvagents.ocpp.rpc import NoAnswer, Payload, Peer
from kvnode.data.clock import SYSTEM
from kvnode.data.system.private_files import write_private

RATED_A: Final = 16.0
TOP_LEVEL: Final = 8
MAX_QUEUED: Final = 100
HABITS: Final = {
    "old-profile": "holds another system's profile at the highest stack level",
    "level-zero": "refuses all stack levels but 0, although it names a higher one",
    "no-absolute": "accepts absolute profiles without following them",
    "late-default": "applies no default profile to the running transaction",
    "disobeys": "accepts all profiles, and follows none",
    "wrong-clock": "is two hours behind",
    "ignores-triggers": "never answers TriggerMessage",
    "no-interval": "refuses a sample interval, and sends readings only on request",
    "no-power": "measures current and voltage, but no power",
    "needs-start": "waits for a remote start",
    "extra-field": "adds a field to each reply",
}


class Wallbox:
    """A wallbox with some of the :data:`HABITS`. It reports, and dials again, every `every_s`."""

    def __init__(self, id: str, password: str, every_s: float = 1.0, habits: Collection[str] = ()) -> None:
        self.id: Final = id
        self.every_s: Final = every_s
        self.habits: Final = habits
        self.profiles: list[Payload] = []
        self.schedule: Payload | None = None
        """The schedule of the profile that wins."""
        self.state = "Preparing" if "needs-start" in habits else "Charging"
        self.energy_wh = 1000.0
        self.soc = 40
        self.has_meter = True
        """False while its meter has failed. It then sends no readings, but goes on charging."""
        self._needs_boot = True
        self._queued: Final[deque[Payload]] = deque(maxlen=MAX_QUEUED)
        """The readings that it took without a connection."""
        self.triggered: Final[set[str]] = set()
        self._credentials: Final = b64encode(f"{id}:{password}".encode()).decode()
        self.behind = timedelta(hours=2 if "wrong-clock" in habits else 0)
        if "old-profile" in habits:
            self.store(lasting_profile(RATED_A, "A") | default_use(TOP_LEVEL) | {"charging_profile_id": 20})

    def power_on(self) -> None:
        """Forget all profiles, as many wallboxes do in a power cut. Call it while the wallbox is not running."""
        self._keep([])
        self.has_meter = True
        self._needs_boot = True
        self._queued.clear()

    def limit(self, now: datetime) -> float:
        """The current that its profile allows at this time."""
        if self.schedule is None:
            return RATED_A
        start = self.schedule.get("start_schedule")
        elapsed_s = (now - self.behind - datetime.fromisoformat(start)).total_seconds() if start else 0
        begun = [one for one in self.schedule["charging_schedule_period"] if one["start_period"] <= elapsed_s]
        return min(float(begun[-1]["limit"]), RATED_A) if begun else RATED_A

    @property
    def current(self) -> float:
        """The current that the car takes."""
        return self.limit(SYSTEM.now()) if self.state == "Charging" else 0

    @property
    def phases(self) -> int:
        """The number of phases that its profile allows."""
        if self.schedule is None:
            return 3
        return int(self.schedule["charging_schedule_period"][0].get("number_phases", 3))

    def store(self, new: Payload) -> None:
        """Install a profile. It replaces those with the same ID, or the same purpose and stack level."""
        id = new["charging_profile_id"]
        kept = [old for old in self.profiles if old["charging_profile_id"] != id and _rank(old) != _rank(new)]
        self._keep([*kept, new])

    def _keep(self, profiles: list[Payload]) -> None:
        self.profiles = profiles
        if "no-absolute" in self.habits:
            profiles = [one for one in profiles if one["charging_profile_kind"] != "Absolute"]
        if "late-default" in self.habits:
            profiles = [one for one in profiles if one["charging_profile_purpose"] == "TxProfile"]
        is_limited = profiles and "disobeys" not in self.habits
        self.schedule = max(profiles, key=_rank)["charging_schedule"] if is_limited else None

    def answer(self, action: str, given: Payload) -> Payload | None:
        """Answer a request of the agent."""
        reply: Payload = {"status": "Accepted"}
        match action:
            case "GetConfiguration":
                setting = {"key": "ChargeProfileMaxStackLevel", "readonly": True, "value": str(TOP_LEVEL)}
                reply = {"configuration_key": [setting]}
            case "ChangeConfiguration":
                if "no-interval" in self.habits or ("no-power" in self.habits and "Power" in given["value"]):
                    reply = {"status": "Rejected"}
            case "SetChargingProfile" if "level-zero" in self.habits and given["cs_charging_profiles"]["stack_level"]:
                reply = {"status": "Rejected"}
            case "SetChargingProfile":
                self.store(given["cs_charging_profiles"])
            case "ClearChargingProfile":
                self._keep([one for one in self.profiles if not given.items() <= one.items()])
            case "TriggerMessage" if "ignores-triggers" in self.habits:
                raise NoAnswer
            case "TriggerMessage":
                self.triggered.add(given["requested_message"])
            case "RemoteStartTransaction":
                self.state = "Charging"
            case "RemoteStopTransaction":
                self.state = "Finishing"
            case _:
                return None
        return reply | {"status_info": {}} if "extra-field" in self.habits else reply

    async def run(self, host: str, port: int) -> None:
        """Keep dialling until cancelled."""
        url, headers = f"ws://{host}:{port}/{quote(self.id)}", {"Authorization": f"Basic {self._credentials}"}
        async with aiohttp.ClientSession(headers=headers) as http:
            while True:
                with suppress(aiohttp.ClientError, OSError):
                    async with http.ws_connect(url, protocols=(SUBPROTOCOL,)) as socket:
                        await self._talk(Peer(socket, self.answer))
                self._charge()
                if self._samples_by_itself:
                    self._queued.append(self._reading())
                await anyio.sleep(self.every_s)

    async def _talk(self, peer: Peer) -> None:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self.report, peer)
            await peer.serve()
            tasks.cancel_scope.cancel()

    async def report(self, peer: Peer) -> None:
        """Send its state and readings. After a lost connection, the old readings come first, and no boot."""
        if self._needs_boot:
            await self._boot(peer)
        while self._queued:
            await peer.demand(call.MeterValues(1, [self._queued.popleft()]))
        reported = ""
        while True:
            state = "SuspendedEVSE" if self.state == "Charging" and not self.current else self.state
            triggered = set(self.triggered)
            self.triggered.clear()
            self._charge()
            if state != reported or "StatusNotification" in triggered:
                reported = state
                await peer.demand(call.StatusNotification(1, ChargePointErrorCode.no_error, ChargePointStatus(state)))
            if self._samples_by_itself or (self.has_meter and "MeterValues" in triggered):
                await peer.demand(call.MeterValues(1, [self._reading()]))
            await anyio.sleep(self.every_s)

    async def _boot(self, peer: Peer) -> None:
        """Announce itself. Its meter is not up yet, and gives a total of zero."""
        await peer.demand(call.BootNotification("simulated", "kvnode"))
        await peer.demand(call.StatusNotification(0, ChargePointErrorCode.no_error, ChargePointStatus.available))
        await peer.demand(call.MeterValues(1, [self._reading() | {"sampled_value": [{"value": "0"}]}]))
        self._needs_boot = False

    def _charge(self) -> None:
        self.energy_wh += self.phases * VOLTAGE * self.current * self.every_s / 3600

    @property
    def _samples_by_itself(self) -> bool:
        """True while it takes readings unasked, which it does only during a transaction."""
        return self.has_meter and self.state == "Charging" and "no-interval" not in self.habits

    def _reading(self) -> Payload:
        return {"timestamp": time_text(SYSTEM.now() - self.behind), "sampled_value": self._samples()}

    def _samples(self) -> list[Payload]:
        samples = [{"value": f"{self.energy_wh:.0f}"}, {"value": str(self.soc), "measurand": "SoC"}]
        for number in (1, 2, 3):
            current = self.current if number <= self.phases else 0
            samples.append({"value": str(current), "measurand": "Current.Import", "phase": f"L{number}"})
            samples.append({"value": str(VOLTAGE), "measurand": "Voltage", "phase": f"L{number}-N"})
        if "no-power" not in self.habits:
            samples.append({"value": f"{self.phases * VOLTAGE * self.current:.0f}", "measurand": "Power.Active.Import"})
        return samples


def _rank(profile: Payload) -> tuple[bool, int]:
    return profile["charging_profile_purpose"] == "TxProfile", profile["stack_level"]


def _write_secrets(file: Path, secrets: dict[str, Any]) -> None:
    try:
        write_private(file, json.dumps(secrets).encode())
    except OSError as error:
        raise Failed("secrets", f"cannot write {file}: {error.strerror}") from None


async def _run(id: str, secrets: Path, is_house: bool, habits: list[str], host: str, port: int) -> None:
    if not await anyio.Path(secrets).exists():
        made = {id: {"password": token_urlsafe(15)}}
        _write_secrets(secrets, {"ocpp": made} if is_house else made)
    machine = Machine(secrets.parent, secrets)
    own = machine.secret("ocpp").get(id) if is_house else machine.secret(id)
    password = own.get("password") if isinstance(own, dict) else None
    if password is None:
        raise Failed("secrets", f"{secrets} has no password for {id}")
    async with until_signal() as tasks:
        tasks.start_soon(Wallbox(id, str(password), habits=habits).run, host, port)
        announce(f"simulated wallbox {id} dials {host}:{port}")


def main(argv: Sequence[str] | None = None) -> int:
    """Run until interrupted, and return the exit status."""
    parser = simulator_parser("ocpp", __doc__, PORT, "the agent's port")
    parser.add_argument("--id", default="garage", help="charge point ID (default: %(default)s)")
    parser.add_argument(
        "--secrets", type=Path, required=True, help="a secrets file; made with a random password if missing"
    )
    parser.add_argument("--house", action="store_true", help="it is the secrets file of a house, with a key ocpp")
    habits = "; ".join(f"{name}: {meaning}" for name, meaning in HABITS.items())
    parser.add_argument("--habit", action="append", default=[], choices=HABITS, metavar="NAME", help=habits)
    args = parser.parse_args(argv)
    return run_simulator(partial(_run, args.id, args.secrets, args.house, args.habit), args)


if __name__ == "__main__":
    sys.exit(main())
