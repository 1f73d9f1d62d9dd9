"""The rules that the page makes: those of recipes, and those behind a week, a scene and a remote, each only once."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from typing import Any

import anyio
import pytest

from kvagents.framework import Failed, values_below
from kvagents.rules.page.calls import CALLS
from kvagents.rules.page.recipes import made_by, recipe_of
from kvagents.rules.parsing.rule import RULES
from kvnode.client import Client, Del, Put, connect
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from kvnode.testing.processes import NodeProcess
from tests.agents.rules.house import problems
from tests.agents.web.adopted import ADOPTED, device

SETPOINT = "home.living_room.thermostat.setpoint"
LAMP = "home.lamp.light.switch"
WEEK = {"path": SETPOINT, "week": "daily 06:00 21, 22:00 17"}
REMOTE = device("home.remote", {"action_toggle": ("button", None)}, type="remote", name="Remote")
BLANKS = {
    "light": {"sensor": "home.a", "lamp": "home.b", "minutes": 2.5},
    "thermostat": {"temp": "home.a", "heater": "home.b", "goal": 68, "unit": "°F"},
    "time_switch": {"device": "home.b", "begin": "18:00", "end": "06:30"},
    "blind": {"blind": "home.b", "time": "07:00", "position": 40},
    "left_open": {"door": "home.a", "minutes": 10, "message": "Open"},
    "leak": {"leak": "home.a", "valve": "home.b", "message": "Wet"},
}


@pytest.mark.parametrize("name", BLANKS)
def test_a_recipe_makes_a_valid_rule_and_recognises_only_that(name: str):
    rule = made_by(name, BLANKS[name])
    assert problems({"it": rule}) == []
    assert recipe_of(rule | {"rank": 1, "enabled": False}) == {"name": name, "blanks": BLANKS[name]}
    assert recipe_of(rule | {"if": "home.c"}) is None
    assert recipe_of(rule | {"do": ["5 s", {"home.c": 1}]}) is None


@pytest.fixture
async def kv(node: NodeProcess) -> AsyncIterator[Client]:
    if not node.is_running:
        node.start()
    async with connect(node.address) as client:
        await client.batch(
            [
                Put(Path.parse(path), parse_json(json.dumps(value)), raw=True)
                for path, value in (ADOPTED | REMOTE).items()
            ]
        )
        yield client
        made = [*await values_below(client, RULES), *await values_below(client, Path.parse("@.about.home.weeks"))]
        await client.batch([Del(path) for path in (*made, *await values_below(client, Path.parse("home.weeks")))])


@pytest.mark.anyio
@pytest.mark.integration
@pytest.mark.parametrize(
    ("call", "arguments"),
    [("week", WEEK), ("scene", {"room": "Living room"}), ("remote", {"remote": "home.remote", "lamp": LAMP})],
)
async def test_calls_at_once_and_later_make_one_rule(kv: Client, call: str, arguments: dict[str, Any]):
    answers = []

    async def make() -> None:
        answers.append(await CALLS[call](kv, arguments))

    async with anyio.create_task_group() as tasks:
        for _ in range(3):
            tasks.start_soon(make)
    await make()
    assert len(await values_below(kv, RULES)) == 1
    assert sorted(bool(answer.pop("undo")) for answer in answers) == [False, False, False, True]
    assert answers == answers[:1] * 4


@pytest.mark.anyio
@pytest.mark.integration
async def test_a_radiator_gets_no_second_week(kv: Client):
    await CALLS["week"](kv, WEEK)
    with pytest.raises(Failed, match="follows a week already"):
        await CALLS["week"](kv, WEEK | {"week": "daily 07:00 20"})
    ((path, rule),) = (await values_below(kv, RULES)).items()
    by_hand = {"in": "Living room", "when": rule["when"], "do": {"setpoint": {"expr": rule["when"]}}, "zone": "UTC"}
    await kv.set(path, by_hand | {"enabled": False})
    with pytest.raises(Failed, match="switch on or delete its rule"):
        await CALLS["week"](kv, WEEK)
    assert (await CALLS["week"](kv, {"path": LAMP, "week": "daily 18:00-23:00 on"}))["undo"]


@pytest.mark.anyio
@pytest.mark.integration
async def test_tying_a_remote_again_switches_its_rule_on(kv: Client):
    tie = {"remote": "home.remote", "lamp": LAMP}
    await CALLS["remote"](kv, tie)
    ((path, rule),) = (await values_below(kv, RULES)).items()
    await kv.set(path, rule | {"enabled": False})
    assert (await CALLS["remote"](kv, tie))["undo"]
    assert await values_below(kv, RULES) == {path: rule}


@pytest.mark.anyio
@pytest.mark.integration
async def test_the_editor_makes_no_second_copy_of_a_rule(kv: Client):
    toggle = {"when": "home.remote.action_toggle", "do": {LAMP: {"expr": f"not {LAMP}"}}}
    await kv.set("agent.rules.house.first", toggle)
    assert "problem" not in await CALLS["check"](kv, {"path": "agent.rules.house.first", "entry": toggle})
    second = await CALLS["check"](kv, {"path": "agent.rules.house.second", "entry": toggle})
    assert second["problem"]["sentences"][0]["say"] == "There is such a rule already: {rules}."
