"""The stored form of a counter, which clients and nodes share. Pure.

A counter is the sum of the numbers at its path and directly below it, its *shares*::

    PATH.NODE~SESSION   the additions made through one run of a node
    PATH.NODE           those of the node's earlier runs, and those of clients of release 0.6

A node's name is not a single writer: after a crash or a restore, its peers may hold a newer share than it does. A run
is one, so its share never conflicts. :mod:`kvnode.node.upkeep.counters` keeps the number of shares small, and
:mod:`kvnode.node.clients.totals` shows them to clients as one entry.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable
from decimal import Decimal
from typing import Any, Final

from kvnode.core.path import Path

_RUN: Final = re.compile(r"(.+)~[0-9a-f]{16}")


def run_name(node: str, session: int) -> str:
    """Name a run of a node, and so its share."""
    return f"{node}~{session:016x}"


def node_of_run(element: str | int) -> str | None:
    """Return the node in the name of a run's share, or None for any other path element."""
    match = _RUN.fullmatch(element) if isinstance(element, str) else None
    return None if match is None else match[1]


def counter_of_run_share(path: tuple[str | int, ...]) -> Path | None:
    """Return the counter's path if `path` names the share of a run. The system tree has no counters."""
    name = path[-1] if len(path) > 1 else 0
    if isinstance(name, int) or "~" not in name:  # every write passes here
        return None
    if path[0] == "@" or node_of_run(name) is None:
        return None
    return tuple.__new__(Path, path[:-1])


def is_number(value: Any) -> bool:
    """Return True for a value that can be a share."""
    return type(value) in (int, float)


def is_finite(number: float) -> bool:
    """Return False for infinity and NaN. An integer may be too large for :func:`math.isfinite`."""
    return isinstance(number, int) or math.isfinite(number)


def share_among(concurrent: Iterable[float]) -> float:
    """Choose among the concurrent values of one share: the one farthest from zero has counted longest."""
    return max(concurrent, key=lambda number: (abs(number), number))


def decimal_sum(one: float, other: float) -> float:
    """Add in decimal, so that 0.1 + 0.2 is 0.3. Integers stay integers."""
    if isinstance(one, int) and isinstance(other, int):
        return one + other
    return float(Decimal(str(one)) + Decimal(str(other)))
