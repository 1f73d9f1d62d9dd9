"""Translates mosquitto's ``acl_file`` into ``kv grant`` commands. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from typing import Final

from kvagents.mqtt.session.topics import parse_filter
from kvagents.mqtt.tree.paths import TYPED, path_of
from kvnode.core.path import Path

_RULE: Final = re.compile(r"(topic|pattern)\s+(?:(read|write|readwrite|deny)\s+)?(.+)")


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
                rules[name].append((access, _pattern(topic)))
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


def _pattern(topic: str) -> str:
    """Return the path pattern for a topic filter. Raises ValueError."""
    parse_filter(topic)
    path = path_of(topic)
    if topic.startswith(TYPED) and path[0] in ("+", "#"):
        raise ValueError("this would also cover agent and mqtt; name a branch of the tree")
    return ".".join(str(element if element in ("+", "#") else Path((element,))) for element in path)


def _commands(name: str, rules: list[tuple[str, str]]) -> Iterator[str]:
    denied = [word for access, pattern in rules if access == "deny" for word in ("--except", pattern)]
    for mode in ("read", "write"):
        if patterns := [pattern for access, pattern in rules if access in (mode, "readwrite")]:
            yield shlex.join(["kv", "grant", name, mode, *patterns, *denied])
