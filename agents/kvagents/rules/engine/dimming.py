"""Steps of a brightness, such as ``{level: {expr: "max(level - 10, 5)"}}``. Pure.

A step for a group is one step for each member, from that member's own level. With lamps at 20 %, at 80 % and off, the
step above gives 10 %, 70 % and off. A step down never lights a lamp or makes it brighter. A step up lights the lamps
only if none of them is lit.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from kvagents.framework import is_number
from kvagents.rules.model.facts import Facts
from kvagents.rules.parsing.rule import Dimming, Lamp

_HALF: Final = 50
"""A level that is far from the limits of any step, and so shows its direction."""


def is_lit(lamp: Lamp, facts: Facts) -> bool:
    """Return False for a lamp that is known to be off."""
    is_switched_off = lamp.switch is not None and facts[lamp.switch].value is False
    return not is_switched_off and facts[lamp.level].value != 0


def is_wanted(dimming: Dimming, value: Any, step_from: Callable[[Any], Any], facts: Facts) -> bool:
    """Return False if a step has to leave its lamp alone. `step_from` computes the `value` for any other level."""
    level = facts[dimming.lamp.level].value
    from_half = step_from(_HALF)
    if not (is_number(value) and is_number(from_half)):
        return True
    is_on = is_lit(dimming.lamp, facts)
    if from_half >= _HALF:
        return is_on or not any(is_lit(lamp, facts) for lamp in dimming.group if not facts[lamp.level].problem)
    is_below_its_limit = is_number(level) and value > level and step_from(value) == value
    return is_on and not is_below_its_limit
