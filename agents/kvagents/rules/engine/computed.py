"""Keeps the values of a rule with ``compute`` current. Pure."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.model.fact import Explained, Undecided, Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.gaps import Gaps
from kvagents.rules.model.running import Running
from kvagents.rules.parsing.rule import AUTHOR
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.literals import MISFIT, Misfit


def compute(running: Running, facts: Facts, gaps: Gaps, outputs: Outputs, now: datetime) -> None:
    """Write the results that have changed. A value without a result is deleted, so that nothing trusts the value."""
    running.watch_clock(now)
    running.status.resolve()
    running.status.note(cause="compute", reason="its values are current")
    running.undecided_results = set()
    for write in running.rule.writes:
        key = str(write.path)
        try:
            value = write.domain.fit(facts.evaluate(running.rule, write.value, now, {}))
        except Undecided:
            running.undecided_results.add(write.path)
            gaps.doubts(running, key, now)
            continue
        except Unknown as error:
            value = ABSENT
            running.status.on_unknown(error)
        except Misfit as error:
            value = ABSENT
            running.status.report(MISFIT, f"{write.path}: {error}")
            running.status.note(reason=str(error))
        if value is ABSENT:
            if running.status.error is not None and running.status.error.code == Explained.code:
                facts.explained.add(write.path)
            else:
                facts.explained.discard(write.path)
        previous = running.computed.get(write.path, _in_tree(facts, write.path))
        running.computed[write.path] = value
        if value != previous:
            facts.own_writes.note_due(write.path, value, now - gaps.age(running, key, [write.value], now, {}), now)
            facts.hindsight.on_own_write(write.path, value, facts.last_change(running.rule, write.value, now), now)
            outputs.write(running, write.path, value, running.rule.author, now)
            outputs.chains.note(write.path, (*running.chain, running.rule.name), now)
        if value is ABSENT:
            gaps.doubts(running, key, now)
        else:
            gaps.knows(running, key, now)


def is_in_tree(running: Running, facts: Facts, path: Path) -> bool:
    """Return True if the tree has the rule's last result for a value."""
    return path in running.computed and running.computed[path] == _in_tree(facts, path)


def forget_overwritten(running: Running, facts: Facts) -> bool:
    """Forget the results that the tree no longer has, to have them written again. Return True if there were any.

    A value that another rule has set stays, or the two would take turns for ever.
    """
    overwritten = []
    for path in running.computed:
        author = facts[path].author
        is_by_another_rule = author.startswith(AUTHOR) and author != running.rule.author
        if not is_by_another_rule and not is_in_tree(running, facts, path):
            overwritten.append(path)
    for path in overwritten:
        del running.computed[path]
    return bool(overwritten)


def _in_tree(facts: Facts, path: Path) -> Any:
    value = facts[path].value
    return ABSENT if value is None else value
