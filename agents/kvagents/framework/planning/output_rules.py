"""The configured rules of an output: how old a command may be, and what happens without a node. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Any, Final

from kvnode.model.outcomes import DEFAULT_COMMAND_AGE_S as DEFAULT_COMMAND_AGE_S

DEFAULT_FAIL_SAFE_AFTER_S: Final = 30.0


class Nothing(Enum):
    """A sentinel for "no value", since None is a valid value."""

    NOTHING = "nothing"


NOTHING: Final = Nothing.NOTHING


@dataclass(frozen=True, slots=True)
class OutputRules:
    """An output's rules. `command_age_s` may be infinite. `fail_safe` is :data:`NOTHING` if there is none."""

    command_age_s: float = DEFAULT_COMMAND_AGE_S
    fail_safe: Any = NOTHING
    fail_safe_after_s: float = DEFAULT_FAIL_SAFE_AFTER_S
    restore: bool = False
    renew_within_s: float | None = None
    repeat_s: float | None = None
    is_action: bool = False
    """True if a command is to be done once, such as a restart, rather than a state to reach."""
