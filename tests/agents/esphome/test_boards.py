"""A board's identity, its events and actions, its pulses, and the time that it gets."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path as FilePath
from typing import Any

import aioesphomeapi as api
import anyio
import pytest
from aioesphomeapi import api_pb2 as pb

from kvagents.esphome import bus
from kvagents.esphome.actions import part_of
from kvagents.esphome.agent import Esphome
from kvagents.esphome.config import KNOWN, Board, read_plan
from kvagents.esphome.identity import Identity
from kvagents.framework import Config, Failed
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.esphome.fake_board import FakeBoard
from tests.agents.mqtt.test_contract import said, until
from tests.support.live_agent import LiveAgent, live_agent

ROOT = Path.parse("agent.esphome.house")
HEATER, PUMP = Identity("heater", "01"), Identity("pump", "02")


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


def boards(hosts: dict[str, str], known: dict[str, tuple[str, Identity]], **more: Any) -> dict[str, Board]:
    """Plan boards by their hosts. `known` has for each host the entry and the identity that was learnt there."""
    entries = {ROOT / name: {"host": host, **more} for name, host in hosts.items()}
    for host, (name, identity) in known.items():
        entries[ROOT / (KNOWN, f"{host} 6053")] = {"announced": {"identity": identity.value([str(ROOT / name)])}}
    bindings = read_plan(Config(ROOT, entries)).bindings
    return {name: bindings[ROOT / name] for name in hosts}


@pytest.mark.parametrize(
    ("found", "is_accepted"),
    [
        (HEATER, True),
        (Identity("renamed", "01"), True),
        (Identity("heater", "a spare"), True),
        (PUMP, False),
        (Identity("pump", ""), False),
        (Identity("heater", "03"), False),
    ],
)
def test_a_board_is_known_by_its_chip_or_its_name(found: Identity, is_accepted: bool) -> None:
    known = {"a": ("heater", HEATER), "b": ("twin", Identity("heater", "03"))}
    board = boards({"heater": "a", "twin": "b"}, known)["heater"]
    assert board.identity.accepts(found, board.namesakes) == is_accepted


def test_the_owner_can_correct_the_addresses_or_name_a_successor() -> None:
    known = {"a": ("heater", HEATER), "b": ("pump", PUMP)}
    assert [board.identity for board in boards({"heater": "b", "pump": "a"}, known).values()] == [None, None]
    assert boards({"heater": "a"}, known, adopt_device="successor")["heater"].identity is None


def test_a_stored_identity_keeps_its_meaning() -> None:
    lines = (FilePath(__file__).parents[2] / "fixtures/house-entries/esphome-identity.jsonl").read_text().splitlines()
    stored = {Path.parse(row["path"]): row["value"] for row in map(json.loads, lines)}
    board = read_plan(Config(ROOT, stored)).bindings[ROOT / "cellar"]
    assert board.identity == Identity("heater", "02:00:00:00:00:01")
    assert {one.name: one.output.rules.is_action for one in board.channels} == {"restart": True, "boost": True}


@pytest.mark.parametrize("value", [{"seconds": 5}, {"seconds": 1.5, "zones": [1]}, {"seconds": 1, "zones": ["a"]}, 5])
def test_an_action_refuses_variables_that_do_not_fit(value: Any) -> None:
    variables = [api.UserServiceArg(name="seconds", type=1), api.UserServiceArg(name="zones", type=5)]
    with pytest.raises(Failed):
        part_of(api.UserService(name="water", args=variables)).write(value)


@asynccontextmanager
async def serving(node: NodeProcess, board: FakeBoard, dest: str, **entries: Any) -> AsyncIterator[LiveAgent]:
    board.start()
    entries |= {"": {"discovery": False}, "board": {"host": "127.0.0.1", "port": board.port, "dest": dest}}
    try:
        async with live_agent(Esphome(), node, entries) as agent:
            await agent.until(f"{dest}.level", 1)
            yield agent
    finally:
        board.stop()


@pytest.mark.slow
@pytest.mark.anyio
async def test_another_board_at_the_address_gets_no_commands(node: NodeProcess) -> None:
    heater, pump = FakeBoard("heater", mac="01"), FakeBoard("pump", mac="02")
    pump.port = heater.port
    async with serving(node, heater, "swapped") as agent:
        heater.stop()
        pump.start()
        try:
            error = await agent.error("board", "wrong_board")
            assert error["message"] == "heater is not at 127.0.0.1, where pump answers"
            assert not (await agent.kv.command("swapped.level", 5)).is_carried_out
            assert pump.got(pb.NumberCommandRequest) == pump.got(pb.SubscribeStatesRequest) == []
        finally:
            pump.stop()


@pytest.mark.slow
@pytest.mark.anyio
async def test_events_and_actions_arrive(node: NodeProcess) -> None:
    seconds = pb.ListEntitiesServicesArgument(name="seconds", type=1)
    more = [pb.ListEntitiesServicesResponse(name="water", key=1, args=[seconds])]
    board = FakeBoard(more=[*more, pb.ListEntitiesServicesResponse(name="ring", key=2)])
    async with serving(node, board, "yard") as agent, agent.kv.events("yard.events.card_read") as events:
        await agent.kv.command("yard.water", 30)
        await agent.kv.command("yard.ring", True)
        await until(lambda: said(len(board.got(pb.ExecuteServiceRequest)) == 2))
        calls = [(call.key, [one.int_ for one in call.args]) for call in board.got(pb.ExecuteServiceRequest)]
        assert calls == [(1, [30]), (2, [])]

        def pairs(**given: str) -> list[Any]:
            return [pb.HomeassistantServiceMap(key=key, value=value) for key, value in given.items()]

        fields = {"data": pairs(door="back"), "data_template": pairs(card="{{ id }}"), "variables": pairs(id="7")}
        board.send(pb.HomeassistantActionRequest(service="esphome.card_read", is_event=True, **fields))
        assert (await anext(events)).value == {"door": "back", "card": "7"}


@pytest.mark.slow
@pytest.mark.anyio
async def test_a_switch_that_reports_nothing_gets_one_command(
    node: NodeProcess, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bus, "ANSWER_S", 0.1)
    names = {1: "Gate", 2: "Restart", 3: "Bell"}
    more = [pb.ListEntitiesSwitchResponse(key=key, name=name) for key, name in names.items()]
    more[1].icon = "mdi:restart"
    bell = {"entity": "bell", "dest": "drive.bell", "src": True, "action": True}
    async with serving(node, board := FakeBoard(more=more), "drive", **{"board.bell": bell}) as agent:
        assert str((await agent.kv.command("drive.gate", True)).outcome) == "sent"
        record = await agent.until(
            f"@.commands.{agent.place}.drive.gate.set", lambda record: record and "last" in record
        )
        assert (len(board.got(pb.SwitchCommandRequest)), record.get("busy")) == (1, None)
        accepts = [(await agent.kv.get(f"@.sources.drive.{name.lower()}")).value["accepts"] for name in names.values()]
        assert accepts == ["level", "action", "action"]


@pytest.mark.slow
@pytest.mark.anyio
async def test_a_board_gets_the_time_once_the_clock_is_set(node: NodeProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    is_set = anyio.Event()
    monkeypatch.setattr(bus, "SYSTEM", is_set)
    monkeypatch.setattr(bus, "CLOCK_S", 0.05)
    async with serving(node, board := FakeBoard(), "clock") as agent:
        await agent.kv.command("clock.level", 2)  # an answer to its question would have come before this
        assert board.got(pb.GetTimeResponse) == []
        is_set.set()
        await until(lambda: said(bool(board.got(pb.GetTimeResponse))))
        assert str((await agent.kv.command("clock.level", 3)).outcome) == "done"
