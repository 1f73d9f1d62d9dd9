"""Whatever leaves a device on without an owner names it, and a real house goes on across edits and restarts."""

from __future__ import annotations

import anyio
import pytest
from xknx.dpt import DPTBinary

from kvagents.framework.running.consequences import affected_by
from kvagents.framework.running.edits import Edit
from kvagents.knx.datapoints import address_number
from kvagents.knx.simulated import Installation
from kvagents.rules.agent import Rules
from kvhouse.planning.checks import check
from kvnode.core.path import Path
from kvnode.model.trial import TRIAL
from tests.agents.knx.counterparts import Simulated
from tests.agents.rules.house import ROOT
from tests.house.test_exporting import house_of
from tests.houses.recipe_stories import RULES
from tests.support.browser import expect, launch, new_tab
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for
from tests.support.virtual_node import VirtualNode, anyio_backend, running

__all__ = ["anyio_backend", "real_house"]
BATH = ROOT / "bath"
HEAT = {"in": "home", "while": "cold", "do": {"valve": True}, "else": {"valve": False}}
RUN = {"in": "home", "while": "cold", "do": [{"valve": True}, "5 min", {"valve": False}]}


@pytest.mark.parametrize(
    ("rules", "edit", "is_named"),
    [
        ({"bath": HEAT}, Edit({}, [BATH]), False),
        ({"bath": HEAT}, Edit({BATH: HEAT | {"enabled": False}}), False),
        ({"bath": HEAT}, Edit({ROOT: {"enabled": False}}), False),
        ({"bath": HEAT}, Edit({BATH: HEAT | {"while": "cold >"}}), False),
        ({"bath": HEAT}, Edit({TRIAL: True}), True),
        ({"bath": HEAT}, Edit({Path.parse("agent.rules.shed.bath"): HEAT}, [BATH]), False),
        (
            {"bath": HEAT | {"else": {"fan": False}}},
            Edit({BATH: HEAT | {"do": {"fan": True}, "else": {"fan": False}}}),
            True,
        ),
        ({"bath": HEAT}, Edit({ROOT / "heating": HEAT}, [BATH]), False),
        ({"bath": HEAT}, Edit({BATH: HEAT | {"do": {"fan": True}, "else": {"fan": False}}}), False),
        ({"bath": HEAT | {"while": "not cold"}}, Edit({}, [BATH]), False),
        ({"bath": HEAT, "frost": HEAT | {"rank": 1}}, Edit({}, [BATH]), False),
        ({"bath": RUN}, Edit({}, [BATH]), False),
    ],
)
@pytest.mark.anyio
async def test_an_edit_names_just_what_it_leaves_on(rules, edit: Edit, is_named: bool) -> None:
    tree = VirtualNode({**{str(ROOT / name): rule for name, rule in rules.items()}, "home.cold": True})
    async with running(Rules(), tree), tree.connect() as kv:
        await anyio.sleep(5)
        lines = [str(affected) for affected in await affected_by(kv, edit)]
    assert ["home.valve stays on" in line for line in lines if " stays " in line] == [True] * is_named


@pytest.mark.parametrize(
    ("rules", "advice"),
    [
        (
            {"bath": {key: value for key, value in RULES["bath"].items() if key != "repeat"}},
            "repeat: 10 min and a second",
        ),
        ({"bath": RULES["bath"]}, "add a second rule"),
        ({"bath": RULES["bath"], "warm": RULES["warm"]}, None),
        ({"bath": RULES["bath"] | {"level": "safety"}}, None),
    ],
)
def test_a_plan_warns_of_a_thermostat_that_a_wall_switch_would_stop(rules, advice: str | None) -> None:
    house = house_of(f"""
values:
  home.bath.temp: {{kind: temperature, mqtt: {{topic: temp}}}}
  home.bath.goal: {{kind: setpoint, initial: 21}}
  home.bath.valve: {{kind: switch, set: true, mqtt: {{topic: valve, command_topic: valve/set}}}}
rules: {rules}
""")
    assert [advice in line for line in check(house).warnings] == [True] * bool(advice)


ON_KNX = """\
agents:
  knx: {host: "GATEWAY"}
values:
  home.cold: {kind: switch, initial: true}
  home.temp: {kind: temperature, initial: 25}
  home.heater: {kind: switch, set: true, knx: {address: 1/0/1, dpt: "1.001"}}
  home.valve: {kind: switch, set: true, knx: {address: 1/0/2, dpt: "1.001"}}
rules:
  water: {in: home, while: cold, do: [{valve: true}, 1 h, {valve: false}]}
"""
HEATING = "  bath: {in: home, while: cold, do: {heater: true}, else: {heater: false}}\n"


@pytest.mark.proof
@pytest.mark.timeout(600)
@pytest.mark.needs("chromium")
def test_edits_and_a_restart_in_a_real_house(real_house: RealHouse) -> None:
    house = real_house
    heater, valve = address_number("1/0/1"), address_number("1/0/2")
    with Simulated(Installation({heater: DPTBinary(0), valve: DPTBinary(0)})) as bus:

        def writes(address: int) -> list[int]:
            return [payload.value for to, payload in bus.house.telegrams if to == address and payload is not None]

        text = ON_KNX.replace("GATEWAY", bus.address)
        house.write(text + HEATING)
        with house.up(), launch() as browser, new_tab(browser, house.url) as tab:
            house.until("home.heater", True)
            house.until("home.valve", True)
            house.write(text)
            assert "stays" not in house.kv("plan", code=1)
            house.write(text + HEATING.replace("bath", "warmth"))
            assert "stays" not in house.kv("apply", "--yes", code=None)
            house.until("@.rules.house.warmth", lambda state: state["active"])
            assert "while cold" in house.kv("why", "home.heater")

            tab.open("#" + (house.root / "kvnode/admin/login-link").read_text().strip().partition("#")[2])
            page = tab.open("#/rules")
            page.get_by_role("button", name="Edit house.warmth").click()
            page.get_by_role("button", name="Delete").click()
            dialog = page.get_by_role("dialog", name="Delete Warmth?")
            expect(dialog).to_contain_text("will be set to: off")
            expect(dialog).not_to_contain_text("will stay as it is")
            assert (writes(heater), writes(valve)) == ([1], [1])
        assert writes(valve) == [1, 0]
        with house.up():
            wait_for(lambda: writes(valve) == [1, 0, 1], "the watering to go on")
            house.write(f"trial: true\n{text}{HEATING.replace('bath', 'warmth')}")
            assert "home.heater stays on" in house.kv("apply", "--yes", code=None)
            house.kv("trial", "hand-over", "warmth", "--yes")
            house.until("@.rules.house.warmth", lambda state: "tried" not in str(state["sets"]))
            assert "home.heater stays on" in house.kv("trial", "take-back", "warmth", "--yes", code=None)
