"""Pages, payloads, house files and attributes keep the zeros of ``0042``, unless they want a number."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.framework import Config, checker_for
from kvagents.framework.planning.attributes import read_rules
from kvagents.framework.planning.convert import read_converter
from kvagents.framework.planning.spellings import spelled_like
from kvagents.framework.toolbox.checks import one_of
from kvagents.knx.datapoints import Datapoint
from kvagents.mqtt.fields import value_in
from kvagents.mqtt.tree.payloads import typed_value
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_value
from kvnode.data.text.yaml_text import native_documents
from kvnode.model.kinds import kind
from kvnode.model.literals import Domain
from kvnode.model.typed_input import Field, Type, meaning

HOUSE = """\
agents:
  modbus: {host: pump.lan, unit_id: 03}
  job.house.dial: {program: dial, args: [0049]}
values:
  home.flow: {modbus: {register: 0042, bit: 07}}
  home.relay: {gpio: {line: 07}}
  home.level: {min: 00, max: 090, initial: 050}
  home.pin: {initial: 0042}
entries:
  site.postcode: 01067
"""


@pytest.mark.parametrize(
    ("text", "value"),
    [
        *((text, text) for text in ("0042", "0089", "00", "-007", "+0049", "07:30")),
        *(("0", 0), ("0.5", 0.5), ("-0.5", -0.5), ("0x2A", 42), ("100", 100)),
    ],
)
def test_all_readers_agree(text: str, value: Any):
    assert parse_value(text) == value
    assert next(native_documents(text)) == value
    assert typed_value(text.encode(), None) == value
    assert meaning(text, Field()) == value


def test_a_house_file_has_numbers_only_where_they_are_wanted():
    entries = {str(path): entry for path, entry in compile_house(merge({"house.yaml": HOUSE})).entries.items()}
    assert entries["agent.modbus.house"]["unit_id"] == 3
    assert entries["agent.modbus.house.home-flow"] == {"register": 42, "bit": 7, "dest": "home.flow"}
    assert entries["agent.gpio.house.home-relay"]["line"] == 7
    assert entries["@.about.home.level"] == {"min": 0, "max": 90, "initial": 50}
    assert entries["@.about.home.pin"] == {"initial": "0042"}
    assert entries["agent.job.house.dial"]["args"] == ["0049"]
    assert entries["site.postcode"] == "01067"


def test_an_agent_reads_numbers_in_an_entry_that_kv_edit_has_written():
    root = Path.parse("agent.modbus.house")
    entry = {"register": "0042", "stop_bits": "02", "table": [["00", 0], ["010", 100]], "name": "007"}
    read = checker_for("agent-modbus").in_seconds(Config(root, {root: entry})).own(root)
    assert read == {"register": 42, "stop_bits": 2, "table": [[0, 0], [10, 100]], "name": "007"}


def test_a_field_or_a_topic_of_numbers_takes_the_number():
    assert typed_value(b"050", "number") == 50
    assert meaning("050", Field(type=Type.NUMBER)) == 50
    assert meaning("068", Field(Domain(kind("temperature"), "°C"), shown_unit="°F")) == 20


def test_a_reading_over_mqtt_is_a_number_unless_its_kind_is_text():
    assert [value_in(payload, (), None) for payload in ("08", "10")] == [8, 10]
    assert value_in("0042", (), "text") == "0042"


def test_switches_and_choices_take_the_number():
    assert Domain(kind("switch")).fit("01") is True
    assert Domain(options=("1", "2")).fit("02") == 2
    assert Domain(options=("01", "02")).fit(parse_value("02")) == "02"
    assert one_of(("01", "02"))(2) == "02"


@pytest.mark.parametrize(
    ("attributes", "takes_text", "sent"),
    [({}, True, "050"), ({}, False, 50), ({"scale": 10}, True, 5), ({"table": {"1": 50}}, True, 1)],
)
def test_a_device_without_a_kind_gets_text_only_if_it_takes_text(attributes: Any, takes_text: bool, sent: Any):
    assert read_converter(attributes, both_ways=True, takes_text=takes_text).to_device("050") == sent


def test_a_device_of_numbers_takes_the_number():
    assert read_rules({"fail_safe": "00"}, takes_text=False).fail_safe == 0
    assert spelled_like("050", 50) == 50
    assert Datapoint("1.001").encode("01") == Datapoint("1.001").encode(True)
    assert Datapoint("16.000").decode(Datapoint("16.000").encode("0042")) == "0042"
