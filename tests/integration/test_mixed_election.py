"""Real nodes of this release and of the last one elect a lead together."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from kvnode.testing.processes import NodeProcess
from tests.support.nodes import ask, equal_dumps, linked, put, wait_for
from tests.support.releases import LAST_RELEASE, environment_of, unpacked

pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(600), pytest.mark.needs("git:history")]

AGENTS = {"attic": "house", "barn": "barn", "cellar": "house", "shed": "shed"}


def announce(node: NodeProcess) -> dict:
    """Announce the host's agent, as its instance does, and return the node's view of the election."""

    async def request(kv) -> dict:
        await kv.send(f"@.claims.rules.{AGENTS[node.name]}.instance", {"ready": True, "role": "controller"})
        return (await kv.get(f"@.hosts.{node.name}")).value

    return ask(node, request)


def wait_for_lead(lead: str, nodes: dict[str, NodeProcess]) -> None:
    """Wait until all running hosts name the lead, and have caught up with the running candidates."""
    running = {host for host, node in nodes.items() if node.is_running}

    def agrees(host: str) -> bool:
        view = announce(nodes[host])
        rivals = {other for other in running - {host} if AGENTS[other] == "house"}
        return view["lead"] == lead and view["active"] == {"rules/house": lead} and rivals <= view["current"].keys()

    wait_for(lambda: set(filter(agrees, running)) == running, f"{lead} to lead")


@pytest.mark.parametrize("older", [("attic", "shed"), ("barn", "cellar")])
def test_the_lead_stays_through_restarts_and_moves_when_it_dies(older, tmp_path) -> None:
    release = environment_of(unpacked(LAST_RELEASE, tmp_path))
    nodes = {}
    with ExitStack() as stack:
        for host in AGENTS:
            peers = [node.address for node in nodes.values()]
            env = release if host in older else None
            node = stack.enter_context(NodeProcess(host, tmp_path, peers=peers, env=env))
            wait_for(lambda node=node: linked(node) == nodes.keys(), f"the links of {host}")
            nodes[host] = node
            announce(node)
        wait_for_lead("attic", nodes)

        for host in ("barn", "shed", "cellar"):
            nodes[host].terminate()
            nodes[host].start()
            wait_for_lead("attic", nodes)

        nodes["attic"].kill()
        wait_for_lead("cellar", nodes)
        nodes["attic"].start()
        wait_for_lead("cellar", nodes)
        put(nodes["shed"], "lamp", 1, ack="all")
        equal_dumps(*nodes.values())
