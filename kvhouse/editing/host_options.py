"""Writes the name and the options of a host into the text of a house's files, and keeps all comments. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvagents.framework.cli.into import flow_text
from kvhouse.editing.exporting import value_edits, with_line_ends_of
from kvhouse.editing.renaming import Edit, edited, items_in
from kvhouse.files.folder import Item, merge
from kvnode.data.text.value_text import to_data
from kvnode.data.text.yamlout import to_block


def with_host(texts: Mapping[str, str], old_name: str, name: str, programs: Mapping[str, Any]) -> dict[str, str]:
    """Return the files with the host `old_name` called `name`, and with these options of its programs."""
    item = merge(texts).items["hosts"].get(old_name)
    if item is None:
        file = next(iter(texts))
        has_section = any(line.startswith(("hosts", "{", "...")) for line in texts[file].splitlines())
        section = f"hosts:\n  {flow_text(name)}:{_lines(programs, 4)}\n"
        addition = ("\n---\n" if has_section else "\n") + section
        return {**texts, file: texts[file] + with_line_ends_of(texts[file], addition)}
    text = texts[item.where.file]
    return {**texts, item.where.file: edited(text, _edits(text, item, name, programs))}


def _edits(text: str, item: Item, name: str, programs: Mapping[str, Any]) -> list[Edit]:
    section, key, node = next(
        (section, key, node)
        for section, key, node in items_in(text)
        if key.start_mark.line + 1 == item.where.line and key.value == item.where.key
    )
    edits = [] if key.value == name else [(key.start_mark.index, key.end_mark.index, flow_text(name))]
    if item.value or section.flow_style:
        return [*edits, *sorted(value_edits(text, section, key, node, item.value, {**(item.value or {}), **programs}))]
    if programs:
        start = text.index(":", key.end_mark.index) + 1
        lines = with_line_ends_of(text, _lines(programs, key.start_mark.column + 2))
        edits.append((start, max(start, node.end_mark.index), lines))
    return edits


def _lines(programs: Mapping[str, Any], indent: int) -> str:
    return f"\n{to_block(to_data(dict(programs)), indent)}" if programs else ""
