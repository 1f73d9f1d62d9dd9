"""Whole houses under test: real nodes and agents with simulated devices, in virtual time, with faults.

:func:`play` runs a scenario written as text, and :func:`run_house` gives a :class:`House` to a coroutine.
``python -m kvhouse.testing`` checks the laws on random houses. See docs/how-to/test-a-house.md and
docs/internals/laws.md.
"""

from . import mirror_steps as mirror_steps
from .devices import SimulatedDevice
from .house import House, run_house
from .node import HouseNode
from .programs import Program
from .scenario import ScenarioError, play
from .wiring import Channel

__all__ = [
    "Channel",
    "House",
    "HouseNode",
    "Program",
    "ScenarioError",
    "SimulatedDevice",
    "play",
    "run_house",
]
