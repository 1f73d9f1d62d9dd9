"""A program that hangs or fails is restarted, and doctor, errors, health checks and metrics all say so."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

import anyio
import pytest

from kvhouse.host.lineup import Watched
from kvhouse.upkeep.health import HealthReporter, Relapses, judge
from kvhouse.upkeep.processes import SETTLED_S, Process
from kvnode.cli.processes.ports import free_port
from kvnode.cli.trust.key_files import RECOVERY_FILE, admin_folder
from kvnode.client import connect, sync
from kvnode.data.clock import Clock, running_on
from kvnode.model.health import HEALTH, REPORT_EVERY_S, HostHealth, ProgramHealth
from tests.support.agents import house_node
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]

SHED = """\
values:
  home.shed.temp: {kind: temperature}
  home.shed.heater: {kind: switch}
rules:
  frost: {in: home.shed, while: temp < 4, do: {heater: true}, else: {heater: false}}
"""
WATCHED = Watched("attic", {"broker": "broker", "mqtt/house": "broker", "web": "web"}, ["broker", "mqtt/house"])


def test_a_shared_process_is_one_problem_until_it_has_run_for_a_while() -> None:
    running = {"broker": Process(7, 100, 1, "made no progress"), "web": Process(8)}
    programs, problems = judge(WATCHED, running, {}, 101)
    assert problems == {"broker": "the MQTT broker on attic made no progress, and was restarted"}
    assert [name for name, one in programs.items() if one.problem] == ["broker", "mqtt/house"]
    programs, problems = judge(WATCHED, running, {}, 100 + SETTLED_S)
    assert not problems
    assert programs["broker"].restarts == 1


def test_a_task_that_fails_in_a_sound_process_is_a_problem() -> None:
    guests = {"mqtt/house": Process(failure="failed (a bug)"), "web": Process(failure="left by an earlier run")}
    _, problems = judge(WATCHED, {"broker": Process(7), "web": Process(8)}, guests, 1)
    assert problems == {"mqtt/house": "the agent mqtt/house on attic failed (a bug), and is not running"}


@pytest.mark.anyio
async def test_the_report_is_renewed_when_the_clock_jumps(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvhouse.upkeep.health.LOOK_S", 0.01)
    wall = time.time()
    with house_node() as node:
        node.start()
        async with connect(node.address) as client, anyio.create_task_group() as tasks:
            with running_on(Clock(lambda: wall)):
                tasks.start_soon(HealthReporter(client, str(tmp_path / "socket"), WATCHED).run)
            for jump in (0, 3600, -7200):
                wall += jump
                with anyio.fail_after(REPORT_EVERY_S / 3):
                    await client.wait_for(HEALTH / ("attic",), lambda report, wall=wall: report["seen"] == wall)
            tasks.cancel_scope.cancel()


def test_a_program_keeps_failing_once_a_restart_has_not_helped() -> None:
    relapses = Relapses()

    def keeps_failing(problem: str, restarts: int, now: float) -> bool:
        return relapses.mark({"web": ProgramHealth(problem, restarts)}, now)["web"].keeps_failing

    assert not keeps_failing("", 5, 0)
    assert not keeps_failing("hung", 6, 10)
    assert keeps_failing("hung", 7, 20)
    assert not keeps_failing("", 7, 50)
    assert not keeps_failing("is not running", 7, 60)
    assert keeps_failing("is not running", 7, 50 + 2 * SETTLED_S)


def fetch(url: str, login: str = "") -> tuple[int, str]:
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {login}"} if login else {})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as refusal:
        with refusal:
            return refusal.code, refusal.read().decode()


def child(parent: int, name: str) -> int:
    pids = Path(f"/proc/{parent}/task/{parent}/children").read_text().split()
    return next(int(pid) for pid in pids if Path(f"/proc/{pid}/comm").read_text().strip() == name)


@pytest.mark.slow
@pytest.mark.integration
def test_a_hung_agent_is_restarted_and_every_monitor_sees_it(real_house: RealHouse) -> None:
    house = real_house
    meter = f'agents:\n  modbus.house.meter: {{host: "127.0.0.1:{free_port()}"}}\n'
    house.write(SHED + "agents: {hass: {}}\n")
    with house.up() as process, sync.connect(house.address) as client:
        client.set("home.shed.temp", 10)
        house.until("@.house.health.house", lambda report: "rules/house" in report["programs"])
        assert "no problems found" in house.kv("doctor")
        assert fetch(f"{house.url}healthz") == (200, "ok\n")
        assert fetch(f"{house.url}metrics")[0] == 401
        house.kv("user", "add", "monitor")
        login = f"monitor:{house.kv('user', 'token', 'monitor', 'prometheus')}"
        assert fetch(f"{house.url}metrics", login)[0] == 403
        house.kv("grant", "monitor", "read", "@.errors.#")

        others = {name: child(process.pid, name) for name in ("house", "web")}
        os.kill(child(process.pid, "hass/house"), signal.SIGSTOP)
        client.set("home.shed.temp", 1)
        house.until("home.shed.heater", True)
        sentence = "the agent hass/house on house made no progress, and was restarted"
        house.until("@.errors.host.house.hass.house", lambda error: error["message"] == sentence)
        assert fetch(f"{house.url}healthz")[0] == 503
        seen = fetch(f"{house.url}metrics", login)[1].splitlines()
        assert 'kvnode_program_up{program="hass/house"} 0' in seen
        assert 'kvnode_program_restarts_total{program="hass/house"} 1' in seen
        assert 'kvnode_subsystem_open_errors{subsystem="host/house"} 1' in seen
        assert house.kv("doctor", code=1).count(sentence) == 1
        assert {name: child(process.pid, name) for name in others} == others

        house.write(meter + "values:\n  home.grid: {kind: power, modbus.house.meter: {register: 12}}\n", "meter.yaml")
        house.apply()
        wait_for(lambda: 'kvnode_values{quality="lost"} 1' in fetch(f"{house.url}metrics", login)[1], "a lost value")


@pytest.mark.proof
@pytest.mark.timeout(400)
@pytest.mark.parametrize("name", ["web", "house"])
def test_a_hung_server_is_restarted_and_its_error_ends(real_house: RealHouse, name: str) -> None:
    real_house.init()
    with real_house.up() as process:
        hung = child(process.pid, name)
        os.kill(hung, signal.SIGSTOP)
        wait_for(lambda: not os.path.exists(f"/proc/{hung}"), "the end of the process")
        real_house.until(f"@.errors.host.house.{name}", lambda error: "made no progress" in error["message"])
        real_house.kv("doctor", code=1)
        real_house.until(f"@.errors.host.house.{name}", lambda error: error["resolved"])
        assert "no problems found" in real_house.kv("doctor")
        assert fetch(f"{real_house.url}healthz")[0] == 200


@pytest.mark.proof
@pytest.mark.timeout(900)
def test_a_load_of_twenty_restarts_nothing(real_house: RealHouse) -> None:
    """An agent also starts under the load. LOAD_S=600 makes it ten minutes."""
    real_house.write("")
    with real_house.up():
        burners = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(20)]
        try:
            real_house.write(SHED)
            real_house.kv("apply", ".", "--yes", "--timeout", "120")
            time.sleep(float(os.environ.get("LOAD_S", "120")))
        finally:
            for burner in burners:
                burner.kill()
                burner.wait()
        real_house.kv("set", "home.shed.temp", "1")
        real_house.until("home.shed.heater", True)
        assert "restarting" not in real_house.log


@pytest.mark.slow
@pytest.mark.integration
def test_the_report_soon_says_that_the_recovery_code_is_gone(real_house: RealHouse) -> None:
    house = real_house
    house.write(SHED)
    with house.up():
        house.until("@.house.health.house", lambda report: HostHealth.from_value(report).has_recovery_code)
        (admin_folder(house.env) / RECOVERY_FILE).unlink()
        house.until("@.house.health.house", lambda report: not HostHealth.from_value(report).has_recovery_code)
