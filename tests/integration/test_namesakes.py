"""Two boards with one host name, each with its own node: their local buses and their jobs stay apart."""

from __future__ import annotations

import platform
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.claims import machine_name
from kvagents.framework.claims.buses import local_bus
from kvagents.framework.claims.machine_name import Reservation, name_for
from kvagents.framework.machine import Machine
from kvagents.framework.running.run import serve
from kvagents.framework.testing.contract import until
from kvagents.job.agent import Job
from kvnode.cli.processes.proxy import proxy
from kvnode.cli.trust.removed_host import admin_keys_on, forget_host
from kvnode.client import connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.integration.test_agent_claims import Bell

pytestmark = [pytest.mark.anyio, pytest.mark.integration]

PORT = "/dev/ttyUSB0"


class SerialBell(Bell):
    def bus(self, spec: int) -> Path:
        return local_bus(PORT)


@pytest.fixture(autouse=True)
def _raspberrypi(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(platform, "node", lambda: "raspberrypi")


@asynccontextmanager
async def boards(folder: FilePath) -> AsyncIterator[Any]:
    """Yield the nodes shed and attic, their cable, a client of shed, and a task group for agents."""
    with NodeProcess("shed", folder) as shed:
        async with proxy(shed.port) as cable:
            with NodeProcess("attic", folder, peers=[cable.address]) as attic:
                async with connect(shed.address, patient=True) as kv, anyio.create_task_group() as tasks:
                    await until(kv, Path.parse("@.nodes.attic"), bool)
                    yield shed, attic, cable, kv, tasks
                    tasks.cancel_scope.cancel()


async def ring(tasks: Any, node: NodeProcess, system: str, monkeypatch: pytest.MonkeyPatch) -> Bell:
    monkeypatch.setattr(machine_name, "running_system", lambda: system)
    bell = SerialBell()
    await tasks.start(serve, bell, node.name, [node.address], {"loud": True})
    return bell


def claim_on(machine: str) -> Path:
    return Path(("@", "buses", "device", machine, PORT))


def held_by(agent: str) -> Callable[[Any], bool]:
    return lambda claim: claim is not None and claim["holder"] == agent


async def test_each_board_drives_its_own_serial_port(tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch):
    async with boards(tmp_path) as (shed, attic, _, kv, tasks):
        await (await ring(tasks, shed, "one", monkeypatch)).until(True)
        async with connect(attic.address) as at_attic:
            await until(at_attic, claim_on("raspberrypi"), bool)
        await (await ring(tasks, attic, "two", monkeypatch)).until(True)
        await until(kv, claim_on("attic"), held_by("bell/attic"))
        assert (await kv.get(claim_on("raspberrypi"))).value["holder"] == "bell/shed"

        await forget_host(kv, "shed")
        assert (await kv.get("@.buses.machines.raspberrypi")).value["node"] == "shed"


async def test_two_nodes_on_one_machine_still_share_its_port(tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch):
    async with boards(tmp_path) as (shed, attic, _, kv, tasks):
        await (await ring(tasks, shed, "one", monkeypatch)).until(True)
        async with connect(attic.address) as at_attic:
            await until(at_attic, claim_on("raspberrypi"), bool)
        second = await ring(tasks, attic, "one", monkeypatch)
        await until(kv, Path.parse("@.errors.bell.attic"), lambda error: error and error["code"] == "claimed")
        assert not second.rings


async def test_boards_that_start_apart_agree_when_they_meet(tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch):
    async with boards(tmp_path) as (shed, attic, cable, kv, tasks):
        cable.cut()
        await (await ring(tasks, attic, "two", monkeypatch)).until(True)
        await (await ring(tasks, shed, "one", monkeypatch)).until(True)
        cable.heal()
        await until(kv, claim_on("shed"), held_by("bell/shed"))
        await until(kv, claim_on("raspberrypi"), held_by("bell/attic"))


async def test_a_job_runs_on_each_board_and_the_first_keeps_its_paths(tmp_path: FilePath):
    (tmp_path / "programs").mkdir(0o755)
    (tmp_path / "programs/where").write_text("#!/bin/sh\npwd\n")
    (tmp_path / "programs/where").chmod(0o755)

    def machine(node: NodeProcess) -> Machine:
        return Machine(tmp_path / f"job-{node.name}", options={"programs": tmp_path / "programs"})

    async with boards(tmp_path) as (shed, attic, _, kv, tasks):
        job = {"program": "where", "where": "each", "interval": "1h", "result": "home.folder"}
        await kv.set("agent.job.house.folder", job)
        tasks.start_soon(lambda: serve(Job(), "house", [shed.address], machine=machine(shed)))
        async with connect(attic.address) as at_attic:
            await until(at_attic, Path.parse("home.folder.raspberrypi"), bool)
        tasks.start_soon(lambda: serve(Job(), "house", [attic.address], machine=machine(attic)))
        await until(kv, Path.parse("home.folder.attic"), lambda folder: "job-attic" in str(folder))
        assert "job-shed" in (await kv.get("home.folder.raspberrypi")).value


def test_a_node_that_is_called_like_the_reserved_name_gets_another():
    assert name_for("raspberrypi", Reservation("raspberrypi"), Reservation("attic")) == "raspberrypi-2"


def test_the_removal_of_a_host_names_the_admin_keys_that_may_be_on_it():
    labels = {b"\x01": "root@raspberrypi", b"\x02": "root@raspberrypi", b"\x03": "eva@laptop"}
    (warning,) = admin_keys_on("attic", "raspberrypi", labels, own=b"\x01")
    assert warning.endswith("if it is on attic, revoke it with kv cluster admin remove 02")
