"""A plan does without the modules and libraries that only run bindings."""

from __future__ import annotations

import subprocess
import sys

import pytest
from xknx.exceptions import CouldNotParseAddress
from xknx.telegram.address import GroupAddress

from kvagents.framework.running import registry
from kvagents.knx.datapoints import Datapoint, address_number, usual_types
from kvagents.knx.payloads import transcoder_of

PROGRAM = """
import ast, inspect, sys
from kvagents.framework.running import registry
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.planning.checks import check

check(compile_house(merge({"house.yaml": '''
agents: {knx: {host: gateway.lan}, modbus.house.meter: {host: meter.lan}}
values:
  home.lamp: {kind: light, set: true, knx: {address: 1/0/1}}
  home.temp: {knx: {address: 1/0/2, dpt: "9.001"}}
  home.power: {kind: power, modbus.house.meter: {register: 1}}
rules: {light: {while: home.power > 5, do: {home.lamp: true}}}
'''})))
unneeded = {"xknx", "pymodbus", "kvagents.rules.engine.engine", "kvagents.framework.driving.machine"}
print(*sorted(sys.modules.keys() & unneeded))

for name in ("knx", "modbus", "rules", "series"):
    source = ast.parse(inspect.getsource(inspect.getmodule(registry.load(name))))
    named = {node.module for node in ast.walk(source) if isinstance(node, ast.ImportFrom)}
    print(*sorted(named - sys.modules.keys()))
"""


@pytest.mark.slow
def test_a_plan_imports_no_bus_and_a_running_agent_all_but_its_rare_parts() -> None:
    lines = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True).stdout
    assert lines.splitlines() == ["", "kvagents.knx.clock", "", "", "kvagents.framework.toolbox.http_client"]


def test_a_kind_without_its_library_does_not_load_for_a_plan(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "xknx", None)
    with pytest.raises(registry.RegistryError, match="No module named 'xknx'; install it with"):
        registry.load("knx", to_plan=True)


def test_xknx_knows_the_types_that_are_accepted_without_it() -> None:
    for number in usual_types():
        assert Datapoint(number).is_binary or transcoder_of(number).dpt_number_str() == number


def test_an_address_means_the_same_as_to_xknx() -> None:
    for main in ("0", "07", "19", "31", "32"):
        for middle in ("0", "7", "8"):
            for sub in (*map(str, range(260)), "007", "1\n"):
                text = f"{main}/{middle}/{sub}"
                try:
                    expected = GroupAddress(text).raw
                except CouldNotParseAddress:
                    with pytest.raises(ValueError, match="expected a group address"):
                        address_number(text)
                else:
                    assert address_number(text) == expected
