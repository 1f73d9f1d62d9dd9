"""A heat pump that controls itself and takes only SG-Ready states. Pure."""

from __future__ import annotations

import math
from typing import Final

from kvagents.energy.heat.inputs import Setpoints
from kvagents.energy.times import HOUR_S

BLOCKED, NORMAL, RAISED = 1, 2, 3
HOLD_S: Final = 600
MAX_BLOCK_S: Final = 2 * HOUR_S
BLOCK_EVERY_S: Final = 8 * HOUR_S


class SgReady:
    """Follows the plan. Each state lasts 10 min or more; a block at most 2 h, at most three times a day."""

    def __init__(self, now: float) -> None:
        self.state, self.since = NORMAL, now
        self.blocked_at = -math.inf

    def step(self, planned: str | None, is_comfortable: bool, now: float) -> Setpoints:
        """The state, as a number and as its two contacts."""
        age_s = now - self.blocked_at
        may_block = is_comfortable and (age_s < MAX_BLOCK_S if self.state == BLOCKED else age_s >= BLOCK_EVERY_S)
        if planned == "now":
            state = RAISED
        elif planned == "later" and may_block:
            state = BLOCKED
        else:
            state = NORMAL
        if state != self.state and now - self.since >= HOLD_S:
            self.state, self.since = state, now
            if state == BLOCKED:
                self.blocked_at = now
        return {"state": self.state, "contact1": self.state == BLOCKED, "contact2": self.state == RAISED}
