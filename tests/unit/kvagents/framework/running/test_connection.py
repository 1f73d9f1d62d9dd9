"""Connections that bindings share: opened once, one record when lost, closed after what bindings have last to say."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, ClassVar
from unittest.mock import Mock, patch

import anyio
import pytest

from kvagents.framework.driving.drive import drive
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.errors import Failed
from kvagents.framework.kind import AgentKind
from kvagents.framework.link import Link
from kvagents.framework.planning.attributes import Output, read_output
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.supervision.connection import LINGER_S, Connection, Connections, Lost
from kvagents.framework.supervision.retry import DEFAULT_POLICY
from kvnode.client import ABSENT
from kvnode.core.path import Path
from tests.support.virtual_node import VirtualNode, on_trio
from tests.unit.kvagents.framework.driving.test_drive import tree
from tests.unit.kvagents.toy import running

__all__ = ["on_trio"]
pytestmark = pytest.mark.anyio


@dataclass
class Lamps(AgentKind[tuple[str, Output]]):
    """A gateway with lamps: the root entry configures the gateway, each entry below it a lamp."""

    kind: ClassVar[str] = "lamps"
    is_there: bool = True
    lit: dict[str, Any] = field(default_factory=dict)
    log: list[str] = field(default_factory=list)
    zero: float = 0.0
    _end: anyio.Event = field(default_factory=anyio.Event)

    def plan(self, config: Config) -> Plan[tuple[str, Output]]:
        host = config.own(config.root).get("host", "")
        found = {path: read_output(config, path) for path in config if path != config.root}
        return Plan({path: (host, output) for path, output in found.items() if output is not None})

    def connection(self, spec: tuple[str, Output]) -> Connection:
        return Connection(Path(spec[1].path[:3]), spec[0])

    @asynccontextmanager
    async def open(self, connection: Connection) -> AsyncIterator[str]:
        if not self.is_there:
            raise Failed("gateway", f"{connection.spec} does not answer")
        self.log.append(f"open {connection.spec}")
        self._end = anyio.Event()
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._lose)
                yield str(connection.spec)
                tasks.cancel_scope.cancel()
        finally:
            self.log.append(f"close {connection.spec}")

    async def _lose(self) -> None:
        await self._end.wait()
        raise Failed("gateway", "the gateway is gone")

    def lose(self) -> None:
        self.is_there = False
        self._end.set()

    async def run(self, path: Any, spec: tuple[str, Output], link: Link) -> None:
        async def light(raw: Any) -> None:
            if not self.is_there:
                raise Lost("gateway", "the gateway is gone")
            self.lit[str(path[-1])] = raw
            self.log.append(f"{link.shared}: {path[-1]} {raw}")

        link.up()
        await drive(link, spec[1], light)


def house(lamps: int = 3, **more: Any) -> VirtualNode:
    entries = {f"agent.lamps.t.l{n}": {"src": f"set.l{n}", "state": f"is.l{n}", **more} for n in range(lamps)}
    return tree({"agent.lamps.t": {"host": "gw"}, **entries})


async def test_all_go_through_one_connection_which_a_changed_lamp_does_not_touch():
    kv, kind = house(), Lamps()
    async with running(kv, kind):  # type: ignore[arg-type]
        for n in range(3):
            kv.put(f"set.l{n}", True)
        await anyio.sleep(1)
        assert kind.lit == {"l0": True, "l1": True, "l2": True}
        kv.put("agent.lamps.t.l0", {"src": "other", "state": "is.l0"})
        await anyio.sleep(1)
        kv.put("other", 5)
        await anyio.sleep(1)
        assert kind.lit["l0"] == 5
        assert [line for line in kind.log if "open" in line or "close" in line] == ["open gw"]
        kv.put("agent.lamps.t", {"host": "gw2"})
        await anyio.sleep(3)
        assert [line for line in kind.log if "open" in line or "close" in line] == ["open gw", "open gw2", "close gw"]
        for n in range(3):
            kv.put(f"agent.lamps.t.l{n}", ABSENT)
        await anyio.sleep(3)
        assert kind.log[-1] == "close gw2"


@pytest.mark.slow
@pytest.mark.parametrize("noticed_by", ["gateway", "lamp"])
async def test_a_lost_connection_is_one_record_and_commands_are_carried_out_when_it_is_back(noticed_by: str):
    kv, kind = house(100), Lamps()
    async with running(kv, kind):  # type: ignore[arg-type]
        await anyio.sleep(1)
        if noticed_by == "gateway":
            kind.lose()
        else:
            kind.is_there = False
        for n in range(100):
            kv.put(f"set.l{n}", n)
        await anyio.sleep(10)
        open_records = [p for p in kv.entries if str(p).startswith("@.errors") and kv.entries[p]["resolved"] is None]
        assert [str(path) for path in open_records] == ["@.errors.lamps.t"]
        assert kind.lit == {}
        kind.is_there = True
        await anyio.sleep(20)
        assert kind.lit == {f"l{n}": n for n in range(100)}
        assert kv.at("@.errors.lamps.t")["resolved"] is not None
        assert kv.at("is.l99") == 99


@pytest.mark.slow
@pytest.mark.parametrize(("failing", "record"), [("open", "@.errors.lamps.t"), ("run", "@.errors.lamps.t.l0")])
@pytest.mark.parametrize(("code", "pause_s"), [("unreachable", 10), ("login", 300)])
async def test_only_a_device_that_is_out_of_reach_is_tried_often(failing: str, record: str, code: str, pause_s: int):
    kv = house(1)
    with patch.object(Lamps, failing, side_effect=Failed(code, "no luck")) as attempts:
        async with running(kv, Lamps()):  # type: ignore[arg-type]
            await anyio.sleep(3600)
            attempts.reset_mock()
            counts = set()
            for _ in range(720):
                await anyio.sleep(5)
                counts.add(kv.at(record)["count"])
            assert attempts.call_count == pytest.approx(3600 / pause_s, rel=0.2)
            assert 10 < len(counts) <= 61, "the record is written once a minute at most"


async def test_the_connection_is_there_for_what_bindings_do_last():
    kv, kind = house(50, fail_safe=False), Lamps()
    async with running(kv, kind):  # type: ignore[arg-type]
        for n in range(50):
            kv.put(f"set.l{n}", True)
        await anyio.sleep(1)
        before = kv.batches
    assert set(kind.lit.values()) == {False}
    assert kind.log[-1] == "close gw"
    assert {kv.at(f"is.l{n}") for n in range(50)} == {False}
    assert kv.at("@.status.agent.lamps.t")["state"] == "stopped"
    assert kv.batches - before <= 2, "all of it in one write"


async def test_a_lost_connection_does_not_make_outputs_safe_as_if_the_agent_ended():
    kv, kind = house(1, fail_safe=False), Lamps()
    async with running(kv, kind):  # type: ignore[arg-type]
        kv.put("set.l0", True)
        await anyio.sleep(1)
        kind.lose()
        await anyio.sleep(2)
        kind.is_there = True
        await anyio.sleep(10)
        assert kind.lit == {"l0": True}
        assert "gw: l0 False" not in kind.log


async def test_a_binding_is_not_run_again_on_the_connection_that_it_lost():
    class Unplugged(Lamps):
        async def run(self, path: Any, spec: tuple[str, Output], link: Link) -> None:
            self.log.append("run")
            assert len(self.log) < 100, "the event loop would never run again"
            raise Lost("gateway", "the gateway is gone")

    kind = Unplugged()
    async with running(house(1), kind):  # type: ignore[arg-type]
        await anyio.sleep(2)
    assert kind.log[:5] == ["open gw", "run", "close gw", "open gw", "run"]


async def test_an_output_that_is_deleted_and_added_again_has_forgotten_its_hold():
    kv, kind = house(1), Lamps()
    async with running(kv, kind):  # type: ignore[arg-type]
        kv.put("set.l0", True, author="eva [hold 3600]")
        await anyio.sleep(1)
        assert kv.at("@.commands.lamps.t.set.l0")["hold"]
        kv.put("agent.lamps.t.l0", ABSENT)
        kv.put("set.l0", ABSENT)
        await anyio.sleep(60)
        kv.put("agent.lamps.t.l0", {"src": "set.l0", "state": "is.l0"})
        await anyio.sleep(5)
        kv.put("set.l0", False, author="rules/house.night")
        await anyio.sleep(1)
        assert kind.lit == {"l0": False}


async def test_the_record_of_a_command_stays_while_another_output_obeys_it():
    kv = house(2, src="set")
    async with running(kv, Lamps()):  # type: ignore[arg-type]
        kv.put("set", True)
        for lamp, is_recorded in (("l0", True), ("l1", False)):
            await anyio.sleep(1)
            if not is_recorded:
                kv.put("set", ABSENT)
            kv.put(f"agent.lamps.t.{lamp}", ABSENT)
            await anyio.sleep(1)
            assert bool(kv.at("@.commands.lamps.t.set")) is is_recorded


async def test_two_outputs_of_one_point_can_be_deleted_one_after_the_other():
    kv, kind = house(2, src="set", state="is"), Lamps()
    async with running(kv, kind):  # type: ignore[arg-type]
        await anyio.sleep(1)
        kv.put("agent.lamps.t.l0", ABSENT)
        await anyio.sleep(1)
        kv.put("set", True)
        await anyio.sleep(1)
        assert kind.lit == {"l1": True}
        kv.put("agent.lamps.t.l1", ABSENT)
        await anyio.sleep(3)
        assert kind.log[-1] == "close gw"


async def test_outputs_at_rest_do_not_wake_up():
    kv, kind = house(fail_safe=False), Lamps()
    with patch.object(DeviceMachine, "next", autospec=True, side_effect=DeviceMachine.next) as woke:
        async with running(kv, kind):  # type: ignore[arg-type]  # any kind will do
            kv.put("set.l0", True)
            await anyio.sleep(1)
            before = woke.call_count
            await anyio.sleep(600)
            assert woke.call_count == before > 0


async def test_a_binding_that_starts_just_as_an_unused_connection_closes_gets_one():
    async def work(session: Any) -> None:
        await anyio.sleep(0.5)

    async with anyio.create_task_group() as tasks:
        connections = Connections(tasks, Lamps().open, Mock(), random=lambda: 0.0, policy=DEFAULT_POLICY)
        for _ in range(20):  # tasks that wake at the same time run in random order
            with anyio.fail_after(10):
                await connections.use(Connection(Path.parse("agent.lamps.t"), "gw"), work)
            await anyio.sleep(LINGER_S)
        connections.close()


@pytest.mark.parametrize("entry", ["lamps.t", "lamps.t.l0"])
async def test_staying_connected_does_not_close_an_error_that_a_binding_has_reported(entry: str):
    repaired = anyio.Event()

    class Overheated(Lamps):
        async def run(self, path: Any, spec: tuple[str, Output], link: Link) -> None:
            link.failed(Path.parse(f"agent.{entry}"), "hot", "it is too hot")
            link.up()
            await repaired.wait()
            link.works(Path.parse(f"agent.{entry}"))
            await anyio.sleep_forever()

    kv = house(1)
    async with running(kv, Overheated()):  # type: ignore[arg-type]  # any kind will do
        await anyio.sleep(30)
        assert kv.at(f"@.errors.{entry}")["resolved"] is None
        repaired.set()
        await anyio.sleep(1)
        assert kv.at(f"@.errors.{entry}")["resolved"] is not None


async def test_the_error_of_a_replaced_connection_lasts_until_the_new_one_works():
    kv = house(1)
    kind = Lamps(is_there=False)
    async with running(kv, kind):  # type: ignore[arg-type]  # any kind will do
        await anyio.sleep(30)
        kind.is_there = True
        kv.put("agent.lamps.t", {"host": "gw2"})
        await anyio.sleep(3)
        assert kv.at("@.errors.lamps.t")["resolved"] is None
        await anyio.sleep(3)
        assert kv.at("@.errors.lamps.t")["resolved"] is not None


@asynccontextmanager
async def failing_to_close() -> AsyncIterator[None]:
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(anyio.sleep_forever)
        try:
            yield
        finally:
            raise Failed("no_answer", "the device does not answer")


class LampsThatFailToStop(Lamps):
    async def run(self, path: Any, spec: tuple[str, Output], link: Link) -> None:
        async with failing_to_close():
            await super().run(path, spec, link)


class GatewayThatFailsToClose(Lamps):
    @asynccontextmanager
    async def open(self, connection: Connection) -> AsyncIterator[str]:
        async with failing_to_close(), super().open(connection) as host:
            yield host


@pytest.mark.parametrize("sort", [LampsThatFailToStop, GatewayThatFailsToClose])
async def test_an_error_in_the_cleanup_of_a_stopped_part_does_not_end_the_agent(sort: type[Lamps]):
    kv, kind = house(1), sort()
    async with running(kv, kind):
        await anyio.sleep(1)
        kv.put("agent.lamps.t", {"host": "gw2"})
        await anyio.sleep(3)
        kv.put("set.l0", True)
        await anyio.sleep(1)
        assert kind.log[-1] == "gw2: l0 True"
        assert [path for path in kv.entries if str(path).startswith("@.errors")] == []
