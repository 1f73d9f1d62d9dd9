"""Between device and tree: what is fed, what is driven, and what happens when either is away. In virtual time."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field
from functools import partial
from types import SimpleNamespace
from typing import Any, ClassVar

import anyio
import pytest

from kvagents.framework.driving.drive import drive
from kvagents.framework.driving.group_routing import send_to_members
from kvagents.framework.errors import Failed
from kvagents.framework.kind import AgentKind
from kvagents.framework.link import Link
from kvagents.framework.planning.attributes import Input, Output, read_input, read_output
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.readings.feed import Feed
from kvnode.client import ABSENT, Client
from kvnode.client.errors import refused
from kvnode.client.follow import FollowStream
from kvnode.core.path import Path
from tests.support.virtual_node import VirtualNode, on_trio, running_agent, wall

__all__ = ["on_trio"]
pytestmark = pytest.mark.anyio

ERROR = "@.errors.pump.t"
COMMAND_ERROR = f"{ERROR}.command"
PUMP = {"src": "set", "state": "is", "fail_safe": "off", "table": {"0": "off", "1": "on"}}


@dataclass
class Pump(AgentKind[tuple[Input | None, Output | None]]):
    """One device: readings come from `readings`, what it is set to goes to `done`, as raw values."""

    kind: ClassVar[str] = "pump"
    done: list[Any] = field(default_factory=list)
    broken: bool = False
    fault: str = field(default="stuck", kw_only=True)
    sticks: bool = False
    is_readable: bool = False
    raw: Any = 0
    feed: Feed | None = None
    is_gone: bool = False
    """Then bindings fail, as those do that keep a connection open. Set it by :meth:`go`."""
    left: anyio.Event = field(default_factory=anyio.Event)

    def plan(self, config: Config) -> Plan[tuple[Input | None, Output | None]]:
        return Plan({config.root: (read_input(config, config.root), read_output(config, config.root))})

    def in_trial(self, path: Path, spec: tuple[Input | None, Output | None]) -> tuple[Input | None, Output | None]:
        return spec

    async def run(self, path: Path, spec: tuple[Input | None, Output | None], link: Link) -> None:
        if self.is_gone:
            raise Failed("gone", "the pump is gone")
        link.up()
        input, output = spec
        if input is not None:
            self.feed = Feed(link, input)
        async with anyio.create_task_group() as tasks:
            if output is not None:
                tasks.start_soon(partial(drive, link, output, self.set, read=self.read if self.is_readable else None))
            await self.left.wait()
            raise Failed("gone", "the pump is gone")

    def go(self) -> None:
        self.is_gone = True
        self.left.set()

    def come_back(self) -> None:
        self.is_gone, self.left = False, anyio.Event()

    async def set(self, raw: Any) -> Any:
        if self.broken:
            raise Failed(self.fault, "the pump does not answer")
        self.done.append(raw)
        if not self.sticks:
            self.raw = raw
        return self.raw

    async def read(self) -> Any:
        return self.raw


def tree(entries: dict[str, Any]) -> VirtualNode:
    return VirtualNode(entries)


def running(kv: VirtualNode, pump: Pump) -> AbstractAsyncContextManager[Any]:
    return running_agent(lambda: pump, kv)


async def strand(kv: VirtualNode, value: str, lease_s: float) -> VirtualNode:
    """Give a command at another node, which is then cut off. So its lease runs out, but nobody deletes it."""
    far = VirtualNode()
    far.join(kv)
    await anyio.sleep(0.1)
    far.put("set", value, lease_s=lease_s)
    await anyio.sleep(0.1)
    far.cut()
    return far


async def test_a_command_is_carried_out_and_read_back():
    kv, pump = tree({"agent.pump.t": PUMP}), Pump()
    async with running(kv, pump):
        kv.put("set", "on")
        await anyio.sleep(0.1)
        assert (pump.done, kv.at("is"), kv.at(COMMAND_ERROR)) == ([1], "on", None)
        kv.put("set", "off")
        await anyio.sleep(0.1)
        assert (pump.done, kv.at("is")) == ([1, 0], "off")
        kv.put("set", ABSENT)
        await anyio.sleep(2)
        assert pump.done == [1, 0]


@pytest.mark.parametrize(("queued_s", "done"), [(9, [False]), (11, [])])
async def test_an_unlock_that_waits_for_its_bus_is_discarded_at_its_deadline(queued_s, done):
    class Queued(Pump):
        async def set(self, raw):
            await anyio.sleep(queued_s)
            return await super().set(raw)

    kv, lock = tree({"agent.pump.t": {"src": "set", "state": "is", "kind": "lock"}}), Queued()
    async with running(kv, lock):
        kv.put("set", False)
        await anyio.sleep(120)
        assert lock.done == done
        assert kv.at("@.commands.pump.t.set")["last"]["outcome"] == ("done" if done else "failed")


async def test_an_unlock_that_a_gateway_confirms_slowly_is_judged_by_the_report_of_its_lock():
    class Gateway(Pump):
        async def run(self, path, spec, link):
            self.feed = Feed(link, spec[0])
            self.feed.tell(True)
            await drive(link, spec[1], self.set, answer_s=3)

        async def set(self, raw):
            self.done.append(raw)
            await anyio.sleep(30)

    kv, lock = tree({"agent.pump.t": {"src": "set", "dest": "is", "kind": "lock"}}), Gateway()
    async with running(kv, lock):
        await anyio.sleep(20)
        kv.put("set", False)
        await anyio.sleep(14)
        lock.feed.tell(False)
        await anyio.sleep(120)
        assert (lock.done, kv.at("@.commands.pump.t.set")["last"]["outcome"]) == ([False], "done")


async def test_in_a_trial_the_state_is_read_and_nothing_is_sent():
    kv, pump = tree({"agent.pump.t": PUMP, "@.trial": True}), Pump(raw=1, is_readable=True)
    async with running(kv, pump):
        assert kv.at("is") == "on"
    assert pump.done == []


@pytest.mark.parametrize("state", [True, False])
async def test_a_stale_command_is_reported_and_not_carried_out_until_it_is_given_again(state: bool):
    kv, pump = tree({}), Pump()
    kv.put("agent.pump.t", {k: v for k, v in PUMP.items() if state or k != "state"})
    kv.put("set", "on")
    await anyio.sleep(100)
    async with running(kv, pump):
        record = kv.at(COMMAND_ERROR)
        assert (record["code"], record["severity"]) == ("stale_command", "warning")
        assert "set: a command 100 s old is not carried out" in record["message"]
        assert pump.done == []
        kv.put("set", "on")
        await anyio.sleep(0.1)
        assert pump.done == [1]
        await anyio.sleep(0.1)
        assert kv.at(COMMAND_ERROR)["resolved"] is not None


@pytest.mark.parametrize("restore", [False, True])
async def test_a_command_whose_lease_had_ended_is_not_carried_out(restore: bool):
    kv, pump = tree({"agent.pump.t": {**PUMP, "restore": restore}}), Pump()
    await strand(kv, "on", 5)
    await anyio.sleep(6)
    async with running(kv, pump):
        assert pump.done == []
        assert kv.at(COMMAND_ERROR)["message"] == "set: a command whose lease has ended is not carried out"
        kv.put("set", "on", lease_s=5)
        await anyio.sleep(0.1)
        assert pump.done == [1]


@pytest.mark.parametrize("how", ["deleted", "expired"])
async def test_when_the_lease_of_a_command_ends_the_output_is_made_safe(how: str):
    kv, pump = tree({"agent.pump.t": PUMP}), Pump()
    async with running(kv, pump):
        kv.put("set", "on", lease_s=5)
        await anyio.sleep(0.1)
        if how == "expired":
            await strand(kv, "on", 5)
        else:
            kv.put("set", "on", lease_s=5)
        await anyio.sleep(4)
        assert pump.done[-1] == 1
        await anyio.sleep(1.5)
        assert (pump.done[-1], kv.at("set")) == (0, "on" if how == "expired" else None)
        kv.put("set", ABSENT)
        await anyio.sleep(0.1)
        assert (pump.done[-1], pump.done.count(0), kv.at("is"), kv.at(COMMAND_ERROR)) == (0, 1, "off", None)


@pytest.mark.parametrize("lease", [5, None])
async def test_a_command_that_goes_while_the_binding_has_failed(lease: float | None):
    """With its lease the output is made safe when the device is back; without one deleting it changes nothing."""
    kv, pump = tree({"agent.pump.t": PUMP}), Pump()
    async with running(kv, pump):
        kv.put("set", "on", lease_s=lease)
        await anyio.sleep(0.5)
        pump.go()
        await anyio.sleep(2)
        kv.put("set", ABSENT)
        await anyio.sleep(2)
        assert pump.done == [1]
        pump.come_back()
        await anyio.sleep(10)
        assert pump.done == ([1, 0] if lease else [1])


async def test_a_command_that_was_carried_out_before_is_not_repeated():
    kv, pump = tree({"agent.pump.t": PUMP}), Pump()
    kv.put("set", "on")
    await anyio.sleep(10)
    kv.put("is", "on")
    async with running(kv, pump):
        await anyio.sleep(5)
        assert pump.done == []
        assert kv.at(COMMAND_ERROR) is None


async def test_a_command_given_while_the_node_was_away_for_long_is_refused():
    kv, pump = tree({"agent.pump.t": PUMP}), Pump()
    async with running(kv, pump):
        kv.put("set", "on")
        await anyio.sleep(1)
        kv.away = True
        await anyio.sleep(29)
        assert pump.done == [1]
        await anyio.sleep(3)
        assert pump.done == [1, 0], "made safe"
        kv.put("set", "on")
        await anyio.sleep(100)
        kv.away = False
        await anyio.sleep(5)
        assert pump.done == [1, 0]
        assert kv.at(COMMAND_ERROR)["code"] == "stale_command"


async def test_only_the_latest_of_commands_that_overtake_one_another():
    kv, pump = tree({"agent.pump.t": {"src": "set"}}), Pump()
    async with running(kv, pump):
        for n in range(5):
            kv.put("set", n)
        await anyio.sleep(1)
        assert pump.done == [4]


async def test_what_the_device_says_otherwise_is_an_error():
    kv, pump = tree({"agent.pump.t": PUMP}), Pump(sticks=True)
    async with running(kv, pump):
        kv.put("set", "on")
        await anyio.sleep(0.1)
        assert kv.at("is") == "off"
        assert kv.at(COMMAND_ERROR)["message"] == "set: was set to 'on' but reports 'off'"
        pump.sticks = False
        kv.put("set", "on")
        await anyio.sleep(0.1)
        assert kv.at(COMMAND_ERROR)["resolved"] is not None


async def test_a_read_back_differs_not_by_rounding():
    kv, pump = tree({"agent.pump.t": {"src": "set", "state": "is", "scale": 0.01}}), Pump()
    async with running(kv, pump):
        for level in (0.07, 0.14, 0.7):
            kv.put("set", level)
            await anyio.sleep(0.1)
            assert (kv.at("is"), kv.at(COMMAND_ERROR)) == (level, None)


async def test_a_device_that_fails_or_a_value_that_it_does_not_know_is_an_error_and_the_next_one_is_tried():
    kv, pump = tree({"agent.pump.t": PUMP}), Pump(broken=True)
    async with running(kv, pump):
        kv.put("set", "on")
        await anyio.sleep(0.1)
        assert kv.at(COMMAND_ERROR)["code"] == "stuck"
        pump.broken = False
        kv.put("set", "half")
        await anyio.sleep(0.1)
        assert "no entry for half" in kv.at(COMMAND_ERROR)["message"]
        kv.put("set", "on")
        await anyio.sleep(0.1)
        assert pump.done == [1]
        assert kv.at(COMMAND_ERROR)["resolved"] is not None


async def test_the_end_of_the_agent_makes_safe_and_a_new_configuration_does_not():
    kv, pump = tree({"agent.pump.t": PUMP}), Pump()
    async with running(kv, pump):
        kv.put("set", "on")
        await anyio.sleep(0.1)
        kv.put("agent.pump.t", {**PUMP, "fail_safe_after": 5})
        await anyio.sleep(1)
        assert 0 not in pump.done
        assert kv.at("is") == "on"
    assert pump.done[-1] == 0
    assert kv.at("is") == "off", "what the tree says agrees with the device"
    await anyio.sleep(65)
    async with running(kv, pump):
        await anyio.sleep(5)
        assert pump.done[-1] == 0, "the command from before was carried out once"
        assert kv.at(COMMAND_ERROR) is None


async def test_a_member_that_fails_keeps_no_other_from_the_command_of_its_group():
    reached = []

    class Member:
        def __init__(self, name: str, away: str | None = None) -> None:
            self.name = name
            self.part = SimpleNamespace(presence=SimpleNamespace(away=away))

        async def send(self, values: Any) -> None:
            if self.name == "stuck":
                raise Failed("stuck", "it does not answer")
            reached.append(self.name)

    members = [Member("stuck"), Member("unplugged", "offline"), Member("sound")]
    with pytest.raises(Failed, match="it does not answer"):
        await send_to_members((member, True) for member in members)
    assert reached == ["sound"]


async def test_a_device_that_hangs_does_not_keep_the_agent_from_ending(caplog):
    class HangingPump(Pump):
        async def set(self, raw: Any) -> Any:
            return await super().set(raw) if raw else await anyio.sleep_forever()

    kv = tree({"agent.pump.t": PUMP})
    async with running(kv, HangingPump()):
        kv.put("set", "on")
        await anyio.sleep(1)
        stopped_at = anyio.current_time()
    assert anyio.current_time() - stopped_at < 10
    assert kv.at("is") == "on"
    assert "is may not have been set to 'off': its fail-safe value was not confirmed in time" in caplog.messages


@pytest.mark.parametrize("is_broken", [False, True])
async def test_a_fail_safe_value_is_logged_only_if_it_is_refused(caplog, is_broken):
    async with running(tree({"agent.pump.t": PUMP}), Pump(broken=is_broken)):
        pass
    assert caplog.messages == (["is may not have been set to 'off': the pump does not answer"] if is_broken else [])


async def test_an_instance_that_loses_its_claim_leaves_the_device_to_the_other():
    kv, pump = tree({"agent.pump.t": PUMP}), Pump()
    async with running(kv, pump):
        kv.put("set", "on")
        await anyio.sleep(0.1)
        kv.put("@.claims.pump.t", {**kv.at("@.claims.pump.t"), "session": "other", "host": "other", "token": 9})
        await anyio.sleep(0.5)
    assert pump.done == [1]


async def test_readings_are_converted_filtered_and_have_a_source():
    kv, pump = tree({"agent.pump.t": {"dest": "level", "scale": 0.5, "delta": 1, "heartbeat": 60}}), Pump()
    async with running(kv, pump):
        assert pump.feed is not None
        for raw in (10, 11, 12, 13):
            await pump.feed.take(raw)
        assert [value for path, value in kv.writes if str(path) == "level"] == [5.0, 6.5]
        await anyio.sleep(0.1)
        source = kv.at("@.sources.level")
        assert (source["agent"], str(source["config"]), source["stale_after"]) == ("pump/t", "agent.pump.t", 132)
        await pump.feed.take("wet")
        await anyio.sleep(0.1)
        assert kv.at(ERROR)["code"] == "conversion"
        await pump.feed.take(13)
        await anyio.sleep(0.1)
        assert kv.at(ERROR)["resolved"] is not None
        kv.away = True
        await anyio.sleep(0.1)
        with anyio.fail_after(1):  # the poll goes on, so that it misses no change of another input
            await pump.feed.take(20)
        kv.away = False
        await anyio.sleep(5)
        assert kv.at("level") == 10.0
        kv.put("agent.pump.t", {})
        await anyio.sleep(0.5)
        kv.put("agent.pump.t", ABSENT)
    assert kv.at("level") == 10.0


async def test_a_polled_reading_waits_for_the_node_and_names_its_delay():
    kv, pump = tree({"agent.pump.t": {"dest": "level"}}), Pump()
    async with running(kv, pump):
        await pump.feed.take(1)
        kv.away = True
        await pump.feed.take(2)
        kv.away = False
        await anyio.sleep(1)
        reading = await kv.get("level")
        assert (reading.value, reading.author) == (2, "pump/t [late 5.0 s]")


@pytest.mark.parametrize(("more", "records"), [({"repeat": 20}, 1), ({"restore": True}, 1), ({}, 5)])
async def test_renewals_are_recorded_only_where_a_command_must_not_run_twice(more: dict[str, Any], records: int):
    kv, pump = tree({"agent.pump.t": PUMP | more}), Pump()
    async with running(kv, pump):
        kv.writes.clear()
        for _ in range(5):
            kv.put("set", "on", lease_s=5)
            await anyio.sleep(1)
        assert pump.done == [1] * 5
        assert sum(str(path) == "@.commands.pump.t.set" for path, _ in kv.writes) == records


@pytest.mark.slow
@pytest.mark.parametrize("expires_before_the_start", [True, False])
async def test_a_lease_that_was_renewed_after_a_crash_still_ends_safely(expires_before_the_start: bool):
    kv, pump = tree({"agent.pump.t": PUMP, "@.commands.pump.t.set": {"time": wall()}}), Pump(raw=1)
    await anyio.sleep(10)
    await strand(kv, "on", 100)
    await anyio.sleep(101 if expires_before_the_start else 90)
    async with running(kv, pump):
        if not expires_before_the_start:
            kv.put("set", ABSENT)
        await anyio.sleep(1)
        assert pump.done == [0]


async def test_a_lease_that_arrives_expired_does_not_undo_a_plain_command():
    kv, pump = tree({"agent.pump.t": PUMP, "@.commands.pump.t.set": {"time": wall()}}), Pump()
    async with running(kv, pump):
        kv.put("set", "on")
        await anyio.sleep(1)
        pump.go()
        await anyio.sleep(1)
        await strand(kv, "on", 0.2)
        await anyio.sleep(0.5)
        pump.come_back()
        await anyio.sleep(10)
        assert (pump.raw, kv.at(COMMAND_ERROR)["code"]) == (1, "stale_command")


@pytest.mark.slow
async def test_restore_does_not_bring_back_a_command_that_was_not_renewed():
    kv, pump = tree({"agent.pump.t": {**PUMP, "restore": True, "renew_within": 15}}), Pump()
    async with running(kv, pump):
        kv.put("set", "on")
        await anyio.sleep(600)
        assert pump.done == [1, 0]


async def test_a_binding_that_restarts_does_not_renew_its_command():
    kv, pump = tree({"agent.pump.t": {**PUMP, "renew_within": 60}}), Pump()
    async with running(kv, pump):
        kv.put("set", "on")
        await anyio.sleep(40)
        pump.go()
        await anyio.sleep(1)
        pump.come_back()
        await anyio.sleep(20)
        assert pump.done == [1, 0]


@pytest.mark.slow
@pytest.mark.parametrize("lease_ends_first", [True, False])
async def test_a_leased_value_does_not_stay_because_the_next_command_failed(lease_ends_first: bool):
    kv, pump = tree({"agent.pump.t": PUMP}), Pump()
    async with running(kv, pump):
        kv.put("set", "on", lease_s=30)
        await anyio.sleep(1)
        pump.broken = True
        if lease_ends_first:
            kv.put("set", ABSENT)
            await anyio.sleep(1)
        kv.put("set", "off")
        await anyio.sleep(300)
        pump.broken = False
        await anyio.sleep(300)
        assert pump.done == [1, 0]


async def test_an_output_obeys_after_the_node_came_back_before_the_device():
    kv, pump = tree({"agent.pump.t": PUMP}), Pump()
    async with running(kv, pump):
        kv.away = True
        await anyio.sleep(2)
        pump.go()
        await anyio.sleep(2)
        kv.away = False
        await anyio.sleep(2)
        pump.come_back()
        await anyio.sleep(100)
        kv.put("set", "on")
        await anyio.sleep(100)
        assert pump.done == [1]


@pytest.mark.parametrize(("ttl_s", "done"), [(20, [1, 0]), (600, [1, 0, 1])])
async def test_after_an_outage_a_lease_is_restored_only_if_it_may_still_run(ttl_s: int, done: list[int]):
    kv, pump = tree({"agent.pump.t": {**PUMP, "restore": True}}), Pump()
    async with running(kv, pump):
        kv.put("set", "on", lease_s=ttl_s)
        await anyio.sleep(1)
        kv.away = True
        await anyio.sleep(35)
        kv.away = False
        await anyio.sleep(5)
        assert pump.done == done


@pytest.mark.parametrize(("is_replaced", "done"), [(True, [1, 0, 0]), (False, [1, 0, 1])])
async def test_after_an_outage_restore_waits_for_the_missed_commands(
    is_replaced: bool, done: list[int], monkeypatch: pytest.MonkeyPatch
):
    held: list[Any] = []
    kv, pump = tree({"agent.pump.t": {**PUMP, "restore": True}, "set": "on"}), Pump()
    async with running(kv, pump):
        kv.away = True
        await anyio.sleep(35)
        if is_replaced:
            kv.put("set", "off")
        with monkeypatch.context() as lagging:
            lagging.setattr(FollowStream, "feed", lambda *message: held.append(message))
            kv.away = False
            await anyio.sleep(5)
        assert pump.done == [1, 0]
        for message in held:
            FollowStream.feed(*message)
        await anyio.sleep(5)
        assert pump.done == done


async def test_an_output_works_without_the_right_to_read_its_state(monkeypatch: pytest.MonkeyPatch):
    async def get(client: Client, path: Any, get: Any = Client.get) -> Any:
        if str(path) == "is":
            raise refused("denied", "you may not read is")
        return await get(client, path)

    monkeypatch.setattr(Client, "get", get)
    kv, pump = tree({"agent.pump.t": PUMP, "set": "on"}), Pump()
    async with running(kv, pump):
        assert (pump.done, kv.at("is")) == ([1], "on")
