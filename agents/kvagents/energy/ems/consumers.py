"""The names of cars and loads under their former module, for programs that import them from here."""

from kvagents.energy.ems.cars import (
    CHARGING_EFFICIENCY,
    DEADLINE_MARGIN,
    PHASES_EVERY_S,
    PHASES_PAUSE_S,
    STOP_AFTER_S,
    CarControl,
)
from kvagents.energy.ems.cars import ONE_PHASE_AFTER_S as PHASES_AFTER_S
from kvagents.energy.ems.circuits import Budget
from kvagents.energy.ems.loads import START_AFTER_S, LoadControl, Need
from kvagents.energy.ems.vehicle import CHARGING_W

__all__ = [
    "CHARGING_EFFICIENCY",
    "CHARGING_W",
    "DEADLINE_MARGIN",
    "PHASES_AFTER_S",
    "PHASES_EVERY_S",
    "PHASES_PAUSE_S",
    "START_AFTER_S",
    "STOP_AFTER_S",
    "Budget",
    "CarControl",
    "LoadControl",
    "Need",
]
