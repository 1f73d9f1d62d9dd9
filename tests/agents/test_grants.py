"""An agent that lacks a grant names the command that adds it."""

from __future__ import annotations

import shlex

import anyio.to_thread
import pytest

from kvagents.framework.tree import grants
from kvagents.mqtt.agent import Mqtt
from kvnode.core.path import Pattern
from kvnode.security.rights import Rights, Rule
from tests.integration.test_user_commands import Secured
from tests.support.live_agent import live_agent


@pytest.fixture
def anyio_backend():
    return "asyncio"


@pytest.mark.parametrize(
    ("granted", "reads", "missing"),
    [
        ("home.#", "home.lamp home.+.temp # @.errors.#", None),
        ("home.hall.#", "home.#", None),
        ("home.hall.#", "home.lamp garden.#", "'garden.#' home.lamp"),
        ("agent.series.house.#", "#", "'#'"),
        ("shed", "home.t.a home.t.b home.t.c home.t.d.e pump", "'home.t.#' pump"),
    ],
)
def test_missing_reads(granted, reads, missing):
    rights = Rights([Rule(Pattern(granted), (), "read")])
    found = grants.missing_grants("robot", rights, map(Pattern, reads.split()), ())
    assert found == ([f"kv grant robot read {missing}"] if missing else [])


@pytest.mark.slow
@pytest.mark.anyio
async def test_the_suggested_commands_mend_a_running_agent(tmp_path, monkeypatch, request):
    monkeypatch.setattr(grants, "CHECK_S", 0.05)
    secured = await anyio.to_thread.run_sync(Secured, tmp_path, "--user-socket", f"robot:600={tmp_path}/r.sock")
    request.addfinalizer(secured.node.kill)
    await anyio.to_thread.run_sync(secured.kv, "user", "add", "robot", "--agent", "mqtt/house")
    entries = {"plug": {"topic": "plug/power", "dest": "home.power"}}
    read, write = "kv grant robot read mqtt.plug.power", "kv grant robot write home.power"
    async with live_agent(Mqtt(), secured.node, entries, name="house", address=f"unix:{tmp_path}/r.sock") as agent:
        await agent.kv.set("mqtt.plug.power", 7)
        assert (await agent.error("missing-grants", "denied"))["message"].endswith(f"{read}; {write}")
        await anyio.to_thread.run_sync(secured.kv, *shlex.split(read)[1:])
        assert (await agent.error("plug", "denied"))["message"].endswith(write)
        await agent.until("@.errors.mqtt.house.missing-grants", lambda record: record["message"].endswith(write))
        await anyio.to_thread.run_sync(secured.kv, *shlex.split(write)[1:])
        await agent.error("missing-grants", None)
        await agent.until("@.sources.home.power", bool)
        await agent.until("home.power", 7)  # the reading that was refused
        await agent.error("plug", None)
