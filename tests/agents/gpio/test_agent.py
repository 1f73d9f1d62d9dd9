"""What the modes do with a line, in virtual time."""

from __future__ import annotations

import errno
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

import anyio
import pytest
from anyio.streams.stapled import StapledObjectStream

from kvagents.gpio import agent as module
from kvagents.gpio.agent import Gpio
from kvagents.gpio.remote import RemoteChip, RemoteLine
from kvagents.gpio.simulated import NAMES, SimulatedChip, serve
from tests.support.agents import spy_on
from tests.support.virtual_node import VirtualNode, anyio_backend, running_agent

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

BUTTON, RELAY, METER = (NAMES.index(name) for name in ("button", "relay", "meter"))


@pytest.fixture
def chip(monkeypatch: pytest.MonkeyPatch) -> SimulatedChip:
    """A simulated chip, without sockets."""
    made = SimulatedChip(clock=anyio.current_time)

    @asynccontextmanager
    async def open_chip(name: str) -> AsyncIterator[RemoteChip]:
        there, here = anyio.create_memory_object_stream[bytes](1000), anyio.create_memory_object_stream[bytes](1000)
        ours, its = StapledObjectStream(there[0], here[1]), StapledObjectStream(here[0], there[1])
        async with ours, its, anyio.create_task_group() as tasks:
            remote = RemoteChip(ours)  # type: ignore[arg-type]
            made.tasks = tasks
            tasks.start_soon(serve, made, its)
            tasks.start_soon(remote.receive)
            yield remote
            tasks.cancel_scope.cancel()

    monkeypatch.setattr(module, "open_chip", open_chip)
    return made


running = partial(running_agent, Gpio)


def tree(**line: Any) -> VirtualNode:
    return VirtualNode({"agent.gpio.t": {"chip": "c", **line}})


async def test_a_oneshot_ends_by_itself_and_is_prolonged_or_cancelled(chip: SimulatedChip):
    kv = tree(line=RELAY, mode="oneshot", t_on=10, src="set", state="is")
    async with running(kv):
        kv.put("set", True)
        await anyio.sleep(9)
        assert (chip.level(RELAY), kv.at("is")) == (True, True)
        kv.put("set", True)
        await anyio.sleep(9)
        assert chip.level(RELAY), "prolonged"
        await anyio.sleep(2)
        assert (chip.level(RELAY), kv.at("is")) == (False, False)
        kv.put("set", 100)
        await anyio.sleep(99)
        assert chip.level(RELAY), "a number of seconds"
        kv.put("set", False)
        await anyio.sleep(0.1)
        assert not chip.level(RELAY), "cancelled"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "command", "share"),
    [
        ({"mode": "pulse", "t_on": 1, "t_off": 3}, True, 0.25),
        ({"mode": "pwm", "period": 4}, 0.75, 0.75),
        ({"mode": "pwm", "period": 4, "scale": 100}, 50, 0.5),
        ({"mode": "pwm", "period": 4}, 0, 0.0),
        ({"mode": "pwm", "period": 4}, 1, 1.0),
    ],
)
async def test_an_output_is_on_for_its_share_of_the_time(
    chip: SimulatedChip, line: dict[str, Any], command: Any, share: float
):
    kv, on = tree(line=RELAY, src="set", **line), 0
    async with running(kv):
        kv.put("set", command)
        await anyio.sleep(0.05)
        for _ in range(400):
            on += chip.level(RELAY)
            await anyio.sleep(0.1)
        assert on == pytest.approx(400 * share, abs=2)
    assert not chip.level(RELAY)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "is_on"),
    [
        ({"mode": "write"}, False),
        ({"mode": "pwm"}, True),
        ({"mode": "oneshot", "t_on": 10}, False),
        ({"mode": "pulse", "t_on": 10}, False),
    ],
)
@pytest.mark.parametrize("active_low", [False, True])
async def test_lines_are_released_in_a_defined_state(
    chip: SimulatedChip, line: dict[str, Any], is_on: bool, active_low: bool
):
    """That is the fail-safe value; what it begins and nobody would end is not begun."""
    safe = line["mode"] != "write"
    kv = tree(line=RELAY, src="set", fail_safe=safe, active_low=active_low, **line)
    async with running(kv):
        kv.put("set", True)
        await anyio.sleep(0.1)
        assert chip.level(RELAY) != active_low
    assert chip.level(RELAY) == (is_on != active_low)


async def test_an_output_is_safe_without_a_node_and_as_before_when_it_is_back(chip: SimulatedChip):
    kv = tree(line=RELAY, mode="write", src="set", fail_safe=False, fail_safe_after=20, restore=True)
    kv.put("set", True)
    async with running(kv):
        assert chip.level(RELAY), "restored at the start"
        kv.away = True
        await anyio.sleep(19)
        assert chip.level(RELAY)
        await anyio.sleep(5)
        assert not chip.level(RELAY)
        kv.away = False
        await anyio.sleep(5)
        assert chip.level(RELAY)


@pytest.mark.parametrize(("mode", "is_on"), [("pwm", True), ("pulse", True), ("oneshot", False)])
async def test_restore_resumes_a_pattern_when_its_binding_restarts(chip: SimulatedChip, mode: str, is_on: bool):
    kv = tree(line=RELAY, mode=mode, t_on=100, src="set", restore=True)
    async with running(kv):
        kv.put("set", True)
        await anyio.sleep(1)
        kv.put("agent.gpio.t", {**kv.at("agent.gpio.t"), "t_off": 5})
        await anyio.sleep(5)
        assert chip.level(RELAY) == is_on


async def test_an_output_without_a_command_stays_as_it_is(chip: SimulatedChip):
    def hear(said: Any) -> None:
        raise AssertionError(said)

    chip.answer(hear, {"do": "request", "line": RELAY, "settings": {"is_output": True}, "user": "boot loader"})
    chip.answer(hear, {"do": "set", "line": RELAY, "active": True})
    chip.leave(hear)
    async with running(tree(line=RELAY, mode="write", src="set")):
        await anyio.sleep(5)
    assert chip.level(RELAY)


async def test_a_button_is_told_as_value_and_as_event(chip: SimulatedChip):
    kv = tree(line=BUTTON, mode="button", bias="up", active_low=True, dest="press")
    chip.pull(BUTTON, True)
    async with running(kv):
        for held_s, pause_s in ((0.1, 0.5), (0.1, 0.5), (0.1, 0.1), (0.7, 0.5)):
            chip.pull(BUTTON, False)
            await anyio.sleep(held_s)
            chip.pull(BUTTON, True)
            await anyio.sleep(pause_s)
    assert kv.sent == [("press", "short"), ("press", "short"), ("press", "short long")]
    assert kv.at("press") == "short long"


async def test_a_counter_goes_on_from_the_tree_and_can_be_set(chip: SimulatedChip):
    kv = tree(line=METER, mode="count", dest="kwh", scale=0.001, rate="w", rate_scale=3600, src="shows")
    kv.put("kwh", 12.345)
    async with running(kv):
        for _ in range(5):
            for level in (True, False):
                chip.pull(METER, level)
                await anyio.sleep(1)
        assert kv.at("kwh") == pytest.approx(12.350)
        assert kv.at("w") == pytest.approx(1800)
        kv.put("shows", 500)
        await anyio.sleep(0.1)
        chip.pull(METER, True)
    assert kv.at("kwh") == pytest.approx(500.001), "also what came just before the end"


async def test_pulses_are_counted_while_no_node_is_there(chip: SimulatedChip):
    kv = tree(line=METER, mode="count", edges="both", dest="count")
    async with running(kv):
        kv.away = True
        for number in range(100):
            chip.pull(METER, number % 2 == 0)
        await anyio.sleep(60)
        kv.away = False
        await anyio.sleep(5)
        assert kv.at("count") == 100


@pytest.mark.parametrize(
    ("line", "command", "message"),
    [
        ({"mode": "write"}, "on", "a line takes true or false, not 'on'"),
        ({"mode": "pwm"}, 50, "pwm takes a fraction from 0 to 1, not 50; for percent, set scale to 100"),
        ({"mode": "oneshot"}, -1, "a oneshot takes true, false or a number of seconds, not -1"),
        ({"mode": "count", "dest": "n"}, True, "a counter takes a non-negative number, not true"),
    ],
)
async def test_a_command_that_means_nothing_is_an_error(
    chip: SimulatedChip, line: dict[str, Any], command: Any, message: str
):
    kv = tree(line=RELAY, src="set", **line)
    async with running(kv):
        kv.put("set", command)
        await anyio.sleep(0.1)
        assert kv.at("@.errors.gpio.t.command")["message"] == message
        assert not chip.level(RELAY)


async def test_a_oneshot_ends_even_if_switching_on_outlasts_it(chip: SimulatedChip, monkeypatch: pytest.MonkeyPatch):
    set_level = RemoteLine.set

    async def set_slowly(line: RemoteLine, active: bool) -> None:
        await set_level(line, active)
        await anyio.sleep(0.1)

    monkeypatch.setattr(RemoteLine, "set", set_slowly)
    kv = tree(line=RELAY, mode="oneshot", t_on=0.05, src="set", state="is")
    async with running(kv):
        kv.put("set", True)
        await anyio.sleep(5)
        assert (chip.level(RELAY), kv.at("is")) == (False, False)


async def test_a_oneshot_is_not_repeated_after_a_restart_even_for_a_wish(chip: SimulatedChip):
    kv = tree(line=RELAY, mode="oneshot", t_on=10, src="set", state="is", restore=True)
    async with running(kv):
        kv.put("set", True, author="rules/house.gate [wish]")
        await anyio.sleep(1)
        assert chip.level(RELAY)
    async with running(kv):
        await anyio.sleep(1)
        assert not chip.level(RELAY)


@pytest.mark.parametrize(
    ("entry", "level", "value"),
    [
        ({"active_low": True, "fail_safe": False}, True, False),
        ({"active_low": True}, True, False),
        ({"fail_safe": True}, True, True),
        ({"expr": "not value", "inverse": "not value"}, True, False),
        ({"active_low": True, "table": {"true": "open", "false": "shut"}}, True, "shut"),
        ({}, False, False),
    ],
)
async def test_an_output_is_driven_after_a_boot(chip: SimulatedChip, entry: dict[str, Any], level: bool, value: Any):
    kv = tree(line=RELAY, mode="write", src="set", state="is", **entry)
    for _ in range(2):
        async with running(kv):
            assert chip.answer(print, {"do": "lines"})[RELAY]["is_output"]
            assert (chip.level(RELAY), kv.at("is")) == (level, value)
        chip.power_on()


async def test_an_active_low_output_stays_on_while_its_agent_restarts(chip: SimulatedChip):
    kv = tree(line=RELAY, mode="write", src="set", state="is", active_low=True)
    async with running(kv):
        kv.put("set", True)
        await anyio.sleep(1)
    with spy_on(RemoteLine, "set") as spy:
        async with running(kv):
            await anyio.sleep(5)
    assert (chip.level(RELAY), kv.at("is"), spy.call_count) == (False, True, 0)


async def test_an_open_contact_reads_as_its_bias(chip: SimulatedChip):
    async with running(kv := tree(line=BUTTON, mode="read", bias="up", dest="open")):
        assert kv.at("open") is True


@pytest.mark.parametrize(("debounce", "count"), [(0, 3), (0.005, 1)])
async def test_a_bouncing_contact_counts_once_with_debounce(chip: SimulatedChip, debounce: float, count: int):
    async with running(kv := tree(line=METER, mode="count", debounce=debounce, dest="count")):
        chip.pull(METER, True, bounces=2)
        await anyio.sleep(2)
        assert kv.at("count") == count


async def test_a_lost_edge_is_made_up_for(chip: SimulatedChip):
    async with running(kv := tree(line=BUTTON, mode="read", dest="open")):
        chip.is_silent = True
        chip.pull(BUTTON, True)
        chip.is_silent = False
        await anyio.sleep(5)
        assert kv.at("open") is True


@pytest.mark.parametrize(
    "line",
    [
        {"mode": "count", "dest": "is"},
        {"mode": "button", "dest": "is"},
        {"mode": "oneshot", "src": "set", "state": "is"},
        {"mode": "pwm", "src": "set", "state": "is"},
    ],
    ids=lambda line: line["mode"],
)
async def test_a_line_is_lost_for_as_long_as_its_expander_is_silent(chip: SimulatedChip, line: dict[str, Any]):
    kv = tree(line=METER, **line)

    def is_lost() -> bool:
        return [row["quality"] for row in kv.at("@.status.agent.gpio.t")["down"]] == ["lost"]

    async with running(kv):
        await anyio.sleep(10)
        assert not is_lost()
        chip.is_silent = True
        await anyio.sleep(6)
        for _ in range(80):
            assert is_lost()
            await anyio.sleep(0.5)
        chip.is_silent = False
        await anyio.sleep(70)
        assert not is_lost()


async def test_inputs_without_an_interrupt_are_polled_beside_an_output(chip: SimulatedChip):
    chip.has_interrupt = False
    lines = {
        "door": {"line": "contact", "mode": "read", "dest": "door", "debounce": 0.2},
        "bell": {"line": BUTTON, "mode": "button", "dest": "bell"},
        "meter": {"line": METER, "mode": "count", "dest": "pulses"},
        "lamp": {"line": RELAY, "mode": "write", "src": "set"},
    }
    kv = VirtualNode({"agent.gpio.t": {"chip": "c"}, **{f"agent.gpio.t.{name}": one for name, one in lines.items()}})

    async def pulse(line: int, seconds: float) -> None:
        for level in (True, False):
            chip.pull(line, level)
            await anyio.sleep(seconds)

    async with running(kv):
        kv.put("set", True)
        for _ in range(100):
            await pulse(METER, 0.03)
        await pulse(BUTTON, 0.1)
        chip.pull(NAMES.index("contact"), True)
        await anyio.sleep(0.1)
        assert kv.at("door") is False, "debounced"
        await anyio.sleep(2)
        assert [kv.at(path) for path in ("door", "bell", "pulses")] == [True, "short", 100]
        assert chip.level(RELAY)
        assert not kv.at("@.status.agent.gpio.t").get("down")


@pytest.mark.parametrize("number", [errno.ENXIO, errno.EIO, errno.EINVAL])
async def test_the_fault_of_one_line_costs_another_neither_commands_nor_fail_safe(chip, monkeypatch, number):
    answer = chip.answer

    def refuse_the_button(owner, asked):
        if asked.get("line") == BUTTON:
            raise OSError(number, "refused")
        return answer(owner, asked)

    monkeypatch.setattr(chip, "answer", refuse_the_button)
    lamp = {"line": RELAY, "mode": "write", "src": "set", "fail_safe": False}
    bell = {"line": BUTTON, "mode": "read", "dest": "bell"}
    kv = VirtualNode({"agent.gpio.t": {"chip": "c"}, "agent.gpio.t.bell": bell, "agent.gpio.t.lamp": lamp})
    async with running(kv):
        for level in (True, False, True):
            await anyio.sleep(7)
            kv.put("set", level)
            await anyio.sleep(0.1)
            assert chip.level(RELAY) is level
        assert [str(row["path"]) for row in kv.at("@.status.agent.gpio.t")["down"]] == ["agent.gpio.t.bell"]
    assert not chip.level(RELAY)


async def test_a_timed_output_that_another_program_has_set_is_put_back(chip: SimulatedChip):
    kv = tree(line=RELAY, mode="oneshot", t_on=60, src="set", state="is")
    async with running(kv):
        chip.override(RELAY, True)
        await anyio.sleep(6)
        assert (chip.level(RELAY), kv.at("is")) == (False, False)
        kv.put("set", True)
        await anyio.sleep(1)
        chip.override(RELAY, False)
        await anyio.sleep(6)
        assert (chip.level(RELAY), kv.at("is")) == (True, True)
