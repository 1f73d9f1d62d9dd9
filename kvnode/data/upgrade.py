"""The entries by which ``kv cluster upgrade`` and the nodes take turns.

The command holds a claim that names one node. That node answers below the claim, under its own name.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from kvnode.core.path import Path

CLAIM: Final = Path(("@", "claims")) / ("node", "upgrade")


class UpgradeState(StrEnum):
    """A node's answer."""

    RESTARTING = "restarting"
    RESTARTED = "restarted"
    CURRENT = "current"
    """It already runs the installed version."""
    FAILED = "failed"
    """It did not restart, and keeps running."""
