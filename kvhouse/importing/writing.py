"""Lays out a house file as people write it: one key to a line, and a paragraph for each rule. Pure."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Hashable, Mapping
from typing import Any, Final

from kvnode.data.text.printable import printable
from kvnode.data.text.yamlout import WIDTH, to_block


class File:
    """The lines of a file. `owners` has the owner of each line by its number, so that a mistake can be blamed."""

    def __init__(self, heading: str) -> None:
        self.owners: Final[dict[int, Hashable]] = {}
        self._lines = _comment(heading, 0)
        self._section = ""
        self._anchored = ""
        """The owner of the last anchor."""

    def text(self) -> str:
        """Return the content."""
        return "\n".join(self._lines) + "\n"

    def add_setting(self, key: str, value: Any, comment: str = "") -> None:
        """Add a key outside any section. It must come before the sections."""
        self._lines += ["", *_comment(comment, 0), *to_block({key: value}).splitlines()]

    def add(self, section: str, key: str, value: Any, owner: Hashable = None, comment: str = "") -> None:
        """Add an item. Items must come section by section."""
        self._append(section, to_block({key: value}, 2).splitlines(), owner, comment)

    def add_rule(self, name: str, rule: Mapping[str, Any], owner: Hashable, comment: str) -> None:
        """Add a rule, as a paragraph of its own."""
        if self._section == "rules":
            self._lines.append("")
        self.add("rules", name, dict(rule), owner, comment)

    def add_sharing(self, key: str, value: Any, owner: str, shared: Mapping[str, Any]) -> None:
        """Add a value whose binding has the one attribute in `shared`, as the owner's other values have.

        The first gives the attribute an anchor, and the others refer to it.
        """
        anchor = re.sub(r"[^A-Za-z0-9_]", "_", owner)
        attribute = to_block(shared, 6)
        head, _, body = attribute.partition(":")
        short = f"{head}: *{anchor}" if owner == self._anchored else f"{head}: &{anchor}{body}"
        self._anchored = owner
        self._append("values", to_block({key: value}, 2).replace(attribute, short).splitlines(), owner, "")

    def _append(self, section: str, lines: list[str], owner: Hashable, comment: str) -> None:
        if section != self._section:
            self._section = section
            self._lines += ["", f"{section}:"]
        self._lines += _comment(comment, 2)
        self.owners.update(dict.fromkeys(range(len(self._lines) + 1, len(self._lines) + len(lines) + 1), owner))
        self._lines += lines


def _comment(text: str, indent: int) -> list[str]:
    start = f"{' ' * indent}# "
    line = printable(text, replacement=" ")
    lines = textwrap.wrap(line, WIDTH - len(start), break_long_words=False, break_on_hyphens=False)
    return [start + part for part in lines]
