"""A simulated OCPP wallbox with a car that takes what it is offered. It dials the agent at --host and --port."""

from __future__ import annotations

import json
import sys
from base64 import b64encode
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from pathlib import Path
from secrets import token_urlsafe
from typing import Any, Final
from urllib.parse import quote

import aiohttp
import anyio
from ocpp.routing import on
from ocpp.v16 import ChargePoint, call, call_result

from kvagents.framework import Failed, Machine
from kvagents.framework.cli.simulator import announce, run_simulator, simulator_parser
from kvagents.framework.running.process import until_signal
from kvagents.ocpp.box import VOLTAGE, Socket, library_log
from kvagents.ocpp.config import PORT
from kvagents.ocpp.messages import SUBPROTOCOL, time_text
from kvnode.data.clock import SYSTEM
from kvnode.data.private_files import write_private

RATED_A: Final = 16.0


class Wallbox:
    """The state that outlasts a connection. It reports, and dials again, every `every_s`."""

    def __init__(self, id: str, password: str, every_s: float = 1.0) -> None:
        self.id: Final = id
        self.every_s: Final = every_s
        self.schedule: dict[str, Any] | None = None
        self.energy_wh = 1000.0
        self.soc = 40
        self._credentials: Final = b64encode(f"{id}:{password}".encode()).decode()

    def limit(self, now: datetime) -> float:
        """The current that its profile allows at this time."""
        if self.schedule is None:
            return RATED_A
        start = self.schedule.get("start_schedule")
        elapsed_s = (now - datetime.fromisoformat(start)).total_seconds() if start else 0
        begun = [one for one in self.schedule["charging_schedule_period"] if one["start_period"] <= elapsed_s]
        return min(float(begun[-1]["limit"]), RATED_A) if begun else RATED_A

    @property
    def phases(self) -> int:
        """The number of phases that its profile allows."""
        if self.schedule is None:
            return 3
        return int(self.schedule["charging_schedule_period"][0].get("number_phases", 3))

    async def run(self, host: str, port: int) -> None:
        """Keep dialling until cancelled."""
        url, headers = f"ws://{host}:{port}/{quote(self.id)}", {"Authorization": f"Basic {self._credentials}"}
        async with aiohttp.ClientSession(headers=headers) as http:
            while True:
                with suppress(aiohttp.ClientError, OSError):
                    async with http.ws_connect(url, protocols=(SUBPROTOCOL,)) as socket:
                        await _Call(self, Socket(socket)).talk()
                await anyio.sleep(self.every_s)


class _Call(ChargePoint):  # type: ignore[misc]  # the library ships no types
    def __init__(self, box: Wallbox, socket: Socket) -> None:
        super().__init__(box.id, socket, logger=library_log)
        self._box: Final = box
        self._state = ""

    async def talk(self) -> None:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._report)
            with suppress(ConnectionError):
                await self.start()
            tasks.cancel_scope.cancel()

    async def _report(self) -> None:
        box = self._box
        with suppress(ConnectionError, TimeoutError):
            await self.call(call.BootNotification("simulated", "kvnode"))
            while True:
                current = box.limit(SYSTEM.now())
                power, state = box.phases * VOLTAGE * current, "Charging" if current else "SuspendedEVSE"
                box.energy_wh += power * box.every_s / 3600
                if state != self._state:
                    self._state = state
                    await self.call(call.StatusNotification(1, "NoError", state))
                currents = {f"L{n}": current if n <= box.phases else 0 for n in (1, 2, 3)}
                samples = [
                    {"value": f"{box.energy_wh:.0f}"},
                    {"value": str(box.soc), "measurand": "SoC"},
                    {"value": f"{power:.0f}", "measurand": "Power.Active.Import"},
                    *(
                        {"value": str(amps), "measurand": "Current.Import", "phase": phase}
                        for phase, amps in currents.items()
                    ),
                ]
                await self.call(call.MeterValues(1, [{"timestamp": time_text(SYSTEM.now()), "sampled_value": samples}]))
                await anyio.sleep(box.every_s)

    @on("SetChargingProfile")  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_profile(self, cs_charging_profiles: dict[str, Any], **_: Any) -> Any:
        self._box.schedule = cs_charging_profiles["charging_schedule"]
        return call_result.SetChargingProfile("Accepted")

    @on("TriggerMessage")  # type: ignore[untyped-decorator]  # ocpp has no types
    def _on_trigger(self, **_: Any) -> Any:
        self._state = ""
        return call_result.TriggerMessage("Accepted")


def _write_secrets(file: Path, secrets: dict[str, Any]) -> None:
    try:
        write_private(file, json.dumps(secrets).encode())
    except OSError as error:
        raise Failed("secrets", f"cannot write {file}: {error.strerror}") from None


async def _run(id: str, secrets: Path, is_house: bool, host: str, port: int) -> None:
    if not await anyio.Path(secrets).exists():
        made = {id: {"password": token_urlsafe(15)}}
        _write_secrets(secrets, {"ocpp": made} if is_house else made)
    machine = Machine(secrets.parent, secrets)
    own = machine.secret("ocpp").get(id) if is_house else machine.secret(id)
    password = own.get("password") if isinstance(own, dict) else None
    if password is None:
        raise Failed("secrets", f"{secrets} has no password for {id}")
    async with until_signal() as tasks:
        tasks.start_soon(Wallbox(id, str(password)).run, host, port)
        announce(f"simulated wallbox {id} dials {host}:{port}")


def main(argv: Sequence[str] | None = None) -> int:
    """Run until interrupted, and return the exit status."""
    parser = simulator_parser("ocpp", __doc__, PORT, "the agent's port")
    parser.add_argument("--id", default="garage", help="charge point ID (default: %(default)s)")
    parser.add_argument(
        "--secrets", type=Path, required=True, help="a secrets file; made with a random password if missing"
    )
    parser.add_argument("--house", action="store_true", help="it is the secrets file of a house, with a key ocpp")
    args = parser.parse_args(argv)
    return run_simulator(partial(_run, args.id, args.secrets, args.house), args)


if __name__ == "__main__":
    sys.exit(main())
