"""The child process that runs templates. It ends with its standard input."""

from __future__ import annotations

import json
import resource
import signal
import sys
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final

from jinja2 import Template, UndefinedError

from .additions import environment, time_functions

CPU_S: Final = 0.5
MEMORY_BYTES: Final = 256 << 20
OUTPUT_CHARACTERS: Final = 1 << 16
_ENVIRONMENT: Final = environment()
_THIS: Final = {"state": "", "attributes": {}}
"""Templates use ``this.state`` to keep the present value, which an empty result does here."""


class _Limit(BaseException):
    """Ends a template. Jinja would swallow an ordinary exception while it folds constants."""


def _too_long(*_: object) -> None:
    raise _Limit("it runs too long")


@lru_cache(4096)
def _compiled(source: str) -> Template:
    return _ENVIRONMENT.from_string(source)


@lru_cache(1)
def _variables_of(payload: str) -> dict[str, Any]:
    with suppress(ValueError, RecursionError):
        return {"value": payload, "value_json": json.loads(payload)}
    return {"value": payload}


def _render(source: str, variables: dict[str, Any], payload: str | None, now: float) -> str:
    message = {} if payload is None else _variables_of(payload)
    text = ""
    for piece in _compiled(source).generate({"this": _THIS, **time_functions(now), **message, **variables}):
        text += piece
        if len(text) > OUTPUT_CHARACTERS:
            raise _Limit("its result is too long")
    return text.strip()


def _answer(line: bytes) -> tuple[str, str]:
    try:
        signal.setitimer(signal.ITIMER_PROF, CPU_S, CPU_S)
        try:
            return "ok", _render(*json.loads(line))
        finally:
            signal.setitimer(signal.ITIMER_PROF, 0)
    except _Limit as error:
        return "limit", str(error)
    except MemoryError:
        _compiled.cache_clear()
        return "limit", "it needs too much memory"
    except Exception as error:  # a template can cause any exception
        return "undefined" if isinstance(error, UndefinedError) else "error", " ".join(str(error)[:200].split())


def main() -> None:
    """Answer requests until the input ends."""
    with open("/proc/self/statm", encoding="ascii") as sizes:
        most = int(sizes.read().split()[0]) * resource.getpagesize() + MEMORY_BYTES
    with suppress(ValueError):  # a lower limit is in force already
        resource.setrlimit(resource.RLIMIT_AS, (most, most))
    signal.signal(signal.SIGPROF, _too_long)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    for line in sys.stdin.buffer:
        sys.stdout.write(json.dumps(_answer(line)) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main()
