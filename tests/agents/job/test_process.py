"""Real programs, on each event loop, because these handle child processes differently."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import anyio
import pytest

from kvagents.framework.errors import Failed
from kvagents.job import process
from kvagents.job.record import RunEnd

pytestmark = pytest.mark.anyio
Script = Callable[..., Path]


async def run(file: Path, *args: str, **options: Any) -> RunEnd:
    defaults = {"cwd": file.parent, "stdin": b"", "variables": {}, "secrets": {}, "timeout_s": 60}
    return await process.run_program([str(file), *args], **defaults | options)


async def test_arguments_stay_text_and_secrets_stay_hidden(script: Script, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("PRIVATE", "of the agent")
    file = script('echo "$1"; cat; echo "$KEY/$PRIVATE" >&2; exit 3')
    outcome = await run(file, "$(echo x); *", stdin=b"in\xff", secrets={"KEY": "abcd"})
    assert outcome == RunEnd("exited with 3", 3, "$(echo x); *\nin\ufffd", "****/\n")


async def test_long_output_is_cut_and_unread_input_does_no_harm(script: Script):
    outcome = await run(script("seq 300000"), stdin=b"x" * 1_000_000)
    assert (outcome.problem, len(outcome.stdout), outcome.stdout[-7:]) == (None, process.MAX_OUTPUT + 3, "300000\n")


async def test_a_timeout_stops_the_program(script: Script):
    assert (await run(script("sleep 600"), timeout_s=0.05)).problem == "timed out after 0.05 s"


async def test_a_background_child_does_not_keep_the_run_open(script: Script):
    assert await run(script("sleep 600 & echo done")) == RunEnd(None, 0, "done\n")


async def test_cancelling_kills_children_that_ignore_sigterm(script: Script, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(process, "GRACE_S", 0.2)
    file = script("trap '' TERM; sleep 600 > alive & wait")
    os.mkfifo(file.with_name("alive"))
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(run, file)
        alive = await anyio.open_file(file.with_name("alive"))
        tasks.cancel_scope.cancel()
    async with alive:
        assert await alive.read() == ""  # the pipe ends when the child has died


async def test_a_script_saved_on_windows_is_explained(script: Script):
    file = script("")
    await anyio.Path(file).write_bytes(b"#!/bin/sh\r\necho\r\n")
    assert "check its #! line" in (await run(file)).problem


@pytest.mark.parametrize(("mode", "advice"), [(0o644, r"chmod \+x"), (0o777, "chmod o-w")])
def test_wrong_permissions_are_refused(script: Script, mode: int, advice: str):
    file = script("")
    file.chmod(mode)
    with pytest.raises(Failed, match=advice):
        process.find_program(file.parent, file.name)


def test_nothing_runs_without_a_folder():
    with pytest.raises(Failed, match="--programs DIR"):
        process.find_program(None, "true")
