"""Lets grants follow a value to a new path, so that what was hidden stays hidden. Pure.

An exception also stays at the old path, where the value's history remains.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from kvnode.core.path import Path, Pattern, Wildcard
from kvnode.security.people import is_service
from kvnode.security.rights import GUEST, READ, WRITE, Rule, grantees_of, is_excepted, rights_of, rules_in, visit_of
from kvnode.security.statements import GRANT, USER
from kvnode.security.trustset import TrustSet

Moves = Mapping[Path, Path]
"""The new path for each old one, with the paths above before those below."""


def followed_rules(
    trust: TrustSet, name: str, moves: Moves, *, rewrite: Callable[[str], str], keep_old: bool
) -> list[Sequence[Any]]:
    """Return the stored rules of a user or group after a rename. `rewrite` renames the text of a pattern."""
    everyones = [rule for other in trust.names(GRANT) for rule in rules_in(trust.value(GRANT, other) or {})]
    is_agents = any(name in grantees_of(trust, user) and rights_of(trust, user).is_agent for user in trust.names(USER))
    rows = []
    for row in (trust.value(GRANT, name) or {}).get("rules", ()):
        rules = rules_in({"rules": [row]})
        if not rules:
            rows.append(row)
            continue
        texts, old_exceptions, mode, *marks = row
        patterns = _followed_patterns(rules, [Pattern(rewrite(text)) for text in texts], moves)
        exceptions = [Pattern(text) for text in (*old_exceptions, *map(rewrite, old_exceptions))]
        for old, new in moves.items():
            is_gained = not any(rule.pattern.matches(old) for rule in rules) and _matches(patterns, new)
            guards = everyones if is_gained and not is_agents else rules
            was_hidden = any(rule.mode == mode and rule.excepts(old) for rule in guards)
            if was_hidden and not any(is_excepted(exception, new) for exception in exceptions):
                exceptions.append(Pattern.exact(new))
        if keep_old:
            patterns = [*map(Pattern, texts), *patterns]
        rows.append([_texts(patterns), _texts(exceptions), mode, *marks])
    return rows


def followed_visits(trust: TrustSet, rewrite: Callable[[str], str]) -> dict[str, dict[str, Any]]:
    """Return the statements of the guests whose private paths are renamed. Like exceptions, the old ones stay."""
    followed = {}
    for name in trust.names(USER):
        user = trust.value(USER, name) or {}
        if (visit := visit_of(user)) is not None:
            renamed = [Pattern(rewrite(Pattern.exact(path).text)).prefix for path in visit.private]
            private = tuple(dict.fromkeys([*visit.private, *renamed]))
            if private != visit.private:
                followed[name] = {**user, GUEST: visit._replace(private=private).value()}
    return followed


def _followed_patterns(rules: list[Rule], patterns: list[Pattern], moves: Moves) -> list[Pattern]:
    """Add the new paths that only a wildcard has covered."""
    for old, new in moves.items():
        covering = [rule.pattern for rule in rules if rule.covers(old, rule.mode)]
        if covering and not _matches(patterns, new):
            has_subtree = any(pattern.elements[-1] is Wildcard.MANY for pattern in covering)
            patterns.append(Pattern.below(new) if has_subtree else Pattern.exact(new))
    return patterns


def _matches(patterns: list[Pattern], path: Path) -> bool:
    return any(pattern.matches(path) for pattern in patterns)


def _texts(patterns: list[Pattern]) -> list[str]:
    return list(dict.fromkeys(pattern.text for pattern in patterns))


def changed_rights(before: TrustSet, after: TrustSet, moves: Moves) -> Iterator[str]:
    """Name the people who gain or lose a value by its move."""
    people: dict[str, list[str]] = {}
    for user in before.names(USER):
        old_rights = rights_of(before, user)
        new_rights = rights_of(after, user)
        if is_service(user, old_rights):
            continue
        for mode in (READ, WRITE):
            changed = (new for old, new in moves.items() if old_rights.may(old, mode) != new_rights.may(new, mode))
            if (path := next(changed, None)) is not None:
                change = "can now" if new_rights.may(path, mode) else "can no longer"
                people.setdefault(f"{change} {mode} {path}", []).append(user)
    for change, users in people.items():
        yield f"{', '.join(users)} {change}; kv user list shows the rights"
