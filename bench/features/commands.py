"""Makes a row of a command, or of a request over HTTP."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

from bench.features.trial import Row, Trial, check

Input = Callable[[Trial, str], str]
"""Generates the text of a file. The names in it begin with the given word, which no earlier row or round has used."""


def command(
    name: str, arguments: str = "", *, prints: str, given: Input | None = None, suffix: str = "txt", note: str = ""
) -> Row:
    """Time ``kv NAME ARGUMENTS``, and check that it `prints` a text.

    Both may name an unused word ``{new}`` or ``{number}``, the trial's ``{count}``, and the ``{file}`` with the `given`
    input.
    """

    def job(system: Any) -> None:
        trial: Trial = system.trial
        number = next(trial.serial_numbers)
        new = f"new{number}"
        file = Path(trial.folder, f"{new}.{suffix}")
        if given is not None:
            file.write_text(given(trial, new), encoding="utf-8")
        fields = {"new": new, "number": number, "count": trial.count, "file": file.name}
        with trial.timed():
            output = system.run(*name.split(), *shlex.split(arguments.format(**fields)))
        _check_text(output, prints.format(**fields))

    return Row(f"kv {name}, {note}" if note else f"kv {name}", job)


def request(route: str, *, has: str) -> Row:
    """Time a GET request, and check that its answer `has` a text."""

    def job(system: Any) -> None:
        with system.http() as http, system.trial.timed():
            answer = http.ask("GET", route)
        _check_text(json.dumps(answer), has)

    return Row(f"GET {route.partition('?')[0].partition('/')[0]}, HTTP", job)


def _check_text(output: str, expected: str) -> None:
    check(expected if expected in output else output, expected)
