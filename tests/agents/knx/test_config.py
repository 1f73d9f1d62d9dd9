"""What entries of the KNX agent mean."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.framework.planning.config import Config
from kvagents.framework.running.rights import grants_of, rights_from
from kvagents.framework.running.survey import survey
from kvagents.knx.agent import Knx
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import address_text
from kvnode.core.path import Path

ROOT = Path(("agent", "knx", "house"))
BUS = {"host": "gateway.lan", "dest": "home"}


def planned(**entries: Any) -> tuple[dict[str, KnxPoint], list[str]]:
    found = Knx().plan(Config(ROOT, {ROOT / Path.parse(name.replace("__", ".")): e for name, e in entries.items()}))
    return {str(Path(path[3:])): spec for path, spec in found.bindings.items()}, [str(p) for p in found.problems]


def house(**entries: Any) -> tuple[dict[str, KnxPoint], list[str]]:
    plan = Knx().plan(Config(ROOT, {ROOT: BUS, **{ROOT / name: entry for name, entry in entries.items()}}))
    return {str(Path(path[3:])): spec for path, spec in plan.bindings.items()}, [str(p) for p in plan.problems]


def test_a_type_gives_the_kind_and_a_kind_the_type() -> None:
    points, problems = house(
        a={"address": "1/2/3", "dpt": "9.001"}, b={"address": "1/2/4", "kind": "humidity"}, c={"address": "1/2/5"}
    )
    assert points["a"].input is not None
    assert points["a"].input.kind == "temperature"
    assert str(points["a"].input.dest) == "home.a"
    assert points["b"].datapoint.number == "9.007"
    assert "give a dpt" in problems[0]


def test_a_light_is_several_addresses() -> None:
    light = {"switch": "1/0/1", "switch_state": "1/1/1", "brightness": "1/2/1"}
    points, problems = house(kitchen={"light": light, "src": "set.kitchen"})
    assert problems == []
    switch = points["kitchen.switch"]
    assert (address_text(switch.address), address_text(switch.state_address)) == ("1/0/1", "1/1/1")
    assert switch.output is not None
    assert str(switch.output.src) == "set.kitchen.switch"
    assert points["kitchen.brightness"].input is not None
    assert points["kitchen.brightness"].input.kind == "brightness"


@pytest.mark.parametrize(
    ("entry", "complaint"),
    [
        ({"address": "1/2/3/4", "dpt": "9.001"}, "expected a group address such as 1/2/3"),
        ({"address": "1/2/3", "dpt": "9.999"}, "9.999 is not known"),
        ({"address": "1/2/3", "dpt": "9.001", "routing": True, "host": "x"}, "give one of them"),
        ({"light": {"swich": "1/0/1"}}, "a map of addresses"),
        ({"adress": "1/2/3"}, "unknown key"),
    ],
)
def test_what_is_wrong_is_told_where_it_stands(entry: Any, complaint: str) -> None:
    points, problems = house(good={"address": "1/2/9", "dpt": "9.001"}, bad=entry)
    assert list(points) == ["good"]
    assert [complaint in problem and "house.bad" in problem for problem in problems] == [True]


def test_the_agent_is_granted_the_path_of_its_log():
    found = survey({ROOT: {**BUS, "log": "log.knx"}})
    rules = grants_of(found, [ROOT], found.uses)["knx-house"]
    assert rights_from(rules).may(("log", "knx", "4/0/1"), "write")
