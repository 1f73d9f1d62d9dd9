"""The entries of the two guides, and the whole chain over a real D-Bus."""

import json
import re
from pathlib import Path as FilePath

import pytest
from ruamel.yaml import YAML

from kvagents.dbus.access import Address
from kvagents.dbus.agent import Dbus
from kvagents.dbus.bus import connect
from kvagents.dbus.simulated import SETPOINT, Driver, private_daemon, simulated_gx
from kvagents.energy.ems.agent import Ems
from kvnode.testing.processes import free_port
from tests.support.live_agent import live_agent


def house_of(guide):
    """The house file, after all the changes that the guide makes to it."""
    page = (FilePath(__file__).parents[4] / f"docs/how-to/energy-{guide}.md").read_text()
    house = {}
    for block in re.findall(r"(?s)```yaml\n(.*?)```", page):
        for section, entries in YAML(typ="safe").load(block).items():
            house.setdefault(section, {}).update(entries)
    return house


def entries_of(guide, kind):
    agents = house_of(guide)["agents"].items()
    return {".".join(key.split(".")[2:]): value for key, value in agents if key.partition(".")[0] == kind}


@pytest.mark.parametrize("guide", ["modbus", "victron"])
def test_the_house_passes_the_check(guide, tmp_path, kv_here):
    (tmp_path / "house.yaml").write_text(json.dumps(house_of(guide)))
    result = kv_here("plan", str(tmp_path), "--node", f"unix:{tmp_path}/none.sock")
    assert "has no mistakes" in result.err


@pytest.mark.proof
@pytest.mark.anyio
@pytest.mark.needs("dbus-daemon")
@pytest.mark.parametrize("anyio_backend", ["asyncio"])
async def test_a_victron_inverter_is_driven_within_its_bms_limit_and_released(node):
    bus = f"tcp:host=127.0.0.1,port={free_port()}"
    cerbo = entries_of("victron", "dbus") | {"": {"bus": bus}}
    cerbo["seen"] = {"item": f"vebus/276{SETPOINT}", "dest": "seen"}
    with private_daemon(bus):
        async with simulated_gx(bus) as gx, connect(Address.parse(bus)) as meter:
            await Driver(meter, {"/DeviceInstance": 30, "/Ac/Power": 700.0}).register("com.victronenergy.grid.a")
            gx["battery"].update({"/Dc/0/Power": 0, "/Info/MaxChargeCurrent": 40, "/Info/MaxDischargeCurrent": 90})
            gx["solarcharger"].update({"/Yield/Power": 500})
            async with live_agent(Dbus(), node, cerbo) as live:
                await live.kv.set("home.energy.mode", "charge")
                async with live_agent(Ems(), node, entries_of("victron", "ems")) as ems:
                    await live.until("seen", 40 * 50 - 500)
                    await ems.until(f"@.status.agent.{ems.place}", lambda status: status["errors"] == 0)
                await live.until("seen", 0)
