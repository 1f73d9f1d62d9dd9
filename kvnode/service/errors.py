"""Errors in finding, installing or removing a service."""

from __future__ import annotations

from typing import Final

NOT_FOUND: Final = 1
USAGE: Final = 2
UNREACHABLE: Final = 3
REFUSED: Final = 4
FAILED: Final = 70


class ServiceError(Exception):
    """An error with a one-line message and an exit code for ``kv``."""

    def __init__(self, message: str, exit_code: int = FAILED) -> None:
        super().__init__(message)
        self.exit_code = exit_code
