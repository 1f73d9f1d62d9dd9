"""``kv ems``."""

import subprocess
import sys
import time

import pytest

from kvagents.energy.simulated.scenario import PLACE, home_entries
from kvagents.energy.times import moment
from kvagents.framework.past import Past, PastChange
from kvnode.core.path import Path
from tests.agents.energy.bench import write
from tests.agents.energy.ems.test_controller import Rig
from tests.agents.energy.home import NOW, plan, scenario
from tests.agents.energy.schedule.test_scheduler import planned

pytestmark = pytest.mark.integration


@pytest.fixture
def ems(node, kv_here):
    if not node.is_running:
        node.start()
        write(node.address, {**home_entries(), "agent.schedule.home": {"place": list(PLACE), "buy": 0.3}})
    return lambda line: kv_here("ems", *line.split(), "--node", node.address)


def test_why(ems, node):
    assert "kv agent run ems home" in ems("why home").err
    rig = Rig()
    rig.run({"plan": plan(battery=0, value=0.31)})
    write(node.address, {"home.energy.why": rig.decision.why})
    lines = ems("why home").out.splitlines()
    assert lines[0] == (
        "20:00:00  battery: should discharge 0 W (wanted: discharge 1000 W), measured 0 W: "
        "plan holds (stored 0.31, grid 0.20 per kWh)"
    )
    assert "> plan             any ... 0        made 20:00, until 22:00" in lines
    assert ems("why home --format json").json["parts"]["battery"]["rule"] == "plan"


def test_why_shows_a_reading_that_contradicts_the_decision(ems, node):
    rig = Rig()
    rig.run({"battery/power": -3000, "grid/power": 3500}, 70)
    write(node.address, {"home.energy.why": rig.decision.why})
    decision, problem, *_ = ems("why home").out.splitlines()
    assert "battery: should discharge 500 W, measured 3000 W charging: self-consumption" in decision
    assert problem.startswith("  problem: battery was told to discharge 500 W, but measured 3000 W charging; enable")


def test_plan(ems, node):
    assert "no plan at home.energy.plan" in ems("plan home").err
    for age_s, code in ((0, 0), (3 * 3600, 1)):
        write(node.address, {"home.energy.plan": planned(now=time.time() - age_s)})
        result = ems("plan home")
        assert (result.code, "has expired" in result.out) == (code, bool(code))
        assert "kW from the grid" in result.out


def test_mode(ems):
    for word in ("auto", "Charge", "auto"):
        assert ems(f"mode home {word} --for 2h").code == 0
        assert ems("mode home").out == f"{word.lower()}\n"


def test_a_mode_is_listed_and_released_like_a_hold(ems, node, kv_here, tmp_path):
    command = [sys.executable, "-m", "kvnode", "agent", "run", "ems", "home", "--node", node.address]
    with subprocess.Popen([*command, "--data", str(tmp_path)], stderr=subprocess.DEVNULL) as agent:
        try:
            ems("mode home hold --for 1h")
            deadline = time.monotonic() + 60
            while "home.energy.mode" not in kv_here("holds", "--node", node.address).out:
                assert time.monotonic() < deadline
                time.sleep(0.2)
            assert kv_here("release", "home.energy.mode", "--node", node.address).code == 0
            assert ems("mode home").out == "auto\n"
        finally:
            agent.terminate()


def test_report(ems, node):
    assert ems("report home sessions --format json").json == []
    entry = {"currency": "EUR", "accounts": {"car.van": {"energy": 8, "solar": 2, "cost": 1.8}}}
    write(node.address, {Path(("home", "energy", "accounts", "month", one)): entry for one in ("2025-12", "2026-01")})
    assert ems("report home --period 2026 --csv").out.splitlines()[1:] == ["2026-01,car.van,8.0,25,1.8,EUR,"]
    assert ems("report home --period April").code == 2


def test_simulate(ems):
    outcome = ems("simulate --days 1 --car pv --fault home.battery.limit.charge=nan@2h+5min --format json").json
    assert (outcome["exceeded"], outcome["plans"]) == ({}, 96)
    assert outcome["safe_states"] == {"blocked: home.battery.limit.charge is implausible": 1}
    assert (outcome["car_kwh"] < 1, outcome["departures"]) == (True, [40])  # a night in January


def test_backtest_of_recorded_days_skips_a_gap(ems, monkeypatch):
    assert "under 12 h" in ems("backtest home").err

    async def changes(self, pattern, start, end):
        shift = end.timestamp() - 86400 - NOW
        for quarter, totals in scenario().history():
            is_gap = 10 < NOW // 900 - quarter <= 58
            for name, total in totals.items():
                yield PastChange(moment(quarter * 900 + 903 + shift), Path((name,)), None if is_gap else total)

    monkeypatch.setattr(Past, "changes", changes)
    rows = ems("backtest home --since 2d --format json").json
    costs = {row["strategy"]: row["cost"] for row in rows}
    assert rows[0]["days"] == 1.5
    assert costs["perfect foresight"] <= costs["plan, offline"] < costs["no battery"]


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("why hom", "no ems is named 'hom'; configured: home"),
        ("mode home hold --for 0s", "--for"),
        ("simulate --days 1 --fault home.grid=frozen", "no sensor home.grid;"),
        ("simulate --days 1 --fault home.grid.power=wet", "unknown fault 'wet'"),
        ("backtest", "either the NAME"),
        ("backtest home --since 1h", "1d to 366d"),
    ],
)
def test_a_mistake_gets_one_line(ems, line, message):
    result = ems(line)
    assert result.code
    assert (message in result.err, result.err.count("\n")) == (True, 1)
