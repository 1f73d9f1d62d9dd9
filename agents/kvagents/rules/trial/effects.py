"""Says where the house shows the effect of a rule's action, and when two effects are the same. Pure."""

from __future__ import annotations

import json
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework.planning.fade import FADE
from kvagents.framework.planning.profiles import MAIN, TIMEOUT_S, TRAVEL_S
from kvagents.framework.toolbox.moved_in import CALLED, HOME
from kvagents.rules.parsing.rule import Rule, Send, Write
from kvagents.rules.simulation.comparison import Expectation
from kvagents.rules.trial.shadow import real_path
from kvnode.core.path import Path

CALLS: Final = HOME / ("hass", "call")
NOTIFY: Final = HOME / ("notify",)
USUAL_S: Final = 10.0
BY_THE_CLOCK_S: Final = 180.0
"""Two controllers can differ by two minutes about the sunset."""


def shown_at(act: Write | Send) -> Path:
    """Return the path at which the same action of the old controller shows."""
    if isinstance(act, Write):
        return real_path(act.device) if act.profile.name == FADE else act.path
    if act.path.is_below(CALLS):
        return CALLED / act.path[len(CALLS) :]
    if act.path[:-1] == NOTIFY:
        return CALLED / ("notify", act.path[-1])
    return act.path


def device_of(act: Write | Send) -> Path:
    """Return the path that the effects of an action have in common."""
    return real_path(act.device) if isinstance(act, Write) else shown_at(act)


def is_momentary(act: Write | Send) -> bool:
    """Return True if an action leaves no state, so that each repetition counts."""
    return isinstance(act, Send) or (act.is_action and act.profile.name != FADE)


def is_main(act: Write | Send) -> bool:
    """Return False for an action that sets only a part of a device, such as a lamp's brightness."""
    return isinstance(act, Send) or act.profile.name in (MAIN, FADE)


def has_motor(act: Write | Send) -> bool:
    """Return True if an action's device passes through other values on its way."""
    return isinstance(act, Write) and act.profile.has_motor


def follows_clock(rule: Rule) -> bool:
    """Return True for a rule whose times depend on the clock or the sun."""
    return bool(rule.at or rule.during or rule.weeks)


def patience(rule: Rule, act: Write | Send) -> timedelta:
    """Return the time by which the house may be earlier or later."""
    if follows_clock(rule):
        return timedelta(seconds=BY_THE_CLOCK_S)
    if isinstance(act, Send):
        return timedelta(seconds=USUAL_S)
    return timedelta(seconds=TRAVEL_S if act.profile.has_motor else TIMEOUT_S.get(act.profile.kind or "", USUAL_S))


def expectation_of(rule: Rule, act: Write | Send, value: Any, now: datetime) -> Expectation:
    """Return what the house should show if the old controller does the same."""
    path = shown_at(act)
    within = patience(rule, act)
    if isinstance(act, Write) and act.profile.name == FADE:
        return Expectation(now, path, act.profile.power(value), within)
    if isinstance(act, Write) and path[0] != "mqtt":
        return Expectation(now, path, value, within, act.profile.is_close)
    if act.path.is_below(NOTIFY):
        value = {"message": value.get("message") if isinstance(value, dict) else value}
    return Expectation(now, path, value, within, _says)


def _says(wanted: Any, found: Any) -> bool:
    """Return True if a call or a message has the wanted content, however it is spelled."""
    wanted = _plain(wanted)
    found = _plain(found)
    if isinstance(wanted, dict) and isinstance(found, dict):
        return all(_says(value, found.get(key)) for key, value in wanted.items())
    return bool(wanted == found)


def _plain(value: Any) -> Any:
    if isinstance(value, list) and len(value) == 1:
        value = value[0]
    if isinstance(value, dict):
        value = value.get("payload", value)
    if isinstance(value, (str, bytes)):
        with suppress(ValueError, RecursionError):
            return json.loads(value)
    return value
