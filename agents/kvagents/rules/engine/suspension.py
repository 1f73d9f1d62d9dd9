"""Lets some rules wait while the others go on. Pure.

After ``kv rename``, the rules that use the old path are out of date until their next plan. They are *suspended*: they
keep their bids, but are not evaluated, and the devices that only they set are not reviewed. All that comes for them
meanwhile is kept, and handed back to the engine in its order.

If a suspended rule is due, the other rules that set its devices wait too. Otherwise a weaker rule could send a value
that the suspended one would have overruled.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

from kvagents.rules.arbitration.outputs import Outputs
from kvagents.rules.model.running import Running, Trigger
from kvnode.core.path import Path


class Firing(NamedTuple):
    """A trigger, with the triggered rules."""

    trigger: Trigger
    rules: list[Running]
    chain: tuple[str, ...]
    """The rules that have caused the trigger."""


class Suspension:
    """The suspended rules at `paths`, and their postponed work. `rules` are all rules, which must not change."""

    def __init__(self, paths: Iterable[Path], rules: Mapping[Path, Running], outputs: Outputs) -> None:
        self._rules: Final = rules
        self._outputs: Final = outputs
        self.paths: Final = set(paths)
        self.firings: Final[list[Firing]] = []
        self.dirty: Final[dict[Path, None]] = {}
        self.to_review: Final[dict[Path, None]] = {}

    def widen(self, due: Collection[Path]) -> None:
        """Suspend the rivals of the suspended rules that are `due`."""
        waiting = [path for path in due if path in self.paths]
        for path in waiting:  # the list grows meanwhile
            for device in self._rules[path].rule.devices:
                rivals = {rival.rule.path for rival in self._outputs.writers(device)} - self.paths
                self.paths.update(rivals)
                waiting += rivals.intersection(due)

    def admit(self, firing: Firing) -> Firing:
        """Keep a trigger for the suspended rules, and return it with only the others."""
        suspended = [running for running in firing.rules if running.rule.path in self.paths]
        if suspended:
            self.firings.append(firing._replace(rules=suspended))
        return firing._replace(rules=[running for running in firing.rules if running not in suspended])

    def postpones_review(self, device: Path) -> bool:
        """Keep the review of a device that only suspended rules set. Return False for any other device."""
        if any(running.rule.path not in self.paths for running in self._outputs.writers(device)):
            return False
        self.to_review[device] = None
        return True
