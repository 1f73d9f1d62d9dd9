"""Lays out a house file as people write it: a line for each value, and a paragraph for each rule. Pure."""

from __future__ import annotations

import re
from collections.abc import Hashable, Mapping
from typing import Any, Final

from kvnode.data.text.yamlout import to_flow

WIDTH: Final = 120


class File:
    """The lines of a file. `owners` has the owner of each line by its number, so that a mistake can be blamed."""

    def __init__(self, heading: str) -> None:
        self.owners: Final[dict[int, Hashable]] = {}
        self._lines = [f"# {heading}"]
        self._section = ""

    def text(self) -> str:
        """Return the content."""
        return "\n".join(self._lines) + "\n"

    def add_setting(self, key: str, value: Any, comment: str = "") -> None:
        """Add a line outside any section. It must come before the sections."""
        self._lines += ["", f"{key}: {to_flow(value)}" + (f"  # {comment}" if comment else "")]

    def add(self, section: str, key: str, value: Any, owner: Hashable = None, comment: str = "") -> None:
        """Add an item in one line. Items must come section by section."""
        self._append(section, [f"  {to_flow(key)}: {to_flow(value)}"], owner, comment)

    def add_rule(self, name: str, rule: Mapping[str, Any], owner: Hashable, comment: str) -> None:
        """Add a rule, with a line for each key."""
        if self._section == "rules":
            self._lines.append("")
        lines = [f"  {to_flow(name)}:", *_block(dict(rule), 4)]
        self._append("rules", lines, owner, comment)

    def share(self, name: str, value: Any, count: int) -> None:
        """Give a map that the last `count` lines repeat an anchor in the first, and refer to it in the others."""
        text, anchor = to_flow(value), re.sub(r"[^A-Za-z0-9_]", "_", name)
        first, *others = self._lines[-count:]
        aliased = [line.replace(text, f"*{anchor}") for line in others]
        self._lines[-count:] = [first.replace(text, f"&{anchor} {text}"), *aliased]

    def _append(self, section: str, lines: list[str], owner: Hashable, comment: str) -> None:
        if section != self._section:
            self._section = section
            self._lines += ["", f"{section}:"]
        if comment:
            self._lines.append("  # " + "".join(one if one.isprintable() else " " for one in comment))
        self.owners.update(dict.fromkeys(range(len(self._lines) + 1, len(self._lines) + len(lines) + 1), owner))
        self._lines += lines


def _block(value: dict[str, Any] | list[Any], indent: int) -> list[str]:
    """Write a line for each item, and a block of its own for a list or a map that is too long for one."""
    lines = []
    items = (
        [(f"{to_flow(key)}:", item) for key, item in value.items()]
        if isinstance(value, dict)
        else [("-", item) for item in value]
    )
    for head, item in items:
        line = f"{' ' * indent}{head} {to_flow(item)}"
        if len(line) <= WIDTH or not isinstance(item, (dict, list)) or not item:
            lines.append(line)
        elif head == "-":
            first, *others = _block(item, indent + 2)
            lines += [f"{' ' * indent}- {first.lstrip()}", *others]
        else:
            lines += [f"{' ' * indent}{head}", *_block(item, indent + 2)]
    return lines
