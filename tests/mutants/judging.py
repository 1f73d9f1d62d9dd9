"""Runs tests against one mutant until one fails, or the mutant has had its CPU time.

A busy machine must not catch a mutant. So the limits are in CPU time, a failed test must pass without the mutant, and
one that runs in real time must then fail with it once more.
"""

from __future__ import annotations

import json
import signal
from collections.abc import Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import CodeType

import hypothesis
import pytest

from tests.mutants import forks
from tests.mutants.tracing import TracedTest

FIRST_BATCH_SECONDS = 0.5
COLLECTION_SECONDS = 0.2
"""About what it costs to collect a file. Tests are collected in growing batches, since most mutants fail early."""
RUNAWAY_FACTOR = 5
RUNAWAY_SECONDS = 5
"""A test has failed if it takes five times its usual CPU time, and this much more."""
HANG_SECONDS = 30
"""The same for a test that waits for something that never happens."""
IMPORT_SECONDS = 60
REAL_TIME_MARKERS = ("anyio", "trio", "integration", "slow")


@dataclass(frozen=True)
class Verdict:
    """The test that has caught a mutant, or None, and how many tests have passed before."""

    caught_by: str | None
    passed: int


class Journal:
    """The plug-in for pytest. It notes each test before it runs, since a mutant may kill the process."""

    def __init__(self, path: Path, cap_seconds: float) -> None:
        self._path = path
        self._cap_seconds = cap_seconds
        self._batch: dict[str, TracedTest] = {}
        self._passed: list[str] = []
        self._has_failed = False

    def run(self, tests: Sequence[TracedTest]) -> None:
        for batch in _batches(tests):
            if forks.cpu_seconds() >= self._cap_seconds:
                break
            self._batch = {test.id: test for test in batch}
            self._note(batch[0].id)
            signal.setitimer(signal.ITIMER_PROF, IMPORT_SECONDS)
            status = forks.run_pytest(dict.fromkeys(test.file for test in batch), self)
            if self._has_failed or status not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
                return
        self._note(None)

    def _note(self, suspect: str | None, *, in_real_time: bool = False) -> None:
        """Name the test that has failed if nothing is noted after this."""
        self._path.write_text(json.dumps([suspect, in_real_time, self._passed]))

    def pytest_sessionstart(self) -> None:
        """Spare the search for the smallest failing example."""
        phases = (hypothesis.Phase.explicit, hypothesis.Phase.generate)
        hypothesis.settings.register_profile("mutants", hypothesis.settings.get_profile("ci"), phases=phases)
        hypothesis.settings.load_profile("mutants")

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        for test in self._batch.values():
            if report.failed and test.file == report.nodeid:
                self._note(test.id)
                return

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> Generator[None]:
        yield
        by_id = {item.nodeid: item for item in items}
        items[:] = [by_id[name] for name in self._batch if name in by_id]

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._has_failed = self._has_failed or report.failed

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed:
            return True
        for item, following in zip(session.items, [*session.items[1:], None], strict=False):
            if forks.cpu_seconds() >= self._cap_seconds:
                break
            test = self._batch[item.nodeid]
            self._note(test.id, in_real_time=any(map(item.get_closest_marker, REAL_TIME_MARKERS)))
            item.add_marker(pytest.mark.timeout(RUNAWAY_FACTOR * test.wall_seconds + HANG_SECONDS), append=False)
            signal.setitimer(signal.ITIMER_PROF, RUNAWAY_FACTOR * test.cpu_seconds + RUNAWAY_SECONDS)  # it kills
            item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
            if self._has_failed:
                break
            self._passed.append(test.id)
        return True


def _batches(tests: Sequence[TracedTest]) -> Iterator[list[TracedTest]]:
    budget = FIRST_BATCH_SECONDS
    batch: list[TracedTest] = []
    files = set()
    seconds = 0.0
    for test in tests:
        batch.append(test)
        files.add(test.file)
        seconds += test.cpu_seconds
        if seconds + COLLECTION_SECONDS * len(files) >= budget:
            yield batch
            budget *= 3
            batch = []
            files = set()
            seconds = 0.0
    if batch:
        yield batch


class Judge:
    """Judges mutants, and remembers which tests pass without one."""

    def __init__(self, work: Path, cap_seconds: float) -> None:
        self._work = work
        self._cap_seconds = cap_seconds
        self._is_sound: dict[str, bool] = {}

    def judge(self, mutated: Mapping[str, CodeType], tests: Sequence[TracedTest]) -> Verdict:
        remaining = {test.id: test for test in tests if self._is_sound.get(test.id, True)}
        deadline = forks.cpu_seconds() + self._cap_seconds
        count = 0
        while remaining and forks.cpu_seconds() < deadline:
            failed, in_real_time, passed = self._run(mutated, list(remaining.values()), deadline - forks.cpu_seconds())
            count += len(passed)
            if failed is None:
                break
            test = remaining.pop(failed)
            if self._passes_without_mutant(test) and (not in_real_time or self._fails(mutated, test)):
                return Verdict(failed, count)
            for name in passed:
                remaining.pop(name, None)
        return Verdict(None, count)

    def _passes_without_mutant(self, test: TracedTest) -> bool:
        if test.id not in self._is_sound:
            _, _, passed = self._run({}, [test], self._cap_seconds)
            self._is_sound[test.id] = bool(passed)
            if not passed:
                print(f"{test.id} fails without a mutant, and is left out", flush=True)
        return self._is_sound[test.id]

    def _fails(self, mutated: Mapping[str, CodeType], test: TracedTest) -> bool:
        failed, _, _ = self._run(mutated, [test], self._cap_seconds)
        return failed is not None

    def _run(self, replaced: Mapping[str, CodeType], tests: Sequence[TracedTest], cap_seconds: float) -> list:
        """Return the test that has failed or None, whether it runs in real time, and the tests that have passed."""
        path = self._work / "journal.json"
        path.unlink(missing_ok=True)
        forks.run_forked(lambda: Journal(path, cap_seconds).run(tests), replaced, self._work / "tests.log")
        return json.loads(path.read_text())
