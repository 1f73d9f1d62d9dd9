"""A rename removes an entry together with its grant, while a reading may be on its way."""

from contextlib import nullcontext

import anyio
import pytest

from kvagents.framework import AgentKind, Connection, Plan
from kvnode.client import ABSENT
from kvnode.core.path import Path
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

ENTRY, OLD = "agent.probe.house.shed", Path(("home", "old"))


class Probe(AgentKind):
    kind = "probe"

    def __init__(self, is_passive):
        self._is_passive = is_passive
        self.links = {}

    def plan(self, config):
        return Plan({path: config.value(path) for path in config.below(config.root)})

    def connection(self, spec):
        return Connection(Path(("agent", "probe", "house")), "bus")

    def open(self, connection):
        return nullcontext()

    def is_passive(self, spec):
        return self._is_passive

    def listen(self, path, spec, link):
        self.links[str(path)] = link
        return lambda: None

    async def run(self, path, spec, link):
        self.listen(path, spec, link)
        await anyio.sleep_forever()


@pytest.mark.parametrize(
    ("is_passive", "entry", "errors"),
    [(False, "old", 1), (False, "new", 0), (False, ABSENT, 0), (True, "old", 1), (True, ABSENT, 0)],
)
async def test_a_refusal_is_an_error_only_while_its_binding_is_configured(is_passive, entry, errors):
    tree, kind = VirtualNode({ENTRY: "old", "agent.probe.house.hall": "other"}), Probe(is_passive)
    async with running(kind, tree):
        link = kind.links[ENTRY]
        tree.refuses.add(OLD)
        tree.put(ENTRY, entry)
        await anyio.sleep(2)
        link.tell(OLD, 4.2)
        await anyio.sleep(2)
        assert len(tree.errors()) == errors
