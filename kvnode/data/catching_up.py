"""The words for a node that lacks changes which its peers have."""

from __future__ import annotations

from .text.plural import counted


def catching_up(behind: int | None) -> str:
    """Describe a node that is behind by this many changes, or by an unknown number."""
    return "catching up" if behind is None else f"catching up, behind by {counted(behind, 'change')}"
