"""Derives the rights of agents in a secured cluster from their configuration. Pure.

Rights follow from the role of an agent's kind, and from the paths that its entries use. No right covers the
configuration of another agent. An agent may write its own, so such entries never add to its rights.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from kvagents.framework.kind import AgentKind
from kvagents.framework.planning.use import WRITES, Use
from kvagents.framework.running.survey import Survey
from kvnode.building.access.agent_rights import agent_rules
from kvnode.core.path import Path, Pattern
from kvnode.model.holds import HOLDS
from kvnode.model.roles import Role
from kvnode.security.rights import READ, WRITE, Rights, rules_in

_CONFIGURATION: Final = ["agent.#"]
_NOT_VALUES: Final = [*_CONFIGURATION, "web.#", "mqtt.#", "inv.#"]
_ON_VALUES: Final[Mapping[Role | None, Sequence[str]]] = {
    Role.DRIVER: (),
    Role.RECORDER: (READ,),
    Role.RELAY: (READ, WRITE),
    Role.CONTROLLER: (READ, WRITE),
    None: (READ, WRITE),
}
"""The rights on all values of a house, by role."""
MAX_BYTES: Final = 3_800
"""The room for rules in a statement, which holds 4096 bytes."""
Rules = list[list[Any]]
_Target = tuple[Path, str]
"""The fixed prefix of a pattern, and the rest of its text."""


def user_of(root: Path) -> str:
    """Return the name of an agent's user."""
    return f"{root[1]}-{root[2]}"


def grants_of(found: Survey, roots: Iterable[Path], uses: Iterable[Use]) -> dict[str, Rules]:
    """Return the rules for the agents at `roots`, by user. Pure."""
    own: dict[tuple[Any, ...], list[Use]] = {root: [] for root in roots}
    for use in uses:
        if use.entry[:3] in own:
            own[use.entry[:3]].append(use)
    return {user_of(root): _rules_of(root, kind, own[root]) for root, kind in found.kinds.items() if root in own}


def _rules_of(root: Path, kind: AgentKind[Any], uses: Iterable[Use]) -> Rules:
    rules = agent_rules(str(root[1]), str(root[2])) + [[["#"], _NOT_VALUES, mode] for mode in _ON_VALUES[kind.role]]
    standing = rights_from(rules)
    reads = {_target(Pattern(text)) for text in kind.reads}
    writes: set[_Target] = set()
    for use in uses:
        target = _target(use.target) if isinstance(use.target, Pattern) else (use.target, ".#" * use.below)
        if not standing.may(target[0], READ):
            reads.add(target)
        if mode_of(use) == WRITE and not standing.may(target[0], WRITE):
            writes.add(target)
    return _fitted(rules, _outermost(reads), _outermost(writes))


def mode_of(use: Use) -> str:
    """Return the right that a use needs. Only an agent that may write a command path can advertise it."""
    return WRITE if use.mode == WRITES or use.takes_commands else READ


def _outermost(targets: set[_Target]) -> set[_Target]:
    """Leave out the targets within the subtree of another."""
    subtrees = {prefix for prefix, rest in targets if rest == ".#"}
    return {
        (prefix, rest)
        for prefix, rest in targets
        if not any(prefix[:size] in subtrees for size in range(1, len(prefix) + (rest != ".#")))
    }


def _target(pattern: Pattern) -> _Target:
    start = Pattern.exact(pattern.prefix).text if pattern.prefix else ""
    return pattern.prefix, pattern.text[len(start) :]


def _fitted(base: Rules, reads: set[_Target], writes: set[_Target]) -> Rules:
    """Add the targets to `base`, cut to ever shorter prefixes until the rules fit a statement."""
    rules = base
    both = reads | writes
    for depth in range(max((len(prefix) for prefix, _ in both), default=1) or 1, 0, -1):
        if depth > 1 and len({prefix[:depth] for prefix, _ in both}) > MAX_BYTES // 4:
            continue
        cut = [{_cut(target, depth) for target in targets} for targets in (reads, writes)]
        read, written = (sorted(map(_text, targets)) for targets in cut)
        rules = [*base, *(row for row in ([read, [], READ], [written, _CONFIGURATION, WRITE]) if row[0])]
        if len(json.dumps(rules, ensure_ascii=False).encode()) <= MAX_BYTES:
            break
    return rules


def _cut(target: _Target, depth: int) -> tuple[tuple[Any, ...], str]:
    prefix = target[0]
    if prefix[:1] == ("@",):  # never the whole system tree
        depth += 2
    return target if len(prefix) <= depth else (prefix[:depth], ".#")


def _text(target: tuple[tuple[Any, ...], str]) -> str:
    prefix, rest = target
    return Pattern.exact(prefix).text + rest if prefix else rest


def dormant_holds(found: Survey, held: Mapping[str, Rules]) -> Iterator[Use]:
    """Yield the `held` rights on safety holds of each agent that has a broken or disabled entry.

    Such an entry has no uses, but its holds go on, and it must be able to hold again as soon as it runs.
    """
    for root, result in found.plans.items():
        has_mistakes = any(not problem.is_warning for problem in result.plan.problems)
        entries = [entry for entry in found.configs[root].values() if isinstance(entry, dict)]
        if has_mistakes or any(not entry.get("enabled", True) for entry in entries):
            for rule in rules_in({"rules": held.get(user_of(root), [])}):
                if rule.mode == WRITE and rule.pattern.prefix.is_below(HOLDS):
                    yield Use(root, WRITES, rule.pattern)


def dormant_points(found: Survey, held: Mapping[str, Rules]) -> Iterator[Use]:
    """Yield the `held` rights on disabled points. Their agents need them to withdraw a point that is then deleted."""
    rights = {user: rights_from(rules) for user, rules in held.items()} if found.disabled else {}
    for point, source in found.disabled.items():
        own = rights.get(user_of(source.config))
        if own is not None and own.may(point, WRITE):
            yield Use(source.config, WRITES, point)


def orphaned(paths: Iterable[Path], held: Mapping[str, Rules], wanted: Mapping[str, Rules]) -> list[Path]:
    """Return the paths that an agent may write with the `held` rights, and none with the `wanted` ones."""
    before, after = (rights_from([row for rules in all_.values() for row in rules]) for all_ in (held, wanted))
    return [path for path in paths if before.may(path, WRITE) and not after.may(path, WRITE)]


def rights_from(rules: Rules) -> Rights:
    """Parse rules."""
    return Rights(rules_in({"rules": rules}))


def joined(held: Mapping[str, Rules], wanted: Mapping[str, Rules]) -> dict[str, Rules]:
    """Return the rights for the moment of a change, in which both the old and the new bindings must work."""
    both = dict(held) | dict(wanted)
    for user in held.keys() & wanted.keys():
        targets: dict[str, set[_Target]] = {READ: set(), WRITE: set()}
        for texts, _, mode in (row for row in held[user] if row[2] in targets and row[1] != _NOT_VALUES):
            known = {text for other in wanted[user] if other[2] == mode for text in other[0]}
            targets[mode] |= {_target(Pattern(text)) for text in texts if text not in known}
        if any(targets.values()):
            rules = _fitted(wanted[user], targets[READ] | targets[WRITE], targets[WRITE])
            if len(json.dumps(rules, ensure_ascii=False).encode()) <= MAX_BYTES:
                both[user] = rules
    return both


def without_widening(uses: Iterable[Use], by_agents: Collection[Path], held: Mapping[str, Rules]) -> Iterator[Use]:
    """Leave out the uses by which an agent would widen its rights, through the entries that were written `by_agents`.

    Such a use keeps the `held` rule that already covers it. It is not passed on as it is, because many uses would make
    all rules be cut to shorter prefixes.
    """
    rights = {user: rights_from(rules) for user, rules in held.items()}
    for use in uses:
        if origin_among(use, by_agents) is None:
            yield use
        elif (own := rights.get(user_of(use.entry))) is not None:
            rule = own.rule_for(sample_of(use), mode_of(use))
            if rule is not None and rule.mode == mode_of(use) and rule.pattern.prefix:
                yield use._replace(target=rule.pattern)


def origin_among(use: Use, entries: Collection[Path]) -> Path | None:
    """Return one of `entries` that a use follows from: its own, one that it inherits from, or its annotation."""
    origins = [Path(use.entry[:size]) for size in range(3, len(use.entry) + 1)]
    if use.annotation is not None:
        origins.append(use.annotation)
    return next((origin for origin in origins if origin in entries), None)


def sample_of(use: Use) -> Path:
    """Return a path that stands for all those of a use."""
    prefix = use.pattern.prefix
    return prefix if use.pattern.is_exact else prefix / "any"
