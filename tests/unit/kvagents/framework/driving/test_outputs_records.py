"""An agent's outputs, their machines and their records, without a binding."""

from dataclasses import replace
from unittest.mock import Mock, call
from zlib import crc32

import anyio
import pytest

from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.outputs import Outputs
from kvagents.framework.errors import Failed
from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.convert import IDENTITY
from kvagents.framework.planning.output_rules import OutputRules
from kvnode.core.path import Path
from kvnode.model.holds import Decision
from kvnode.model.outcomes import Last, Outcome, Result
from tests.support.virtual_node import T0, VirtualNode, anyio_backend, wall
from tests.unit.kvagents.framework.driving.states import SWITCH

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

P = Path.parse
ENTRY = P("agent.toy.t.pump")
PUMP = Output(ENTRY, P("pump.set"), P("pump"), IDENTITY, OutputRules())
PLACE = P("@.commands.toy.t.pump.set")
RECORD = Record(T0, "a1", Last("a2", Result(Outcome.DONE)), Decision("c", "eva"))
STORED = {"time": T0, "dot": "a1", "last": {"dot": "a2", "outcome": "done"}, "choice": "c", "by": "eva"}


def outputs_of(kv=None, **more):
    writer = Mock()
    return Outputs(
        Mock(), kv, ("toy", "t"), writer, Mock(), since=wall(), random=Mock(), policy=Mock(), **more
    ), writer.tell


async def test_a_record_is_written_once_and_read_back():
    outputs, tell = outputs_of()
    for _ in range(2):
        outputs.save(PUMP.src, RECORD)
    assert tell.mock_calls == [call(PLACE, STORED)]
    assert [outputs.has_handled(PUMP.src, dot) for dot in ("a1", "a2", "a3")] == [True, True, False]
    async with VirtualNode({PLACE: STORED}).connect() as kv:
        assert await outputs_of(kv)[0].recall(PUMP) == RECORD
        loaded, _ = outputs_of(kv)
        await loaded.load()
        assert loaded.entry(PUMP.src) == (PLACE, STORED)


async def test_without_a_record_an_earlier_read_back_dates_the_last_command():
    node = VirtualNode()
    async with node.connect() as kv:
        early, _ = outputs_of(kv)
        assert await early.recall(PUMP) == Record()
        await anyio.sleep(5)
        node.put("pump", True)
        written = (await kv.get("pump")).time
        assert await early.recall(PUMP) == Record()
        await anyio.sleep(5)
        assert await outputs_of(kv)[0].recall(PUMP) == Record(written)
        assert await outputs_of(kv, recorded={PUMP.src})[0].recall(PUMP) == Record()


async def test_a_record_keeps_only_its_command_when_the_last_output_of_its_path_is_removed():
    twin = replace(PUMP, path=P("agent.toy.t.twin"), state=P("twin"))
    async with VirtualNode({PLACE: STORED}).connect() as kv:
        outputs, tell = outputs_of(kv)
        await outputs.load()
        machine = outputs.machine(PUMP)
        machine.tick(0, T0)
        machine.start(ENTRY, SWITCH, Record())
        assert outputs.machine(twin) is machine
        outputs.reported(ENTRY, True)
        outputs.reported(twin.path, True)
        outputs.remove(ENTRY)
        assert (tell.mock_calls, machine.parts, outputs.readings) == ([], {}, {twin.path: True})
        outputs.keep_below([twin.path])
        assert not outputs.is_new(twin)
        outputs.keep_below([ENTRY])
        assert (tell.mock_calls, outputs.readings) == ([call(PLACE, {"time": T0, "dot": "a1"})], {})
        assert await outputs.recall(PUMP) == Record(T0, "a1")
        assert outputs.machine(PUMP) is not machine


async def test_the_parts_of_a_lamp_share_a_machine_unless_one_takes_turns():
    outputs, _ = outputs_of()
    on, level = (
        Output(P(name), P(f"lamp.{name}.set"), P(f"lamp.{name}"), IDENTITY, OutputRules(), kind=kind)
        for name, kind in [("switch", "light"), ("brightness", "brightness")]
    )
    assert [outputs.place(one) for one in (on, level)] == [(P("lamp"), ""), (P("lamp"), "brightness")]
    assert outputs.machine(on) is outputs.machine(level)
    assert outputs.machine(replace(level, turn=P("turn"))) is not outputs.machine(on)
    assert outputs.names(on) == (on.path, on.src, on.state, None)


async def test_the_record_of_another_host_is_shown_to_the_output_and_then_written_over():
    here, there = VirtualNode({PLACE: {"dot": "own"}}), VirtualNode({PLACE: STORED})
    async with here.connect() as kv:
        outputs, tell = outputs_of(kv)
        await outputs.load()
        outputs.machine(PUMP)
        outputs.drivers[ENTRY] = driver = Mock()
        await outputs.merge()
        assert tell.mock_calls == []
        driver.reset_mock()
        here.join(there)
        await anyio.sleep(2)
        await outputs.merge()
        assert driver.dispatch.mock_calls == [call(DeviceMachine.merge, RECORD), call(DeviceMachine.await_hosts, False)]
        assert tell.mock_calls == [call(PLACE, {"dot": "own"})]


async def test_news_from_a_device_reaches_its_driver():
    outputs, _ = outputs_of()
    outputs.drivers[ENTRY] = driver = Mock()
    for reason in ("away", "away", None):
        outputs.away(ENTRY, reason)
        assert outputs.absent.get(ENTRY) == reason
    outputs.operated(ENTRY, True)
    outputs.reported(ENTRY, 1, 0.5, is_cached=True, delay_s=2)
    assert outputs.cached == {ENTRY}
    outputs.reported(ENTRY, 2)
    outputs.reported_elsewhere(ENTRY, 3)
    assert (outputs.cached, outputs.readings) == (set(), {ENTRY: 3})
    assert driver.mock_calls == [
        call.dispatch(DeviceMachine.away, "away"),
        call.dispatch(DeviceMachine.away, None),
        call.dispatch(DeviceMachine.operated, True),
        call.reported(1, 0.5, is_cached=True, delay_s=2),
        call.reported(2, 0.0, is_cached=False, delay_s=0),
        call.dispatch(DeviceMachine.reported_elsewhere, 3),
    ]


@pytest.mark.parametrize(
    ("is_gathering", "after_s", "is_told"), [(True, 59.9, True), (True, 61, False), (False, 0, False)]
)
async def test_a_wall_switch_is_kept_for_a_minute_while_bindings_start(is_gathering, after_s, is_told):
    outputs, _ = outputs_of()
    await anyio.sleep(100)
    with outputs.gathering():
        if is_gathering:
            outputs.operated(ENTRY)
    if not is_gathering:
        outputs.operated(ENTRY)
    await anyio.sleep(after_s)
    outputs.drivers[ENTRY] = driver = Mock()
    for _ in range(2):
        outputs.pass_on_operation(ENTRY)
    assert driver.dispatch.mock_calls == [call(DeviceMachine.operated, None)] * is_told


async def test_a_manual_mode_is_announced_once():
    outputs, tell = outputs_of()
    for _ in range(2):
        outputs.declare_manual(PUMP.src, PUMP.state)
    outputs.declare_manual(P("x"))
    assert tell.mock_calls == [call(PLACE, {"manual": PUMP.state}), call(P("@.commands.toy.t.x"), {"manual": P("x")})]


async def test_a_record_has_the_checksum_of_its_address_and_is_written_again_when_that_changes():
    outputs, tell = outputs_of()
    outputs.save(PUMP.src, RECORD)
    for address, is_replaced, is_written in [("left", False, True), ("left", False, False), ("right", True, True)]:
        tell.reset_mock()
        outputs.addresses.plan([(PUMP, address)])
        assert outputs.note_address(PUMP) is is_replaced
        assert tell.mock_calls == [call(PLACE, STORED | {"addresses": [crc32(address.encode())]})] * is_written


async def test_a_record_that_is_stored_at_once_is_in_the_tree():
    node = VirtualNode()
    async with node.connect() as kv:
        outputs, _ = outputs_of(kv)
        outputs.save(PUMP.src, RECORD)
        await outputs.record_first(PUMP.src, T0)
        assert node.at(PLACE) == STORED
    with pytest.raises(Failed, match="no node could record it"):
        await outputs.record_first(PUMP.src, T0)
