"""The steps by which rules, controllers and paths are edited while they run."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

from kvnode.cli.errors import CliError
from kvnode.client import ABSENT
from kvnode.client.points import PointState
from kvnode.core.path import Path
from kvnode.model.holds import ENDED, Decision, Intent, Mark

from .devices import CHANNELS
from .house import House
from .journal import RESTORE, Journal, Version

RULES: Final = Path(("agent", "rules", "house"))
BAND: Final = 10
"""An edited rule ends this far below its limit."""
SLIGHT: Final = {
    "ems": ("dest", "sell", 0.0),
    "schedule": ("buy", "time_limit", 2.0),
    "battery": ("at", "current_error", 0.1),
    "heat": ("type", "max_age", 900.0),
    "pid": ("output", "max_age", 1e6),
}
"""For each controller: a key that marks the entries to edit, a number that can grow without effect, and its start."""


async def rename_rule(house: House, old: str, new: str, entry: Any = None) -> None:
    """Give a rule another name, and perhaps another `entry`, in one batch. Raises LookupError."""
    present = house.entries[RULES / old]
    await house.load({f"{RULES}.{old}": ABSENT, f"{RULES}.{new}": present if entry is None else entry})


async def rename_rules(house: House) -> None:
    """Give all rules new names. They keep their alphabetical order, which decides between equals."""
    rules = _rules(house)
    renamed = {f"{path}0": entry for path, entry in rules.items()}
    await house.load(dict.fromkeys(rules, ABSENT) | renamed)


async def raise_ranks(house: House) -> None:
    """Add one to the rank of each rule. This edits them all, and changes nothing in the house."""
    ranked = {path: entry for path, entry in _rules(house).items() if "compute" not in entry}
    await house.load({path: entry | {"rank": entry.get("rank", 0) + 1} for path, entry in ranked.items()})


async def rename_rooms(house: House) -> None:
    """Run ``kv rename`` for the first two elements of each wired path, such as ``home.bath``."""
    paths = [house.present_path(path) for path, channel in house.channels.items() if channel.role != "inbox"]
    for room in dict.fromkeys(Path(Path.parse(path)[:2]) for path in paths):
        with suppress(CliError):  # a refusal changes nothing
            await house.rename(room, room.parent / (f"{room[-1]}_",))


async def edit_controllers(house: House) -> None:
    """Edit each controller in a way that restarts it, and changes nothing in the house."""
    edited = {}
    for path, entry in house.entries.items():
        kind = str(path[1]) if path[0] == "agent" else ""
        if kind not in SLIGHT:
            continue
        mark, key, default = SLIGHT[kind]
        value = entry.get(key, default)
        if mark in entry and isinstance(value, (int, float)):
            edited[str(path)] = entry | {key: value + 0.001}
    await house.load(edited)


async def replace_plugs(house: House) -> None:
    """Give a new device to each relay that a state rule or a hold keeps on, as far as there are spare channels."""
    for path, channel in list(house.channels.items()):
        is_plug = channel.role == "relay" and channel.attributes.get("kind") != "lock"
        has_spare = len(house.devices[channel.device].channels) < CHANNELS
        if is_plug and channel.value and has_spare:
            async with house.client() as kv:
                state = await kv.point(path)
            if _is_kept(state):
                await house.replace(path)


def _is_kept(state: PointState) -> bool:
    decision = state.decision or Decision()
    if decision.hold or decision.safety:
        return True
    if state.command is None or not state.command.value or decision.manual_change_id:
        return False
    mark = Mark.of(state.command.author)
    return mark.intent is Intent.WISH and ENDED not in mark.after


def _rules(house: House) -> dict[str, Any]:
    return {str(path): entry for path, entry in house.entries.items() if path.parent == RULES}


async def write_version(house: House, journal: Journal, version: Version) -> None:
    """Add the rule for an input, or replace it. Raises LookupError."""
    house.channel(version.output)
    house.channel(version.input)
    earlier = journal.versions.setdefault(version.input, [])
    entries: dict[str, Any] = {f"{RULES}.{last.name}": ABSENT for last in earlier[-1:]}
    entries[f"{RULES}.{version.name}"] = _entry(version)
    await house.load(entries)
    earlier.append(version)


def _entry(version: Version) -> dict[str, Any]:
    output = version.output
    entry: dict[str, Any] = {
        "use": {"input": version.input},
        "while": f"input > {version.limit}",
        "until": f"input < {version.limit - BAND}",
    }
    end = {RESTORE: output} if version.end == RESTORE else {output: version.end}
    if version.seconds:
        return entry | {"do": [{output: version.value}, f"{version.seconds:g} s", end]}
    return entry | {"do": {output: version.value}, "else": end}
