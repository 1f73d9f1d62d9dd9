"""A changed secret restarts the parts of an agent that have looked it up, and no others."""

from __future__ import annotations

import json
from contextlib import asynccontextmanager

import anyio
import pytest

from kvagents.framework import AgentKind, Connection, Machine, Plan
from kvagents.framework.running.secret_readers import review_secrets
from kvnode.core.path import Path
from kvnode.data.system.private_files import write_private
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio
SECRETS = {name: {"password": "old"} for name in ("board", "account")} | {"gateway": {"keyring": "ring"}}


class Locked(AgentKind[str]):
    """Each binding looks up its own name. ``lamp`` is behind a gateway, and the agent itself has an account."""

    kind = "locked"

    def __init__(self):
        self.started = []

    def plan(self, config):
        return Plan({config.root / name: name for name in ("board", "new", "lamp")})

    async def prepare(self, config, plan, link, tasks):
        link.machine.secret("account")
        return plan

    def connection(self, spec):
        return Connection(Path.parse("agent.locked.house"), "gateway") if spec == "lamp" else None

    @asynccontextmanager
    async def open_with(self, connection, machine):
        machine.secret("gateway")
        self.started.append("gateway")
        yield

    async def run(self, path, spec, link):
        link.machine.secret(spec)
        self.started.append(spec)
        await anyio.sleep_forever()


@pytest.mark.parametrize(
    ("file", "text", "restarted"),
    [
        ("secrets.yaml", json.dumps(SECRETS | {"unused": {"password": "new"}}), []),
        ("secrets.yaml", json.dumps(SECRETS | {"board": {"password": "new"}}), ["board"]),
        ("secrets.yaml", json.dumps(SECRETS | {"new": {"password": "new"}}), ["new"]),
        ("secrets.yaml", json.dumps(SECRETS | {"account": {}}), ["the agent"]),
        ("secrets.yaml", "{half", []),
        ("ring", "new", ["gateway", "lamp"]),
    ],
    ids=["unused", "binding", "added", "agent", "broken", "keyring"],
)
async def test_only_the_readers_of_a_changed_secret_restart(tmp_path, file, text, restarted):
    write_private(tmp_path / "secrets.yaml", json.dumps(SECRETS).encode())
    write_private(tmp_path / "ring", b"old")
    async with running(kind := Locked(), VirtualNode(), machine=Machine(tmp_path)) as agent:
        kind.started.clear()
        write_private(tmp_path / file, text.encode())
        for _ in range(2):
            review_secrets()
            await anyio.sleep(0.5)
        assert kind.started + ["the agent"] * agent.restart.made.is_set() == restarted
