"""The records of an agent's outputs."""

from __future__ import annotations

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.outputs import Outputs
from kvnode.core.path import Path
from kvnode.model.holds import Decision
from tests.unit.kvagents.framework.driving.bench import T0


@pytest.mark.anyio
async def test_dating_a_record_keeps_a_manual_change_that_a_twin_output_has_saved_meanwhile():
    output = SimpleNamespace(path=Path.parse("agent.pump.t"), src=Path.parse("set"), state=Path.parse("is"))
    manual_change = Decision("1234abcd", "eva", T0)

    async def get(path):
        if path == output.state:
            outputs.save(output.src, Record(decision=manual_change))
        return SimpleNamespace(value=None, time=T0)

    outputs = Outputs(Mock(), Mock(get=get), ("pump", "t"), Mock(), Mock(), since=T0, random=Mock(), policy=Mock())
    assert await outputs.recall(output) == Record(T0, decision=manual_change)
