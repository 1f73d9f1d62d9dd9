"""Makes a simulated device obey late."""

from __future__ import annotations

import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any


class Lag:
    """Makes calls after a delay, in order, on a thread of its own. The `stack` waits for the last of them."""

    def __init__(self, stack: ExitStack, delay_s: float) -> None:
        self._delay_s = delay_s
        self._calls: list[Future[None]] = []
        stack.callback(lambda: [call.result() for call in self._calls])
        self._worker = stack.enter_context(ThreadPoolExecutor(1))

    def call(self, function: Callable[..., Any], *arguments: Any) -> None:
        due = time.monotonic() + self._delay_s

        def run() -> None:
            time.sleep(max(due - time.monotonic(), 0))
            function(*arguments)

        self._calls.append(self._worker.submit(run))
