"""All planted bugs."""

from __future__ import annotations

from typing import Final

from . import forgetting, gathering, knowing, merging, serving, settling  # noqa: F401  # they register their bugs
from .hunting import BY_NAME

MUTANTS: Final = tuple(BY_NAME.values())
