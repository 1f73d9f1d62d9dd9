"""``kv modbus``: explore, read and write Modbus devices."""

from __future__ import annotations

from typing import Final

from kvagents.framework.cli.console import AgentGroup
from kvagents.modbus.commands.descriptions import bind, devices
from kvagents.modbus.commands.importing import import_
from kvagents.modbus.commands.looking import identify, scan
from kvagents.modbus.commands.values import dump, read, write

modbus: Final = AgentGroup(
    "modbus",
    help="Read, write and explore Modbus devices, and bind them to paths.",
    examples=(
        "kv modbus scan /dev/ttyUSB0 --baud 9600",
        "kv modbus read meter.lan --device eastron-sdm630",
        "kv modbus bind house meter meter.lan --device eastron-sdm630 --dest home.meter",
    ),
    commands=[scan, identify, devices, read, write, dump, import_, bind],
)
