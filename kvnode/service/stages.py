"""The stages of a host's programs. :mod:`kvnode.service.stop_order` explains them."""

from __future__ import annotations

from enum import IntEnum
from typing import Final

FIRST_TO_STOP: Final = "rules"


class Stage(IntEnum):
    """A program needs those of the lower stages while it stops, so the highest stops first."""

    NODE = 0
    SERVER = 1
    AGENT = 2
    RULES = 3

    @classmethod
    def of(cls, kind: str, name: str = "") -> Stage:
        """Return the stage of an agent or, without a `name`, of the node or a server."""
        if name:
            return cls.RULES if kind == FIRST_TO_STOP else cls.AGENT
        return cls.NODE if kind == "node" else cls.SERVER
