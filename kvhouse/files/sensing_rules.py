"""Finds the host for rules that switch no device, such as a door alarm. Pure.

Nothing replays the changes that a rule has missed while a line was down, but its messages and plain values arrive late.
So such a rule belongs on the distant host that has all its sensors. It stays at home if it could do less there:

* if a time, or a change that comes from elsewhere, triggers it;
* if it asks whether a value is known, since it may be there to report the outage itself;
* if it selects values from the whole house, where further devices may be adopted;
* if the host's view lacks one of its paths.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from kvagents.framework.planning.use import READS, Use
from kvagents.framework.running.survey import Survey
from kvhouse.files.model import House
from kvhouse.files.providers import Providers, outside
from kvnode.core.path import Path, PathError, Pattern
from kvnode.node.config.view import expand_view

if TYPE_CHECKING:
    from kvagents.rules.parsing.rule import Rule

_ASKS_FOR_QUALITY: Final = re.compile(r"\b(known|holds)\s*\(")
_ROOM_DEPTH: Final = 2


class SensingRules:
    """The rules of the agent at `root`. A *top* is a rule or a group directly below that, and moves as a whole."""

    def __init__(self, house: House, found: Survey, root: Path) -> None:
        self._house: Final = house
        self._providers: Final = Providers(house, found)
        self._rules: Final = defaultdict[Path, list["Rule"]](list)
        self._uses: Final = defaultdict[Path, list[Use]](list)
        self._computed_on: Final[dict[Path, str | None]] = {}
        """The distant host on which each computed value is made, or None for home."""
        self._views: Final[dict[str, tuple[Pattern, ...] | None]] = {}
        for path, rule in found.plans[root].plan.bindings.items():
            self._rules[Path(path[:4])].append(rule)
            if rule.computes:
                self._computed_on.update(dict.fromkeys(write.path for write in rule.writes))
        for use in found.uses:
            if use.entry.is_below(root):
                self._uses[use.entry].append(use)
        for host in house.hosts.values():
            with suppress(PathError):  # reported with the host's options
                self._views[host.name] = expand_view(host.name, host.view and [*host.view, "agent.rules"])

    def written(self) -> dict[Path, set[Path]]:
        """Return the values that each top sets."""
        return {top: {write.path for rule in rules for write in rule.writes} for top, rules in self._rules.items()}

    def host_of(self, tops: Iterable[Path]) -> str | None:
        """Return the distant host that has the sensors of all these tops."""
        hosts = {self._host_of_rule(rule) for rule in self._rules_of(tops)}
        return hosts.pop() if len(hosts) == 1 else None

    def lacked(self, tops: Iterable[Path], host: str) -> list[Path]:
        """Return the paths of these tops that are outside the view of a host."""
        view = self._views.get(host)
        if view is None:
            return []
        uses = (use for rule in self._rules_of(tops) for use in self._uses[rule.path])
        return sorted({path for use in uses if (path := outside(view, use)) is not None}, key=str)

    def note_move(self, tops: Collection[Path], host: str) -> None:
        """Note that these tops run on a host, so that rules can follow the values which they compute."""
        for rule in self._rules_of(tops):
            if rule.computes:
                self._computed_on.update({write.path: host for write in rule.writes})

    def _rules_of(self, tops: Iterable[Path]) -> list[Rule]:
        return [rule for top in tops for rule in self._rules[top]]

    def _host_of_rule(self, rule: Rule) -> str | None:
        if rule.at or any(_ASKS_FOR_QUALITY.search(expression.text) for expression in rule.expressions):
            return None
        if not all(self._is_plain(write.path) for write in rule.writes):
            return None
        reads = [use for use in self._uses[rule.path] if use.mode == READS]
        if any(not use.pattern.is_exact and len(use.pattern.prefix) < _ROOM_DEPTH for use in reads):
            return None
        inputs = {path for use in reads for path in self._providers.paths_of(use)}
        sensors = {path for path in inputs if path in self._computed_on or not self._providers.is_helper(path)}
        if not sensors.issuperset(rule.when.values()) or sensors.isdisjoint(self._triggers(rule, inputs)):
            return None
        hosts = set(map(self._host_of_sensor, sensors))
        return hosts.pop() if len(hosts) == 1 else None

    def _is_plain(self, path: Path) -> bool:
        """A value that the files do not list may be that of an adopted device."""
        return path in self._computed_on or self._providers.is_helper(path)

    @staticmethod
    def _triggers(rule: Rule, inputs: Collection[Path]) -> set[Path]:
        triggers = set()
        for trigger in rule.triggers:
            triggers |= {trigger} if isinstance(trigger, Path) else set(filter(trigger.matches, inputs))
        return triggers

    def _host_of_sensor(self, path: Path) -> str | None:
        if path in self._computed_on:
            return self._computed_on[path]
        roots = self._providers.agents_of(path)
        hosts = [host for host in self._house.hosts.values() if not roots.isdisjoint(host.agents)]
        return hosts[0].name if len(hosts) == 1 and hosts[0].is_distant else None
