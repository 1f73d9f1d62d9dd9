"""Extrapolates measurements of real replicas to a thousand nodes, with the error of each fit.

The functions that are fitted are the model's: how often a word crosses a link (`model.spread`). The error is how far a
fit without the largest measured size misses that size.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import Any, Final

from .model import Basis, Spread, fit, spread
from .shapes import SHAPES

SIZES: Final = (3, 5, 10, 20, 30, 50, 100, 200, 300, 500, 1_000)
FITTED: Final = ("update_bytes", "rest_bytes_per_node_s")
SHAPES_FITTED: Final = ("full mesh", "partial view", "tree of relays")

Row = Mapping[str, Any]


@cache
def _spread(shape: str, nodes: int) -> Spread:
    return spread(SHAPES[shape], nodes)


def basis(shape: str) -> Basis:
    """The two functions of the number of nodes that make up each quantity.

    An update: its value crosses links until all have it, then so does the acknowledgement of each node. At rest: each
    node's sign of life reaches all, and so does its full report, which grows with the nodes.
    """

    def crossings(n: int) -> float:
        return _spread(shape, n).crossings

    return crossings, lambda n: n * crossings(n)


def _power(exponent: float) -> Callable[[int], float]:
    return lambda n: n**exponent


FILTERED_BASES: Final[Mapping[str, Basis]] = {
    "update_bytes": (_power(0.5), _power(1)),
    "rest_bytes_per_node_s": (_power(0), _power(0.5)),
}
"""With sqrt(n) relays: an update reaches each, and each acknowledges to all others. So does every sign of life."""


def expect(nodes: Sequence[Row], filtered: Sequence[Row]) -> list[dict[str, object]]:
    """One row for each shape and quantity: coefficients, the error of the fit, and what it gives for :data:`SIZES`."""
    rows: list[dict[str, object]] = []
    for shape in SHAPES_FITTED:
        of_shape = [row for row in nodes if row["shape"] == shape and row["nodes"] >= 5]
        rows += (_expected(shape, what, basis(shape), of_shape) for what in FITTED)
    rows += (_expected("partial replicas", what, functions, filtered) for what, functions in FILTERED_BASES.items())
    return rows


def _expected(shape: str, what: str, functions: Basis, rows: Iterable[Row]) -> dict[str, object]:
    points = sorted((int(row["nodes"]), float(row[what])) for row in rows)
    got = fit(functions, points)
    return {
        "shape": shape,
        "what": what,
        "a": float(f"{got.a:.4g}"),
        "b": float(f"{got.b:.4g}"),
        "measured_up_to": points[-1][0],
        "error": round(got.error, 3),
        "expected": {str(n): float(f"{got.at(n):.4g}") for n in SIZES},
    }
