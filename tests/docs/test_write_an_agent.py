"""The how-to about agents shows the example as it is."""

from __future__ import annotations

import json
import re
from pathlib import Path

from kvagents.framework.planning.expression import FUNCTIONS, MAX_CHARS, MAX_NODES
from kvnode.core.path import Path as TreePath
from kvnode.model.device_model import find_devices
from kvnode.model.points import Points

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "how-to" / "write-an-agent.md").read_text()
EXAMPLE = ROOT / "docs" / "examples" / "kvnode-agent-dimmer"


def blocks(language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)


def lines(text: str) -> set[str]:
    return {line.strip() for line in text.splitlines() if line.strip()}


def test_its_code_is_that_of_the_example() -> None:
    one_file, *code, contract = blocks("python")  # tests/house/test_polled.py runs the first
    assert EXAMPLE.with_name("valves.py").read_text().endswith(one_file)
    sources = [file.read_text() for file in (EXAMPLE / "kvagent_dimmer").glob("*.py")]
    known = lines("\n".join(sources))
    assert {line for block in code for line in lines(block)} <= known
    assert lines(*blocks("toml")) <= lines((EXAMPLE / "pyproject.toml").read_text())
    assert "CONTRACT" in contract
    schema = json.loads((EXAMPLE / "kvagent_dimmer" / "config.schema.json").read_text())["properties"]
    for key, value in json.loads("{" + blocks("json")[0] + "}").items():
        assert schema[key] == value


def test_it_states_the_limits_of_expressions() -> None:
    (listed,) = re.findall(r"the\s+functions\s+`([^`]*)`", PAGE)
    assert set(listed.split()) == set(FUNCTIONS)
    assert f"at most {MAX_CHARS} characters and {MAX_NODES} parts" in " ".join(PAGE.split())


def test_devices_are_found_as_it_says() -> None:
    assert "`find_devices(points)`" in PAGE
    lamp = TreePath.parse("home.lamp")
    points = Points()
    points.take(TreePath.parse("@.about.home.lamp"), {"kind": "light", "name": "Lamp", "area": "Hall"})
    points.take(TreePath.parse("@.about.home.lamp.brightness"), {"kind": "brightness"})
    devices = find_devices(points)
    device = devices[lamp]
    assert (device.name, device.room, device.type.name, device.main.path) == ("Lamp", "Hall", "light", lamp)
    assert devices.owner(device.part("brightness").path) is device
    assert devices.in_room("Hall") == [device]
