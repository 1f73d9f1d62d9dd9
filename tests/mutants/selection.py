"""Finds the tests that cover a line, and puts those first that are most likely to notice a mutant in little time."""

from __future__ import annotations

import ast
import zlib
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path

from tests.mutants.tracing import Statement, Trace, TracedTest, statements_in

OVERHEAD_SECONDS = 0.02
"""The least that a test counts as costing."""
NAMESAKE_WEIGHT = 10
"""How much nearer a test is if its file is named after the mutated module."""


def statement_at(file: str, source: str, line: int) -> Statement | None:
    """Return the innermost statement that holds this line, or None outside functions."""
    innermost = None
    for statement, node, _ in statements_in(ast.parse(source), file, source.split("\n")):
        if node.lineno <= line <= node.end_lineno:
            innermost = statement
    return innermost


def _indexes(trace: Trace, is_wanted: Callable[[Statement], bool]) -> list[int]:
    return [index for index, statement in enumerate(trace.statements) if is_wanted(statement)]


def _probes(trace: Trace, file: str, statement: Statement | None) -> tuple[list[int], list[int]]:
    """Return the probes that stand for a statement, and those of its surroundings.

    The function stands in for a statement that is newer than the trace, and the file for a newer function. The file
    also stands in for a line that runs at import, and the folder for a file without functions.
    """
    in_file = _indexes(trace, lambda other: other.file == file)
    if not in_file:
        folder = file.rpartition("/")[0]
        in_file = _indexes(trace, lambda other: other.file.startswith(folder))
    if statement is None:
        return in_file, in_file
    in_function = [index for index in in_file if trace.statements[index].function == statement.function]
    exact = [index for index in in_function if trace.statements[index] == statement]
    at_import = zlib.decompress(trace.at_import)
    if any(at_import[index] for index in exact):
        return in_file, in_function
    return exact or in_function or in_file, in_function or in_file


def covering_tests(traces: Iterable[Trace], file: str, statement: Statement | None) -> list[TracedTest]:
    """Return the tests in the order in which to run them.

    A test is the nearer, the more it runs of the code around the statement. The cases of
    one parametrized test grow dearer one by one, so that other tests get their turn.
    """
    module = Path(file).stem.strip("_")
    costs = {}
    for trace in traces:
        probes, surroundings = _probes(trace, file, statement)
        for test in trace.tests:
            hits = zlib.decompress(test.hits)
            if not any(hits[index] for index in probes):
                continue
            share = (1 + sum(hits[index] for index in surroundings)) / (1 + len(surroundings))
            nearness = share**2 * (NAMESAKE_WEIGHT if module in Path(test.file).stem else 1)
            costs[test] = (test.cpu_seconds + OVERHEAD_SECONDS) / nearness
    cases: Counter[str] = Counter()
    for test in sorted(costs, key=costs.get):
        function = test.id.partition("[")[0]
        cases[function] += 1
        costs[test] *= cases[function]
    return sorted(costs, key=costs.get)
