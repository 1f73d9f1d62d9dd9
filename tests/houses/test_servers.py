"""Agents that talk to a wallbox or a web service, on a host whose clock is set."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import anyio
import pytest
from aiohttp import ClientSession, web
from aiohttp.test_utils import RawTestServer

from kvhouse.testing import House, run_house
from kvhouse.testing.house import NOON
from kvhouse.testing.observe import look_at
from kvnode.cli.processes.ports import free_port
from tests.support.clocks import DAY_S


async def codes(house: House, kind: str) -> set[str]:
    errors = (await look_at(house, "pi")).errors
    return {text.partition(":")[0] for path, text in errors.items() if path.startswith(kind)}


@pytest.mark.slow
@pytest.mark.parametrize(("error_s", "code", "requests"), [(-NOON.timestamp(), "clock", 1), (3 * DAY_S, "no_data", 2)])
def test_prices_are_fetched_when_the_clock_is_set(error_s: float, code: str, requests: int) -> None:
    async def prices(request: web.BaseRequest) -> web.Response:
        asked.append(round(anyio.current_time()))
        return web.json_response({int(NOON.timestamp()) + slot * 900: slot + 1 for slot in range(96)})

    async def story(house: House) -> Any:
        await house.add_host("pi")
        house.place("pi").clock_error_s = error_s
        async with RawTestServer(prices) as server:
            entry = {"field": "*", "time": "~", "interval": "6h", "dest": "tariff", "current": "price"}
            await house.load({"agent.http.prices": {"url": str(server.make_url("/")), **entry}})
            await house.add_agent("http", "prices", "pi", allow=[("127.0.0.1", server.port)])
            await anyio.sleep(20)
            waiting = await codes(house, "http")
            house.place("pi").clock_error_s = 0
            await anyio.sleep(3)
            async with house.client() as kv:
                return waiting, await codes(house, "http"), (await kv.get("price")).value

    asked: list[int] = []
    assert run_house(story) == ({code}, set(), 1)
    assert len(asked) == requests


class Wallbox:
    """It has no battery either, and takes its time from the central system."""

    def __init__(self, obeys_triggers: bool) -> None:
        self._obeys_triggers = obeys_triggers
        self._offset_s = 0.0
        self._schedule: dict[str, Any] = {}

    @property
    def limit(self) -> float | None:
        elapsed_s = anyio.current_time() + self._offset_s - seconds(self._schedule["startSchedule"])
        begun = [one["limit"] for one in self._schedule["chargingSchedulePeriod"] if one["startPeriod"] <= elapsed_s]
        return begun[-1] if begun else None

    async def run(self, port: int) -> None:
        url = f"ws://garage:secret@127.0.0.1:{port}/ocpp/garage"
        async with ClientSession() as session, session.ws_connect(url, protocols=["ocpp1.6"]) as socket:
            await socket.send_json([2, "boot", "BootNotification", {}])
            async for message in socket:
                match json.loads(message.data):
                    case [3, _, {"currentTime": time}]:
                        self._offset_s = seconds(time) - anyio.current_time()
                    case [2, number, "TriggerMessage", {"requestedMessage": "Heartbeat"}] if self._obeys_triggers:
                        await socket.send_json([3, number, {"status": "Accepted"}])
                        await socket.send_json([2, f"beat{number}", "Heartbeat", {}])
                    case [2, number, "SetChargingProfile", {"csChargingProfiles": profile}]:
                        self._schedule = profile["chargingSchedule"]
                        await socket.send_json([3, number, {"status": "Accepted"}])
                    case [2, number, *_]:
                        await socket.send_json([4, number, "NotSupported", "", {}])


def seconds(text: str) -> float:
    return datetime.fromisoformat(text).astimezone(UTC).timestamp()


@pytest.mark.slow
@pytest.mark.parametrize(("step_s", "obeys_triggers"), [(DAY_S, True), (DAY_S, False), (-DAY_S, True)])
def test_a_wallbox_keeps_its_limit_across_a_step(step_s: float, obeys_triggers: bool) -> None:
    async def story(house: House) -> list[float | None]:
        await house.add_host("pi")
        port, box, limits = free_port(), Wallbox(obeys_triggers), []
        await house.load({"agent.ocpp.cars": {"listen": f"127.0.0.1:{port}", "id": "garage", "dest": "home.car"}})
        secrets = (await house.add_agent("ocpp", "cars", "pi")).data / "secrets.yaml"
        write_secrets(secrets)
        await anyio.sleep(5)
        async with anyio.create_task_group() as tasks, house.client() as kv:
            tasks.start_soon(box.run, port)
            await anyio.sleep(5)
            await kv.command("home.car.limit", 10)
            house.place("pi").clock_error_s = step_s
            for _ in range(10):
                await anyio.sleep(7)
                limits.append(box.limit)
            tasks.cancel_scope.cancel()
        return limits

    assert set(run_house(story)) == {10}


def write_secrets(file: Path) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("garage: {password: secret}")
    file.chmod(0o600)
