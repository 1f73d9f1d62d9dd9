"""Passes templates to the worker process, one line of JSON for each request and answer."""

from __future__ import annotations

import json
import select
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any, Final

from kvagents.framework import Failed
from kvagents.mqtt.templates.plain import render_plain
from kvnode.data.clock import SYSTEM

ANSWER_S: Final = 20.0
"""A worker that is silent for this long is killed. It normally stops a template by itself, much earlier."""
SKIPPED_USES: Final = 100
"""A template that has exceeded a limit fails this many times without running, so that it cannot delay the others."""


class TemplateFailed(Failed):
    """A template gave no result. `is_undefined` means that it needs a field which the message lacks."""

    def __init__(self, why: str, *, is_undefined: bool = False) -> None:
        super().__init__("template", f"its template fails: {why}")
        self.is_undefined: Final = is_undefined


class NeedsWorker(Exception):
    """A template cannot be rendered at once."""


def render_at_once(template: str, variables: Mapping[str, Any], payload: str | None = None) -> str:
    """Like :meth:`Renderer.render`, without blocking. Raises :class:`NeedsWorker` for all but the simplest."""
    if "{{" not in template and "{%" not in template and "{#" not in template:
        return template.strip()
    text = render_plain(template, payload)
    if text is None:
        raise NeedsWorker
    return text


class Renderer:
    """Renders templates within :meth:`in_use`. Calls block, and can come from any thread."""

    def __init__(self) -> None:
        self._lock: Final = threading.Lock()
        self._worker: subprocess.Popen[bytes] | None = None
        self._users = 0
        self._skipped: Final[dict[str, tuple[int, str]]] = {}

    @contextmanager
    def in_use(self) -> Iterator[None]:
        """Keep the worker, which starts on demand, until the last user has left."""
        self._users += 1
        try:
            yield
        finally:
            self._users -= 1
            if not self._users:
                with self._lock:
                    self._stop()

    def render(self, template: str, variables: Mapping[str, Any], payload: str | None = None) -> str:
        """Render a template. A `payload` becomes ``value`` and ``value_json``. Raises :class:`TemplateFailed`."""
        with suppress(NeedsWorker):
            return render_at_once(template, variables, payload)
        request = json.dumps([template, variables, payload, SYSTEM.wall()], default=str).encode()
        with self._lock:
            left, why = self._skipped.pop(template, (0, ""))
            if left:
                self._skipped[template] = (left - 1, why)
                raise TemplateFailed(why)
            outcome, text = self._ask(request)
            if outcome == "limit":
                self._skipped[template] = (SKIPPED_USES, text)
        if outcome != "ok":
            raise TemplateFailed(text, is_undefined=outcome == "undefined")
        return text

    def _ask(self, request: bytes) -> tuple[str, str]:
        try:
            if self._worker is None:
                command = [sys.executable, "-P", "-m", f"{__package__}.worker"]
                self._worker = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)  # fixed words
            requests, answers = self._worker.stdin, self._worker.stdout
            assert requests is not None
            assert answers is not None
            requests.write(request + b"\n")
            requests.flush()
            poll = select.poll()
            poll.register(answers, select.POLLIN)
            if not poll.poll(ANSWER_S * 1000):
                self._stop()
                return "limit", "it runs too long"
            outcome, text = json.loads(answers.readline())
        except (OSError, ValueError):
            self._stop()
            return "error", "the process that runs templates has ended"
        return outcome, text

    def _stop(self) -> None:
        worker, self._worker = self._worker, None
        if worker is not None:
            with suppress(OSError), worker:
                worker.kill()
