"""The file that a container's health check looks at."""

from __future__ import annotations

from pathlib import Path

import anyio
import pytest

from kvagents.framework.running.health import VARIABLE, report_health
from kvnode.client import Unavailable


@pytest.mark.anyio
async def test_it_is_touched_only_when_the_node_answers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = anyio.Path(tmp_path / "health")
    monkeypatch.setenv(VARIABLE, str(file))
    existed = []

    class LateNode:
        async def status(self) -> None:
            existed.append(await file.exists())
            if len(existed) == 1:
                raise Unavailable("unavailable", "no node")
            if len(existed) == 3:
                scope.cancel()

    with anyio.CancelScope() as scope:
        await report_health(LateNode(), every_s=0)
    assert existed == [False, False, True]
