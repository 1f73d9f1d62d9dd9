"""Writes the tree's configuration as the text of house files. Pure.

An edit of an entry that stands in a file changes only the attributes that differ, so comments and layout stay.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvhouse.editing.renaming import Edit, edited, items_in
from kvhouse.files.compiling import DEFAULT_NAME, LABELS, MISSING
from kvhouse.files.folder import IN_LOCALE, Item
from kvhouse.files.model import Host, House
from kvhouse.files.placing import HOUSE_RULES
from kvhouse.host.agreeing import options_in
from kvhouse.host.hosts import Options
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.data.text.value_text import to_data
from kvnode.data.text.yaml_text import located_nodes
from kvnode.data.text.yamlout import block_value, to_block, to_flow
from kvnode.model.locale import LOCALE

_OF_THE_VALUE: Final = ("kind", "unit")


def new_file(entries: Mapping[Path, Any], values: Mapping[Path, Any], house: House) -> str:
    """Return the sections for entries that no file has, and for the plain `values` that they need."""
    sections: dict[str, dict[str, Any]] = {"agents": {}, "values": {}, "rules": {}, "entries": {}}
    sections["values"] = {str(path): value for path, value in values.items()}
    lines = []
    for path in sorted(entries, key=lambda path: path.key):
        value = entries[path]
        if path == LOCALE:
            lines.append(_block({IN_LOCALE: value}))
        elif path.is_below(HOUSE_RULES) and path != HOUSE_RULES and isinstance(value, dict):
            sections["rules"][str(Path(path[3:]))] = value
        elif path[0] == "agent" and len(path) > 2 and isinstance(value, dict):
            sections["agents"][str(path[1] if path[2:] == (DEFAULT_NAME,) else Path(path[1:]))] = value
        elif _is_label(path, value) and Path(path[2:]) not in house.values:
            sections["values"][str(Path(path[2:]))] = value
        else:
            sections["entries"][str(path)] = value
    for name, items in sections.items():
        if items:
            lines += [f"{name}:", _block(items, 2)]
    return "".join(f"{line}\n" for line in lines)


def sole_host(name: str, record: Mapping[str, Any]) -> str:
    """Return the sections for the only host of a house, with those of its applied options that are not the default."""
    applied = options_in(record, name) or Options({}, {})
    usual = Options.of(House(address=applied.address), Host(name))
    host = {}
    for server, options in applied.servers.items():
        if own := {key: value for key, value in options.items() if usual.servers[server].get(key) != value}:
            host[server] = own
    host |= {agent.replace("/", "."): options for agent, options in applied.agents.items()}
    lines = [f"address: {applied.address}"] if applied.address else []
    lines += [] if applied.backup is True else [_block({"backup": applied.backup})]
    return "".join(f"{line}\n" for line in (*lines, "hosts:", _block({name: host}, 2)))


def _is_label(path: Path, value: Any) -> bool:
    """Return True for an annotation that can be written as a value."""
    is_about = path[:2] == ABOUT and len(path) > 2 and path[2] not in ("@", "agent") and "set" not in path
    return is_about and isinstance(value, dict) and bool(value) and value.keys() <= {*LABELS, *_OF_THE_VALUE, "initial"}


def _flow(value: Any) -> str:
    return to_flow(to_data(value))


def _block(items: Mapping[str, Any], indent: int = 0) -> str:
    return to_block({key: to_data(value) for key, value in items.items()}, indent)


def with_line_ends_of(text: str, addition: str) -> str:
    """Give an addition the line ends of the text that it goes into."""
    return addition.replace("\n", "\r\n") if "\r\n" in text else addition


def written_back(house: House, texts: Mapping[str, str], edits: Mapping[Path, Any]) -> dict[str, str]:
    """Return the changed files after these edits of the tree, in which ABSENT is a deletion.

    An annotation of a value that has none yet is added to that value.
    """
    items: dict[tuple[str, int, str], tuple[Item, Any]] = {}
    for path, value in edits.items():
        origin = house.origins.get(path)
        item = house.values[Path(path[2:])] if origin is None else origin.item
        _, now = items.get(item.where, (item, item.value))
        if item.where.key != str(path) and path[:2] == ABOUT:
            now = _with_annotation(now, house.entries.get(path, {}), value)
        elif origin is not None and origin.binding is not None:
            now = _with_binding(now, origin.binding, house.entries[path], value)
        else:
            now = _patched(now, house.entries[path], value)
        items[item.where] = item, now
    changed = {}
    for file in {file for file, _, _ in items}:
        text, found = texts[file], list[Edit]()
        for section, key, node in (*_settings_in(text), *items_in(text)):
            if (own := items.get((file, key.start_mark.line + 1, key.value))) is not None:
                found += value_edits(text, section, key, node, own[0].value, own[1])
        changed[file] = edited(text, sorted(found))
    return changed


def _settings_in(text: str) -> Iterator[tuple[Any, Any, Any]]:
    """Yield the top map of a file, with each of its keys and that key's value."""
    for root in located_nodes(text):
        if root.id == "mapping":
            yield from ((root, key, node) for key, node in root.value)


def _patched(written: Any, before: Any, after: Any) -> Any:
    """Carry the difference between two versions of an entry over to the attributes that a person has `written`."""
    if not (isinstance(before, dict) and isinstance(after, dict)):
        return after
    kept = {key: value for key, value in (written or {}).items() if key in after or key not in before}
    return kept | {key: value for key, value in after.items() if repr(before.get(key, ABSENT)) != repr(value)}


def _with_annotation(written: Any, before: dict[str, Any], after: Any) -> Any:
    """Return a value's attributes after an edit of its annotation. A helper goes with it, and comes back with it."""
    if after is ABSENT:
        return _patched(written, before, {}) or ABSENT
    return _patched(written, before | {MISSING: True}, after)


def _with_binding(written: dict[str, Any], key: str, before: dict[str, Any], after: Any) -> Any:
    """Return a value's attributes after an edit of its binding."""
    if not isinstance(after, dict):
        return {name: value for name, value in written.items() if name not in (key, "set")} | {MISSING: True}

    def part(entry: Mapping[str, Any], *, outer: bool) -> dict[str, Any]:
        own = {name: value for name, value in entry.items() if name != "src" and (name in _OF_THE_VALUE) == outer}
        return own | ({"set": entry["src"]} if outer and "src" in entry else {})

    found: dict[str, Any] = _patched(written, part(before, outer=True), part(after, outer=True))
    return found | {key: _patched(written[key], part(before, outer=False), part(after, outer=False))}


def value_edits(text: str, parent: Any, key: Any, node: Any, before: Any, after: Any) -> Iterator[Edit]:
    """Yield the edits that turn the value `before`, at a key of the map `parent`, into `after`."""
    if after is ABSENT:
        yield _removal(text, parent, key, node)
    elif repr(before) == repr(after):
        return
    elif _is_own_map(node, key) and isinstance(after, dict) and after.keys() & before:
        yield from _map_edits(text, node, before, after)
    else:
        if parent.flow_style:
            written = f" {_flow(after)}"
        else:
            written = block_value(to_data(after), key.start_mark.column + 2, column=key.end_mark.column + 1)
        yield text.index(":", key.end_mark.index) + 1, _end(text, key, node), with_line_ends_of(text, written)


def _map_edits(text: str, node: Any, before: Mapping[str, Any], after: Mapping[str, Any]) -> Iterator[Edit]:
    end, has_kept = 0, False
    for key, item in node.value:
        if node.flow_style and has_kept and key.value not in after:
            yield end, _end(text, key, item), ""  # with the comma before it
        else:
            yield from value_edits(text, node, key, item, before[key.value], after.get(key.value, ABSENT))
        end, has_kept = _end(text, key, item), has_kept or key.value in after
    added = {name: value for name, value in after.items() if name not in before}
    if node.flow_style:
        yield end, end, "".join(f", {_flow(name)}: {_flow(value)}" for name, value in added.items())
    elif added:
        end = _line_end(text, end)
        indent = node.value[0][0].start_mark.column
        yield end, end, with_line_ends_of(text, f"\n{_block(added, indent)}")


def _is_own_map(node: Any, key: Any) -> bool:
    """Return True for a map that is neither an alias nor merges one."""
    is_here = node.id == "mapping" and node.start_mark.index > key.start_mark.index
    return is_here and all(inner.value != "<<" for inner, _ in node.value)


def _end(text: str, key: Any, node: Any) -> int:
    """Return where the text of a key's value ends. A block's own mark includes the comments that follow it."""
    if node.start_mark.index < key.start_mark.index:  # the marks of an alias are those of its anchor
        start = text.index("*", key.end_mark.index)
        return start + len(text[start:].split(None, 1)[0].rstrip(",}"))
    if node.id == "scalar" or node.flow_style:
        return len(text[: node.end_mark.index].rstrip())
    last = node.value[-1]
    return _end(text, *last) if node.id == "mapping" else _end(text, key, last)


def _line_end(text: str, at: int) -> int:
    return at + len(text[at:].partition("\n")[0].rstrip("\r"))


def _removal(text: str, parent: Any, key: Any, node: Any) -> Edit:
    start, end = key.start_mark.index, _end(text, key, node)
    if parent.flow_style:
        return start, len(text) - len(text[end:].removeprefix(",").lstrip(" ")), ""
    return len(text[: start - key.start_mark.column].removesuffix("\n").removesuffix("\r")), _line_end(text, end), ""
