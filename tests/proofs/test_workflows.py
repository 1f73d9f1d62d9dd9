"""The GitHub workflows leave out no stage of the gate, and no shard."""

from __future__ import annotations

import json
import re
import sys

import yaml

from distribution.commands import ROOT, run
from distribution.shards import read_shards


def test_a_push_runs_each_stage() -> None:
    stages = re.findall(r"^(?:stage|start) ([a-z]+) ", (ROOT / ".ci/run").read_text(), re.MULTILINE)
    job = yaml.safe_load((ROOT / ".github/workflows/gate.yml").read_text())["jobs"]["stages"]
    commands = [
        job["with"]["command"].replace("${{ matrix.stages }}", row) for row in job["strategy"]["matrix"]["stages"]
    ]
    assert {stage for command in commands for stage in command.split()[2:]} == set(stages)


def test_the_shards_are_listed_without_any_library() -> None:
    names = json.loads(run(sys.executable, "-S", "-m", "distribution.shards", cwd=ROOT))
    assert names == [shard.name for shard in read_shards(ROOT)]


def test_the_shards_run_weekly_and_on_demand() -> None:
    triggers = yaml.load((ROOT / ".github/workflows/proofs.yml").read_text(), yaml.BaseLoader)["on"]
    (schedule,) = triggers["schedule"]
    assert re.fullmatch(r"\d+ \d+ \* \* \d", schedule["cron"])
    assert set(triggers) == {"schedule", "workflow_dispatch"}
