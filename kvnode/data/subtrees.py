"""The subtrees that describe points, for programs that look there before they import the model of points."""

from __future__ import annotations

from typing import Final

from kvnode.core.path import Path

SOURCES: Final = Path(("@", "sources"))
ABOUT: Final = Path(("@", "about"))
