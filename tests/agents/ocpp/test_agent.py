"""The running agent against an independent implementation, and the meaning of messages."""

import json
import os
import subprocess
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import anyio
import pytest
from anyio.streams.buffered import BufferedByteReceiveStream

from kvagents.energy.ems.agent import Ems
from kvagents.framework.errors import Failed
from kvagents.ocpp.agent import Ocpp
from kvagents.ocpp.bus import serve
from kvagents.ocpp.config import listen_address
from kvagents.ocpp.messages import readings_of, timed_profile
from kvagents.ocpp.simulated import Wallbox
from kvnode.cli.processes.ports import free_port
from tests.support.live_agent import live_agent

HERE = Path(__file__).parent


@pytest.fixture
def anyio_backend():
    return "asyncio"


@asynccontextmanager
async def central_system(node, folder, dest, options=None, **attributes):
    secrets, port = folder / "secrets.yaml", free_port()
    secrets.write_text("garage: {password: c0ffee}")
    secrets.chmod(0o600)
    entries = {"": {"listen": f"127.0.0.1:{port}"}, "box": {"id": "garage", "dest": dest, **attributes}}
    async with live_agent(Ocpp(), node, entries, {"data": str(folder), **(options or {})}) as agent:
        await agent.error("box", "unreachable")
        yield agent, port


@asynccontextmanager
async def independent_wallbox(port, password, authority):
    """Yields a function that waits for the next line with a key. The wallbox decodes its password from hexadecimal."""
    environ = {**os.environ, "PASSWORD": password, "NODE_EXTRA_CA_CERTS": authority}
    command = ["node", HERE / "wallbox.js", f"wss://127.0.0.1:{port}/ocpp"]
    async with await anyio.open_process(command, env=environ, stderr=None) as process:
        lines = BufferedByteReceiveStream(process.stdout)

        async def printed(key):
            with anyio.fail_after(60):
                while key not in (line := json.loads(await lines.receive_until(b"\n", 10_000))):
                    assert "invalid" not in line
            return line[key]

        try:
            yield printed
        finally:
            if process.returncode is None:
                process.kill()


@pytest.fixture
def tls(tmp_path):
    command = (
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=t -addext subjectAltName=IP:127.0.0.1 -keyout k -out c"
    )
    subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    return {"certfile": str(tmp_path / "c"), "keyfile": str(tmp_path / "k")}


@pytest.mark.anyio
@pytest.mark.integration
@pytest.mark.needs("node", "npm:ocpp-rpc", "openssl")
async def test_a_session_over_tls_with_a_strict_wallbox_of_another_make(node, tmp_path, tls):
    attributes = {"remote_start": True, "tags": ["CAFE"], "switch_phases": True}
    async with central_system(node, tmp_path, "strict", tls, **attributes) as (agent, port):
        async with independent_wallbox(port, "decade", tls["certfile"]) as printed:
            assert await printed("refused") == 401
            await agent.until(f"@.errors.{agent.place}.box", lambda error: error["code"] == "secrets")
        async with independent_wallbox(port, "c0ffee", tls["certfile"]) as printed:
            assert (await printed("stranger"))["idTagInfo"]["status"] == "Invalid"
            assert (await printed("started"))["idTagInfo"]["status"] == "Accepted"
            await agent.until("strict.power", 4600)
            await agent.until("strict.connected", True)
            await agent.error("box", None)
            assert (await agent.kv.command("strict.limit", 10.3, timeout=30)).is_carried_out
            limits = []
            while limits != [7107, 4140]:
                schedule = (await printed("profile"))["chargingSchedule"]
                limits = [period["limit"] for period in schedule["chargingSchedulePeriod"]]
            assert schedule["chargingRateUnit"] == "W"
            assert (await agent.kv.command("strict.phases", 1, timeout=30)).is_carried_out
            periods = (await printed("profile"))["chargingSchedule"]["chargingSchedulePeriod"]
            while "numberPhases" not in periods[0]:
                periods = (await printed("profile"))["chargingSchedule"]["chargingSchedulePeriod"]
            assert [(one["limit"], one["numberPhases"]) for one in periods] == [(2369, 1), (1380, 1)]
            assert not (await agent.kv.command("strict.phases", 2, timeout=30)).is_carried_out
        await agent.error("box", "unreachable")


@pytest.mark.anyio
async def test_a_certificate_that_cannot_be_used_opens_no_port(tmp_path):
    (tmp_path / "text").write_text("no certificate")
    for name, reason in (("text", "PEM format"), ("missing", "No such file")):
        with pytest.raises(Failed, match=reason):
            async with serve(listen_address(f"127.0.0.1:{free_port()}"), str(tmp_path / name)):
                pass


@pytest.mark.anyio
@pytest.mark.integration
async def test_ems_drives_the_wallbox_which_is_safe_when_ems_ends(node, tmp_path):
    site = {
        "": {"dest": "driven_site", "cycle": 0.2},
        "grid": {"type": "grid", "at": "driven_grid", "max_age": {"power": None}},
        "car": {"type": "car", "at": "driven", "mode": "fast", "max_current": 11},
    }
    async with central_system(node, tmp_path, "driven") as (agent, port), anyio.create_task_group() as tasks:
        tasks.start_soon(Wallbox("garage", "c0ffee", 0.2).run, "127.0.0.1", port)
        await agent.kv.set("driven_grid.power", 0)
        async with live_agent(Ems(), node, site):
            await agent.until("driven.power", 11 * 690)
        await agent.until("driven.power", 6 * 690)
        tasks.cancel_scope.cancel()


def test_the_wallbox_returns_to_the_safe_current_by_itself():
    box, now = Wallbox("garage", ""), datetime(2026, 4, 14, tzinfo=UTC)
    box.schedule = timed_profile(14, 6, "A", now, 180)["charging_schedule"]
    assert [box.limit(now + timedelta(seconds=later)) for later in (-60, 179, 180)] == [14, 14, 6]


@pytest.mark.parametrize(
    ("samples", "expected"),
    [
        ([{"value": "1500"}], {"energy": 1.5}),
        ([{"value": "2", "unit": "kWh"}, {"value": "0", "context": "Transaction.Begin"}], {"energy": 2}),
        ([{"value": "9", "measurand": "Current.Import", "phase": phase} for phase in ("L2", "N")], {"current.l2": 9}),
        ([{"value": "NaN"}, {"value": "signed"}, {"value": None}, 7, {"value": "1", "measurand": "RPM"}], {}),
    ],
)
def test_meter_values(samples, expected):
    assert readings_of([{"sampled_value": samples}]) == expected
