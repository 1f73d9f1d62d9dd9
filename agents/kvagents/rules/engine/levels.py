"""Picks the writes that merely follow a rule's inputs, so that the ``outbox`` may send only the newest. Pure.

A pump that follows a float needs no command for each bounce. But each press counts, and so does each step of a
sequence, and each change of a value that another rule follows: that one may be waiting for a brief leak.
"""

from __future__ import annotations

from collections.abc import Callable

from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.engine.acts import Act
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.running import Running
from kvnode.core.path import Path


def levels_of(
    running: Running, act: Act, facts: Facts, outputs: Outputs, is_followed: Callable[[Path], bool]
) -> set[Path]:
    """Return the command paths of an act at which only the newest value matters."""
    if not act.writes or not _follows_states(running, facts):
        return set()
    rule = running.rule
    levels = set()
    for write in rule.writes:
        if write.is_action or write.command not in act.writes:
            continue
        is_device = write.command != write.path or write.command in outputs.device_agents
        if is_device or (rule.is_idempotent and not is_followed(write.path)):
            levels.add(write.command)
    return levels


def _follows_states(running: Running, facts: Facts) -> bool:
    """Return True if a condition or an on/off state has caused the last run, and not a press, a number or a time."""
    rule = running.rule
    if rule.computes or rule.at or not rule.acts_at_once:
        return False
    if not rule.when:
        return True
    given = running.run.given
    source = rule.source(given)
    return isinstance(given.get("old"), bool) and source is not None and facts[source].at_rest is None
