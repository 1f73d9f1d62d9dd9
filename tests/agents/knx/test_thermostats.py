"""Thermostats that are set through a shift, from the import to the bus, in virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest
from xknx.telegram import Telegram
from xknx.telegram.apci import GroupValueWrite

from kvagents.knx import simulated_thermostat
from kvagents.knx.datapoints import Datapoint
from kvagents.knx.ets_entries import as_before, changes, entries
from kvagents.knx.ets_group import Function, Linked
from kvagents.knx.ets_house import with_states
from tests.agents.knx.counterparts import Simulated
from tests.agents.knx.test_house import ROOT, SRC, imported, named
from tests.agents.knx.test_points import Wire, running, wire, write
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend", "wire"]
REPORT = "H|Bad|Aktueller Sollwert|9.001"
SHIFT = "H|Bad|Sollwertverschiebung|9.002"
STATUS = "H|Bad|Status Sollwertverschiebung|9.002"
TEMPERATURE = "H|Bad|Isttemperatur|9.001"


@pytest.mark.parametrize(
    "rows",
    [
        (REPORT, SHIFT, STATUS),
        ("H|Bad|Solltemperatur|9.001", "H|Bad|Sollwert Offset|9", "H|Bad|RM Sollwert Offset|9"),
        ("H|Bad|Aktueller Sollwert senden|9.001", "H|Bad|Manuelle Sollwertverschiebung|9.001", STATUS),
        ("H|Aktueller Sollwert|Bad|9.001", "H|Manuelle Verschiebung|Bad|9.002", "H|Status Verschiebung|Bad|9.002"),
        ("H|Den|Effective setpoint|9.001", "H|Den|Setpoint shift|9.002", "H|Den|Setpoint shift state|9.002"),
        (REPORT, SHIFT, STATUS, "H|Bad|Basissollwert|9.001"),
    ],
)
def test_the_import_joins_a_setpoint_and_its_shift(rows: tuple[str, ...]):
    entry = next(iter(imported(named(*rows)).values()))
    assert (entry["address"], entry["state_address"], entry["kind"]) == ("0/0/2", "0/0/1", "setpoint")
    assert entry["shift"] == {"state_address": "0/0/3", "dpt": "9.002"}


@pytest.mark.parametrize(
    "rows",
    [
        ("H|Flur|Aktueller Sollwert|9.001", SHIFT),
        ("H|Bad|Sollwert vorgeben|9.001", SHIFT),
        ("H|Bad|Sollwert|9.001", SHIFT, REPORT),
    ],
)
def test_any_other_shift_is_a_value_of_its_own(rows: tuple[str, ...]):
    house = imported(named(*rows))
    assert not any("shift" in entry for entry in house.values())
    assert "src" in house["h.bad.sollwertverschiebung"]


@pytest.mark.parametrize(
    ("rows", "dpt"),
    [
        ((REPORT, "H|Bad|Sollwertverschiebung|1.007"), "1.007"),
        ((REPORT, "H|Bad|Sollwertverschiebung|1.001", "H|Bad|Sollwertverschiebung Reset|1.001"), "1.007"),
        ((REPORT, "H|Bad|Sollwert +/-|1.007", STATUS), "1.007"),
        ((REPORT, SHIFT, "H|Bad|Sollwertverschiebung|1.007"), "9.002"),
        (("H|Den|Setpoint temperature|9.002", "H|Den|Setpoint shift|9.002"), "9.002"),
    ],
)
def test_the_import_finds_single_steps_and_a_report_in_kelvin(rows: tuple[str, ...], dpt: str):
    entry = next(iter(imported(named(*rows)).values()))
    assert (entry["address"], entry["state_address"], entry["dpt"]) == ("0/0/2", "0/0/1", "9.001")
    assert entry["shift"]["dpt"] == dpt


def test_a_comfort_setpoint_finds_its_report_by_name():
    house = imported(named("H|Bad|Sollwert Komfort|9.001", "H|Bad|Sollwert Nacht|9.001", REPORT))
    entry = house["h.bad.sollwert_komfort"]
    assert (entry["state_address"], entry["kind"]) == ("0/0/3", "setpoint")


@pytest.mark.parametrize(
    ("row", "reason"),
    [
        (REPORT, "only reports"),
        (SHIFT, "plain shift"),
        ("H|Bad|Basissollwert|9.001", "without a report"),
        ("Chauffage|Salon|Régime|20.102", "no setpoint was found"),
    ],
)
def test_a_thermostat_that_cannot_be_set_is_listed_with_its_reason(row: str, reason: str):
    assert reason in with_states(named(row))[0].guesses[-1]


def test_a_comfort_setpoint_with_a_report_belongs_to_its_thermostat():
    command, report, temperature = named("H|Bad|Sollwert Komfort|9.001", REPORT, TEMPERATURE)
    command = replace(command, objects=(Linked("1.1.1 A", "Sollwert", "2 Bytes", listens=True, sends=False),))
    report = replace(report, objects=(Linked("1.1.1 A", "Sollwert", "2 Bytes", listens=False, sends=True),))
    assert imported([command, report, temperature])["h.bad.climate"]["climate"]["setpoint"] == "0/0/1"


def test_the_objects_of_a_project_show_which_setpoint_only_reports():
    report, shift = named("H|EG|Soll|9.001", "H|EG|GA 7|6.010")
    sender = Linked("1.1.1 A", "Current setpoint", "2 Bytes", listens=False, sends=True)
    display = Linked("1.1.2 A", "Setpoint", "2 Bytes", listens=True, sends=False)
    function = Function("F-1", "Heating", "FT-9", "TempRoomSetpoint")
    report = replace(report, listens=True, objects=(sender, display), function=function)
    assert "src" not in imported([report])["h.eg.soll"]
    receiver = Linked("1.1.1 A", "Setpoint shift", "1 Byte", listens=True, sends=False)
    entry = imported([report, replace(shift, listens=True, objects=(receiver,))])["h.eg.soll"]
    assert entry["shift"] == {"state_address": "0/0/2", "dpt": "6.010"}


def test_importing_again_mends_a_thermostat_and_keeps_its_step():
    def import_again() -> dict[Any, Any]:
        groups = as_before(with_states(named(REPORT, SHIFT, STATUS, TEMPERATURE)), there)
        return changes(entries(groups, ROOT, SRC), there)

    there: dict[Any, Any] = {
        ROOT / "bath": {"climate": {"setpoint": "0/0/1", "temperature_state": "0/0/4"}, "src": "set.bath"},
        ROOT / "kelvin": {"address": "0/0/2", "dpt": "9.002"},
    }
    assert list(import_again()) == [ROOT / "bath"]
    there |= import_again()
    bath = there[ROOT / "bath"]
    assert (bath["climate"]["setpoint"], bath["climate"]["setpoint_state"]) == ("0/0/2", "0/0/1")
    bath["shift"]["step"] = 0.5
    assert import_again() == {}


def test_an_unsupported_type_is_not_called_missing(tmp_path: FilePath, kv):
    file = tmp_path / "addresses.csv"
    file.write_text("Light switch;1/0/1;DPST-999-1\nMode;1/0/2;DPST-20-1000\n")
    said = kv("knx", "import", str(file), "house").err
    assert "1/0/1 Light switch: the type 999.001 is not supported" in said
    assert "2 addresses have a type that is not supported" in said
    assert "no data point type" not in said


def test_the_simulated_gateway_serves_its_thermostat(kv_here):
    with Simulated() as gateway:
        gateway.house.thermostat = simulated_thermostat.Thermostat()
        kv_here("knx", "write", "3/0/3", "3", "--dpt", "6.010", "--host", gateway.address)
        assert "22.5" in kv_here("knx", "read", "3/0/2", "--dpt", "9.001", "--host", gateway.address).out


class Thermostat:
    """It reports its shift at once, if it has a status for that, and a changed setpoint after `delay_s`."""

    def __init__(self, wire: Wire, dpt: str, delay_s: float) -> None:
        self.base = 21.0
        self.shifts = [1.0]
        self._wire = wire
        self._dpt = dpt
        self._delay_s = delay_s

    async def report(self) -> None:
        await self._wire.say("0/0/3", write("9.002", self.shifts[-1]))
        await anyio.sleep(self._delay_s)
        await self._wire.say("0/0/1", write("9.001", self.base + self.shifts[-1]))

    @asynccontextmanager
    async def on_the_bus(self) -> AsyncIterator[None]:
        async def receive(telegram: Telegram) -> None:
            if not isinstance(telegram.payload, GroupValueWrite):
                return
            assert str(telegram.destination_address) == "0/0/2"
            shift = Datapoint(self._dpt).decode(telegram.payload.value) / (10 if self._dpt == "6.010" else 1)
            if shift != self.shifts[-1]:
                self.shifts.append(shift)
                tasks.start_soon(self.report)

        async with anyio.create_task_group() as tasks:
            self._wire.send_telegram = receive
            await self.report()
            yield


@pytest.mark.anyio
@pytest.mark.parametrize("dpt", ["9.002", "6.010"])
@pytest.mark.parametrize(("has_status", "delay_s"), [(True, 0), (True, 1.5), (True, 8), (False, 0), (False, 1.5)])
async def test_an_imported_thermostat_gets_the_temperature(wire: Wire, dpt: str, has_status: bool, delay_s: float):
    rows = REPORT, SHIFT.replace("9.002", dpt), STATUS if has_status else "H|Bad|Spare|", TEMPERATURE
    entry = imported(named(*rows))["h.bad.climate"] | {"dest": "v", "src": "set"}
    kv = VirtualNode({"agent.knx.t": {"routing": True}, "agent.knx.t.x": entry})
    thermostat = Thermostat(wire, dpt, delay_s)
    async with running(kv), thermostat.on_the_bus():
        for wanted in (23, 23.5):
            kv.put("set.setpoint", wanted)
            await anyio.sleep(0.5)
        await anyio.sleep(60)
        assert (kv.at("v.setpoint"), max(thermostat.shifts)) == (23.5, 2.5)
        thermostat.base = 17  # night mode
        await thermostat.report()
        kv.put("set.setpoint", 16)
        await anyio.sleep(60)
        assert (kv.at("v.setpoint"), kv.errors()) == (16, [])
