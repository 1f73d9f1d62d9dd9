"""Reports how far the values of a rule with ``compute`` can be trusted.

The framework declares them, so they are lost while the agent is, or while their rule has a mistake. After a start they
are unknown, until the tree is seen to have the present result. An unchanged value is not written again, so it keeps its
age and triggers nothing.
"""

from __future__ import annotations

from typing import Final

from kvagents.framework import Link
from kvagents.rules.engine.computed import is_in_tree
from kvagents.rules.engine.engine import Engine
from kvagents.rules.model.fact import INPUT_CODES
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.trial.shadow import reaches_out
from kvnode.core.path import Path
from kvnode.model.literals import MISFIT
from kvnode.model.sources import Quality

HARMLESS_CODES: Final = (*INPUT_CODES, MISFIT)
"""With these errors a rule deletes the value that is concerned, and its other values stay true."""


def computed_entries(rule: Rule) -> dict[Path, Path]:
    """Return the values that a rule computes, each with the entry that stands for it in the agent's status."""
    if not rule.computes:
        return {}
    own = [write.path for write in rule.writes if not reaches_out(write) and write.path[0] != "@"]
    return {path: rule.path / (str(path),) for path in own}


class Results:
    """The computed values of one running rule."""

    def __init__(self, rule: Rule, link: Link) -> None:
        self._rule: Final = rule
        self._reporter: Final = link.reporter
        self._entries: Final = computed_entries(rule)
        self.unconfirmed: Final = set(self._entries)
        """The values whose present result has yet to be seen in the tree."""

    def report(self, engine: Engine) -> None:
        """Doubt the values that the rule does not keep current, and trust those that the tree has again."""
        for path, entry in self._entries.items():
            running = engine.running(self._rule.path)
            if running.was_paused:
                self.unconfirmed.add(path)
                self._reporter.doubt(entry, Quality.LOST, "its rule is paused")
            elif path in running.undecided_results:
                self.unconfirmed.add(path)
                self._reporter.doubt(entry, Quality.UNKNOWN, "its rule is waiting for an input")
            elif path in self.unconfirmed and is_in_tree(running, engine.facts, path):
                self.unconfirmed.discard(path)
                self._reporter.trust(entry)
