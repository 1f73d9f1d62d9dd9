"""Formats counts with a singular or plural noun."""

from __future__ import annotations


def counted(count: int, one: str, many: str | None = None) -> str:
    """Format a count with its noun, as in ``1 entry``. Pass `many` for an irregular plural."""
    return f"{count} {one if count == 1 else many or f'{one}s'}"
