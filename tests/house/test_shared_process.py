"""Programs that share a process fail, restart and log apart."""

from __future__ import annotations

import json
import logging
from contextlib import asynccontextmanager

import anyio
import pytest
import trio.testing

from kvagents.framework.running.server import Launch
from kvhouse.runtime.shared import Guests
from kvhouse.runtime.shared_log import SharedLog
from kvnode.data.system.logs import set_up_logging

log = logging.getLogger("kvagents.guest")


@asynccontextmanager
async def running(programs: list[Launch]):
    async with anyio.create_task_group() as tasks:
        guests = Guests(tasks, SharedLog(set_up_logging("info", name="attic"), "info"))
        for program in programs:
            guests.start(program.name, program, program.name)
        yield
        await guests.stop([program.name for program in programs])


def test_a_failing_program_is_restarted_alone_with_growing_pauses(capsys: pytest.CaptureFixture[str]) -> None:
    starts: dict[str, list[float]] = {"sound": [], "faulty": []}
    stopped = []

    def program(name: str) -> Launch:
        async def main() -> None:
            starts[name].append(anyio.current_time() - began)
            if name == "faulty" and len(starts[name]) < 4:
                raise KeyError("a bug")
            try:
                await anyio.sleep_forever()
            finally:
                stopped.append(name)

        return Launch(name, "info", main)

    async def host() -> None:
        nonlocal began
        began = anyio.current_time()
        async with running([program("sound"), program("faulty")]):
            await anyio.sleep(100)
            assert not stopped

    began = 0.0
    trio.run(host, clock=trio.testing.MockClock(autojump_threshold=0))
    assert starts == {"sound": [0], "faulty": [0, 1, 3, 7]}
    assert sorted(stopped) == ["faulty", "sound"]
    assert "faulty has ended; restarting it in 4 s" in capsys.readouterr().err


def test_each_program_logs_under_its_own_name_and_level(capsys: pytest.CaptureFixture[str]) -> None:
    async def main() -> None:
        log.debug("detail")
        log.warning("trouble")
        await anyio.sleep_forever()

    async def host() -> None:
        async with running(guests):
            await anyio.wait_all_tasks_blocked()
            log.debug("detail")
            log.info("ready")

    guests = [Launch("rules/house", "debug", main), Launch("web", "warning", main)]
    anyio.run(host)
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    assert [(line.get("agent") or line["node"], line["message"]) for line in lines] == [
        ("rules/house", "detail"),
        ("rules/house", "trouble"),
        ("web", "trouble"),
        ("attic", "ready"),
    ]
    assert not log.isEnabledFor(logging.DEBUG)
