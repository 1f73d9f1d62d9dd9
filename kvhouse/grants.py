"""The rights of a house's agents. Each is the user KIND-NAME, with the rights of the group house-KIND-NAME.

Rights follow from the entries in the files alone, so that editing the tree cannot extend them. Grants to the user
itself are left alone.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any, Final

from kvagents.framework.running.survey import WRITES, Use
from kvhouse.checks import Checked
from kvnode.cli.admin import Admin
from kvnode.core.path import Path, Pattern
from kvnode.security.agent_rights import agent_rules
from kvnode.security.rights import READ, WRITE
from kvnode.security.statements import GRANT, USER
from kvnode.security.trustset import TrustSet

GROUP: Final = "house-"
HOLDS: Final = Path(("@", "holds"))
SERVER_USERS: Final = {"broker": "house-broker", "web": "house-web"}
_WEB_REPORTS: Final = ("@.status.agent.web.#", "@.errors.web.#", "@.acknowledged.web.#")
MAX_BYTES: Final = 3_800
"""The room for rules in a statement, which holds 4096 bytes."""
Rules = list[list[Any]]
_Target = tuple[Path, str]
"""The fixed prefix of a pattern, and the rest of its text."""


def user_of(root: Path) -> str:
    """Return the name of an agent's user."""
    return f"{root[1]}-{root[2]}"


def wanted_grants(checked: Checked) -> dict[str, Rules]:
    """Return the rules for each agent of the files, by user. Pure."""
    house, found = checked.house, checked.survey
    uses: dict[tuple[Any, ...], list[Use]] = {root: [] for root in house.agents}
    for use in found.uses:
        if use.entry[:3] in uses and _is_from_files(checked, use.entry):
            uses[use.entry[:3]].append(use)
    own = [path for path, source in found.points.items() if _is_from_files(checked, source.config)]
    owned = [use.pattern.prefix for mine in uses.values() for use in mine if use.below]
    tops = {path[:1] for path in (*house.values, *own, *owned)} - {("mqtt",)}
    grants = {}
    for root in house.agents:
        reads, writes = _targets(root, uses[root], tops)
        writes |= _safety_holds(checked, root)
        reads |= writes | {_target(Pattern(text)) for text in checked.reads_of(root)}
        grants[user_of(root)] = _fitted(agent_rules(str(root[1]), str(root[2])), reads, writes)
    return grants


def _is_from_files(checked: Checked, entry: Path) -> bool:
    """A binding may lie below the entry that defines it, as the points of a device do."""
    if entry in checked.house.entries or len(entry) == 3:
        return entry not in checked.foreign
    return not any(entry[:size] in checked.foreign for size in range(4, len(entry) + 1))


def _target(pattern: Pattern) -> _Target:
    start = Pattern.exact(pattern.prefix).text if pattern.prefix else ""
    return pattern.prefix, pattern.text[len(start) :]


def _targets(root: Path, uses: Iterable[Use], tops: Iterable[tuple[Any, ...]]) -> tuple[set[_Target], set[_Target]]:
    """Return what an agent reads and writes. `tops` are the first elements of the house's values."""
    reads: set[_Target] = set()
    writes: set[_Target] = set()
    if root[1] in ("mqtt", "hass"):  # devices and Home Assistant announce themselves there
        reads.add((Path(("mqtt",)), ".#"))
    for use in uses:
        target = _target(use.target) if isinstance(use.target, Pattern) else (use.target, ".#" * use.below)
        reads.add(target)
        if use.mode == WRITES or use.name == "src":  # only an agent that may write a command path can advertise it
            writes.add(target)
        elif root[1] == "hass" and isinstance(use.target, Pattern):  # it passes on commands for all that it shows
            writes |= {(target[0], ".#")} if target[0] else {(Path(top), ".#") for top in tops}
    return reads, writes


def _safety_holds(checked: Checked, root: Path) -> set[_Target]:
    """Return the holds that an agent's safety rules write."""
    rules = checked.survey.plans[root].plan.bindings if root[1] == "rules" else {}
    return {
        (HOLDS / write.command, ".#")
        for path, rule in rules.items()
        if path in checked.house.entries and rule.is_safety
        for write in rule.writes
    }


def _fitted(base: Rules, reads: set[_Target], writes: set[_Target]) -> Rules:
    """Add the targets to `base`, cut to ever shorter prefixes until the rules fit a statement."""
    rules = base
    for depth in range(max((len(prefix) for prefix, _ in reads), default=1) or 1, 0, -1):
        if depth > 1 and len({prefix[:depth] for prefix, _ in reads}) > MAX_BYTES // 4:
            continue
        cut = [{_cut(target, depth) for target in targets} for targets in (reads, writes)]
        texts = [sorted(map(_text, targets)) for targets in cut]
        rules = [*base, *([one, [], mode] for one, mode in zip(texts, (READ, WRITE), strict=True) if one)]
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


def held_grants(trust: TrustSet) -> dict[str, Rules]:
    """Return the rules that earlier applies have signed, by user."""
    held = {}
    for user in trust.names(USER):
        if GROUP + user in (trust.value(USER, user) or {}).get("groups", ()):
            held[user] = json.loads(json.dumps((trust.value(GRANT, GROUP + user) or {}).get("rules", [])))
    return held


def differing(held: Mapping[str, Rules], wanted: Mapping[str, Rules]) -> list[str]:
    """Return the users whose rights must be signed again."""
    return sorted(user for user in held.keys() | wanted.keys() if held.get(user) != wanted.get(user))


def orphaned(paths: Iterable[Path], held: Mapping[str, Rules], wanted: Mapping[str, Rules]) -> list[Path]:
    """Return the paths that an agent may write with the `held` rights, and none with the `wanted` ones."""
    before, after = (
        [Pattern(text) for rules in rights.values() for texts, _, mode in rules if mode == WRITE for text in texts]
        for rights in (held, wanted)
    )
    covered = [path for path in paths if any(pattern.matches(path) for pattern in before)]
    return [path for path in covered if not any(pattern.matches(path) for pattern in after)]


def joined(held: Mapping[str, Rules], wanted: Mapping[str, Rules]) -> dict[str, Rules]:
    """Return the rights for the moment of a change, in which both the old and the new bindings must work."""
    both = dict(held) | dict(wanted)
    for user in held.keys() & wanted.keys():
        targets: dict[str, set[_Target]] = {READ: set(), WRITE: set()}
        for texts, _, mode in held[user]:
            known = {text for other in wanted[user] if other[2] == mode for text in other[0]}
            targets[mode] |= {_target(Pattern(text)) for text in texts if text not in known}
        if any(targets.values()):
            rules = _fitted(wanted[user], targets[READ] | targets[WRITE], targets[WRITE])
            if len(json.dumps(rules, ensure_ascii=False).encode()) <= MAX_BYTES:
                both[user] = rules
    return both


async def _admit_servers(admin: Admin) -> None:
    """The broker checks its clients' rights itself. The web server passes logins on, and only reports its status."""
    broker, web = SERVER_USERS["broker"], SERVER_USERS["web"]
    if admin.trust.value(USER, broker) is None:
        await admin.sign(USER, broker, {"operator": True})
    if admin.trust.value(USER, web) is None:
        await admin.grant(web, [[list(_WEB_REPORTS), [], mode] for mode in (READ, WRITE)])
        await admin.sign(USER, web, {"groups": []})


def lacks_servers(trust: TrustSet) -> bool:
    """Return True if the users of broker and web server have not been signed yet."""
    return any(trust.value(USER, user) is None for user in SERVER_USERS.values())


async def sign(admin: Admin, wanted: Mapping[str, Rules]) -> None:
    """Make these the rights of the house's agents, and remove those of all others."""
    await _admit_servers(admin)
    for user in differing(held_grants(admin.trust), wanted):
        old = dict(admin.trust.value(USER, user) or {})
        groups = [group for group in old.get("groups", ()) if group != GROUP + user]
        if user in wanted:
            await admin.change(GRANT, GROUP + user, {"rules": wanted[user]})
            if GROUP + user not in old.get("groups", ()):
                await admin.change(USER, user, old | {"groups": [*groups, GROUP + user]})
            continue
        await admin.sign(GRANT, GROUP + user, None)
        if groups or old.keys() - {"groups"}:
            await admin.change(USER, user, old | {"groups": groups})
        else:
            await admin.sign(USER, user, None)
