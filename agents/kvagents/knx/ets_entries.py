"""Turn the group addresses of an ETS file into agent entries and labels. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from kvagents.framework.planning.attributes import read_path
from kvagents.framework.planning.config import Config
from kvagents.knx.datapoints import address_text
from kvagents.knx.ets import Group
from kvnode.core.path import Path
from kvnode.data.about import ABOUT


def entries(groups: Iterable[Group], root: Path, src: Path | None) -> dict[Path, dict[str, Any]]:
    """Return the entries to write below the agent's entry `root`. Groups without a type cannot be decoded."""
    found: dict[Path, dict[str, Any]] = {}
    for group in groups:
        if group.dpt is None:
            continue
        entry: dict[str, Any] = {"address": address_text(group.address), "dpt": group.dpt}
        if group.state is not None:
            entry["state_address"] = address_text(group.state)
        if src is not None and group.is_set:
            entry["src"] = str(src / group.path)
        found[root / group.path] = entry
    return found


def changes(wanted: Mapping[Path, Mapping[str, Any]], there: Mapping[Path, Any]) -> dict[Path, dict[str, Any]]:
    """Return the differences from the existing entries, preserving changed paths and other manual edits."""
    known = {entry["address"]: path for path, entry in there.items() if isinstance(entry, dict) and "address" in entry}
    found: dict[Path, dict[str, Any]] = {}
    taken = {known[entry["address"]] for entry in wanted.values() if entry["address"] in known}
    for path, entry in wanted.items():
        free = Path((*path[:-1], f"{path[-1]}_{entry['address']}")) if path in taken else path
        place = known.get(entry["address"], free)
        old = there.get(place)
        new = {**(old if isinstance(old, dict) else {}), **entry}
        if isinstance(old, dict) and "src" in old and "src" in entry:
            new["src"] = old["src"]
        elif "src" in entry and place == free != path:  # the address that had this name still obeys that path
            new["src"] = str(Path((*Path.parse(entry["src"])[:-1], free[-1])))
        if new != old:
            found[place] = new
    return found


def labels(groups: Iterable[Group], config: Config, there: Mapping[Path, Any]) -> dict[Path, tuple[Path, Any]]:
    """By entry, the ``@.about`` path and value that give its ``dest`` the name and room it has in ETS.

    Names and rooms that are already `there` are kept. Raises AttributeProblem.
    """
    by_address = {address_text(group.address): group for group in groups}
    found = {}
    for path in config:
        group = by_address.get(str(config.own(path).get("address")))
        if group is None or (dest := read_path(config, path, "dest")) is None:
            continue
        label = {"name": group.names[-1], **({"area": group.room} if group.room else {})}
        old = there.get(ABOUT / dest, {})
        if isinstance(old, dict) and label.keys() - old.keys():
            found[path] = ABOUT / dest, label | old
    return found
