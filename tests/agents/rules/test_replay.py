"""``kv rules test``."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from pathlib import Path as FilePath
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework import Failed
from kvagents.framework.past import PastChange
from kvagents.rules.page import calls
from kvagents.rules.simulation.replay import Replay, changes_per_day
from kvnode.client import connect, sync
from kvnode.core.path import Path
from kvnode.model.sources import Source
from kvnode.testing.processes import NodeProcess
from tests.agents.rules.house import House, at, plan

HALL = {"in": "home", "while": "motion", "linger": "5 min", "do": {"lamp": True}, "else": {"lamp": False}}
MOTION, LAMP = Path.parse("home.motion"), Path.parse("home.lamp")


def replay(rule: dict[str, Any], changes: list[PastChange]) -> Replay:
    made = Replay(list(plan({"hall": rule}).bindings.values()), at("00:00"))
    for change in sorted(changes, key=lambda change: change.time):
        made.feed(change)
    return made


def test_it_pairs_what_matches_and_treats_a_gap_as_a_stale_input():
    past = [("08:00", MOTION, True), ("08:00:02", LAMP, True), ("09:00", MOTION, None), ("11:00", LAMP, False)]
    lines = replay(HALL, [PastChange(at(clock), path, value) for clock, path, value in past]).finish(at("12:00"))
    assert [(line.time, line.value, line.rule, line.happened) for line in lines] == [
        (at("08:00"), True, "hall", True),
        (at("09:05"), False, "hall", False),
        (at("11:00"), False, None, True),
    ]
    assert changes_per_day(lines, timedelta(hours=12)) == {LAMP: (4, 4)}


def test_a_rule_that_watches_its_own_output_sees_the_record():
    rule = {"in": "home", "while": "lamp", "for": "1 h", "do": {"lamp": False}}
    lines = replay(rule, [PastChange(at("00:00"), LAMP, False), PastChange(at("08:00"), LAMP, True)]).finish(
        at("12:00")
    )
    assert [(line.time, line.value) for line in lines if line.rule] == [(at("09:00"), False)]


@pytest.mark.slow
@given(st.dictionaries(st.integers(1, 3000), st.booleans(), max_size=15))
def test_a_rule_agrees_with_the_record_of_its_own_work(motion: dict[int, bool]):
    past = [PastChange(at("00:00") + timedelta(seconds=s), MOTION, value) for s, value in sorted(motion.items())]
    home = House({"hall": HALL})
    for change in past:
        home.advance(change.time)
        home.tell(MOTION, change.value)
    home.until("02:00")
    lines = replay(HALL, past + [PastChange(one.time, LAMP, one.value) for one in home.done]).finish(at("02:00"))
    assert [(line.rule, line.happened) for line in lines] == [("hall", True)] * len(home.done)


@pytest.mark.integration
def test_the_command_replays_the_history_of_a_node(node: NodeProcess, kv_here: Callable[..., Any], tmp_path: FilePath):
    def kv(*words: str) -> Any:
        return kv_here(*words, "--node", node.address)

    node.start()
    kv("set", "@.history.home", '{"pattern": "home.#", "versions": 20}')
    for path, value in (("motion", "true"), ("lamp", "true"), ("motion", "false")):
        kv("set", f"home.{path}", value)
    file = tmp_path / "rules.yaml"
    file.write_text(
        "hall: {in: home, while: motion, do: {lamp: true}, else: {lamp: false}}\n"
        "bell: {in: home, when: bell, do: {gong: true}}\n"
    )
    shown = kv("rules", "test", str(file), "--since", "1d").out
    assert "home.lamp: would change 2.0 times a day, did change 1.0 times a day" in shown
    assert "not recorded: home.bell" in shown
    assert kv("rules", "test", "hall").code == 2
    kv("rules", "import", str(file))
    changes = kv("rules", "test", "hall", "--format", "json").json["changes"]
    assert [(one["value"], one["happened"]) for one in changes] == [(True, True), (False, False)]


@pytest.mark.anyio
async def test_the_editor_of_the_page_refuses_a_value_that_does_not_fit(node: NodeProcess):
    if not node.is_running:
        node.start()
    async with connect(node.address) as client:
        await client.set("@.about.home.frost", {"kind": "switch"})
        entry = {"while": "true", "do": {"home.frost": "ture"}}
        with pytest.raises(Failed, match=r"home\.frost: expected on or off"):
            await calls.replay(client, {"path": "agent.rules.house.frost", "entry": entry})


@pytest.mark.integration
def test_a_house_with_a_read_only_lamp_and_an_unrecorded_button(
    node: NodeProcess, kv_here: Callable[..., Any], tmp_path: FilePath
):
    if not node.is_running:
        node.start()
    with sync.connect(node.address) as kv:
        kv.set("@.history.den", {"pattern": "den.lamp", "versions": 20})
        kv.set("@.sources.den.lamp", Source("knx/house", Path.parse("agent.knx.house.lamp"), kind="light").value())
        kv.set("@.about.den.key", {"kind": "button"})
        for path, value in (("den.lamp", False), ("den.key", True), ("den.lamp", True)):
            kv.set(path, value, raw=True)
    (tmp_path / "house.yaml").write_text("zone: UTC\nrules:\n  den: {when: den.key, do: {den.lamp: true}}\n")
    (tmp_path / "later.yaml").write_text("# nothing yet\n")
    for target in (tmp_path, tmp_path / "house.yaml"):
        shown = kv_here("rules", "test", str(target), "--node", node.address).out
        assert "den.lamp: cannot be replayed, did change" in shown
        assert "not recorded: den.key" in shown
