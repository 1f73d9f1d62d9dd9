"""Decides where agents and rules run in a house with several hosts. Pure.

An agent that is listed under one host is *pinned* there. One that is listed under none *roams* among all hosts that may
lead, unless it is a controller whose outputs are all pinned to one host: then it runs there, so that a host that is cut
off goes on controlling its own devices. The same holds for single rules, which move to an agent named after the host.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from kvagents.framework.planning.use import WRITES, Role, Tie
from kvagents.framework.running.survey import Survey, survey
from kvhouse.files.model import House
from kvnode.core.path import Path
from kvnode.model.health import Gateway

HOUSE_RULES: Final = Path(("agent", "rules", "house"))


def place_agents(house: House) -> list[str]:
    """Give hosts to the agents that the files list under none. Return the mistakes."""
    unlisted = [root for root in house.agents if not hosts_of(house, root)]
    if not unlisted:
        return []
    found = survey(house.entries, house.agents)
    leading = [host for host in house.hosts.values() if host.may_lead]
    problems = []
    for root in unlisted:
        key = root[1] if root[2] == "house" else Path(root[1:])
        if not leading or _needs_a_host(found, root):
            why = "it opens devices or runs programs of one host" if leading else "no host may lead"
            problems.append(house.agents[root].says(f"{why}; add {key}: {{}} to one of the hosts"))
        elif (name := _host_of_controller(house, found, root)) is not None:
            house.hosts[name].agents[root] = None
        else:
            is_on_each = root in found.kinds and found.kinds[root].instances == "each"
            for host in house.hosts.values() if is_on_each else leading:
                host.agents[root] = None
    if HOUSE_RULES in unlisted and len(hosts_of(house, HOUSE_RULES)) > 1:
        _move_rules(house, found)
    return problems


def hosts_of(house: House, root: Path) -> list[str]:
    """Return the hosts that run an agent."""
    return [name for name, host in house.hosts.items() if root in host.agents]


def what_stops(house: House, gateways: Mapping[str, Sequence[Gateway]] | None = None) -> Iterator[str]:
    """Say for each host which agents and gateways stop with it."""
    for name, host in house.hosts.items() if len(house.hosts) > 1 else ():
        own = sorted(f"{root[1]}/{root[2]}" for root in host.agents if hosts_of(house, root) == [name])
        own += map(str, (gateways or {}).get(name, ()))
        yield f"without {name}: " + (f"{', '.join(own)} stop{'s' * (len(own) == 1)}" if own else "all agents go on")


def _needs_a_host(found: Survey, root: Path) -> bool:
    """A port on which an agent is dialled counts as a bus of its machine, but any host can open it."""
    return root in found.kinds and Tie.HOST in found.ties(root) and found.kinds[root].tie is not Tie.DIALLED


def _outputs(found: Survey, top: Path) -> set[Path]:
    """Return the points of other agents that the entries at and below `top` command."""
    commands = {source.set: path for path, source in found.points.items() if source.set is not None}
    written = (use.target for use in found.uses if use.mode == WRITES and use.entry.is_below(top))
    points = {commands.get(target, target) for target in written if isinstance(target, Path)} & found.points.keys()
    return {point for point in points if found.points[point].config[:3] != top[:3]}


def _sole_host(house: House, found: Survey, outputs: set[Path]) -> str | None:
    """Return the host to which all these points are pinned."""
    placements = {tuple(hosts_of(house, Path(found.points[point].config[:3]))) for point in outputs}
    if len(placements) != 1:
        return None
    (hosts,) = placements
    return hosts[0] if len(hosts) == 1 else None


def _host_of_controller(house: House, found: Survey, root: Path) -> str | None:
    is_controller = root in found.kinds and found.kinds[root].role is Role.CONTROLLER
    return _sole_host(house, found, _outputs(found, root)) if is_controller else None


def _move_rules(house: House, found: Survey) -> None:
    """Move rules beside their outputs. Rules that share an output or a group stay together, because ranks need that."""
    tops = dict.fromkeys(Path(path[:4]) for path in house.entries if path.is_below(HOUSE_RULES) and path != HOUSE_RULES)
    groups: list[tuple[set[Path], set[Path]]] = []
    for top in tops:
        members, outputs = {top}, _outputs(found, top)
        for group in [group for group in groups if not outputs.isdisjoint(group[1])]:
            groups.remove(group)
            members |= group[0]
            outputs |= group[1]
        groups.append((members, outputs))
    for members, outputs in groups:
        name = _sole_host(house, found, outputs)
        if name is not None and HOUSE_RULES.parent / (name,) not in found.plans:
            _move(house, members, name)


def _move(house: House, tops: set[Path], name: str) -> None:
    root = HOUSE_RULES.parent / (name,)
    house.agents.setdefault(root, house.agents[HOUSE_RULES])
    house.hosts[name].agents[root] = None
    if HOUSE_RULES in house.entries:
        house.entries[root] = house.entries[HOUSE_RULES]
    for path in [path for path in house.entries if path[:4] in tops]:
        house.entries[root / path[3:]] = house.entries.pop(path)
        house.origins[root / path[3:]] = house.origins.pop(path)
