"""Divides the combinations of a costly test's parameters between the gate and the proofs."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import product
from typing import Any

import pytest


def combinations(**axes: Iterable[Any]) -> pytest.MarkDecorator:
    """Parametrize a test with all combinations. The gate tries each value at least once, and the rest are proofs."""
    values = [list(axis) for axis in axes.values()]
    in_gate = [tuple(axis[row % len(axis)] for axis in values) for row in range(max(map(len, values)))]
    cases = [pytest.param(*case, marks=() if case in in_gate else pytest.mark.proof) for case in product(*values)]
    return pytest.mark.parametrize(list(axes), cases)
