"""The house itself: its faults are what they claim to be, and a seed gives one history."""

from __future__ import annotations

from typing import Any

import anyio
import anyio.abc
import pytest

from kvagents.framework import AgentKind, Config, Feed, Input, Link, Plan, read_input
from kvhouse.testing import Channel, House, Program, ScenarioError, SimulatedDevice, play, run_house
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM


class Diarist(AgentKind[None]):
    """Notes its starts and its clean-ups in a file."""

    kind = "diarist"

    def plan(self, config: Config) -> Plan[None]:
        return Plan({config.root: None})

    async def run(self, path: Path, spec: None, link: Link) -> None:
        link.machine.data.mkdir(parents=True, exist_ok=True)
        with (link.machine.data / "diary").open("a", buffering=1) as diary:
            diary.write("start\n")
            try:
                await anyio.sleep_forever()
            finally:
                diary.write("end\n")
                link.leave(Path(("goodbye",)), True)


@pytest.mark.slow
@pytest.mark.parametrize(("verb", "diary"), [("stop", "start end start"), ("kill", "start start")])
def test_a_killed_agent_cleans_nothing_up(verb: str, diary: str) -> None:
    async def story(house: House) -> tuple[str, bool]:
        await house.add_host("pi")
        agent = await house.add_agent(Diarist, "one", "pi")
        await anyio.sleep(1)
        if verb == "kill":
            agent.kill()
        else:
            await agent.stop()
        await house.start("diarist/one")
        await anyio.sleep(1)
        async with house.client() as kv, kv.tree("goodbye") as rows:
            return " ".join((agent.data / "diary").read_text().split()), bool([row async for row in rows])

    assert run_house(story) == (diary, verb == "stop")


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["cut a", "cut a from b loudly", "power off b", "slow a by 20 s", "suspend b"])
def test_a_fault_holds_a_write_back_until_it_ends(fault: str) -> None:
    start = f"hosts a b\nentry x 1\n{fault}\nentry x 2\nrun 3 s\n"
    play(start + "recover\nexpect x = 2 on b")
    with pytest.raises(ScenarioError, match=r"line 6, at 12:00:.3 UTC: expect x = 2 on b: "):
        play(start + "expect x = 2 on b")


def test_a_full_disk_loses_what_it_did_not_take() -> None:
    play("hosts a\nentry x 1\ndisk of a is full\ntry entry x 2\npower off a\nmend\nexpect x = 1")


def test_each_host_has_its_own_clock() -> None:
    async def story(house: House) -> list[int]:
        years = []
        for host in ("right", "wrong"):
            await house.add_host(host)
        house.place("wrong").clock_error_s = -house.now.timestamp()
        for host in house.nodes:
            async with house.client(host) as kv:
                await kv.set(host, 1)
                years.append((await kv.get(host)).time.year)
        return years

    assert run_house(story) == [2027, 1970]


def test_a_crash_is_raised() -> None:
    class Crasher(Program):
        async def main(self) -> None:
            raise ZeroDivisionError

    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.add(Crasher("crasher", house.place("pi")))

    with pytest.raises(ZeroDivisionError):
        run_house(story)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("dance", "this is not a step"),
        ("kill rules/house", "there is no program 'rules/house'; there are: node@pi"),
        ("device box zigbee on pi", "there is no kind of device 'zigbee'; there are: gpio, modbus, knx, mqtt"),
        ("agent nothing one on pi", "there is no agent 'nothing'"),
        ("entry x {a", "line 2"),
        ("expect x = 1", "it has no value"),
    ],
)
def test_a_wrong_line_is_named(line: str, message: str) -> None:
    with pytest.raises(ScenarioError, match=message):
        play(f"hosts pi\n{line}")


def test_a_standby_is_marked_until_it_takes_over() -> None:
    async def marks(house: House) -> int:
        await anyio.sleep(15)
        async with house.client() as kv, kv.tree("@.claims.diarist.one.standby") as rows:
            return len([row async for row in rows])

    async def story(house: House) -> list[int]:
        for host in ("a", "b"):
            await house.add_host(host)
            await anyio.sleep(1)
            await house.add_agent(Diarist, "one", host)
        before = await marks(house)
        await house.program("diarist/one@a").stop()
        return [before, await marks(house)]

    assert run_house(story) == [1, 0]


def test_a_suspension_stops_timers_but_not_the_steady_clock() -> None:
    ends: dict[str, float] = {}

    async def story(house: House) -> None:
        class Sleeper(Program):
            async def main(self) -> None:
                await (SYSTEM.sleep if self.name == "steady" else anyio.sleep)(30)
                ends[self.name] = house.age_s

        await house.add_host("laptop")
        for name in ("timer", "steady"):
            await house.add(Sleeper(name, house.place("laptop")))
        await anyio.sleep(10)
        house.suspend("laptop")
        await anyio.sleep(100)
        house.wake("laptop")
        await anyio.sleep(30)

    run_house(story)
    assert ends == {"timer": pytest.approx(130, abs=0.1), "steady": pytest.approx(110.5, abs=0.6)}


class Gauge(SimulatedDevice):
    """A plug-in's device. It answers each connection with the value of its only sensor."""

    kind, roles = "gauge", ("sensor",)

    def entry(self, channel: Channel) -> dict[str, Any]:
        return {"dest": channel.path, "stale_after": 15}

    async def main(self) -> None:
        async def answer(stream: anyio.abc.SocketStream) -> None:
            async with stream:
                await stream.send(str(self.channels[0].value).encode())

        async with await anyio.create_tcp_listener(local_host="127.0.0.1", local_port=self.place.port) as listener:
            await listener.serve(answer)


class GaugeAgent(AgentKind[tuple[str, Input]]):
    kind = "gauge"

    def plan(self, config: Config) -> Plan[tuple[str, Input]]:
        inputs = {path: read_input(config, path) for path in config}
        return Plan({path: (config.inherited(path)["host"], one) for path, one in inputs.items() if one})

    async def run(self, path: Path, spec: tuple[str, Input], link: Link) -> None:
        feed, (host, port) = Feed(link, spec[1]), spec[0].split(":")
        while True:
            with anyio.fail_after(3):
                async with await anyio.connect_tcp(host, int(port)) as stream:
                    await feed.take(float(await stream.receive()))
            link.up()
            await anyio.sleep(3)


@pytest.mark.slow
def test_a_plug_in_brings_its_own_device_and_is_held_to_the_laws() -> None:
    text = """
        hosts pi
        device tank gauge on pi
        sensor home.level on tank
        turn home.level 7
        within 15 s expect home.level = 7
        cut tank
        turn home.level 8
        within 20 s expect home.level is stale
        check laws
        expect home.level = 8
    """
    play(text, kinds={"gauge": GaugeAgent}, devices=[Gauge])


class Trespasser(AgentKind[None]):
    """Writes into the configuration of another agent."""

    kind = "trespasser"

    def plan(self, config: Config) -> Plan[None]:
        return Plan({config.root: None})

    async def run(self, path: Path, spec: None, link: Link) -> None:
        await link.put(Path.parse("agent.rules.house.planted"), {})
        await anyio.sleep_forever()


def test_an_agent_has_only_its_derived_rights() -> None:
    play(
        "hosts pi\nagent trespasser one on pi\nwithin 5 s expect error denied at trespasser",
        kinds={"trespasser": Trespasser},
    )


TWO_HOSTS = """
hosts:
  attic: {rules: {}}
  cellar: {node: {peer: "attic:27590"}}
values:
  home.motion: {kind: motion}
  home.lamp: {kind: light}
rules:
  hall: {in: home, while: motion, do: {lamp: true}, else: {lamp: false}}
"""


@pytest.mark.slow
def test_a_house_starts_from_a_file_and_follows_its_edits() -> None:
    async def lamp_after(house: House, motion: bool) -> Any:
        async with house.client("cellar") as kv:
            await kv.set("home.motion", motion)
            await anyio.sleep(10)
            assert await kv.trust.get() is not None
            return (await kv.get("home.lamp")).value

    async def story(house: House) -> None:
        await house.apply(TWO_HOSTS)
        assert list(house.programs) == ["node@attic", "node@cellar", "rules/house@attic"]
        assert await lamp_after(house, True) is True
        with pytest.raises(ValueError, match="line 9: hall: whlie: "):
            await house.apply(TWO_HOSTS.replace("while", "whlie"))
        assert await lamp_after(house, False) is False
        await house.apply(TWO_HOSTS.replace("hall:", "other:").replace("lamp: true", "lamp: false"))
        assert await lamp_after(house, True) is False

    run_house(story)
