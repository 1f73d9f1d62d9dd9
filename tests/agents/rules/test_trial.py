"""``kv trial``, and what the other commands and the page say during a trial."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path as FilePath
from typing import Any

import pytest
from playwright.sync_api import expect
from xknx.dpt.payload import DPTBinary

from kvagents.knx.datapoints import address_number
from kvagents.knx.simulated import Installation
from kvnode.testing.processes import NodeProcess
from tests.agents.knx.counterparts import Simulated
from tests.support.browser import launch, new_tab
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = pytest.mark.integration

UNSHARED = """\
trial: yes
agents:
  ocpp: {listen: "127.0.0.1:8887", id: garage, dest: home.wallbox}
  modbus: {port: /dev/ttyUSB9}
values:
  home.pump: {kind: switch, set: true, modbus: {register: 1, register_type: coil}}
  home.flow: {modbus: {register: 2}}
  home.key: {kind: button}
  home.away: {kind: switch}
rules:
  leave: {when: home.key, do: {home.away: true}}
  pump: {while: home.away, do: {home.pump: false}}
"""
ON_KNX = """\
trial: true
agents:
  knx: {host: "GATEWAY", sends: [5/0/1]}
values:
  home.key: {kind: button, knx: {address: 2/0/1, dpt: "1.001"}}
  home.lamp: {kind: light, set: true, knx: {address: 1/0/1, dpt: "1.001", fail_safe: false}}
rules:
  hall: {when: home.key, do: {home.lamp: true}}
"""


def test_a_plan_names_what_cannot_be_shared_and_a_second_trial_starts_afresh(
    kv_here: Callable[..., Any], tmp_path: FilePath
) -> None:
    def kv(*words: Any) -> Any:
        return kv_here(*map(str, words), "--node", node.address)

    def apply(text: str) -> str:
        (tmp_path / "house.yaml").write_text(text)
        return kv("apply", tmp_path, "--yes").err

    with NodeProcess("house", tmp_path) as node:
        said = apply(UNSHARED)
        assert "2 entries below agent.modbus.house: an RS-485 line takes only one master" in said
        assert "agent.ocpp.house: a wallbox talks OCPP to only one server" in said
        assert kv("status").out.startswith("this is a trial")
        assert "did you mean" in kv("trial", "hand-over", "pumpe", "--yes").err
        handed = kv("trial", "hand-over", "pump", "--dir", tmp_path, "--yes")
        assert handed.out.splitlines() == ["handed over house.pump", "handed over house.leave"]
        assert "warning: this starts 2 entries below agent.modbus.house" in handed.err
        assert "house.leave: handed over; untested" in kv("trial", "report").out
        assert kv("trial", "take-back", "home.pump", "--dir", tmp_path, "--yes").out.count("took back") == 2
        kv("trial", "hand-over", "home.pump", "--yes")
        assert "this ends the trial" in apply(UNSHARED.replace("trial: yes", "trial: no"))
        assert "RS-485" in apply(UNSHARED)


@pytest.mark.proof
@pytest.mark.timeout(300)
@pytest.mark.needs("chromium")
def test_the_page_shows_the_report_and_a_hand_over_outlasts_a_restart_and_a_rename(real_house: RealHouse) -> None:
    house, lamp = real_house, address_number("1/0/1")
    with Simulated(Installation({lamp: DPTBinary(0)})) as bus:

        def writes() -> list[Any]:
            return [telegram for telegram in bus.house.telegrams if telegram[1] is not None]

        def presses_until(has_effect: Callable[[], Any]) -> None:
            wait_for(lambda: bus.say("2/0/1", DPTBinary(1)) or has_effect(), "the effect of a press")

        house.write(ON_KNX.replace("GATEWAY", bus.address))
        with house.up(), launch() as browser, new_tab(browser, house.url) as tab:
            house.until("home.lamp", False)
            house.until("@.rules.house.hall", lambda state: "tried" in str(state["sets"]))
            bus.say("2/0/1", DPTBinary(1))
            house.kv("event", "send", "home.knx.send", '{"address": "5/0/1", "payload": 1}')
            tab.open("#" + (house.root / "kvnode/admin/login-link").read_text().strip().partition("#")[2])
            tab.page.get_by_role("link", name="See the report").click()
            expect(tab.page.get_by_role("region", name="house.hall")).to_contain_text("Agreed 0 times of 1")
            assert "home.lamp: the house did nothing, kvnode would have set true" in house.kv("trial", "report")
        assert writes() == []
        with house.up():
            house.kv("trial", "hand-over", "hall", "--yes")
            house.kv("rename", "home.lamp", "home.light", "--yes")
        bus.house.telegrams.clear()
        with house.up():
            presses_until(lambda: (lamp, DPTBinary(1)) in writes())


@pytest.mark.slow
def test_kv_up_obeys_a_new_trial_line_and_mentions_other_edits(real_house: RealHouse) -> None:
    house, helpers = real_house, "values:\n  home.away: {kind: switch}\n"
    house.write(helpers)
    with house.up():
        assert "trial" not in house.kv("status")
    house.write(f"trial: true\n{helpers}  home.guests: {{kind: switch}}\n")
    with house.up():
        assert house.kv("status").startswith("this is a trial")
        assert "kv up applies no edits" in house.log
