"""Planted bugs, which show that the simulator catches real ones.

A mutant is a realistic bug that replaces one or more functions of the core, the node or the client. Each must break a
law in the simulation that CI runs; otherwise the simulation is blind to that kind of bug. This is mutation testing
(DeMillo, Lipton and Sayward, 1978), with selected bugs instead of random ones.
"""

from .catalogue import MUTANTS
from .hunting import HuntResult, Mutant, catch
from .planting import NotPlanted, Patch, planted

__all__ = ["MUTANTS", "HuntResult", "Mutant", "NotPlanted", "Patch", "catch", "planted"]
