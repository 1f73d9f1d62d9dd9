"""Questions to an agent and their answers, over two nodes."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from pathlib import Path as FilePath
from typing import Any, ClassVar

import anyio
import pytest

from kvagents.framework.errors import Failed
from kvagents.framework.kind import AgentKind
from kvagents.framework.link import Link
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.running.agent import Agent
from kvagents.framework.tree.questions import ask
from kvnode.client import connect
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess

pytestmark = [pytest.mark.anyio, pytest.mark.integration]


class Counter(AgentKind[str]):
    kind: ClassVar[str] = "counter"

    def __init__(self) -> None:
        self.works = anyio.Event()

    def plan(self, config: Config) -> Plan[str]:
        return Plan({config.root: ""})

    async def run(self, path: Path, spec: str, link: Link) -> None:
        with link.answering("count", self.count):
            link.up()
            self.works.set()
            await anyio.sleep_forever()

    async def count(self, arguments: Mapping[str, Any]) -> AsyncIterator[Any]:
        if "to" not in arguments:
            raise Failed("bad_question", "count to what?")
        for number in range(arguments["to"]):
            yield [number, "x" * 1000]


async def test_a_question_is_answered_in_parts_or_with_a_reason(tmp_path: FilePath) -> None:
    nodes = [NodeProcess("a", tmp_path)]
    nodes[0].start()
    nodes.append(NodeProcess("b", tmp_path, peers=[nodes[0].address]))
    nodes[1].start()
    one, other = (node.address for node in nodes)
    try:
        async with connect(one) as own, connect(other) as kv, anyio.create_task_group() as tasks:
            await own.set("linked", True, ack="all", timeout=30)
            kind = Counter()
            tasks.start_soon(Agent(kind, "t", own).run)
            await kind.works.wait()
            async with ask(kv, "counter/t", "count", {"to": 50}, timeout_s=30) as parts:
                assert [part[0] async for part in parts] == list(range(50))
            for call, expected in (("count", "count to what"), ("sing", "does not know the call 'sing'")):
                async with ask(kv, "counter/t", call, {}, timeout_s=30) as parts:
                    with pytest.raises(Failed, match=expected):
                        await anext(parts)
            async with ask(kv, "counter/nobody", "count", {}, timeout_s=0.2) as parts:
                with pytest.raises(Failed, match="does not answer"):
                    await anext(parts)
            tasks.cancel_scope.cancel()
    finally:
        for node in nodes:
            node.kill()
