"""A plug with the login from the manual obeys. Without the right to read, each error names the missing grant."""

from __future__ import annotations

import re
from contextlib import closing
from pathlib import Path

import pytest

from tests.access.household import WAIT_S, Household, MqttClient, running_household
from tests.support.nodes import wait_for

pytestmark = [pytest.mark.integration, pytest.mark.proof]

MANUAL = Path(__file__).parents[2] / "docs/agents/mqtt.md"
PLUG = """
values:
  home.fan: {kind: switch, set: true, mqtt: {topic: stat/plug/POWER, command_topic: cmnd/plug/POWER}}
"""


def errors(home: Household) -> str:
    return "\n".join(row.value["message"] for row in home.owner.tree("@.errors") if not row.value.get("resolved"))


def await_error(home: Household, text: str) -> None:
    wait_for(lambda: text in errors(home), text)


def test_a_plug_gets_its_commands_or_the_errors_name_the_grant():
    write, read = re.findall(r"^kv (grant plug .*)$", MANUAL.read_text(), re.MULTILINE)
    with running_household() as home:
        home.house.write(PLUG, "plug.yaml")
        home.house.apply()
        home.add("plug")
        home.kv(write)
        with closing(MqttClient(home.house.ports["broker"], "plug", home.tokens["plug"], name="fan")) as plug:
            plug.paho.subscribe("cmnd/plug/#")
            plug.paho.publish("stat/plug/POWER", "false", retain=True)
            home.house.until("home.fan", False)
            await_error(home, f"plug may not read all of cmnd/plug/#; to allow it: kv {read}")
            home.owner.command("home.fan", True, timeout=0.5)
            await_error(home, "its login plug may not read cmnd/plug/POWER; to allow it: kv grant plug read mqtt.cmnd.")
            assert plug.heard.empty()

            home.kv(read)
            wait_for(lambda: "may not read all of" not in errors(home), "the end of the broker's error")
            home.owner.set("home.fan.set", True)
            assert plug.heard.get(timeout=WAIT_S) == ("cmnd/plug/POWER", b"true")
            plug.paho.publish("stat/plug/POWER", "true", retain=True)
            wait_for(lambda: "plug" not in errors(home), "the end of the command's error")

            plug.paho.publish("other/plug", "1")
            await_error(home, "may not write there; to allow it: kv grant plug write mqtt.other.plug")
