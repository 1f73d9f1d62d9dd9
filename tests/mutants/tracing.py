"""Records which statements of the deciding code each test runs, and what the test costs.

Each statement gets a probe that sets a byte in shared memory. Unlike a trace function, that slows down no other code,
and it sees the processes that a test starts. A test file is traced again only if it has changed.
"""

from __future__ import annotations

import ast
import builtins
import hashlib
import pickle
import sys
import time
import zlib
from collections.abc import Generator, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import groupby
from pathlib import Path
from types import CodeType
from typing import NamedTuple

import pytest

from tests.mutants import forks
from tests.mutants.scope import DECIDING, ROOT, files, files_of_tests


class Statement(NamedTuple):
    """A statement in a function. It has no line number, so that a trace outlasts edits elsewhere."""

    file: str
    function: str
    first_line: str


@dataclass(frozen=True)
class TracedTest:
    """A test that has passed. `hits` has one byte for each statement, compressed."""

    id: str
    cpu_seconds: float
    wall_seconds: float
    hits: bytes

    @property
    def file(self) -> str:
        return self.id.partition("::")[0]


@dataclass(frozen=True)
class Trace:
    """The tests of one file. `at_import` are the hits while the tests were collected."""

    digest: str
    statements: list[Statement]
    at_import: bytes
    tests: list[TracedTest]


def statements_in(node: ast.AST, file: str, lines: list[str], function: str = "") -> Iterator[tuple]:
    """Yield each statement inside a function as (Statement, its node, its block), outer ones first."""
    for _, block in ast.iter_fields(node):
        if not isinstance(block, list):
            continue
        for child in block:
            if not isinstance(child, ast.stmt | ast.ExceptHandler | ast.match_case):
                continue
            is_docstring = isinstance(child, ast.Expr) and isinstance(child.value, ast.Constant)
            if function and isinstance(child, ast.stmt) and not is_docstring:
                yield Statement(file, function, lines[child.lineno - 1].strip()), child, block
            name = child.name if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef) else ""
            yield from statements_in(child, file, lines, function or name)


def with_probes() -> tuple[list[Statement], dict[str, CodeType]]:
    """Compile the deciding code with a probe before each statement. Return the statements too, in the probes' order."""
    statements: list[Statement] = []
    compiled = {}
    for file in files(DECIDING):
        source = (ROOT / file).read_text()
        module = ast.parse(source)
        for statement, node, block in list(statements_in(module, file, source.split("\n"))):
            probe = ast.parse(f"__hits__[{len(statements)}] = 1").body[0]
            block.insert(block.index(node), ast.increment_lineno(probe, node.lineno - 1))
            statements.append(statement)
        compiled[file] = compile(module, ROOT / file, "exec", dont_inherit=True)
    return statements, compiled


class Recorder:
    """The plug-in for pytest. It saves each file's trace at once, so an interrupted run can go on."""

    def __init__(self, statements: list[Statement], work: Path) -> None:
        self._statements = statements
        self._work = work
        self._at_import = b""
        self._tests: list[TracedTest] = []
        self._has_passed = False

    def _take_hits(self) -> bytes:
        size = len(self._statements)
        hits = builtins.__hits__[:size]
        builtins.__hits__[:size] = bytes(size)
        return zlib.compress(hits, 1)

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> Generator[None]:
        yield
        items[:] = [item for item in items if not item.get_closest_marker("needs")]
        items.sort(key=lambda item: item.path)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self._at_import = self._take_hits()
        if not session.testsfailed:
            for path in set(map(Path, session.config.args)) - {item.path for item in session.items}:
                self._save(path)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._has_passed = self._has_passed and report.passed

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None]:
        self._has_passed = True
        cpu = forks.cpu_seconds()
        wall = time.monotonic()
        result = yield
        test = TracedTest(
            id=item.nodeid,
            cpu_seconds=forks.cpu_seconds() - cpu,
            wall_seconds=time.monotonic() - wall,
            hits=self._take_hits(),
        )
        if self._has_passed:
            self._tests.append(test)
        if nextitem is None or nextitem.path != item.path:
            self._save(item.path)
        return result

    def _save(self, path: Path) -> None:
        file = str(path.relative_to(ROOT))
        trace = Trace(_digest(file), self._statements, self._at_import, self._tests)
        _trace_path(self._work, file).write_bytes(pickle.dumps(trace))
        self._tests = []


def _digest(file: str) -> str:
    return hashlib.sha256((ROOT / file).read_bytes()).hexdigest()


def _trace_path(work: Path, file: str) -> Path:
    return work / "traces" / file.replace("/", ".")


def _saved_trace(work: Path, file: str) -> Trace | None:
    try:
        trace = pickle.loads(_trace_path(work, file).read_bytes())
    except (FileNotFoundError, EOFError, pickle.UnpicklingError):
        return None
    return trace if trace.digest == _digest(file) else None


def trace_changed_files(work: Path) -> None:
    """Trace the test files that are new or have changed, one folder at a time."""
    (work / "traces").mkdir(exist_ok=True)
    changed = [file for file in files_of_tests() if _saved_trace(work, file) is None]
    if not changed:
        return
    statements, compiled = with_probes()
    for folder, group in groupby(changed, key=lambda file: Path(file).parent):
        names = list(group)
        print(f"tracing {len(names)} files in {folder}", flush=True)
        log = work / "trace.log"
        forks.run_forked(partial(forks.run_pytest, names, Recorder(statements, work)), compiled, log)
        print("   ", log.read_text().strip().rpartition("\n")[2], flush=True)
        if any(_saved_trace(work, file) is None for file in names):
            sys.exit(f"the tests in {folder} could not be traced; see {log}")


def saved_traces(work: Path) -> Iterator[Trace]:
    return filter(None, (_saved_trace(work, file) for file in files_of_tests()))
