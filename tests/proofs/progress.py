"""A plug-in for pytest: ``--only FILE`` runs the tests that a file lists, and ``--progress FILE`` notes each pass."""

from __future__ import annotations

import json
from collections import defaultdict
from pathlib import Path

import pytest


def passed_tests(file: Path) -> dict[str, float]:
    """Return the seconds that each test took, by its id."""
    lines = file.read_text().splitlines() if file.exists() else []
    return dict(map(json.loads, lines))


class Recorder:
    """Runs in the main process, which gets the reports of all workers."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._reports: dict[str, list[pytest.TestReport]] = defaultdict(list)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        phases = self._reports[report.nodeid]
        phases.append(report)
        if report.when == "teardown" and all(phase.passed for phase in phases):
            seconds = round(sum(phase.duration for phase in phases), 1)
            with self._file.open("a") as lines:
                lines.write(json.dumps([report.nodeid, seconds]) + "\n")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--only", type=Path, help="a file with the ids of the tests to run, one on each line")
    parser.addoption("--progress", type=Path, required=True, help="the file of the tests that have passed")


def pytest_configure(config: pytest.Config) -> None:
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(Recorder(config.option.progress))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.only is not None:
        listed = set(config.option.only.read_text().splitlines())
        items[:] = [item for item in items if item.nodeid in listed]
