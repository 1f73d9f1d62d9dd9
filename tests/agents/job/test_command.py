"""``kv job`` with a real agent in a secured cluster."""

from __future__ import annotations

import json
import os
import platform
from collections.abc import Callable
from pathlib import Path as FilePath

import pytest

from kvnode.core.path import Path
from tests.support.secured_agents import SecuredHouse, secured

__all__ = ["secured"]


@pytest.mark.integration
def test_jobs_are_run_and_listed_and_die_with_their_agent(secured: SecuredHouse, script: Callable[..., FilePath]):
    kv, folder = secured.kv, script('echo "$KV_JOB $KV_CAUSE"; exit $1').parent
    script('sleep 600 > "$1"', "daemon")
    os.mkfifo(folder / "alive")
    for name, job in {
        "bad": {"program": "task", "args": [3]},
        "daemon": {"program": "daemon", "args": [str(folder / "alive")], "service": True},
        "good": {"program": "task", "where": "each"},
        "missing": {"program": "nothing"},
    }.items():
        kv("set", f"agent.job.house.{name}", json.dumps(job))
    agent = secured.start("job", "--programs", str(folder))
    secured.wait_for("@.jobs.house.bad")
    secured.wait_for(Path(("@", "jobs", "house", "good", platform.node())))
    secured.wait_for(Path(("@", "errors", "job", "house", platform.node(), "missing")))
    with (folder / "alive").open() as alive:
        assert "house.good manual" in kv("job", "run", "good").out
        assert "exited with 3" in kv("job", "run", "house.bad", code=1).out
        assert "already running" in kv("job", "run", "daemon", code=3).err
        assert "there is no program nothing" in kv("job", "run", "missing", code=1).out
        assert "there is no job 'god'" in kv("job", "show", "god", code=2).err
        secured.wait_for("@.jobs.house.bad", lambda record: record["failures"] == 1)
        assert "house.bad manual" in kv("job", "show", "bad").out
        rows = kv("job", "list", "--format", "jsonl").lines
        assert [row["state"] for row in rows] == ["failed", "running", "ok", "no host"]
        assert rows[0]["started"].keys() == {"$time"}
        for pattern in ("agent.#", "@.jobs.#", "@.status.#"):
            kv("grant", "guest", "read", pattern)
        assert "right to write agent.job.house" in kv("job", "run", "good", user="guest", code=3).err
        agent.kill()
        assert alive.read() == ""  # the pipe ends when the service has died


@pytest.mark.integration
def test_a_job_runs_at_the_node_that_it_names(secured: SecuredHouse, script: Callable[..., FilePath]):
    for name, where in (("here", "n"), ("never", "nowhere")):
        secured.kv("set", f"agent.job.house.{name}", json.dumps({"program": "task", "where": where, "interval": "1h"}))
    secured.start("job", "--programs", str(script("true").parent))
    secured.wait_for("@.jobs.house.here", lambda record: record["runs"] == 1)
    (warning,) = secured.kv("agent", "check", "job", "house", "--format", "json").json
    assert warning["message"].startswith("there is no host nowhere")
    assert warning["message"] in secured.kv("doctor", code=1).out
