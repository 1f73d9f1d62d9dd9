"""Divides the tests into quick and slow ones, so that ``make test`` takes a few minutes.

A test is slow if it has the marker ``slow`` or ``integration``, unless it also has ``smoke``. ``--speed quick`` leaves
those out and says so in its last line, and ``--speed slow`` runs only them.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import Any

import pytest


def is_slow(item: pytest.Item) -> bool:
    markers = {marker.name for marker in item.iter_markers()}
    return "smoke" not in markers and not markers.isdisjoint(("slow", "integration"))


class Speed:
    """The plug-in for pytest."""

    def __init__(self, speed: str) -> None:
        self._wants_slow = speed == "slow"
        self._left_out = 0

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> Generator[None]:
        yield  # after the proofs have been taken out
        others = [item for item in items if is_slow(item) != self._wants_slow]
        config.hook.pytest_deselected(items=others)
        items[:] = [item for item in items if is_slow(item) == self._wants_slow]
        self._left_out = len(others)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """A worker of xdist reports to the main process, which collects nothing itself."""
        if hasattr(session.config, "workeroutput"):
            session.config.workeroutput["other speed"] = self._left_out

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        self._left_out = max(self._left_out, getattr(node, "workeroutput", {}).get("other speed", 0))

    def pytest_unconfigure(self, config: pytest.Config) -> None:
        if not self._wants_slow and not hasattr(config, "workeroutput"):
            line = f"{self._left_out} slow tests were left out; `make test-all` runs them too"
            config.get_terminal_writer().line(line)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--speed", choices=("quick", "slow"), help="run only the quick tests, or only the slow ones")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.speed is not None:
        config.pluginmanager.register(Speed(config.option.speed))
