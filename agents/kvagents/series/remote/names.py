"""Names and tags of series in a database, from templates: ``{path}``, or an element such as ``{1}`` or ``{-1}``."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from kvagents.framework import AttributeProblem, shown
from kvagents.series.remote import Tags
from kvagents.series.rule import Rule
from kvnode.core.path import Path

_FIELD: Final = re.compile(r"\{(path|-?[0-9]{1,2})\}")


def check_template(key: str, text: str) -> str:
    """Validate a template and return it. Raises AttributeProblem."""
    if {"{", "}"} & set(_FIELD.sub("", text)):
        raise AttributeProblem(key, f"{shown(text)}: braces may hold path or a number, as in {{path}}, {{1}}, {{-1}}")
    return text


def filled(template: str, path: Path) -> str:
    """Expand a template for a path. Missing elements expand to nothing."""

    def field(match: re.Match[str]) -> str:
        if match[1] == "path":
            return str(path)
        return str(path[int(match[1])]) if -len(path) <= int(match[1]) < len(path) else ""

    return _FIELD.sub(field, template)


def escaped(text: str, forbidden: str) -> str:
    """Percent-encode the `forbidden` and all unprintable characters, for protocols that have no quoting."""
    return "".join(c if c.isprintable() and c not in forbidden else "%" + c.encode().hex("%").upper() for c in text)


class Names(dict[Path, tuple[str, Tags]]):
    """The name and tags of each path, by its rule and the defaults of the store. Empty tags are left out."""

    def __init__(self, rule_of: Callable[[Path], Rule | None], name: str, tags: Tags) -> None:
        super().__init__()
        self._rule_of, self._name, self._tags = rule_of, name, tags

    def __missing__(self, path: Path) -> tuple[str, Tags]:
        rule = self._rule_of(path)
        templates = dict((*self._tags, *(rule.tags if rule else ())))
        tags = tuple((key, text) for key in sorted(templates) if (text := filled(templates[key], path)))
        self[path] = filled((rule.name if rule else None) or self._name, path) or str(path), tags
        return self[path]
