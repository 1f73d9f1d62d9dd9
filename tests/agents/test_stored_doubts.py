"""The stored entries that keep a run from resuming, and let a setpoint be undone, keep their meaning."""

from __future__ import annotations

from kvagents.energy.ems.loads import Need
from kvagents.knx.setpoint_origins import Origin, read_origins
from kvnode.model.holds import Decision
from tests.unit.test_house_entries import values_in


def test_the_entries_are_read() -> None:
    valve, thermostat, dishwasher = values_in("cut-short.jsonl").values()
    assert Decision.from_record(valve) == Decision(found=False, lost="pi:7", unexplained=True)
    assert read_origins(Decision.from_record(thermostat).origins) == [Origin(21, "pi:8", 21, position=0, moved=-4)]
    need = Need.from_value(dishwasher, 0)
    assert (need.is_cut_short, need.value()) == (True, dishwasher)
