"""Hands things over and takes them back, in an order in which the two controllers never both act."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path as FilePath
from typing import Any, Final, Self

import anyio

from kvagents.framework import Config, Failed, as_path
from kvagents.framework.running.consequences import affected_by
from kvagents.framework.running.edits import Edit
from kvagents.framework.running.survey import Survey, by_agent, survey
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.parsing.catalogue import surroundings
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.trial.report import NO_TRIAL, RuleResult, read_report
from kvhouse.planning.checks import RULES
from kvhouse.planning.tree import READ_S, read_tree, require_configuration, rows_below
from kvhouse.prompts import ask_first, warn
from kvhouse.trial import automations
from kvhouse.trial.planning import by_reason, not_started
from kvhouse.trial.subjects import Subjects, name_of
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.cli.halfway import halfway, step
from kvnode.client import Del, Put
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.subtrees import SOURCES
from kvnode.model.sources import STATUS, state_of
from kvnode.model.trial import TRIAL, HandOver, HouseTrial, hand_overs_in

FOLLOW_S: Final = 30.0
POLL_S: Final = 0.1
_BY_POSITION: Final = re.compile(r"automation\.automation_\d+")


@contextmanager
def _asking_home_assistant(advice: str) -> Iterator[None]:
    try:
        yield
    except Failed as error:
        raise CliError(f"{error.message}; {advice}", Exit.REFUSED) from None


@dataclass(frozen=True)
class RunningTrial:
    """A trial with the configuration of its house. Without a `folder`, Home Assistant is left alone."""

    link: CommandSession
    entries: dict[Path, Any]
    survey: Survey
    subjects: Subjects
    folder: FilePath | None

    @classmethod
    async def read(cls, link: CommandSession, folder: FilePath | None) -> Self:
        """Raises CliError if there is no trial."""
        await require_configuration(link)
        entries = (await read_tree(link)).values
        if not HouseTrial.of(entries).is_on:
            raise usage(NO_TRIAL)
        surveyed = survey(entries)
        tree = {SOURCES / path: source.value() for path, source in surveyed.points.items()}
        with link.limit():
            tree |= await surroundings(link.client)
        rules: dict[Path, Rule] = {}
        for root, own in by_agent(entries).items():
            if root.is_below(RULES):
                rules |= read_plan(Config(root, own, tree)).bindings
        connections = automations.connections_in(entries).values()
        mirrored = {as_path(path) for entry in connections for path in entry.get("helpers", {}).values()}
        known = {Path(path[len(SOURCES) :]) for path in tree if path.is_below(SOURCES)} | mirrored
        known |= {path for planned in surveyed.plans.values() for path in planned.plan.bindings}
        return cls(link, entries, surveyed, Subjects(surveyed, rules, known, mirrored), folder)

    async def hand_over(self, name: str, *, yes: bool, force: bool = False) -> list[HandOver]:
        """Show the verdict, ask, turn the automations off, and let first the devices and then the rules act.

        Raises CliError, also if a rule with an error would replace a running automation, unless forced.
        """
        wanted = self.subjects.hand_overs(self.subjects.find(name))
        rules = [hand_over.of for hand_over in wanted if hand_over.of.is_below(RULES)]
        earlier = {hand_over.of: hand_over.automation for hand_over in hand_overs_in(self.entries).values()}
        places = {hand_over.of: entry for entry, hand_over in hand_overs_in(self.entries).items()}
        with self.link.limit():
            results = [result for result in (await read_report(self.link.client)).rules if result.view.path in rules]
        for result in results:
            for line in result.summary():
                complain(line)
        with _asking_home_assistant("nothing was handed over; add --leave-automations to skip Home Assistant"):
            login = automations.login_of(self.entries, self.folder) if rules and self.folder else None
            running = {} if login is None else await automations.running_automations(login, rules)
            if running and not force:
                _refuse_errors(results, running.values())
            wanted = [
                replace(hand_over, automation=running.get(hand_over.of) or earlier.get(hand_over.of))
                for hand_over in wanted
            ]
            for line in self._consequences(wanted):
                complain(line)
            ask_first("hand over?", yes=yes)
            if login is not None and running:
                with step(f"turning off {', '.join(running.values())} in Home Assistant"):
                    await automations.switch(login, list(running.values()), on=False)
        waiting = list(filter(HouseTrial.of(self.entries).holds_back, rules))
        devices_only = [hand_over.devices_only() for hand_over in wanted if hand_over.of in waiting]
        for doing, stage in {"handing over the devices": devices_only, "completing the hand-over": wanted}.items():
            if stage:
                writes = [Put(places.get(hand_over.of, TRIAL / hand_over.of), hand_over.value()) for hand_over in stage]
                await self._write(writes, doing)
        return wanted

    def _consequences(self, wanted: Sequence[HandOver]) -> Iterator[str]:
        before = HouseTrial.of(self.entries)
        after = replace(before, live=before.live.union(*(hand_over.paths for hand_over in wanted)))
        if len(wanted) > 1:
            yield "these rules share a script, a timer or a helper, so they go together"
        for hand_over in wanted:
            if not hand_over.of.is_below(RULES):
                along = ", ".join(map(str, hand_over.paths[1:]))
                yield f"{hand_over.of} will leave the trial{along and f', together with {along}'}"
                waiting = filter(after.holds_back, self.subjects.setting(hand_over.of))
                yield from (f"the rule {name_of(rule)} sets it, and stays on trial" for rule in waiting)
                continue
            yield f"{name_of(hand_over.of)} will act, and takes control of {', '.join(map(str, hand_over.paths[1:]))}"
            if hand_over.automation is not None:
                yield f"{hand_over.automation} will be turned off in Home Assistant"
                if _BY_POSITION.fullmatch(hand_over.automation):
                    yield "it has no alias, so it was found by its number: check that it is the right one"
            elif "__" not in str(hand_over.of[-1]):  # an imported script or timer has no automation
                yield f"turn off what {name_of(hand_over.of)} replaces yourself, or both will act"
        staying = not_started(self.survey, after)
        starting = {path: why for path, why in not_started(self.survey, before).items() if path not in staying}
        yield from (f"warning: this starts {line}" for line in by_reason(starting))

    async def take_back(self, name: str, *, yes: bool) -> list[HandOver]:
        """Ask, stop first the rules and then the devices, and turn the automations on. Raises CliError."""
        present = hand_overs_in(self.entries)
        subject = self.subjects.find(name, [hand_over.of for hand_over in present.values()])
        touching = [hand_over.of for hand_over in present.values() if _overlaps(hand_over, subject)]
        group = {tied.of for of in touching for tied in self.subjects.hand_overs(of)}
        ending = {entry: hand_over for entry, hand_over in present.items() if hand_over.of in group}
        if not ending:
            raise CliError(f"{name_of(subject)} has not been handed over", Exit.NOT_FOUND)
        turned_off = [hand_over.automation for hand_over in ending.values() if hand_over.automation is not None]
        with _asking_home_assistant("nothing was taken back; add --leave-automations to skip Home Assistant"):
            login = automations.login_of(self.entries, self.folder) if turned_off and self.folder else None
        complain(f"back on trial: {', '.join(name_of(hand_over.of) for hand_over in ending.values())}")
        complain("runs in progress are undone, and outputs get their fail_safe value; all others stay as they are")
        with self.link.limit(READ_S):
            warn(list(map(str, await affected_by(self.link.client, Edit({}, set(ending))))))
        for automation in turned_off:
            complain(f"{automation} {'stays off' if login is None else 'will be turned on'} in Home Assistant")
        ask_first("take back?", yes=yes)
        # A rule that stops in the middle of a run still needs its devices, to undo what it has begun.
        with halfway() as work:
            if login is not None:
                work.advice += f"; if nothing is left to take back, turn on {', '.join(turned_off)} yourself"
            devices_only = [Put(entry, hand_over.devices_only().value()) for entry, hand_over in ending.items()]
            await self._write(devices_only, "stopping the rules")
            await self._write([Del(entry) for entry in ending], "taking back the devices")
        if login is not None:
            with _asking_home_assistant(f"it was taken back, but turn on {', '.join(turned_off)} yourself"):
                await automations.switch(login, turned_off, on=True)
        return list(ending.values())

    async def _write(self, writes: Sequence[Put | Del], doing: str) -> None:
        """Write hand-overs, and wait until the running agents follow them."""
        with step(doing), self.link.limit():
            await self.link.client.batch(writes)
        deadline = anyio.current_time() + FOLLOW_S
        while behind := await self._agents_behind():
            if anyio.current_time() > deadline:
                complain(f"warning: no confirmation from {', '.join(behind)}; see kv agent list")
                return
            await anyio.sleep(POLL_S)

    async def _agents_behind(self) -> list[str]:
        trial = HouseTrial.of({path: row.value for path, row in (await rows_below(self.link, TRIAL)).items()})
        behind = []
        for path, row in (await rows_below(self.link, STATUS)).items():
            is_running = state_of(row.value, SYSTEM.now()) == "running"
            if is_running and row.value.get("trial") not in (None, trial.checksum):
                behind.append("/".join(map(str, path[len(STATUS) :])))
        return behind


def _refuse_errors(results: Sequence[RuleResult], running: Iterable[str]) -> None:
    for result in results:
        if result.view.problem:
            raise CliError(
                f"nothing was handed over: {result.view.name} has an error, and would replace {', '.join(running)}; "
                "correct it, or use --force",
                Exit.REFUSED,
            )


def _overlaps(hand_over: HandOver, subject: Path) -> bool:
    return any(path.is_below(subject) or subject.is_below(path) for path in (hand_over.of, *hand_over.paths))
