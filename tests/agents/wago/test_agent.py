"""The modes, with pulled cables and power cuts, in virtual time."""

from __future__ import annotations

from functools import partial
from typing import Any

import pytest
from anyio import sleep

from kvagents.wago.agent import Wago
from kvagents.wago.bus import connect
from kvagents.wago.protocol import Channel
from kvagents.wago.simulated.daemon import INPUT, Daemon
from tests.agents.wago.counterparts import Rack
from tests.support.agents import spy_on
from tests.support.virtual_node import VirtualNode, running_agent

pytestmark = [pytest.mark.anyio, pytest.mark.usefixtures("rack")]
either_polarity = pytest.mark.parametrize("low", [False, True])
running = partial(running_agent, Wago)

IN, OUT = Channel(1, 2), Channel(2, 4)
ENTRY, ERRORS = "agent.wago.t.x", "@.errors.wago.t"


def sensor(**entry: Any) -> VirtualNode:
    return VirtualNode({"agent.wago.t": {"host": "rack"}, ENTRY: {"card": 1, "channel": 2, "dest": "v", **entry}})


def actuator(mode: str, **entry: Any) -> VirtualNode:
    return sensor(card=2, channel=4, mode=mode, src="set", state="is", **entry)


async def command(kv: VirtualNode, value: Any, wait_s: float = 0.1) -> None:
    kv.put("set", value)
    await sleep(wait_s)


async def pulse(rack: Rack, times: int, period_s: float = 0.05) -> None:
    for level in (True, False) * times:
        rack.set(IN, level)
        await sleep(period_s / 2)


@either_polarity
async def test_a_level_is_reported_at_the_start_and_on_change(rack: Rack, low: bool):
    async with running(kv := sensor(active_low=low)):
        assert (kv.at("v"), rack.daemon.poll_s) == (low, 0.02)
        for level in (True, False):
            rack.set(IN, level)
            await sleep(0.1)
            assert kv.at("v") is (level != low)


async def test_missing_pings_reveal_a_pulled_cable(rack: Rack):
    async with running(kv := sensor()):
        await sleep(60)
        assert not kv.at(ERRORS)
        rack.unplug()
        rack.set(IN, True)
        await sleep(13)
        assert kv.at(ERRORS)["message"] == "rack:59995: the controller has been silent for 12.5 s"
        rack.is_plugged = True
        await sleep(20)
        assert kv.at("v") is True
        assert kv.at(ERRORS)["resolved"]


async def test_a_monitor_deleted_by_another_client_is_recreated(rack: Rack):
    async with running(kv := sensor()), connect("rack") as other:
        await other.ask("m- 2")
        rack.set(IN, True)
        await sleep(2)
        assert kv.at("v") is True


@pytest.mark.slow
@pytest.mark.parametrize(
    ("entry", "count"), [({}, 201), ({"edges": "falling"}, 200), ({"edges": "both"}, 401), ({"active_low": True}, 200)]
)
async def test_edges_are_counted(rack: Rack, entry: dict[str, Any], count: int):
    async with running(kv := sensor(mode="count", **entry)):
        await pulse(rack, 200)
        rack.set(IN, True)
        await sleep(2)
        assert kv.at("v") == count


async def test_a_total_survives_restarts_of_node_controller_and_agent(rack: Rack):
    kv = sensor(mode="count", scale=0.001, rate="w", rate_scale=3600, interval=5)
    kv.put("v", 12.345)
    async with running(kv):
        await pulse(rack, 10, 0.72)
        assert kv.at("w") == pytest.approx(5000)
        kv.away = True
        await rack.reboot()
        await sleep(2)
        await pulse(rack, 10)
        kv.away = False
        await sleep(10)
    async with running(kv):
        await pulse(rack, 10, 0.1)
    assert kv.at("v") == pytest.approx(12.375)


@either_polarity
async def test_a_oneshot_ends_by_itself_and_can_be_extended_or_cancelled(rack: Rack, low: bool):
    def seen() -> set[bool]:
        return {rack.daemon.levels[OUT] != low, bool(kv.at("is")), kv.at("v")}

    async with running(kv := actuator("oneshot", t_on=11, active_low=low)):
        await command(kv, True, 9)
        await command(kv, True, 10.9)
        assert seen() == {True}
        await sleep(0.2)
        assert seen() == {False}
        await command(kv, 30, 29)
        assert seen() == {True}
        await command(kv, False)
        assert (seen(), rack.timers()) == ({False}, {})


async def test_a_oneshot_in_minutes(rack: Rack):
    async with running(kv := actuator("oneshot", scale=1 / 60)):
        await command(kv, 0.5, 29)
        assert (rack.daemon.levels[OUT], kv.at("is"), kv.at("v")) == (True, 0.5, True)
        await sleep(2)
        assert (rack.daemon.levels[OUT], kv.at("is"), kv.at("v")) == (False, False, False)


async def test_a_oneshot_outlives_the_agent_and_the_next_one_sees_it_end(rack: Rack):
    async with running(kv := actuator("oneshot", t_on=12)):
        await command(kv, True)
    async with running(kv):
        assert (rack.daemon.levels[OUT], kv.at("is")) == (True, True)
        await sleep(11.6)
        assert (rack.daemon.levels[OUT], kv.at("is")) == (False, False)


@either_polarity
async def test_a_pulse_has_its_duty_cycle(rack: Rack, low: bool):
    async with running(kv := actuator("pulse", t_on=1, t_off=3, active_low=low)):
        await command(kv, True, 0.5)
        for expected in (True, False, False, False) * 3:
            assert (rack.daemon.levels[OUT] != low, kv.at("is")) == (expected, True)
            await sleep(1)
        await command(kv, False)
        assert (rack.daemon.levels[OUT], kv.at("is"), rack.timers()) == (low, False, {})


@pytest.mark.parametrize("half_open", [False, True])
async def test_a_pulse_keeps_its_timer_across_a_reconnect(rack: Rack, half_open: bool):
    async with running(kv := actuator("pulse")):
        await command(kv, True)
        (timer,) = rack.timers()
        if half_open:  # the daemon still holds the old connection, and refuses to hand its timer over
            rack.unplug()
            rack.is_plugged = True
        else:
            await rack.hang_up()
        await sleep(30)
        assert (list(rack.timers()), kv.at("is")) == ([timer], True)
        assert rack.daemon.monitors[timer].client is not None
        await command(kv, False)
        assert (rack.timers(), rack.daemon.levels[OUT]) == ({}, False)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mode", "restore", "is_on"),
    [("pulse", False, True), ("write", True, True), ("write", False, False), ("oneshot", True, False)],
)
async def test_outputs_after_a_power_cut(rack: Rack, mode: str, restore: bool, is_on: bool):
    async with running(kv := actuator(mode, t_on=500, restore=restore)):
        await command(kv, True, 70)
        await rack.reboot()
        await sleep(3)
        assert (rack.daemon.levels[OUT], kv.at("is")) == (is_on, is_on)


async def test_a_pulse_that_was_cancelled_during_a_long_power_cut_stays_off(rack: Rack):
    async with running(kv := actuator("pulse", command_age=10)):
        await command(kv, True)
        rack.is_plugged = False
        await rack.reboot()
        await sleep(1)
        await command(kv, False, 20)
        rack.is_plugged = True
        await sleep(30)
        assert (rack.timers(), kv.at("is")) == ({}, False)


async def test_a_total_includes_what_a_standby_counted(rack: Rack):
    kv, claim = sensor(mode="count"), "@.claims.wago.t"
    async with running(kv):
        await pulse(rack, 3, 1)
        held = kv.at(claim)
        kv.put(claim, {**held, "host": "elsewhere", "session": "standby", "token": held["token"] + 1})
        await sleep(20)
        assert not rack.daemon.monitors
        kv.put("v", 50)
        await sleep(60)  # the standby has died, and its claim runs out
        await pulse(rack, 3, 1)
    assert kv.at("v") == 53


async def test_a_pulse_follows_its_entry(rack: Rack):
    async with running(kv := actuator("pulse")):
        await command(kv, True)
        kv.put(ENTRY, {**kv.at(ENTRY), "t_on": 7})
        await sleep(3)
        assert list(rack.timers().values()) == [(1, 7)]
        kv.put(ENTRY, {})
        await sleep(3)
        assert (rack.timers(), rack.daemon.levels[OUT]) == ({}, False)


async def test_fail_safe_stops_a_pulse_when_the_agent_ends(rack: Rack):
    async with running(kv := actuator("pulse", fail_safe=False)):
        await command(kv, True, 1.5)
        assert rack.timers()
    assert (rack.timers(), rack.daemon.levels[OUT]) == ({}, False)


async def test_a_write_by_another_client_shows_in_the_state():
    async with running(kv := actuator("write")), connect("rack") as other:
        await other.write(OUT, True)
        await sleep(5)
        assert kv.at("is") is True


async def test_a_stuck_output_is_an_error():
    async with running(kv := actuator("write")), connect("rack") as other:
        await other.ask("DC")
        await command(kv, True, 7)
        assert (kv.at(f"{ERRORS}.x.command")["code"], kv.at(f"{ERRORS}.x.command")["resolved"]) == ("read_back", None)


@pytest.mark.parametrize(("mode", "value"), [("write", "on"), ("pulse", 2), ("oneshot", -1), ("oneshot", 1e9)])
async def test_a_bad_command_is_an_error(rack: Rack, mode: str, value: Any):
    async with running(kv := actuator(mode)):
        await command(kv, value)
        assert kv.at(f"{ERRORS}.x.command")["message"].endswith(f"not {value!r}")
        assert not rack.daemon.levels[OUT]


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ({"card": 9}, "there is no card 9 (found: 1, 2, 3)"),
        ({"card": 3}, "card 3 (750-455, unknown device) is not a digital card"),
        ({"card": 2}, "card 2 has outputs, not inputs"),
        ({"channel": 9}, "card 1 has channels 1 to 8, not 9"),
        ({"mode": "write"}, "write needs src"),
        ({"poll": 1}, "poll applies to the whole controller"),
        ({"host": "tcp://rack"}, "write it without tcp://"),
    ],
)
async def test_a_wrong_entry_is_explained(entry: dict[str, Any], message: str):
    async with running(kv := sensor(**entry)):
        assert message in kv.at(f"{ERRORS}.x")["message"]


@pytest.mark.slow
async def test_a_full_rail_shares_one_connection(rack: Rack, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(
        "kvagents.framework.running.bindings.PLANNED_AT_ONCE", 1000
    )  # virtual time does not wait for threads
    rack.daemon = Daemon([(INPUT, 8)] * 64)
    points = {f"agent.wago.t.c{card}_{n}": {"card": card, "channel": n} for card, n in rack.daemon.levels}
    async with running(kv := VirtualNode({"agent.wago.t": {"host": "rack", "dest": "v"}, **points})):
        for card, n in rack.daemon.levels:
            rack.set((card, n), (card + n) % 3 == 0)
        await sleep(2)
        assert {(card, n): kv.at(f"v.c{card}_{n}") for card, n in rack.daemon.levels} == rack.daemon.levels
        assert len({monitor.client for monitor in rack.daemon.monitors.values()}) == 1


@pytest.mark.parametrize("poll", [0.001, 0.01, 0.0104, 60])
async def test_a_counter_works_with_any_poll(rack: Rack, poll: float):
    entry = {"host": "rack", "poll": poll, "card": IN[0], "channel": IN[1], "mode": "count", "dest": "v"}
    async with running(kv := VirtualNode({"agent.wago.t": entry})):
        await pulse(rack, 3, 3 * poll)
        await sleep(poll + 5)
        assert (kv.at("v"), rack.daemon.poll_s) == (3, round(poll, 3))


async def test_a_pulse_between_two_samples_is_lost(rack: Rack):
    async with running(kv := sensor(mode="count")):
        await pulse(rack, 100, 0.004)
        await sleep(2)
        assert kv.at("v") <= 11


@pytest.mark.parametrize("mode", ["write", "oneshot", "pulse"])
@pytest.mark.parametrize("was_listed", [False, True])
async def test_an_active_low_output_is_off_after_a_power_cut(rack: Rack, mode: str, was_listed: bool):
    kv = actuator(mode, active_low=True)
    for _ in range(2):
        if was_listed:
            async with connect("rack"):
                pass
        async with running(kv):
            assert (rack.daemon.levels[OUT], kv.at("v")) == (True, False)
            await rack.reboot()
            await sleep(3)
            assert (rack.daemon.levels[OUT], kv.at("v")) == (True, False)
        await rack.reboot()


@pytest.mark.parametrize("mode", ["write", "oneshot", "pulse"])
async def test_an_active_low_output_stays_on_while_its_agent_restarts(rack: Rack, mode: str):
    async with running(kv := actuator(mode, active_low=True, t_on=500)):
        await command(kv, True)
    with spy_on(Daemon, "set") as spy:
        async with running(kv):
            await rack.hang_up()
            await sleep(10)
    assert (rack.daemon.levels[OUT], kv.at("v"), spy.call_count) == (False, True, 0)


async def test_an_active_low_output_that_is_added_later_starts_off(rack: Rack):
    async with running(sensor()):
        pass
    async with running(kv := actuator("write", active_low=True)):
        assert (rack.daemon.levels[OUT], kv.at("v")) == (True, False)
