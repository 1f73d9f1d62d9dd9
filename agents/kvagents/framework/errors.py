"""Exceptions for failing devices and services. For error records, see :mod:`kvnode.data.errors`."""

from __future__ import annotations

import json
from itertools import islice
from typing import Any, Final

import asyncclick as click

from kvnode.data.errors import Severity

MAX_DEPTH: Final = 4
MAX_SHOWN: Final = 60
"""The maximum length of a value in a message."""


class Failed(Exception):
    """A failure to report to the user, with a stable `code` and a one-line message.

    Agents raise it, or a subclass, for external failures. Any other exception is reported as a bug.
    """

    def __init__(self, code: str, message: str, severity: Severity = Severity.ERROR) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.severity = severity


class CannotServe(Exception):
    """A server cannot start. The message is one line."""


class Unreachable(click.ClickException):
    """A device or service is unreachable, or its reply is invalid. ``kv`` reports this and exits with 3."""

    exit_code = 3


def shown(value: Any) -> str:
    """Format a value for a message, shortening long strings and numbers."""
    try:
        text = _as_typed(value)
    except ValueError:
        return "an integer with too many digits"  # Python refuses to format it
    return text if len(text) <= MAX_SHOWN else f"{text[: MAX_SHOWN - 3]}..."


def _as_typed(value: Any, depth: int = 0) -> str:
    """Format the start of a value as in a house file."""
    if depth > MAX_DEPTH:
        return "..."
    if value is None or isinstance(value, bool):
        return json.dumps(value)
    if isinstance(value, list):
        return f"[{', '.join(_as_typed(item, depth + 1) for item in value[:MAX_SHOWN])}]"
    if isinstance(value, dict):
        pairs = islice(value.items(), MAX_SHOWN)
        return "{" + ", ".join(f"{_as_typed(key)}: {_as_typed(item, depth + 1)}" for key, item in pairs) + "}"
    return repr(value[:MAX_SHOWN]).removeprefix("b") if isinstance(value, str | bytes) else str(value)
