"""Turn the group addresses of an ETS file into agent entries and labels. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from kvagents.framework import Config, read_path
from kvagents.knx.config import DEVICES, STATE
from kvagents.knx.datapoints import address_text
from kvagents.knx.ets_group import Group, path_of
from kvagents.knx.ets_purpose import trade_of
from kvagents.knx.ets_setpoints import sensor_kinds
from kvagents.knx.ets_shift import is_room_setpoint
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.sources import ALWAYS_CHANGING


def entries(groups: list[Group], root: Path, src: Path | None) -> dict[Path, dict[str, Any]]:
    """Return the entries to write below the agent's entry `root`. Groups without a type cannot be decoded."""
    found: dict[Path, dict[str, Any]] = {}
    secured: defaultdict[Path, list[bool]] = defaultdict(list)
    sensors = sensor_kinds(groups)
    for group in groups:
        if group.dpt is None:
            continue
        address = address_text(group.address)
        state = group.state
        if group.shift is not None:
            address = address_text(group.shift.address)
            state = group.address
        obeyed = [address, *map(address_text, group.listens_to)] if group.listens_to else address
        if group.device is None:
            path = group.path
            if root / path in found:
                path = Path((*path[:-1], f"{path[-1]}_{address}"))
            entry = found[root / path] = {"address": obeyed, "dpt": group.dpt}
            if state is not None:
                entry["state_address"] = address_text(state)
        else:
            path = path_of(group.device.names)
            entry = found.setdefault(root / path, {})
            parts = entry.setdefault(group.device.type, {})
            parts[group.part if group.is_set else f"{group.part}{STATE}"] = obeyed
            if state is not None:
                parts[f"{group.part}{STATE}"] = address_text(state)
        if src is not None and group.is_set:
            entry["src"] = str(src / path)
        if group.shift is not None:
            entry["shift"] = {"state_address": address_text(group.shift.state), "dpt": group.shift.dpt}
        is_revealed = group.setpoint_words is not None and group.is_set
        if group.device is None and (is_revealed or is_room_setpoint(group)):
            entry["kind"] = "setpoint"
        elif group.device is None and group.address in sensors:
            entry["kind"] = sensors[group.address]  # so that a dead sensor goes stale
        if group.is_set or group.device is None:
            secured[root / path].append(group.is_secured)
    for path, flags in secured.items():
        if all(flags):
            found[path]["secure"] = True
    return found


def _first(given: Any) -> Any:
    """Return an address without those that are only listened to."""
    return given[0] if isinstance(given, list) and given else given


def addresses(entry: Any) -> list[str]:
    """Return the address of an entry, or all addresses of its map. Those that it only listens to are left out.

    A shifted setpoint goes by the address that reports it, since the shift may also have an entry of its own.
    """
    if not isinstance(entry, Mapping):
        return []
    is_shifted = "shift" in entry
    if "address" in entry:
        return [str(_first(entry.get("state_address" if is_shifted else "address")))]
    parts = [item for type in DEVICES if isinstance(entry.get(type), Mapping) for item in entry[type].items()]
    return [str(_first(given)) for part, given in parts if not (is_shifted and part == "setpoint")]


def commands(entry: Mapping[str, Any]) -> list[dict[str, str | None]]:
    """Return the addresses of an entry that take commands, each with its part and its status address."""
    if not entry.get("src"):
        return []
    if "address" in entry:
        return [{"part": None, "address": _first(entry["address"]), "status": _first(entry.get("state_address"))}]
    return [
        {"part": part, "address": _first(entry[type][part]), "status": _first(entry[type].get(part + STATE))}
        for type, parts in DEVICES.items()
        for part in parts
        if isinstance(entry.get(type), Mapping) and part in entry[type]
    ]


def as_before(groups: list[Group], there: Mapping[Path, Any]) -> list[Group]:
    """Dissolve the devices of which an address already has its own entry, so that no value moves."""
    single = {addresses(entry)[0] for entry in there.values() if isinstance(entry, dict) and "address" in entry}
    dissolved = {group.device for group in groups if group.device and address_text(group.address) in single}
    return [replace(group, device=None) if group.device in dissolved else group for group in groups]


def lamps(groups: Iterable[Group]) -> set[str]:
    """Return the addresses that switch a light without other parts."""
    return {
        address_text(group.address)
        for group in groups
        if group.device is None and group.part == "switch" and group.is_set and trade_of(group) == "light"
    }


def changes(
    wanted: Mapping[Path, Mapping[str, Any]], there: Mapping[Path, Any], *, knows_links: bool = False
) -> dict[Path, dict[str, Any]]:
    """Return the differences from the existing entries, preserving changed paths and other manual edits.

    A file that `knows_links` is a project, which also decides what an address listens to, and whether it is secured.
    """
    known = {address: path for path, entry in there.items() for address in addresses(entry)}
    found: dict[Path, dict[str, Any]] = {}
    places = {path: next((known[a] for a in addresses(entry) if a in known), None) for path, entry in wanted.items()}
    taken = set(places.values())
    for path, entry in wanted.items():
        is_other = path in taken or (path in there and _form(there[path]) not in (set(), _form(entry)))
        free = Path((*path[:-1], f"{path[-1]}_{addresses(entry)[0]}")) if is_other else path
        place = places[path] or free
        old = there.get(place)
        if places[path] is not None and _form(old) != _form(entry):
            continue  # the user has arranged these addresses differently
        if isinstance(old, dict) and "shift" in old and "shift" not in entry:
            continue  # a temperature must never go out as a shift, nor the reverse
        new = _updated(old if isinstance(old, dict) else {}, entry, knows_links=knows_links)
        for type in DEVICES.keys() & entry.keys():
            if isinstance(old, dict) and isinstance(old.get(type), dict):
                new[type] = _updated(old[type], entry[type], knows_links=knows_links)
        if isinstance(old, dict) and "src" in old and "src" in entry:
            new["src"] = old["src"]
        elif "src" in entry and place == free != path:  # the address that had this name still obeys that path
            new["src"] = str(Path((*Path.parse(entry["src"])[:-1], free[-1])))
        if new != old:
            found[place] = new
    return found


def _updated(old: Mapping[str, Any], new: Mapping[str, Any], *, knows_links: bool) -> dict[str, Any]:
    """Merge two maps. A list of addresses stays if the file names only its first, and cannot know the others."""
    if new.get("kind") in ALWAYS_CHANGING and old.keys() & {"kind", "unit"}:
        new = {key: given for key, given in new.items() if key != "kind"}  # the user may know better
    updated = {**old, **new}
    for key, given in new.items():
        is_status = key == "state_address" or key.endswith(STATE)
        if _first(old.get(key)) == given and (is_status or not knows_links):
            updated[key] = old[key]
    if "shift" in new and isinstance(old.get("shift"), Mapping):
        updated["shift"] = {**old["shift"], **new["shift"]}
    if "setpoint" in updated and _first(updated["setpoint"]) == new.get("setpoint_state"):
        del updated["setpoint"]  # it has turned out only to report
    if "setpoint" in new and updated.get("temperature_state") == _first(new["setpoint"]):
        del updated["temperature_state"]  # it has turned out to be the setpoint
    if knows_links and "secure" not in new and old.keys().isdisjoint(("host", "routing")):
        updated.pop("secure", None)
    return updated


def _form(entry: Any) -> set[str]:
    """The key that makes an entry an address or a device."""
    return entry.keys() & {"address", *DEVICES} if isinstance(entry, dict) else set()


def labels(groups: Iterable[Group], config: Config, there: Mapping[Path, Any]) -> dict[Path, tuple[Path, Any]]:
    """By entry, the ``@.about`` path and value that give its ``dest`` the name and room it has in ETS.

    Names and rooms that are already `there` are kept. Raises AttributeProblem.
    """
    by_address = {address_text(group.address): group for group in groups}
    found = {}
    for path in config:
        group = next((by_address[one] for one in addresses(config.own(path)) if one in by_address), None)
        if group is None or (dest := read_path(config, path, "dest")) is None:
            continue
        names = group.device.names if group.device and "address" not in config.own(path) else group.names
        label = {"name": names[-1], **({"area": group.room} if group.room else {})}
        old = there.get(ABOUT / dest, {})
        if isinstance(old, dict) and label.keys() - old.keys():
            found[path] = ABOUT / dest, label | old
    return found
