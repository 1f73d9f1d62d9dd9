"""A rule that ends marks its wish as ended. That mark does not replace what a person has sent meanwhile."""

from __future__ import annotations

import anyio
import anyio.lowlevel
import pytest

from kvhouse.testing import House, play, run_house
from kvhouse.testing.observe import look_at
from kvnode.client import Client, Outcome

pytestmark = pytest.mark.slow

LAMP = "home.lamp"
NIGHT_ENDS_AFTER = 30
"""A number of turns of the event loop. The presses come both earlier and later."""


async def pass_turns(turns: int) -> None:
    for _ in range(turns):
        await anyio.lowlevel.checkpoint()


async def end_night(kv: Client) -> None:
    await pass_turns(NIGHT_ENDS_AFTER)
    await kv.set("home.night", False)


def test_a_press_at_the_moment_at_which_a_rule_ends_is_reported_as_done() -> None:
    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.add_device("bus", "mqtt", "pi")
        lamp = await house.wire("relay", LAMP, "bus")
        await house.load({"agent.rules.house.bedtime": {"while": "home.night", "do": {LAMP: False}}})
        await house.add_agent("rules", "house", "pi")
        async with house.client() as kv:
            for turns in range(0, 2 * NIGHT_ENDS_AFTER, 3):
                await kv.set("home.night", True)
                await anyio.sleep(10)
                assert lamp.value is False
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(end_night, kv)
                    await pass_turns(turns)
                    result = await kv.command(LAMP, True)
                await anyio.sleep(5)
                assert (result.outcome, lamp.value) == (Outcome.DONE, True), turns
                assert not (await look_at(house, "pi")).errors

    run_house(story)


def garage_that_closes_at_night(sensor_host: str) -> str:
    return f"""
        hosts attic cellar
        device bus mqtt on attic
        device box gpio on {sensor_host}
        contact home.night on box
        door home.garage on bus
        rule home.garage closes while home.night
        agent rules house on {sensor_host}
        run 16 s
    """


@pytest.mark.parametrize(("lasts", "writes"), [("turn home.night false", 0), ("run 1 s", 1)])
@pytest.mark.parametrize(
    ("sensor_host", "fault"),
    [("cellar", "cut attic"), ("attic", "stop mqtt/bus"), ("attic", "power off bus"), ("attic", "restart broker/bus")],
)
def test_a_door_that_was_out_of_reach_moves_only_if_its_rule_is_still_active(
    sensor_host: str, fault: str, lasts: str, writes: int
) -> None:
    play(f"""
        {garage_that_closes_at_night(sensor_host)}
        bus redials after 20 s
        {fault}
        run {25 if fault == "power off bus" else 1} s
        turn home.night true
        run 1 s
        {lasts}
        run 12 s
        mend
        run 60 s
        expect {writes} writes to home.garage
        check laws
    """)


@pytest.mark.parametrize("fault", ["run 0 s", "slow attic by 2 s"])
def test_a_rule_that_is_active_for_a_moment_moves_a_door_within_reach(fault: str) -> None:
    play(f"""
        {garage_that_closes_at_night("cellar")}
        {fault}
        turn home.night true
        run 1 s
        turn home.night false
        run 40 s
        expect real home.garage = 0
        expect outcome of home.garage is done
        expect 1 write to home.garage
        expect no errors
    """)


def test_a_door_that_turns_back_after_its_rule_has_ended_behind_a_cut_is_reported() -> None:
    play(f"""
        {garage_that_closes_at_night("cellar")}
        bus jams
        slow attic by 2 s
        turn home.night true
        run 3 s
        cut attic
        turn home.night false
        run 6 s
        heal
        within 40 s expect error stopped at mqtt.bus
        run 60 s
        expect 1 write to home.garage
    """)
