"""A limit on work, counted in steps so that fast and slow machines reach the same verdict."""

from __future__ import annotations


class OverBudget(Exception):
    """The work needs more steps than it was given."""


class Budget:
    """A step counter. `left` is the number of remaining steps."""

    __slots__ = ("left",)

    def __init__(self, steps: int) -> None:
        self.left = steps

    def spend(self, steps: int = 1) -> None:
        """Pay for work before doing it. Raises OverBudget."""
        self.left -= steps
        if self.left < 0:
            raise OverBudget
