"""Decides which helpers stay in Home Assistant. Pure.

A helper has one owner. A copy here would not follow the original, so a helper moves only if all of its users do.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from kvagents.rules.home_assistant.automation import Translation
from kvagents.rules.home_assistant.blueprints import expanded
from kvagents.rules.home_assistant.definitions import Definitions
from kvagents.rules.home_assistant.syntax import Unsupported

_ENTITY: Final = re.compile(r"(?=\b([a-z_]+\.[a-z0-9_]+))")
"""It looks ahead, so that it also finds the entity in ``states.input_boolean.away.state``."""


def nodes_in(node: Any) -> Iterator[Any]:
    """Yield a part of a configuration, and all its keys and values."""
    waiting = [node]
    seen = set()
    while waiting:
        node = waiting.pop()
        if id(node) in seen:
            continue
        seen.add(id(node))
        yield node
        if isinstance(node, dict):
            waiting += [*node, *node.values()]
        elif isinstance(node, list):
            waiting += node


def entities_in(node: Any) -> set[str]:
    """Return all texts that may be entity ids."""
    return {name for text in nodes_in(node) if isinstance(text, str) for name in _ENTITY.findall(text.lower())}


def _reached(user: Any, definitions: Definitions) -> dict[str, Any]:
    """Return a user, and the scripts, scenes and groups that it names, directly or not."""
    named = definitions.scripts | definitions.scenes | definitions.groups
    if isinstance(user, dict):
        with suppress(Unsupported, RecursionError):
            user = expanded("automation", user, definitions)
    reached = {"": user}
    waiting = [user]
    while waiting:
        for name in entities_in(waiting.pop()) & named.keys() - reached.keys():
            reached[name] = named[name]
            waiting.append(named[name])
    return reached


def remaining_users(automations: Iterable[tuple[Any, Translation]], definitions: Definitions) -> dict[str, list[Any]]:
    """Return the configuration of all that goes on running in Home Assistant, by title."""
    users = list(definitions.other_users)
    started: set[str] = set()
    for automation, translation in automations:
        started.update(_reached(automation, definitions))
        if not translation.rules and not translation.is_off:
            users.append((translation.title, automation))
    users += [(name, script) for name, script in definitions.scripts.items() if name not in started]  # people run these
    remaining: dict[str, list[Any]] = {}
    for title, user in users:
        remaining.setdefault(title, []).extend(_reached(user, definitions).values())
    return remaining


def leave_shared_helpers(remaining: Mapping[str, Any], used: Iterable[str], definitions: Definitions) -> bool:
    """Leave the helpers to Home Assistant that it still needs, and those with an attribute among the `used` entities.

    Returns True if there are new ones, so that the automations have to be translated again.
    """
    reasons = {}
    for entity in used:
        helper, _, attribute = entity.rpartition(".")
        reasons[helper] = f"a rule reads its {attribute}"
    for title, user in reversed(list(remaining.items())):
        reasons |= dict.fromkeys(entities_in(user), f'"{title}" still uses it there')
    new = {helper: reasons[helper] for helper in definitions.helpers if helper in reasons and definitions.moves(helper)}
    definitions.staying |= new
    return bool(new)
