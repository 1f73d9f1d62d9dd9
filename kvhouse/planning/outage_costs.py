"""Says which rules and controllers depend on the line to a distant host. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from typing import Final

from kvagents.framework.planning.use import READS, WRITES
from kvagents.framework.running.survey import Survey
from kvhouse.files.model import House
from kvhouse.files.placing import HOUSE_RULES, hosts_of
from kvhouse.files.providers import Providers
from kvnode.core.path import Path
from kvnode.data.text.plural import counted
from kvnode.model.roles import Role

MAX_LINES: Final = 10
"""The number of entries that are named for each host."""


def outage_costs(house: House, found: Survey) -> Iterator[str]:
    """Yield a line for each entry that uses a value from the other side of a line."""
    for host in (host.name for host in house.hosts.values() if host.is_distant):
        crossing = _crossing(house, found, host)
        for entry in sorted(crossing, key=str)[:MAX_LINES]:
            yield f"while the line to {host} is down, {_cost(entry, crossing[entry])}{_remedy(house, entry, host)}"
        if len(crossing) > MAX_LINES:
            more = counted(len(crossing) - MAX_LINES, "more rule or controller", "more rules or controllers")
            yield f"an outage of the line to {host} also affects {more}"


def _crossing(house: House, found: Survey, host: str) -> dict[Path, dict[str, set[Path]]]:
    """Return the values on the other side that each entry reads, and those that it writes."""
    providers = Providers(house, found)
    there = {root for root in house.hosts[host].agents if hosts_of(house, root) == [host]}
    uses = [use for use in found.uses if found.role_of(use.entry) is Role.CONTROLLER]
    commands = {source.set: path for path, source in found.points.items()}
    writers = defaultdict[Path, set[Path]](set)
    for use in uses:
        if use.mode == WRITES and isinstance(use.target, Path):
            writers[use.target].add(Path(use.entry[:3]))
    crossing = defaultdict[Path, dict[str, set[Path]]](lambda: {READS: set(), WRITES: set()})
    for use in uses:
        is_there = use.entry[:3] in there
        for path in providers.paths_of(use):
            value = commands.get(path, path)
            agents = providers.agents_of(value)
            if not agents and use.mode == READS:
                agents = writers[value]
            if any((root in there) != is_there for root in agents):
                crossing[use.entry][use.mode].add(value)
    return crossing


def _cost(entry: Path, values: dict[str, set[Path]]) -> str:
    costs = []
    if values[READS]:
        costs.append(f"can miss changes of {_named(values[READS])}")
    if values[WRITES]:
        costs.append(f"may fail to set {_named(values[WRITES])}")
    is_rule = entry.is_below(HOUSE_RULES.parent)
    who = f"the rule {Path(entry[3:])}" if is_rule else str(entry)
    return f"{who} {', and '.join(costs)}"


def _named(paths: Collection[Path]) -> str:
    first = min(map(str, paths))
    return first if len(paths) == 1 else f"{first} and {counted(len(paths) - 1, 'more value')}"


def _remedy(house: House, entry: Path, host: str) -> str:
    lacked = house.outside_views.get((Path(entry[:4]), host))
    return f"; to let it run there, add {', '.join(map(str, lacked))} to the view of {host}" if lacked else ""
