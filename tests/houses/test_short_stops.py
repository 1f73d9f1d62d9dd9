"""An agent that is back within a minute puts back what its fail-safe values have replaced."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

HOUSE = """
    hosts pi
    device bus {kind} on pi
    relay home.heater on bus {{fail_safe: false{more}}}
    relay home.pump on bus {{fail_safe: true{more}}}
    run 10 s
    {verb} home.heater true
    {verb} home.pump false
    run 10 s
"""
AS_BEFORE = "expect real home.heater = true\nexpect real home.pump = false\n"
SAFE = "expect real home.heater = false\nexpect real home.pump = true\n"


def stopped(meanwhile: str, *, kind: str = "mqtt", verb: str = "set", more: str = "", before: str = "") -> str:
    house = HOUSE.format(kind=kind, verb=verb, more=more)
    return f"{house}\n{before}\nstop {kind}/bus\nrun 1 s\n{SAFE}{meanwhile}\nstart {kind}/bus\nrun 15 s\n"


@pytest.mark.parametrize("kind", ["mqtt", "gpio", "knx", "modbus"])
def test_commands_are_put_back(kind: str) -> None:
    play(stopped("run 40 s", kind=kind) + AS_BEFORE + "expect home.heater = true\nexpect no errors")


def test_the_positions_of_wall_switches_are_put_back() -> None:
    play(stopped("", verb="turn") + AS_BEFORE)


def test_two_restarts_in_a_row() -> None:
    play(stopped("start mqtt/bus\nstop mqtt/bus") + AS_BEFORE)


def test_a_late_return_and_the_next_restart_put_back_nothing() -> None:
    play(stopped("run 70 s") + SAFE + "restart mqtt/bus\nrun 15 s\n" + SAFE)


def test_a_command_in_the_meantime_wins() -> None:
    commands = "meanwhile set home.heater false\nmeanwhile set home.pump true\nrun 5 s"
    play(stopped(commands) + SAFE + "restart mqtt/bus\nrun 15 s\n" + SAFE)


def test_a_wall_switch_before_the_stop_wins_over_the_command() -> None:
    before = "turn home.heater false\nturn home.pump true\nrun 10 s"
    play(stopped("", before=before) + SAFE)


def test_a_restart_does_not_renew_a_command() -> None:
    play(stopped("", more=", renew_within: 60") + AS_BEFORE + "run 40 s\n" + SAFE)


def test_a_safety_hold_of_the_meantime_wins_until_it_ends() -> None:
    before = """
        device board gpio on pi
        contact home.hot on board
        agent rules house on pi
        entry agent.rules.house.guard {while: home.hot, level: safety, do: {home.heater: false}}
        turn home.hot false
        run 10 s
    """
    story = stopped("turn home.hot true\nrun 2 s", before=before)
    play(story + "expect real home.heater = false\nturn home.hot false\nrun 10 s\n" + AS_BEFORE)


def test_a_boot_puts_back_nothing_while_the_clock_may_be_wrong() -> None:
    house = HOUSE.format(kind="modbus", verb="set", more="")
    play(f"{house}\ntime server of pi is away\nshut down pi\npower off pi\npower on pi\nmend\nrun 15 s\n{SAFE}")


def test_the_opposite_command_lasts_after_a_value_was_put_back() -> None:
    opposite = "set home.heater false\nset home.pump true\nrun 2 min\n"
    play(stopped("") + AS_BEFORE + opposite + SAFE + "kill mqtt/bus\nstart mqtt/bus\nrun 15 s\n" + SAFE)
