"""Ends a test that outlives its timeout, so that the run names it and goes on with a new worker.

pytest-timeout raises one exception from a signal handler. An event loop can swallow it, and a clean-up can hang again.
"""

from __future__ import annotations

import faulthandler
import os
from functools import partial

import pytest
from pytest_timeout import Settings, is_debugging

GRACE = 0.25
"""The time for cleaning up, as a share of the timeout."""


class Watchdog:
    """The plug-in for pytest."""

    def __init__(self, config: pytest.Config) -> None:
        self._stderr = os.dup(2)  # the captured output is lost with the process
        config.add_cleanup(partial(os.close, self._stderr))

    def pytest_timeout_set_timer(self, settings: Settings) -> None:
        if not is_debugging():
            faulthandler.dump_traceback_later(settings.timeout * (1 + GRACE), file=self._stderr, exit=True)

    def pytest_timeout_cancel_timer(self) -> None:
        faulthandler.cancel_dump_traceback_later()


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Watchdog(config))
