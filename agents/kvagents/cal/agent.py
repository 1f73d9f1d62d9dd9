"""The agent kind ``cal``."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, ClassVar

import anyio
from anyio.abc import TaskGroup

from kvagents.cal.config import Calendar, plan
from kvagents.cal.partings import Listed, end_matches, from_status, listed, obsolete_memos, partings_of
from kvagents.cal.runner import Runner
from kvagents.framework import (
    AWAY,
    READS,
    WRITES,
    AgentKind,
    Config,
    Link,
    Option,
    Plan,
    Role,
    Tie,
    Use,
    checker_for,
)
from kvagents.framework.toolbox.left_outputs import close_left, errors_of, watch_left
from kvagents.framework.toolbox.origins import ALLOW
from kvagents.framework.toolbox.partings import Partings
from kvnode.client import ABSENT, KvError
from kvnode.core.path import Path, Pattern
from kvnode.model.sources import MATCHES

log = logging.getLogger(__name__)


class Cal(AgentKind[Calendar]):
    """Agent kind ``cal``. Two instances may be active at once, because both sides of a partition should ring."""

    kind: ClassVar[str] = "cal"
    summary: ClassVar[str] = "calendars and their alarms"
    role = Role.CONTROLLER
    tie = Tie.DIALS
    schema: ClassVar[str | None] = "agent-cal"
    options: ClassVar[tuple[Option, ...]] = (ALLOW, Option("zone", "ZONE", "the time zone, such as Europe/Berlin"))
    _link: Link | None = None

    def plan(self, config: Config) -> Plan[Calendar]:
        """One binding for each calendar."""
        return plan(config, checker_for("agent-cal"))

    async def prepare(self, config: Config, plan: Plan[Calendar], link: Link, tasks: TaskGroup) -> Plan[Calendar]:
        """End the matches that are gone, while their own values are still declared."""
        if self._link is not link:
            self._link = link
            tasks.start_soon(watch_left, link.kv, Pattern.below(errors_of(link.path)))
        former = from_status(link.reporter.facts.get(MATCHES))
        present = listed(plan.bindings.values())
        if former != present:
            await _follow_edit(link, former, present)
            for memo in obsolete_memos(former, present):
                link.tell(memo, ABSENT)
            link.facts(**{MATCHES: [match._asdict() for match in present] or None})
        return plan

    def partings(
        self,
        former: Mapping[Path, Calendar],
        config: Config,
        bindings: Mapping[Path, Calendar],
        states: Mapping[Path, Any],
    ) -> Partings:
        """The outputs of the matches that an edit takes away."""
        return partings_of(listed(former.values()), listed(bindings.values()))

    def uses(self, path: Path, spec: Calendar) -> Iterator[Use]:
        """A calendar's own values, and the outputs of its alarms."""
        yield from (Use(path, WRITES, dest, below=True) for dest in (spec.dest, *(one.dest for one in spec.matches)))
        for step in spec.steps:
            yield from (Use(path, WRITES, target) for target in (step.set, step.send) if target is not None)
            if step.state is not None:
                yield Use(path, READS, step.state)

    def simulated(self) -> Cal:
        """All calendars are local."""
        return _LocalCal()

    def in_trial(self, path: Path, spec: Calendar) -> Calendar:
        """Read the calendars, and upload nothing."""
        return spec

    async def run(self, path: Path, spec: Calendar, link: Link) -> None:
        """Run one calendar."""
        await Runner(link, spec).run()


async def _follow_edit(link: Link, former: list[Listed], present: list[Listed]) -> None:
    answered = [(match.dest, value) for match in present for value in (match.value, match.end)]
    while True:
        try:
            await end_matches(link.kv, former, present)
            return await close_left(link.kv, link.path, lambda left: (left.output, left.value) in answered)
        except AWAY:
            await anyio.sleep(link.policy.first_s)
        except KvError as error:
            return log.warning("cannot end the matches that are gone: %s", error)


class _LocalCal(Cal):
    async def run(self, path: Path, spec: Calendar, link: Link) -> None:
        await super().run(path, replace(spec, url=None, name=None), link)
