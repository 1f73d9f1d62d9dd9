"""A new price, a renamed room, a renamed car and a deleted loop, in a real house, judged on its bus."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from itertools import groupby

import pytest
from xknx.dpt import DPTArray, DPTBinary

from kvagents.knx.datapoints import address_number
from kvagents.knx.simulated import Installation
from tests.agents.knx.counterparts import Simulated
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]

LOOP = "  pid.house.floor: {input: home.temp, goal: 22, output: home.valve, kp: 20}\n"
HOUSE = """\
values:
  home.temp: {kind: temperature, initial: 20}
  home.grid.power: {kind: power, initial: 100}
  home.valve: {set: true, knx: {address: 1/0/4, dpt: "5.010"}}
  home.bath.window: {kind: switch, initial: false}
  home.bath.goal: {set: true, knx: {address: 1/0/1, dpt: "5.010"}}
  home.bath.main: {kind: switch, set: true, knx: {address: 1/0/2, dpt: "1.001"}}
  home.bath.washer.request: {kind: switch, initial: true}
  home.bath.washer.on: {set: home.bath.washer.set.on, knx: {address: 1/0/3, dpt: "1.001", fail_safe: false}}
rules:
  airing: {in: home.bath, while: window, do: {goal: 12}, else: {restore: goal}}
  leak: {in: home.bath, while: window, level: safety, do: {main: false}}
agents:
  knx: {host: "GATEWAY"}
  ems: {dest: home.energy, buy: 0.32, zone: UTC}
  ems.house.grid: {type: grid, at: home.grid, max_age: {power: null}}
  ems.house.car: {type: car, at: home.car, mode: target}
  ems.house.washer: {type: load, at: home.bath.washer, profile: [9, 9], by: "SOON"}
"""


@pytest.mark.proof
@pytest.mark.timeout(600)
def test_edits_move_nothing_or_say_what_they_do(real_house: RealHouse) -> None:
    house = real_house
    goal, main, washer, valve = (address_number(f"1/0/{number}") for number in range(1, 5))
    values = {goal: DPTArray(0), main: DPTBinary(0), washer: DPTBinary(0), valve: DPTArray(0)}
    with Simulated(Installation(values)) as bus:

        def changes(address: int) -> list:
            writes = [payload.value for to, payload in bus.house.telegrams if to == address and payload is not None]
            return [value for value, _ in groupby(writes)]

        soon = datetime.now(UTC) + timedelta(minutes=20)
        text = HOUSE.replace("GATEWAY", bus.address).replace("SOON", f"{soon:%H:%M}") + LOOP
        house.write(text)
        with house.up():
            house.until("home.bath.washer.on", True)
            wait_for(lambda: changes(valve) == [(40,)], "the valve")
            house.until("home.valve", 40)
            for path, value in (("goal", "21"), ("main", "true"), ("window", "true")):
                house.kv("set", f"home.bath.{path}", value)
            house.until("home.bath.goal", 12)
            house.until("home.bath.main", False)
            washing = changes(washer)

            house.write(text.replace(LOOP, "").replace("house.car", "house.van"))
            plan = house.kv("plan", code=1)
            assert "home.valve stays" not in plan
            assert "forget the energy that it has charged" in plan

            house.write(text.replace("0.32", "0.35"))
            house.kv("apply", "--yes")
            assert "restarts its control of its devices" in house.kv(
                "rename", "home.bath", "home.spa", "--yes", code=None
            )
            assert changes(main) == [1, 0]
            house.kv("set", "home.spa.window", "false")
            wait_for(lambda: changes(goal) == [(21,), (12,), (21,)], "the former goal")
            wait_for(lambda: changes(main) == [1, 0, 1], "the end of the hold")
            assert changes(washer) == washing

            house.write((house.folder / "house.yaml").read_text().replace(LOOP, ""))
            house.kv("apply", "--yes")
            wait_for(lambda: changes(valve) == [(40,), (0,)], "the valve at rest")
