"""Checks a whole house across its agents. Pure.

Entries that are only in the tree take part, because they provide values too. Their own problems are only warnings.
"""

from __future__ import annotations

import platform
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Final

from kvagents.framework.claims.buses import network_bus
from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.planning.hints import LIST_IT, UNPROVIDED
from kvagents.framework.planning.known_names import KnownNames
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.planning.use import Use
from kvagents.framework.running import registry
from kvagents.framework.running.lint import known_names, lint
from kvagents.framework.running.survey import BOARDS, Survey, survey
from kvagents.framework.toolbox.adoption import requested_places
from kvagents.framework.toolbox.moved_in import UNCONNECTED
from kvhouse.files.errors import Invalid
from kvhouse.files.model import House
from kvhouse.files.placing import hosts_of
from kvhouse.planning.device_checks import device_warnings, index_of, unit_problems
from kvhouse.planning.options import check_options
from kvhouse.planning.view_checks import outside_views
from kvnode.cli.checks.entry_checks import star_mistakes
from kvnode.core.path import Path, Pattern
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.data.text.plural import counted
from kvnode.model.applied import PROVIDED, RECORD
from kvnode.model.device_model import Device, find_devices
from kvnode.model.holds import far_rules
from kvnode.model.kinds import kinds
from kvnode.model.literals import FORMULA, UNMATCHED, word_of
from kvnode.model.units import conversion

RULES: Final = Path(("agent", "rules"))


@dataclass
class Checked:
    """A house without mistakes: what its agents use, and what deserves a second look."""

    house: House
    survey: Survey
    foreign: Mapping[Path, Any]
    find_warnings: Callable[[], list[str]] = list

    @cached_property
    def warnings(self) -> list[str]:
        """The warnings. They are looked for on demand, since a rename and a host's own checks show none."""
        return self.find_warnings()

    def provided(self) -> list[str]:
        """Return patterns for the paths that exist although nothing declares them, for the record of an apply.

        The points that the files give to rules are among them, because their agents may not have started yet.
        """
        known, owned = self.survey.provided(self.house.values)
        needed = {use.target for use in self.survey.uses if use.is_needed}
        for path, source in self.survey.points.items():
            known.discard(source.set)
            if path not in needed or source.config not in self.house.entries:
                known.discard(path)
        named = {*self.house.values, *(use.target for use in self.survey.uses if not use.entry.is_below(RULES))}
        known &= named | needed  # an event that a rule sends does not prove that anything listens
        known -= self.house.missing | requested_places({**self.house.entries, **self.foreign}, enabled=False)
        paths = (path for path in known if not any(path[:size] in owned for size in range(1, len(path) + 1)))
        return sorted(pattern.text for pattern in (*map(Pattern.exact, paths), *map(Pattern.below, owned)))

    def guesses(self) -> dict[Path, str]:
        """Return a sentence for each device of which something was concluded from its names alone."""
        points = index_of({**self.house.entries, **self.foreign}, self.survey)
        guessed = (device for device in find_devices(points).values() if device.guesses)
        return {device.path: _guess(device) for device in guessed}


def _guess(device: Device) -> str:
    if device.type.is_entrance:
        return "a door, and so an entrance; to confirm or correct this, give it a type under values, such as switch"
    if device.is_entrance:
        return "an entrance; to confirm or correct this, give it entrance: true or entrance: false under values"
    return f"{device.guesses[0]}; to confirm or correct this, give it a type under values"


def check(
    house: House,
    foreign: Mapping[Path, Any] | None = None,
    *,
    is_complete: bool = True,
    declared: Collection[Path] = (),
    unchanged: Sequence[Path] = (),
    earlier: Survey | None = None,
) -> Checked:
    """Check a house together with the `foreign` entries and the `declared` points of the tree. Raises Invalid.

    Unless it `is_complete`, the tree may have more entries, so paths that nothing provides are not mistakes.
    `unchanged` has the entries that stay as they are in the tree, the oldest first. An `earlier` survey saves work.
    """
    foreign = foreign or {}
    entries = {**house.entries, **foreign}
    entries = {path: entries[path] for path in unchanged if path in entries} | entries

    def is_foreign(path: Path) -> bool:
        return (path if path in entries else path[:-1]) in foreign

    def lacks(use: Use, message: str) -> Problem:
        return Problem(
            use.entry, f"nothing provides {use.target}{message}", _key_with(entries.get(use.entry), use.target)
        )

    found = survey_of(house, entries, earlier)
    # Only the whole survey knows what is provided. The running agent learns that from the record.
    reported = [problem for problem in found.problems if problem.code != UNPROVIDED]
    doubts = [problem for problem in reported if _is_doubt(problem)]
    problems = [problem for problem in reported if not _is_doubt(problem)]
    # A faulty binding provides nothing, which would repeat its mistake in each rule.
    if is_complete and all(is_foreign(problem.path) for problem in problems):
        described = [Path(path[len(ABOUT) :]) for path in foreign if path.is_below(ABOUT)]
        for use, hint in found.unprovided([*house.values, *described]):
            problems.append(lacks(use, hint or LIST_IT))
        for use, hint in found.awaited([*house.values, *described, *declared]):
            doubts.append(lacks(use, f" so far{hint or '; that is right if its device is still to be found'}"))
    problems += [*_shared_buses(house, found), *_across_rules(entries, found), *_units(house, found)]
    problems += outside_views(house, found)
    for problem in unit_problems(entries, found):
        (doubts if problem.is_warning else problems).append(problem)
    errors, warnings = check_options(house), list[str]()
    for problem in problems:
        where = house.place_of(problem.path, problem.key)
        if where is None or is_foreign(problem.path):
            warnings.append(str(problem))
        else:
            errors.append(where.says(problem.message))
    if errors:
        raise Invalid(list(dict.fromkeys(errors)))

    def find_warnings() -> list[str]:
        doubts.extend([*_rival_controllers(found), *_rival_rules(found), *_far_rules(house, found)])
        doubts.extend([*_empty_tiles(house, found), *device_warnings(entries, found), *_thermostats(found)])
        known = KnownNames()
        if is_complete:
            hosts = {*house.hosts, platform.node()}
            values = [*house.values, *declared]
            known = known_names(found, entries, values=values, hosts=hosts, job_hosts=_job_hosts(house))
        said = {(problem.path, problem.key) for problem in (*problems, *doubts)}
        doubts.extend(warning for warning in lint(found, known) if (warning.path, warning.key) not in said)
        for problem in (*doubts, *_formulas_as_text(house, found)):
            where = None if is_foreign(problem.path) else house.place_of(problem.path, problem.key)
            warnings.append(str(problem) if where is None else where.says(problem.message))
        for path, value in house.entries.items():
            warnings.extend(star_mistakes(path, value))
        return [*warnings, *_unconnected(house, found, declared)]

    return Checked(house, found, foreign, find_warnings)


def survey_of(house: House, entries: Mapping[Path, Any], earlier: Survey | None = None) -> Survey:
    """Plan the agents of a house with these `entries`, knowing that the values in its files exist."""
    listed = [Pattern.exact(path).text for path in house.values]
    return survey({**entries, RECORD: {PROVIDED: listed}}, house.agents, earlier=earlier)


def _job_hosts(house: House) -> set[str]:
    """Return the hosts that have a job agent, and the name of this machine, which may be one of them."""
    hosts = {host for root in house.agents if root[1] == "job" for host in hosts_of(house, root)}
    if hosts and platform.node() not in house.hosts:
        hosts.add(platform.node())
    return hosts


def unconnected_paths(house: House, found: Survey) -> set[Path]:
    """Return the values that rules use, and that have had no device since the move from Home Assistant."""
    listed = {path for path, item in house.values.items() if item.where.file.endswith(UNCONNECTED)}
    used = listed & {use.target for use in found.uses if use.entry.is_below(RULES)}
    served = (
        [use.pattern for use in found.uses if use.entry[1:2] in (("hass",), ("notify",)) and _is_event(use)]
        if used
        else []
    )
    return {path for path in used - found.points.keys() if not any(one.matches(path) for one in served)}


def _unconnected(house: House, found: Survey, declared: Collection[Path]) -> Iterator[str]:
    if missing := sorted(map(str, unconnected_paths(house, found).difference(declared))):
        what = counted(len(missing), "value has", "values have")
        yield f"{UNCONNECTED}: {what} no device, such as {missing[0]}, so their rules do nothing; run kv hass adopt"


def _is_event(use: Use) -> bool:
    """Return True for the use of messages, or of the events of Home Assistant."""
    return use.pattern.prefix[:2] in (("home", "notify"), ("home", "hass"))


def _is_doubt(problem: Problem) -> bool:
    return problem.is_warning or problem.code == UNMATCHED


def _key_with(entry: Any, path: object) -> str | None:
    """Return the attribute that most likely names a path."""
    if not isinstance(entry, dict) or not isinstance(path, Path):
        return None
    return next((key for key, value in entry.items() if key != "in" and str(path[-1]) in str(value)), None)


def _shared_buses(house: House, found: Survey) -> Iterator[Problem]:
    """Find two agents on one bus. One of them would stand by for ever."""
    first: dict[tuple[str, Path], Path] = {}
    for root, result in found.plans.items():
        hosts = hosts_of(house, root)
        for bus in result.buses:
            is_local = bus[0] != "tcp" or bus[1] == network_bus("localhost", 0)[1]
            others = {first.setdefault((host, bus), root) for host in (hosts if is_local else [""])} - {root}
            for other in others:
                yield Problem(root, f"{other} drives the same bus, {' '.join(map(str, bus[-2:]))}; use one agent")


def _across_rules(entries: Mapping[Path, Any], found: Survey) -> Iterator[Problem]:
    """Find loops between the rules of different agents, by planning them as one."""
    if sum(root.is_below(RULES) for root in found.plans) < 2:
        return
    own = {path: value for path, value in entries.items() if path.is_below(RULES) and len(path) > len(RULES)}
    sources = {SOURCES / path: source.value() for path, source in found.points.items()}
    sources |= {path: value for path, value in entries.items() if path.is_below(ABOUT)}
    reported = {problem.path for problem in found.problems}
    for problem in registry.load("rules", to_plan=True).plan(Config(RULES, own, sources)).problems:
        if problem.code == "conflict" and problem.path not in reported:
            yield problem


def _unit_of(house: House, found: Survey, path: object) -> str | None:
    if not isinstance(path, Path):
        return None
    if (source := found.points.get(path)) is not None:
        return source.unit
    given = (house.values[path].value if path in house.values else None) or {}
    kind = kinds().get(given.get("kind", ""))
    unit: str | None = given.get("unit", kind.unit if kind else None)
    return unit


def _units(house: House, found: Survey) -> Iterator[Problem]:
    """Find inputs that a controller cannot convert."""
    for use in found.uses:
        if use.unit is not None:
            wanted, unit = use.unit, _unit_of(house, found, use.target)
            if unit not in (None, wanted) and conversion(unit, wanted) is None:
                yield Problem(use.entry, f"{use.target} is in {unit}, which cannot be converted to {wanted}")


def _formulas_as_text(house: House, found: Survey) -> Iterator[Problem]:
    """Find words, formulas and templates that a rule passes on as plain text, since nothing says otherwise."""
    for root, result in found.plans.items():
        for path, rule in result.plan.bindings.items() if root.is_below(RULES) else ():
            for act in (act for step in (*rule.do, *rule.otherwise) for act in step.acts):
                if isinstance(act.value, str) and "{{" in act.value:
                    yield Problem(path, f"{act.path} gets {{{{ }}}} as it is: to fill it in, write {{template: ...}}")
            for write in rule.writes:
                is_text = isinstance(write.value, str) and write.domain.type is None
                is_declared = write.path in found.points or write.path in house.values
                if is_text and is_declared and (word_of(write.value) is not None or FORMULA.search(write.value)):
                    yield Problem(path, f"{write.path} has no kind, so it gets the text {write.value!r}: give it one")


def _rival_controllers(found: Survey) -> Iterator[Problem]:
    first: dict[object, Path] = {}
    for use in found.uses:
        if use.is_exclusive:
            other = first.setdefault(use.target, use.entry)
            if other != use.entry:
                yield Problem(use.entry, f"{other} writes {use.target} too")


def _rival_rules(found: Survey) -> Iterator[Problem]:
    """Find state rules of different agents that set one value. Only rules of one agent have an order."""
    first: dict[Path, Path] = {}
    for root, result in found.plans.items():
        for path, rule in result.plan.bindings.items() if root.is_below(RULES) else ():
            for target in dict.fromkeys(write.path for write in rule.writes if rule.is_state and not rule.is_safety):
                if not (other := first.setdefault(target, path)).is_below(root):
                    yield Problem(path, f"{other} sets {target} too, and the last write wins: put both into one agent")


def _thermostats(found: Survey) -> Iterator[Problem]:
    for root, result in found.plans.items():
        if root.is_below(RULES):
            from kvagents.rules.checking.thermostats import stuck_thermostats  # needs the extra of the rules

            yield from stuck_thermostats(result.plan.bindings.values())


def _far_rules(house: House, found: Survey) -> Iterator[Problem]:
    """Find outputs with a fail-safe value whose rules run only on other hosts."""
    if len(house.hosts) < 2:
        return
    hosts = {root: hosts_of(house, root) for root in house.agents}
    guarded = {}
    for root in hosts:
        kind = found.kinds[root]
        for flow in (flow for spec in found.plans[root].plan.bindings.values() for flow in kind.flows(spec)):
            if not isinstance(flow, Output) or flow.rules.fail_safe is NOTHING:
                continue
            if flow.rules.renew_within_s is None and flow.turn is None:
                guarded[flow.src] = hosts[root]
    for use in found.uses:
        root, src = Path(use.entry[:3]), use.target
        if root in hosts and root.is_below(RULES) and isinstance(src, Path) and src in guarded:
            value = src.parent if src[-1] == "set" else src
            if warning := far_rules(value, guarded[src], f"rules/{root[2]}", hosts[root]):
                yield Problem(use.entry, "; ".join(warning))


def _empty_tiles(house: House, found: Survey) -> Iterator[Problem]:
    tiles = [use for use in found.uses if use.entry[:2] == BOARDS and use.entry in house.entries]
    if not tiles:
        return
    known = {path[:size] for path in (*found.points, *house.values) for size in range(1, len(path) + 1)}
    owned = [use.target for use in found.uses if use.below and isinstance(use.target, Path)]
    for use in tiles:
        if use.target not in known and not any(map(use.names, owned)):
            yield Problem(use.entry, f"nothing provides {use.target}")
