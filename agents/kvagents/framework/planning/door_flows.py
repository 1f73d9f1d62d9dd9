"""The points that the agent of a relay provides for its door. Pure."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from kvagents.framework.planning.attributes import DEFAULT_FILTER, Details, Input, Output, src_below
from kvagents.framework.planning.convert import IDENTITY
from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S, OutputRules
from kvnode.core.path import Path
from kvnode.model.device_model.doors import DOOR, MOVEMENT, POSITION
from kvnode.model.device_model.model import DoorWiring


class DoorFlows(NamedTuple):
    """The two readings of a door, and the output that takes its commands."""

    position: Input
    movement: Input
    output: Output


def door_entry(relay_entry: Path) -> Path:
    """Return the path of a door's errors. It is below its relay's entry, so the door is lost with the relay."""
    return relay_entry / (DOOR,)


def door_flows(wiring: DoorWiring, relay_entry: Path, command_age_s: float = DEFAULT_COMMAND_AGE_S) -> DoorFlows:
    """Return the flows of a door whose relay is configured at `relay_entry`."""
    entry = door_entry(relay_entry)
    path = wiring.door / (POSITION,)
    details = Details(relay=wiring.relay)
    movement = Input(entry, wiring.door / (MOVEMENT,), IDENTITY, DEFAULT_FILTER, None, "text", details=details)
    position = replace(movement, dest=path, kind="cover", unit="%", set=src_below(path))
    return DoorFlows(position, movement, Output(entry, src_below(path), None, IDENTITY, OutputRules(command_age_s)))
