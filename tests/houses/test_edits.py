"""A rule can be edited and stopped while it runs."""

from __future__ import annotations

import json
import re

import pytest

from kvhouse.testing import play
from tests.houses.edit_stories import STORIES, WIRES, Story, text_of
from tests.houses.recipe_stories import RULES

pytestmark = pytest.mark.slow
ROLES = {
    "modbus": ("sensor", "contact", "relay", "setpoint", "action"),
    "knx": ("sensor", "contact", "relay", "action"),
}
BYSTANDER = {"at": "03:00", "do": {"home.night": True}}


def wires_of(story: Story) -> list[str]:
    return [line for name, line in WIRES.items() if name == "temp" or re.search(rf"\b{name}\b", repr(story))]


def scenario(story: Story, bus: str, hosts: list[str]) -> str:
    """On one host, the agent has only the story's rules. On two, it has another, and is not beside the devices."""
    rules = story.rules if len(hosts) == 1 else story.rules | {"bystander": BYSTANDER}
    lines = [f"hosts {' '.join(hosts)}", f"device bus {bus} on pi", *wires_of(story), "turn home.temp 23"]
    if bus == "modbus":
        lines.append("run 3 s")  # until the next poll
    if "notify" in story.writes:
        lines += ["device phone notify on pi", "inbox home.notify on phone {errors: false}"]
    lines += ["entry @.about.home.week {kind: week}", "entry agent.rules.house {zone: UTC}"]
    lines += [f"entry agent.rules.house.{name} {text_of(rule)}" for name, rule in rules.items()]
    for step in (f"agent rules house on {hosts[-1]}", *story.steps):
        lines.append(step.replace("RULES", "rules/house"))
        if not step.startswith(("run ", "expect ")):
            lines.append("run 12 s")
    return "\n".join(lines)


def settings():
    for number, (name, story) in enumerate(STORIES.items()):
        is_in_gate = number % 4 == 0 or "dropped door" in name
        yield pytest.param(story, "mqtt", ["pi"], id=name, marks=[] if is_in_gate else [pytest.mark.proof])
        for bus, roles in ROLES.items():
            is_unseen = bus == "knx" and re.search("garbles|cut bus", repr(story))  # KNX has no such sign of a loss
            if all(line.startswith(roles) for line in wires_of(story)) and not is_unseen:
                yield pytest.param(story, bus, ["pi", "shed"], id=f"{name}, {bus}", marks=pytest.mark.proof)


@pytest.mark.parametrize(("story", "bus", "hosts"), list(settings()))
def test_story(story: Story, bus: str, hosts: list[str]) -> None:
    channels = play(scenario(story, bus, hosts)).channels
    assert {name: [move.value for move in channels[f"home.{name}"].writes] for name in story.writes} == story.writes


@pytest.mark.parametrize("stop", ["shut down pi", "power off pi", "stop broker/bus"])
def test_a_gate_is_closed_once_it_has_redialled(stop: str) -> None:
    play(f"""
        hosts pi
        device bus mqtt on pi
        door home.gate.position on bus
        bus redials after 20 s
        entry agent.rules.house.night {{zone: UTC, at: "12:00:40", do: {{home.gate.position: 0}}}}
        agent rules house on pi
        run until 33 s
        {stop}
        mend
        within 80 s expect real home.gate.position = 0
        expect 1 write to home.gate.position
        within 20 s expect no errors
    """)


@pytest.mark.parametrize("stop", ["shut down pi", "power off pi", "stop broker/bus"])
def test_a_blind_moves_as_soon_as_it_has_redialled(stop: str) -> None:
    play(f"""
        hosts pi
        device bus mqtt on pi
        blind home.blind on bus
        bus redials after 20 s
        entry agent.rules.house.night {{zone: UTC, at: "12:00:40", do: {{home.blind: 0}}}}
        agent rules house on pi
        run until 33 s
        {stop}
        mend
        within 60 s expect real home.blind = 0
        expect 1 write to home.blind
        within 20 s expect no errors
    """)


def test_an_answer_that_cannot_be_carried_out_is_reported_at_once() -> None:
    journal = play(f"""
        hosts pi
        device bus mqtt on pi
        device phone notify on pi
        door home.garage.door.position on bus {{contacts: 1}}
        inbox home.notify on phone
        entry agent.rules.house.garage {json.dumps(RULES["garage"] | {"for": "2 min"})}
        agent rules house on pi
        run 10 s
        bus sleeps
        power off pi
        power on pi
        within 3 min expect 1 write to home.notify
        answer Close
        within 10 s expect 2 writes to home.notify
        expect 0 writes to home.garage.door.position
    """)
    assert "still open" in journal.channels["home.notify"].writes[-1].value


@pytest.mark.parametrize("outage", ["power off pi", "cut phone"])
@pytest.mark.parametrize(("device", "messages"), [("heal bus", 0), ("look", 1)])
def test_only_a_device_that_stays_away_after_an_outage_is_announced(outage: str, device: str, messages: int) -> None:
    journal = play(f"""
        hosts pi
        device bus mqtt on pi
        device phone notify on pi
        relay home.lamp on bus
        inbox home.notify on phone {{after: 2 min}}
        run 10 s
        cut bus
        run 1 min
        {outage}
        run 3 min
        power on pi
        heal phone
        run 30 s
        {device}
        run 4 min
    """)
    assert len(journal.channels["home.notify"].writes) == messages
