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

    def add_setting(self, key: str, value: Any) -> None:
        """Add a line outside any section. It must come before the sections."""
        self._lines += ["", f"{key}: {to_flow(value)}"]

    def add(self, section: str, key: str, value: Any, owner: Hashable = None, comment: str = "") -> None:
        """Add an item in one line. Items must come section by section."""
        self._append(section, [f"  {to_flow(key)}: {to_flow(value)}"], owner, comment)

    def add_rule(self, name: str, rule: Mapping[str, Any], owner: Hashable, comment: str) -> None:
        """Add a rule, with a line for each key."""
        if self._section == "rules":
            self._lines.append("")
        lines = [f"  {to_flow(name)}:"]
        for key, value in rule.items():
            line = f"    {to_flow(key)}: {to_flow(value)}"
            if len(line) <= WIDTH:
                lines.append(line)
            else:
                lines += [f"    {to_flow(key)}:", *(f"      {inner}" for inner in _block(value))]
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


def _block(value: Any) -> list[str]:
    if isinstance(value, dict):
        return [f"{to_flow(key)}: {to_flow(item)}" for key, item in value.items()]
    return [f"- {to_flow(item)}" for item in value] if isinstance(value, list) else [to_flow(value)]
