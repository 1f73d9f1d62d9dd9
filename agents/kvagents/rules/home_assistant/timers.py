"""Timers, each as a value that is ``active`` or ``idle``, and two rules that count it down."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvagents.rules.home_assistant.scope import RELAYS, Scope, Step
from kvagents.rules.home_assistant.syntax import Unsupported, duration, only, seconds


def timer_step(service: str, timer: str, data: Mapping[str, Any], scope: Scope) -> Step:
    """Translate ``timer.start`` or ``timer.cancel``."""
    only(data, service, "duration")
    state, length_s = str(scope.entities.path(timer)), _length_s(timer, scope)
    if service == "timer.cancel":
        return {state: "idle"}
    if service != "timer.start" or seconds(data.get("duration", length_s)) != length_s or not length_s:
        raise Unsupported(f"{timer} can only be cancelled, or started with the duration of its definition")
    name, finished = timer.replace(".", "_"), timer_finished(timer, scope)
    started, elapsed = (str(RELAYS / (name, what)) for what in ("started", "elapsed"))
    scope.extras.rules[name] = {"when": started, "do": [duration(length_s), {"event": {elapsed: True}}]}
    is_active = f"{scope.entities.name(timer)} == 'active'"
    ending = {state: "idle", "event": {finished: True}}
    scope.extras.rules[f"{name}_end"] = {"when": elapsed, "if": is_active, "do": ending}
    return {state: "active", "event": {started: True}}


def timer_finished(timer: str, scope: Scope) -> str:
    """Return the path of the event at the end of a timer."""
    _length_s(timer, scope)
    return str(RELAYS / (timer.replace(".", "_"), "finished"))


def _length_s(timer: str, scope: Scope) -> float:
    given = scope.entities.definitions.helpers.get(timer)
    if given is None:
        raise Unsupported(f"{timer} is not defined in the files")
    return seconds(given.get("duration", 0))
