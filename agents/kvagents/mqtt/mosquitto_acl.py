"""Applies mosquitto's ``acl_file``, or translates it into ``kv grant`` commands. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from typing import Final

from kvagents.mqtt.session.topics import fits, parse_filter
from kvagents.mqtt.tree.paths import pattern_of

_RULE: Final = re.compile(r"(topic|pattern)\s+(?:(read|write|readwrite|deny)\s+)?(.+)")


_Rule = tuple[str, tuple[str, ...]]
"""The access, and the levels of the topic filter."""


class Acl:
    """The rules of a file. Raises ValueError for a line that is not understood.

    As in mosquitto, a user's own rules come before the patterns, and in each group a ``deny`` wins. Rules before the
    first ``user`` line are for clients without a user name.
    """

    def __init__(self, text: str) -> None:
        self._own: Final[dict[str, list[_Rule]]] = {}
        self._patterns: Final[list[_Rule]] = []
        user = ""
        for number, line in enumerate(map(str.strip, text.splitlines()), 1):
            if not line or line.startswith("#"):
                continue
            if named := re.fullmatch(r"user\s+(.+)", line):
                user = named[1]
                continue
            found = _RULE.fullmatch(line)
            if found is None:
                raise ValueError(f"line {number}: not an access rule")
            try:
                rule = (found[2] or "readwrite", parse_filter(found[3]).levels)
            except ValueError as error:
                raise ValueError(f"line {number}: {error}") from None
            (self._patterns if found[1] == "pattern" else self._own.setdefault(user, [])).append(rule)

    def may(self, user: str, client: str, topic: str, *, write: bool) -> bool:
        """See :class:`~kvagents.mqtt.session.upstream.TopicRules`."""
        wanted = {"readwrite", "write" if write else "read"}
        for rules in (self._own.get(user, ()), self._patterns_for(user, client)):
            found = {access for access, levels in rules if fits(levels, topic)}
            if "deny" in found or found & wanted:
                return "deny" not in found
        return False

    def may_as_any_client(self, user: str, topic: str, *, write: bool) -> bool:
        """Like :meth:`may`, with the client id that suits the user best. A client chooses its own."""
        clients = {"any"}
        for _, levels in self._patterns:
            for level, wanted in zip(levels, topic.split("/"), strict=False):
                before, placeholder, after = level.replace("%u", user).partition("%c")
                if placeholder:
                    clients.add(wanted.removeprefix(before).removesuffix(after))
        return any(self.may(user, client, topic, write=write) for client in clients)

    def has_share_of(self, user: str, levels: tuple[str, ...]) -> bool:
        """Return True if a user may read or write some topic of a filter."""
        for _, allowed in (*self._own.get(user, ()), *self._patterns_for(user, "any")):
            sample = [
                allowed[at] if level in ("+", "#") and at < len(allowed) else level for at, level in enumerate(levels)
            ]
            topic = "/".join("any" if level in ("+", "#") else level for level in sample)
            if any(self.may_as_any_client(user, topic, write=write) for write in (True, False)):
                return True
        return False

    def _patterns_for(self, user: str, client: str) -> Iterator[_Rule]:
        if any(char in user + client for char in "+#"):
            return
        names = {"%u": user, "%c": client}
        for access, levels in self._patterns:
            pattern = "/".join(levels)
            if user or "%u" not in pattern:
                yield access, tuple(re.sub("%[uc]", lambda found: names[found[0]], pattern).split("/"))


def read_acl(text: str) -> tuple[list[str], list[tuple[str, str]]]:
    """Return the commands for the users named in the file, and each line that was left out, with the reason."""
    lines = [line for line in map(str.strip, text.splitlines()) if line and not line.startswith("#")]
    users = {line: found[1] for line in lines if (found := re.fullmatch(r"user\s+(.+)", line))}
    rules: dict[str, list[tuple[str, str]]] = {name: [] for name in users.values()}
    current: list[str] = []
    left = []
    for line in lines:
        if line in users:
            current = [users[line]]
            continue
        try:
            for name, access, topic in _rules_of(line, current, list(rules)):
                parse_filter(topic)
                rules[name].append((access, pattern_of(topic)))
        except ValueError as error:
            left.append((line, str(error)))
    return [command for name, own in rules.items() for command in _commands(name, own)], left


def _rules_of(line: str, current: list[str], everyone: list[str]) -> Iterator[tuple[str, str, str]]:
    """Yield the user, access and topic filter for each user that a line applies to. Raises ValueError."""
    found = _RULE.fullmatch(line)
    if found is None:
        raise ValueError("not an access rule")
    is_pattern, access, topic = found[1] == "pattern", found[2] or "readwrite", found[3]
    if is_pattern and "%c" in topic:
        raise ValueError("rights cannot depend on the client id")
    if not (names := everyone if is_pattern else current):
        raise ValueError("the file names no user for this rule")
    for name in names:
        yield name, access, topic.replace("%u", name) if is_pattern else topic


def _commands(name: str, rules: list[tuple[str, str]]) -> Iterator[str]:
    denied = [word for access, pattern in rules if access == "deny" for word in ("--except", pattern)]
    for mode in ("read", "write"):
        if patterns := [pattern for access, pattern in rules if access in (mode, "readwrite")]:
            yield shlex.join(["kv", "grant", name, mode, *patterns, *denied])
