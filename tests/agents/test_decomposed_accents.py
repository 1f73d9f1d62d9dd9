"""Text with decomposed accents, as macOS saves it, gives the same names as composed text."""

from __future__ import annotations

import unicodedata
from collections.abc import Callable
from pathlib import Path as FilePath

import pytest

from kvagents.framework.toolbox.adoption import element_of, without_device
from kvagents.framework.toolbox.text import slug, underscored
from kvagents.inv import fields
from kvagents.rules.home_assistant.definitions import object_id
from kvnode.model.device_model.types import words_of
from tests.agents.knx.test_project import HOUSE, project
from tests.cli.fake import FakeClient, reading
from tests.support.commands import Result

Kv = Callable[..., Result]
HOME_ASSISTANT = """\
modbus:
  - {name: hub, type: tcp, host: pump.lan, port: 502, sensors: [{name: Wärme Küche, address: 1}]}
"""
MOAT = "regs:\n  Wärme Küche: {register: 1, reg_type: h, type: uint, len: 1}\n"
ETS_EXPORT = """\
<GroupAddress-Export><GroupRange Name="Küche">
  <GroupAddress Name="Tür" Address="1/0/1" DPTs="DPST-1-1" />
  <GroupAddress Name="Tür Rückmeldung" Address="1/0/2" DPTs="DPST-1-1" />
</GroupRange></GroupAddress-Export>
"""


def decomposed(text: str) -> str:
    return unicodedata.normalize("NFD", text)


@pytest.mark.parametrize(
    ("make_name", "name"),
    [
        (element_of, "café_küche"),
        (underscored, "Café_Küche"),
        (slug, "café_küche"),
        (fields.slug, "cafe-kuche"),
        (object_id, "cafe_kuche"),
        (words_of, "café küche"),
        (lambda text: without_device(text, "Café"), "Küche"),
        (lambda text: without_device("Café Küche Licht", text), "Licht"),
    ],
)
def test_both_spellings_give_one_name(make_name: Callable[[str], str], name: str):
    assert make_name("Café Küche") == name
    assert make_name(decomposed("Café Küche")) == name


def test_a_long_name_is_cut_at_the_same_letter():
    assert element_of(decomposed("ü" * 100)) == "ü" * 80


@pytest.mark.parametrize("text", [HOME_ASSISTANT, MOAT], ids=["home assistant", "moat"])
def test_modbus_import(kv: Kv, tmp_path: FilePath, text: str):
    file = tmp_path / "pump.yaml"
    file.write_text(decomposed(text))
    assert "  wärme_küche: {" in kv("modbus", "import", str(file)).out


def test_knx_import_of_an_export(kv: Kv, tmp_path: FilePath):
    file = tmp_path / "house.xml"
    file.write_text(decomposed(ETS_EXPORT))
    (row,) = kv("knx", "import", str(file), "house", "--dry-run", "--format", "json").json
    assert row["path"] == "agent.knx.house.küche.tür"
    assert row["value"]["state_address"] == "1/0/2"


def test_knx_import_of_a_project(kv: Kv, tmp_path: FilePath):
    file = project(tmp_path / "house.knxproj", HOUSE.replace("Attic", decomposed("Küche")))
    assert "agent.knx.house.lights.küche.lamp" in kv("knx", "import", str(file), "house", "--dry-run").out


def test_an_address_that_was_imported_earlier_keeps_its_path(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    entry = {"address": "1/0/1", "dpt": "1.001", "state_address": "1/0/2"}
    fake.put(reading("agent.knx.house.ku:u0308che.tu:u0308r", entry))
    file = tmp_path / "house.xml"
    file.write_text(decomposed(ETS_EXPORT))
    assert kv("knx", "import", str(file), "house", "--format", "json").json == []
