"""When and where jobs run, in virtual time. The clock starts at 12:00 UTC."""

from __future__ import annotations

import platform
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.claims.process import Process
from kvagents.framework.machine import Machine
from kvagents.framework.planning.config import Config, Plan
from kvagents.job import runner
from kvagents.job.agent import Job
from kvagents.job.record import Record, RunEnd
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

ENTRY, RECORD = "agent.job.house.one", "@.jobs.house.one"


class Hosts:
    """Stands in for processes. `runs` has the host and the second of each start."""

    def __init__(self, folder: FilePath, monkeypatch: pytest.MonkeyPatch) -> None:
        self._folder, self._patch = folder, monkeypatch
        self.tree = VirtualNode()
        self.runs: list[tuple[str, int]] = []
        self.inputs: list[bytes] = []
        self.outcome, self.takes_s = RunEnd(None, 0, "noise\n42\n"), 0.0
        monkeypatch.setattr(runner, "run_program", self._run)
        monkeypatch.setattr(Process, "knows_dead", lambda *_: False)

    async def _run(self, argv: Any, *, cwd: FilePath, stdin: bytes, **_: Any) -> RunEnd:
        self.runs.append((cwd.parent.name, int(anyio.current_time())))
        self.inputs.append(stdin)
        await anyio.sleep(self.takes_s)
        return self.outcome

    def job(self, **attributes: Any) -> None:
        self.tree.put(ENTRY, {"program": "task", "zone": "UTC", **attributes})

    def agent(self, host: str, tree: VirtualNode | None = None, *, crash: bool = False, programs: str = "") -> Any:
        self._patch.setattr(platform, "node", lambda: host)
        machine = Machine(self._folder / host, options={"programs": self._folder / programs})
        return running(Job(), tree or self.tree, crash=crash, machine=machine)


@pytest.fixture
async def hosts(script: Callable[..., FilePath], monkeypatch: pytest.MonkeyPatch) -> Hosts:
    return Hosts(script("").parent, monkeypatch)


@pytest.mark.parametrize(
    ("where", "expected", "result"), [("any", "a", "x.y"), ("each", "ab", "x.y.b"), ("B", "b", "x.y")]
)
async def test_where_a_job_runs(hosts: Hosts, where: str, expected: str, result: str):
    hosts.job(where=where, interval="1h", result="x.y")
    async with hosts.agent("a"), hosts.agent("b"):
        await anyio.sleep(40)
        assert "".join(host for host, _ in hosts.runs) == expected
        assert (hosts.tree.at(result), hosts.tree.error("job.house.b.one")) == (42, None)


async def test_a_result_with_a_leading_zero_is_a_number(hosts: Hosts):
    hosts.outcome = RunEnd(None, 0, "08\n")
    hosts.job(interval="1h", result="x.hour")
    async with hosts.agent("a"):
        await anyio.sleep(40)
        assert hosts.tree.at("x.hour") == 8


async def test_a_host_without_the_program_leaves_the_job_to_others(hosts: Hosts):
    hosts.job(interval="1h")
    async with hosts.agent("a", programs="empty"), hosts.agent("b"):
        assert hosts.runs == [("b", 1)]
        assert "there is no program task" in hosts.tree.error("job.house.a.one")


@pytest.mark.parametrize(("crash", "interval"), [(False, 10), (True, 50)])
async def test_another_host_continues_the_schedule(hosts: Hosts, crash: bool, interval: int):
    hosts.job(interval=interval)
    async with hosts.agent("a", crash=crash):
        pass
    async with hosts.agent("b"):
        await anyio.sleep(interval)
    assert (hosts.runs, hosts.tree.at(RECORD)["runs"]) == ([("a", 0), ("b", interval)], 2)


async def test_after_a_partition_one_host_keeps_the_service(hosts: Hosts):
    hosts.job(service=True)
    hosts.takes_s, there = 1e6, VirtualNode()
    hosts.tree.join(there)
    async with hosts.agent("a"), hosts.agent("b", there):
        hosts.tree.cut()
        await anyio.sleep(45)
        hosts.tree.join(there)
        await anyio.sleep(60)
        assert [host for host, _ in hosts.runs] == ["a", "b"]
        (stopped,) = (
            one["host"] for one in (hosts.tree.written(RECORD)[-1], there.written(RECORD)[-1]) if not one["running"]
        )
        assert (there.at(RECORD)["running"], there.at(RECORD)["host"] != stopped) == (True, True)


@pytest.mark.parametrize(("away_s", "starts"), [(0, [60]), (100, [101]), (400, [])])
async def test_a_missed_time_is_made_up_for_or_reported(hosts: Hosts, away_s: int, starts: list[int]):
    hosts.job(at="12:01", late="5min")
    async with hosts.agent("a"):
        pass
    await anyio.sleep(away_s)
    async with hosts.agent("a"):
        await anyio.sleep(100)
    assert [second for _, second in hosts.runs] == starts
    assert hosts.tree.error("job.house.a.one") == (None if starts else "the run at 2026-03-01 12:01 was missed")


async def test_a_run_that_a_crash_interrupted_is_reported_and_not_repeated(hosts: Hosts):
    hosts.job(interval="1h")
    hosts.takes_s = 100
    async with hosts.agent("a", crash=True):
        pass
    async with hosts.agent("b"):
        await anyio.sleep(60)
    assert (len(hosts.runs), hosts.tree.error("job.house.b.one")) == (1, "task was interrupted")


async def test_a_service_restarts_with_growing_pauses_and_recovers(hosts: Hosts):
    hosts.job(service=True)
    hosts.outcome = RunEnd("exited with 3", 3, "", "no disk\n")
    async with hosts.agent("a"):
        await anyio.sleep(10)
        assert hosts.tree.error("job.house.a.one") == "task exited with 3: no disk"
        hosts.takes_s = 100
        await anyio.sleep(100)
        assert hosts.tree.error("job.house.a.one") is None
        await anyio.sleep(10)
    assert ([second for _, second in hosts.runs], hosts.tree.at(RECORD)["restarts"]) == ([0, 1, 3, 7, 15, 116], 5)


async def test_changes_and_events_run_in_turn_and_retries_get_the_same_input(hosts: Hosts):
    hosts.job(when="home.go", retries=2)
    hosts.tree.put("home.go", 1)
    hosts.takes_s = 5
    async with hosts.agent("a"):
        hosts.tree.put("home.go", 1)
        hosts.tree.put("home.go", 2)
        await hosts.tree.send("home.go", "x")
        await anyio.sleep(7)
        hosts.outcome = RunEnd("exited with 1", 1)
        await anyio.sleep(60)
    assert hosts.inputs == [b"2\n", *[b'"x"\n'] * 3]
    assert [second for _, second in hosts.runs] == [1, 6, 12, 19]


@pytest.mark.parametrize("sends_events", [False, True])
async def test_each_press_of_a_button_runs_once(hosts: Hosts, sends_events: bool):
    tree = hosts.tree
    hosts.job(when="home.go")
    tree.put("@.sources.home.go", Source("gpio/house", Path.parse("agent.gpio.house.go"), kind="button").value())
    tree.author = "gpio/house"
    tree.put("home.go", "short")
    async with hosts.agent("a"):
        for gesture in ("long", "long", "short"):
            tree.put("home.go", gesture)
            if sends_events:
                await tree.send("home.go", gesture)
            await anyio.sleep(1)
    assert hosts.inputs == [b'"long"\n', b'"long"\n', b'"short"\n']


def plan(**entry: Any) -> Plan[Any]:
    return Job().plan(Config(Path.parse("agent.job.house"), {Path.parse(ENTRY): {"program": "task", **entry}}))


@pytest.mark.parametrize("now", [datetime(2026, 3, 27, 12, tzinfo=UTC), datetime(2026, 10, 23, 12, tzinfo=UTC)])
def test_a_nightly_job_runs_once_a_night_when_clocks_change(now: datetime):
    (spec,) = plan(at="02:30", zone="Europe/Berlin").bindings.values()
    record, first = Record(checked=now), now.date()
    for day in range(1, 4):
        now, cause = record.due(spec, now)
        record.start(cause, now)
        assert now.date() == first + timedelta(days=day)


@pytest.mark.parametrize(
    ("entry", "complaint"),
    [
        *(({"program": name}, "without a path") for name in ("../task", "/task", "task now", "..", "task\n")),
        ({"at": "03:00"}, "give the agent a zone"),
        ({"interval": 0}, "at least 1 s"),
        ({"service": True, "interval": 5}, "runs all the time"),
        ({"args": "-v"}, "a list"),
        ({"when": "a.b", "result": "a.b"}, "trigger itself"),
    ],
)
def test_mistakes_are_named(entry: dict[str, Any], complaint: str):
    (problem,) = plan(**entry).problems
    assert complaint in problem.message


@pytest.mark.slow
@pytest.mark.parametrize(("time", "starts"), [("12:01", []), ("12:09", []), ("12:11", [660])])
async def test_an_edited_time_applies_from_the_edit_on(hosts: Hosts, time: str, starts: list[int]):
    hosts.job(at="18:00")
    async with hosts.agent("a"):
        await anyio.sleep(600)
        hosts.job(at=time, late="5min")
        await anyio.sleep(100)
        assert ([second for _, second in hosts.runs], hosts.tree.error("job.house.a.one")) == (starts, None)


async def test_an_edit_keeps_a_time_that_passed_during_a_run(hosts: Hosts):
    hosts.job(at=["12:01", "12:02"])
    hosts.takes_s = 1000
    async with hosts.agent("a"):
        await anyio.sleep(150)
        hosts.job(at=["12:01", "12:02"], args=["-v"])
        await anyio.sleep(60)
    assert len(hosts.runs) == 2


@pytest.mark.parametrize(
    ("edit", "runs"),
    [({"at": "12:01"}, 0), ({"at": "12:09"}, 0), ({"zone": "Etc/GMT-1"}, 0), ({"at": ["12:08", "19:00"]}, 1)],
)
async def test_an_edit_while_the_agent_is_stopped_makes_up_only_for_times_that_it_kept(hosts: Hosts, edit, runs):
    job = {"at": ["12:08", "13:09"], "late": "5min"}
    hosts.job(**job)
    async with hosts.agent("a"):
        pass
    await anyio.sleep(600)
    hosts.job(**job | edit)
    async with hosts.agent("a"):
        await anyio.sleep(60)
        assert (len(hosts.runs), hosts.tree.error("job.house.a.one")) == (runs, None)


async def test_where_may_name_the_node(hosts: Hosts):
    hosts.job(where=hosts.tree.name, interval="1h")
    async with hosts.agent("raspberrypi"):
        await anyio.sleep(40)
    assert [host for host, _ in hosts.runs] == ["raspberrypi"]


async def test_the_job_of_a_machine_does_not_move_to_another_client_of_its_node(hosts: Hosts):
    hosts.job(where=hosts.tree.name, interval="1min")
    async with hosts.agent(hosts.tree.name):
        await anyio.sleep(40)
    async with hosts.agent("laptop"):
        await anyio.sleep(200)
    assert {host for host, _ in hosts.runs} == {hosts.tree.name}
