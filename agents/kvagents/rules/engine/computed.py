"""Keeps the values of a rule with ``compute`` current. Pure."""

from __future__ import annotations

from datetime import datetime

from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.engine.facts import Explained, Facts, Undecided, Unknown
from kvagents.rules.engine.gaps import Gaps
from kvagents.rules.engine.running import Running, Trouble
from kvnode.client import ABSENT
from kvnode.data.literals import MISFIT, Misfit


def compute(running: Running, facts: Facts, gaps: Gaps, outputs: Outputs, now: datetime) -> None:
    """Write the results that have changed. A value without a result is deleted, so that nothing trusts it."""
    running.watch_clock(now)
    running.trouble = None
    running.cause = "compute"
    running.reason = "its values are current"
    for write in running.rule.writes:
        key = str(write.path)
        try:
            value = write.domain.fit(facts.evaluate(running.rule, write.value, now, {}))
        except Undecided:
            gaps.doubts(running, key, now)
            continue
        except Unknown as error:
            value = ABSENT
            running.trouble = Trouble(error.code, str(error))
            running.reason = str(error)
        except Misfit as error:
            value = ABSENT
            running.trouble = Trouble(MISFIT, f"{write.path}: {error}")
            running.reason = str(error)
        if value is ABSENT:
            if running.trouble is not None and running.trouble.code == Explained.code:
                facts.explained.add(write.path)
            else:
                facts.explained.discard(write.path)
        in_tree = facts[write.path].value
        previous = running.computed.get(write.path, ABSENT if in_tree is None else in_tree)
        if value != previous:
            running.computed[write.path] = value
            facts.own_writes.note_due(write.path, value, now - gaps.age(running, key, [write.value], now, {}), now)
            outputs.write(running, write.path, value, running.rule.author)
            outputs.chains.note(write.path, (*running.chain, running.rule.name), now)
        if value is ABSENT:
            gaps.doubts(running, key, now)
        else:
            gaps.knows(running, key, now)
