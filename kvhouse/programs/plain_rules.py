"""Finds the rules whose edits need no steward, because they cannot change a host's programs or their rights. Pure.

An agent of rules may read and write all ordinary values anyway. A rule needs more only if it

* holds a value for safety, or is disabled or broken and may have done so;
* reaches a path below ``@``, ``agent``, ``web``, ``mqtt`` or ``inv``; or
* names a path such as ``home.light.hall``, which a device may take over after a move from Home Assistant.

The watcher plans nothing, so it goes by a rule's text, and takes any hint of these for the real thing. A text does not
show a mistake, nor a value that a rule finds by its room or kind. The steward rules those out, with
:func:`kvhouse.planning.roster.may_skip_plain_rules`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from kvagents.framework.toolbox.moved_in import DEVICE_DOMAINS
from kvnode.core.path import Element, Path

RULES: Final = Path(("agent", "rules"))
_SPECIAL_TOPS: Final = ("@", "agent", "web", "mqtt", "inv")
_HINTS: Final = (
    r"safety|enabled|@",
    rf"\b(?:{'|'.join(_SPECIAL_TOPS)})\b",
    r":u",  # an escape may spell any of these
    r"(?<!\.)(?:#|\+(?! ?\d))",  # a pattern that begins with a wildcard
    rf"\bhome\W+(?:{'|'.join(sorted(DEVICE_DOMAINS))})\b",
    rf"'in': '(?i:{'|'.join(sorted(DEVICE_DOMAINS))})'",
)
_HINT: Final = re.compile("|".join(_HINTS))


def is_ordinary(path: Sequence[Element]) -> bool:
    """Return True for a path that each agent of rules may read and write, like all those below it."""
    return bool(path) and path[0] not in _SPECIAL_TOPS


def _is_special(value: Any) -> bool:
    """Return True unless the text of an entry shows that it needs no rights of its own."""
    return not isinstance(value, dict) or _HINT.search(repr(value)) is not None


def plain_rules(entries: Mapping[Path, Any]) -> set[Path]:
    """Return the entries of rules that are not special, and neither inherit from a special one nor pass on to one."""
    own = {path: value for path, value in entries.items() if path.is_below(RULES)}
    special = {path for path, value in own.items() if _is_special(value)}
    above_special = {path[:size] for path in special for size in range(len(path) + 1)}
    return {
        path
        for path in own
        if len(path) > len(RULES) + 1
        and path not in above_special
        and special.isdisjoint(path[:size] for size in range(len(path)))
    }
