"""The cluster that the damage test runs on."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvnode.testing.processes import ProcessError
from tests.harness.damage_run import Trial


def test_a_failed_start_leaves_no_node_running(tmp_path: Path) -> None:
    trial = Trial(tmp_path)
    first, second, _ = trial.nodes
    second.args = ("--no-such-option",)
    try:
        with pytest.raises(ProcessError, match="b ended before it was ready"), trial:
            pass
        assert not first.is_running
    finally:
        first.kill()
