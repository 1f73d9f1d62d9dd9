"""Works out how late a rule has noticed that its condition changed, as after an outage. Pure.

A door moves only for a recent cause. If the car came at 10:00 and the rules are back at 10:30, the garage stays shut.
That also applies if one rule tells another of the car, by a value or an event.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

from kvagents.rules.engine.facts import Fact, Facts, Unknown, time_values
from kvagents.rules.engine.running import Phase, Running
from kvagents.rules.parsing.rule import CONSTANTS, Edge, Rule, Step
from kvnode.core.path import Path

LOOK_BACK: Final = timedelta(minutes=2)
"""A change that is this old is too old for any door."""


def lateness(running: Running, facts: Facts, delay: timedelta, now: datetime) -> timedelta:
    """Return at least how long ago a rule should have acted. `delay` is its ``for`` or ``linger``."""
    rule = running.rule
    is_first_look = running.is_new and running.phase is Phase.STARTING
    if running.unsure_until is not None and (unknown_age := running.unknown_age(now - delay)):
        return unknown_age
    if not rule.may_lead_to_doors or is_first_look:
        return timedelta()
    if rule.recent and not running.was_away:  # a mean changes with time alone
        return timedelta()
    if rule.clock_conditions and _is_changed_by_clock(rule, facts, now - delay, now):
        return timedelta()
    horizon = now - delay - LOOK_BACK
    changes = _change_times(rule, running.names(), facts, now)
    for span in rule.during:
        edge = span.look(horizon, rule.place)[1]
        while edge is not None and edge <= now:
            changes.append(edge)
            edge = span.look(edge, rule.place)[1]
    changed_at = max(filter(None, (horizon, rule.written, *changes)))
    return max(now - delay - changed_at, timedelta())


def lateness_of_edge(running: Running, facts: Facts, edge: Edge, due: datetime, now: datetime) -> timedelta:
    """Return at least how long ago a condition in ``when`` should have triggered. Its ``for`` ended at `due`."""
    if edge.length is not None:  # the length of a computed delay is not kept
        return now - due + running.unknown_age(now)
    return max(now - due, lateness(running, facts, timedelta(seconds=edge.for_s), now))


def lateness_of_until(running: Running, facts: Facts, step: Step, since: datetime, now: datetime) -> timedelta:
    """Return at least how long ago the ``until`` of a step was reached. Its wait began at `since`."""
    rule = running.rule
    if step.until is None or step.until.used - rule.inputs.keys() - CONSTANTS.keys():
        return timedelta()  # an answer has just come
    are_times_unknown = step.length is not None or bool(rule.recent)
    if are_times_unknown and not running.was_away:
        return timedelta()
    changed_at = max(_change_times(rule, step.until.used, facts, now), default=now)
    return max(now - max(changed_at, since), timedelta())


def _is_changed_by_clock(rule: Rule, facts: Facts, since: datetime, now: datetime) -> bool:
    """Return True if the present inputs would have given another result at the last check before `since`.

    The clock is checked at each full minute.
    """
    last_check = since.replace(second=0, microsecond=0) - timedelta(minutes=1)
    for condition in rule.clock_conditions:
        then = time_values(rule.place, condition.used - rule.inputs.keys(), last_check)
        earlier_clock = {name: Fact(value) for name, value in then.items()}
        with suppress(Unknown):
            earlier = facts.evaluate(rule, condition, now, {}, instead=earlier_clock)
            if earlier != facts.evaluate(rule, condition, now, {}):
                return True
    return False


def _change_times(rule: Rule, names: Iterable[str], facts: Facts, now: datetime) -> list[datetime]:
    """Return when these inputs changed. What another rule has written late counts from when it was due."""
    times = []
    for name, fact in facts.of_names(rule, names, now).items():
        source = rule.inputs[name]
        if fact.time is None:
            continue
        if isinstance(source, Path):
            times.append(fact.time - facts.own_writes.late_by(source, fact.value, fact.time))
        else:
            times.append(fact.time)
    return times
