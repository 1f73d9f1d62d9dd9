"""The places of questions to agents, and of their answers. Both are events."""

from __future__ import annotations

from typing import Final

from kvnode.core.path import Path

ASK: Final = Path(("@", "ask"))
ANSWER: Final = Path(("@", "answer"))
ANYBODY: Final = "any"
"""Stands in for the user's name in a cluster without logins."""
CAUSE: Final = "cause"
"""The call with which ``kv why`` asks an agent for the reasons behind its commands."""
FLIPS: Final = "flips"
"""The call with which the rules ask an agent for the changes of on/off inputs that they have missed."""
