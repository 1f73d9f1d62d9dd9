"""A host's record of the programs that its service last ran, in the format of 2.0.0."""

import json
from pathlib import Path

import msgspec
import pytest

from kvhouse.host.lineup import read_lineup
from kvnode.service.install import Places, ServiceError, refuse_on_house
from kvnode.service.unit import HOUSE_MARK

RECORD = Path(__file__).parents[1] / "fixtures/programs-1/cellar.programs.json"


def test_the_record_opens_whole():
    stored = json.loads(RECORD.read_bytes())
    opened = json.loads(msgspec.json.encode(read_lineup(RECORD)))
    for name, program in stored.pop("programs").items():
        assert program.items() <= opened["programs"][name].items()
    assert stored.items() <= opened.items()


def test_only_the_recorded_agents_belong_to_the_house(tmp_path: Path):
    (tmp_path / "kvhouse-cellar.service").write_text(HOUSE_MARK)
    places = Places(False, tmp_path, RECORD.parent, tmp_path)
    refuse_on_house(places, "edit its files", "kvagent-modbus-house.service")
    with pytest.raises(ServiceError, match="belong to a house"):
        refuse_on_house(places, "edit its files", "kvagent-gpio-house.service")
