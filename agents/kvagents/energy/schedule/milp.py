"""A mixed-integer linear program, built from blocks of columns and rows, and solved by HiGHS."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from typing import Any, Final, NamedTuple

import highspy
import numpy as np
from numpy.typing import NDArray

from kvagents.framework import Failed

Array = NDArray[Any]
Numbers = Array | float
Term = tuple[Array, Numbers]
"""A column for each row of a block, and its coefficient there."""

TOLERANCE: Final = 1e-4
RELATIVE_GAP: Final = 0.01
OVERTIME: Final = 10
"""A search that finds no solution is repeated with its time limit multiplied by this factor."""
OPTIONS: Final = {
    "output_flag": False,
    "threads": 1,
    "mip_rel_gap": RELATIVE_GAP,
    "mip_allow_restart": False,
    # Keeping few cuts and skipping one heuristic leaves time for the heuristics that find good plans.
    "mip_pool_soft_limit": 1,
    "mip_lp_age_limit": 2,
    "mip_heuristic_run_root_reduced_cost": False,
}


def earlier(columns: Array, coefficient: Numbers, by: int = 1) -> Term:
    """The term for the columns `by` rows earlier; absent in the first rows."""
    places = np.arange(len(columns)) - by
    return columns[np.maximum(places, 0)], coefficient * (places >= 0)


def _block(size: int, *values: Numbers) -> Array:
    block = np.empty((len(values), size))
    for index, value in enumerate(values):
        block[index] = value
    return block


class Model:
    """The program: minimise cost, with columns and rows between their bounds."""

    def __init__(self) -> None:
        self.column_blocks: Final[list[Array]] = []
        self.row_blocks: Final[list[Array]] = []
        self.entry_blocks: Final[list[Array]] = []
        self.binaries: Final[dict[Hashable, int]] = {}
        self.gap = 0.0
        """The absolute MIP gap. The relative gap is never reached when costs and earnings cancel out."""
        self._width = self._height = 0

    def columns(self, size: int, low: Numbers = 0.0, high: Numbers = np.inf, cost: Numbers = 0.0) -> Array:
        """Add variables; returns their numbers."""
        self.column_blocks.append(_block(size, cost, low, high))
        self._width += size
        return np.arange(self._width - size, self._width)

    def make_binary(self, columns: Array, keys: Iterable[Hashable]) -> None:
        """Make variables integer. Their keys identify them in the next, shifted program."""
        self.binaries.update(zip(keys, columns.tolist(), strict=True))

    def rows(self, terms: Sequence[Term], low: Numbers = -np.inf, high: Numbers = np.inf) -> Array:
        """Add a constraint for each element of the terms; returns their numbers."""
        size = len(terms[0][0])
        rows = np.arange(self._height, self._height + size)
        self.row_blocks.append(_block(size, low, high))
        self._height += size
        for term in terms:
            self.add(rows, term)
        return rows

    def add(self, rows: Array, term: Term) -> None:
        """Add a term to existing rows. A single row takes all of its columns."""
        self.entry_blocks.append(_block(len(term[0]), rows, *term))


class Result(NamedTuple):
    """The value of each column, the dual of each row, and the objective."""

    values: Array
    duals: Array
    objective: float


class Solver:
    """Solves a series of similar programs, starting each from the solution of the one before."""

    def __init__(self, time_limit_s: float = 2.0) -> None:
        self._time_limit_s: Final = time_limit_s
        self._binaries: dict[Hashable, float] = {}
        self._bases: dict[tuple[int, int], Any] = {}
        self._highs: Final[Any] = highspy.Highs()  # type: ignore[no-untyped-call]  # its stub lacks this
        for option in OPTIONS.items():
            self._highs.setOptionValue(*option)

    def solve(self, model: Model) -> Result:
        """Solve the model and verify the result against every row and bound. Raises :class:`Failed`."""
        highs = self._highs
        (cost, low, high), (row_low, row_high) = np.hstack(model.column_blocks), np.hstack(model.row_blocks)
        entries = np.hstack(model.entry_blocks)
        entries = entries[:, entries[2] != 0]
        entries = entries[:, np.argsort(entries[1], kind="stable")]
        rows, columns, factors = entries[0].astype(np.int32), entries[1].astype(np.int32), entries[2].copy()
        starts = np.searchsorted(columns, np.arange(len(cost))).astype(np.int32)
        shape = (len(cost), len(row_low))
        is_integer = np.zeros(len(cost), np.int32)
        head = (*shape, len(rows), int(highspy.MatrixFormat.kColwise), int(highspy.ObjSense.kMinimize), 0.0)

        def load() -> None:
            status = highs.passModel(*head, cost, low, high, row_low, row_high, starts, rows, factors, is_integer)
            if status == highspy.HighsStatus.kError or not np.isfinite(cost).all():
                raise Failed("no_plan", "the solver rejects the problem: a price or forecast is out of range")

        if binaries := list(model.binaries.values()):
            is_integer[binaries] = 1
            load()
            # Only a linear program has duals, so the binaries are fixed and the rest is solved again.
            low[binaries] = high[binaries] = self._search(model)
            is_integer[binaries] = 0
        load()
        result = self._solve_linear(shape)
        sums = np.bincount(rows, factors * result.values[columns], len(row_low))
        excess = np.concatenate([row_low - sums, sums - row_high, low - result.values, result.values - high]).max()
        if not excess <= TOLERANCE:
            raise Failed("no_plan", f"the solver's result misses a balance by {excess:.3g}")
        return result

    def _search(self, model: Model) -> Array:
        highs = self._highs
        known = {column: self._binaries[key] for key, column in model.binaries.items() if key in self._binaries}
        highs.setOptionValue("mip_abs_gap", float(model.gap))
        if known:
            highs.setSolution(len(known), np.array(list(known), np.int32), np.array(list(known.values())))
        for limit_s in (self._time_limit_s, self._time_limit_s * OVERTIME):
            highs.setOptionValue("time_limit", float(limit_s))
            highs.run()
            if highs.getInfo().primal_solution_status == highspy.kSolutionStatusFeasible:
                found: Array = np.array(highs.getSolution().col_value)[list(model.binaries.values())].round()
                self._binaries = dict(zip(model.binaries, found.tolist(), strict=True))
                return found
        raise self._failure()

    def _solve_linear(self, shape: tuple[int, int]) -> Result:
        highs = self._highs
        highs.setOptionValue("time_limit", np.inf)
        if shape in self._bases:
            highs.setBasis(self._bases.pop(shape))
        highs.run()
        if highs.getModelStatus() != highspy.HighsModelStatus.kOptimal:
            raise self._failure()
        self._bases = {shape: highs.getBasis()}
        solution = highs.getSolution()
        return Result(np.array(solution.col_value), np.array(solution.row_dual), highs.getObjectiveValue())

    def _failure(self) -> Failed:
        status = self._highs.modelStatusToString(self._highs.getModelStatus())
        return Failed("no_plan", f"the solver found no plan: {status.lower()}")
